// meshctl watch, and --watch of lists: an answer, and each one that differs from the one before. An agent or servers that are away for a
// while are waited for.
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "base/os/file.h"
#include "base/os/spawn.h"
#include "cli/child.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/terminal.h"
#include "net/loop/loop.h"

namespace mesh::cli {

namespace {

// Errors: those of the first look, and what does not pass by itself.
template <class Look, class Tell>
Status follow(Client& client, const Look& look, Tell tell) {
  std::optional<std::string> shown;
  for (bool away = false;; client.await_change()) {
    const Result<std::string> now = look();
    const bool passes = !now.ok() && shown && (now.error().code == Code::Unavailable || now.error().code == Code::Timeout || !client.answered());
    if (!now.ok() && !passes) return now.error();
    if (!std::exchange(away, passes) && passes) std::fprintf(stderr, "meshctl: still watching: %s\n", now.error().message.c_str());
    if (now.ok() && std::exchange(shown, *now) != *now) MESH_TRY_STATUS(tell(*now));
  }
}

Status print_now(const std::string& text) {
  const bool written = std::fwrite(text.data(), 1, text.size(), stdout) == text.size() && std::fflush(stdout) == 0;
  return written ? Status() : io_error("while printing", errno);
}

Result<std::string> watched_path(std::string_view what) {
  constexpr std::pair<std::string_view, std::string_view> kPaths[] = {
      {"services", "/v1/catalog/services"}, {"nodes", "/v1/catalog/nodes"},        {"checks", "/v1/health/state/any"},
      {"events", "/v1/event/list"},         {"service=", "/v1/health/service/{}"}, {"passing=", "/v1/health/service/{}?passing"},
      {"checks=", "/v1/health/checks/{}"},  {"key=", "/v1/kv/{}"},                 {"keyprefix=", "/v1/kv/{}?recurse"},
      {"events=", "/v1/event/list?name={}"}, {"problems", "/v1/mesh/problems"}, {"problems=", "/v1/mesh/problems?service={}"}};
  if (what.starts_with("/v1/")) return std::string(what);
  for (const auto& [word, path] : kPaths)
    if (word.ends_with('=') ? what.starts_with(word) : what == word) return fmt::format(fmt::runtime(path), url_escape(what.substr(word.size()), "/"));
  return error(Code::Invalid, "'{}' cannot be watched; see 'meshctl watch --help' for the watch types", what);
}

// The answer takes the place of this program's own input, which the child inherits.
Status run_handler(Client& client, const std::vector<std::string>& words, const std::string& answer) {
  const UniqueFd input(memfd_create("answer", MFD_CLOEXEC));
  const bool ready = input && pwrite(input.get(), answer.data(), answer.size(), 0) == static_cast<ssize_t>(answer.size()) && dup2(input.get(), STDIN_FILENO) >= 0;
  if (!ready || setenv("CONSUL_INDEX", client.last_index().c_str(), 1) != 0) return io_error("while passing the response to the command", errno);
  MESH_TRY(process, spawn(words));
  Child child(client.loop(), process);
  while (!child.exit_status()) client.loop().run_until([&child] { return child.exit_status().has_value(); }, hours(1));
  if (*child.exit_status() != 0) std::fprintf(stderr, "meshctl: %s exited with status %d\n", words.front().c_str(), *child.exit_status());
  return {};
}

// Those behind the one with the ID `last`, which is moved on.
JsonList events_after(const JsonList& events, std::string& last) {
  const auto known = std::find_if(events.rbegin(), events.rend(), [&last](const JsonValue& event) { return cell(event, "ID") == last; });
  if (!events.empty()) last = cell(events.back(), "ID");
  return {known.base(), events.end()};
}

Status watch_answer(Invocation& run) {
  MESH_TRY(path, watched_path(run.argument(0)));
  MESH_TRY(made, run.client());
  Client& client = *made;
  std::vector<std::string> words;
  for (std::size_t i = 1; i < run.argument_count(); ++i) words.push_back(run.argument(i));
  const auto look = [&]() -> Result<std::string> {
    const auto answer = client.call(net::HttpMethod::Get, path);
    if (answer.ok()) return answer->body + "\n";
    if (answer.error().code == Code::NotFound && !client.last_index().empty()) return std::string("null\n");  // a key that may come
    return answer.error();
  };
  const auto tell = [&](const std::string& answer) { return words.empty() ? print_now(answer) : run_handler(client, words, answer); };
  // Handlers of 'consul watch' expect a key by itself, and each event once.
  const auto tell_key = [&](const std::string& answer) -> Status {
    MESH_TRY(entries, parse_json(answer));
    return tell(entries.items().empty() ? answer : json_text(entries.items().front()) + "\n");
  };
  const auto tell_events = [&tell, last = std::string(), first = true](const std::string& answer) mutable -> Status {
    MESH_TRY(events, parse_json(answer));
    JsonList fresh = events_after(events.items(), last);
    return std::exchange(first, false) || !fresh.empty() ? tell(json_text(JsonValue(std::move(fresh))) + "\n") : Status();
  };
  // A problem's figures change all the time, but its hash does not.
  const auto tell_problems = [&tell, last = std::string()](const std::string& answer) mutable -> Status {
    MESH_TRY(list, parse_json(answer));
    const std::string hash = cell(list, "Hash");
    return std::exchange(last, hash) == hash ? Status() : tell(answer);
  };
  if (run.argument(0).starts_with("problems")) return follow(client, look, tell_problems);
  if (run.argument(0).starts_with("key=")) return follow(client, look, tell_key);
  return run.argument(0).starts_with("events") ? follow(client, look, tell_events) : follow(client, look, tell);
}

}  // namespace

Flag watch_flag() { return {.name = "watch", .help = "refresh the output on every change, until Ctrl-C"}; }

Status keep_showing(const Command& command, Invocation& run) {
  MESH_TRY(client, run.client());
  const auto look = [&]() -> Result<std::string> {
    const Status shown = command.run(run);
    if (shown.ok()) return run.take_out();
    if (shown.error().code != Code::NotFound) return shown.error();
    return run.json() ? "null\n" : shown.error().message + "\n";
  };
  const std::string_view clear = terminal().escapes ? "\033[H\033[2J" : "";
  return follow(*client, look, [clear](const std::string& text) { return print_now(fmt::format("{}{}\n", clear, text)); });
}

std::vector<Command> watch_commands() {
  return {{.path = "watch",
           .summary = "Watch for changes and print JSON or run a command",
           .details = "WHAT is services, nodes, checks, events, service=NAME, passing=NAME (healthy\n"
                      "instances), checks=SERVICE, key=KEY, keyprefix=PREFIX, events=NAME, problems,\n"
                      "problems=SERVICE or an API path. The watch fires once at the start and then on\n"
                      "every change.\n\n"
                      "The command receives the response on standard input and the index in\n"
                      "$CONSUL_INDEX. Runs never overlap; changes during a run are coalesced. As with\n"
                      "'consul watch', a key is delivered as an object, not a list, and each event is\n"
                      "delivered once.",
           .arguments = {{.name = "WHAT", .help = "watch type, such as services or key=KEY, or an API path"}, {.name = "COMMAND", .help = "command and arguments to run, after --", .optional = true, .rest = true}},
           .examples = {{"meshctl watch key=shop/sale", "print one line of JSON per value"}, {"meshctl watch passing=web -- ./write-upstreams", "run a script whenever the healthy instances of web change"}},
           .run = watch_answer}};
}

}  // namespace mesh::cli
