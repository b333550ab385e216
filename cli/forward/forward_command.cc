// meshctl forward.
#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/clock.h"
#include "base/os/spawn.h"
#include "base/text/integer.h"
#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "cli/child.h"
#include "cli/commands/commands.h"
#include "cli/forward/forwarded_port.h"
#include "cli/invocation.h"
#include "cli/login/saved_address.h"
#include "cli/login/saved_login.h"
#include "cli/output.h"
#include "model/identity/forward_protocol.h"
#include "net/loop/loop.h"
#include "net/loop/signal.h"

namespace mesh::cli {
namespace {

constexpr Duration kForwardTimeout = seconds(30);  // spans a gap in the network and TCP's backoff
constexpr int kForwardCommandNotStarted = 127;

Result<std::string> forward_path(std::string_view name) {
  const std::size_t colon = name.find(':');
  if (name.empty() || colon == 0 || name.ends_with(':'))
    return error(Code::Invalid, "'{}' is not SERVICE or SERVICE:PORT", printable(name));
  if (const std::string_view service = name.substr(0, colon); service.ends_with(".mesh"))
    return error(Code::Invalid, "'{}' is a DNS name; use the service's name, '{}'", printable(service),
                 printable(service.substr(0, service.rfind('.'))));
  const std::string path = std::string(model::kForwardRoutePath) + url_escape(name.substr(0, colon));
  if (colon == name.npos) return path;
  return fmt::format("{}?{}={}", path, model::kForwardPortParameter, url_escape(name.substr(colon + 1)));
}

std::string login_command_for(const Invocation& run) {
  std::string command = "meshctl login";
  if (run.has("address")) command += " --address " + shell_word(run.flag("address"));
  for (const HttpsFlag& flag : kHttpsFlags)
    if (run.has(flag.name)) command += fmt::format(" --{} {}", flag.name, shell_word(run.flag(flag.name)));
  return command;
}

Result<std::string> live_login_token(const std::string& agent, const std::string& remedy) {
  MESH_TRY(login, read_saved_login(agent));
  if (!login) return error(Code::Unauthenticated, "you are not signed in at {}; {}", agent, remedy);
  if (wall_now() < login->expires_at) return login->secret;
  return error(Code::Unauthenticated, "your login expired at {}; {}",
               format_time(std::chrono::floor<seconds>(login->expires_at)), remedy);
}

// A token from a file goes only to an address that the user has given.
Result<ForwardTarget> forward_target(Invocation& run) {
  MESH_TRY(path, forward_path(run.argument(0)));
  const std::string file = run.flag("secret-file", environment_value("MESHD_TOKEN_FILE"));
  if (file.empty()) MESH_TRY_STATUS(use_saved_address(run));
  if (!given_address(run).starts_with("https://"))
    return error(Code::Invalid, "'forward' needs the https:// address of a forwarding host; {}",
                 file.empty() && given_address(run).empty()
                     ? "sign in there with 'meshctl login --address https://HOST:PORT'"
                     : "give it with --address or MESHD_HTTP_ADDR");
  MESH_TRY(client, run.client(kForwardTimeout));
  if (std::error_code failure; !file.empty() && !std::filesystem::is_regular_file(file, failure))
    return ForwardTarget{run.argument(0), path,  // a pipe can be read only once
                         [token = client->token()] { return Result<std::string>(token); },
                         "ask an operator for a new token, and start 'meshctl forward' again"};
  if (!file.empty())
    return ForwardTarget{run.argument(0), path, [file] { return read_token_file(file, "--secret-file"); },
                         fmt::format("ask an operator for a new token, and save it in {}", file)};
  const std::string remedy = fmt::format("run '{}'", login_command_for(run));
  return ForwardTarget{run.argument(0), path,
                       [agent = client->agent(), remedy] { return live_login_token(agent, remedy); }, remedy};
}

// A command owns standard output, which may be a dump.
void announce_forward(Invocation& run, const JsonValue& access, const net::Address& address) {
  const bool has_command = run.argument_count() > 1;
  if (has_command && !run.json() && isatty(STDERR_FILENO) == 0) return;
  run.print(run.json() ? json_text(json_with(access, "Address", JsonValue(address.to_string()))) + '\n'
                       : fmt::format("forwarding {} to {} as {}{}\n", address.to_string(),
                                     printable(run.argument(0)), printable(cell(access, "Person")),
                                     has_command ? "" : "; press Ctrl-C to stop"));
  std::fputs(run.take_out().c_str(), has_command ? stderr : stdout);
  std::fflush(stdout);
}

std::vector<std::string> command_with_address(const Invocation& run, const net::Address& address) {
  const std::string host = address.ip.to_string();
  const std::string port = std::to_string(address.port);
  setenv("MESH_FORWARD_HOST", host.c_str(), 1);
  setenv("MESH_FORWARD_PORT", port.c_str(), 1);
  std::vector<std::string> words;
  for (std::size_t i = 1; i < run.argument_count(); ++i) {
    std::string& word = words.emplace_back(run.argument(i));
    for (const auto& [from, to] :
         {std::pair<std::string_view, std::string_view>{"{host}", host}, {"{port}", port}})
      for (std::size_t at = 0; (at = word.find(from, at)) != word.npos;) word.replace(at, from.size(), to);
  }
  return words;
}

// Then Ctrl-C and Ctrl-\ reach the command directly.
bool is_in_foreground() {
  const UniqueFd terminal(open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  return terminal && tcgetpgrp(terminal.get()) == getpgrp();
}

// Passes signals on while a command runs. Otherwise they stop the forward.
class ForwardSignals {
 public:
  explicit ForwardSignals(net::Loop& loop) {
    std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the command's status is lost
    for (const int number : {SIGINT, SIGQUIT, SIGTERM, SIGHUP}) {
      struct sigaction before{};
      if (number == SIGHUP && sigaction(number, nullptr, &before) == 0 && before.sa_handler == SIG_IGN)
        continue;  // nohup
      watchers_.emplace_back(loop, number, [this, number] { on_signal(number); });
    }
  }

  std::optional<Child> command;
  bool stop = false;

 private:
  void on_signal(int number) {
    const bool from_terminal = (number == SIGINT || number == SIGQUIT) && is_in_foreground();
    if (!command || command->exit_status())
      stop = true;
    else if (!from_terminal)
      command->signal(number);
  }

  std::list<net::SignalWatcher> watchers_;
};

Status run_forward(Invocation& run) {
  const auto listen_port = parse_integer<std::uint16_t>(run.flag("listen", "0"));
  if (!listen_port) return error(Code::Invalid, "--listen: '{}' is not a port number", run.flag("listen"));
  if (run.argument_count() == 2 && parse_integer<std::uint16_t>(run.argument(1)))
    return error(Code::Invalid,
                 "'{0}' is not a command; use --listen {0} for the local port, or {1}:{0} for the service's",
                 run.argument(1), printable(run.argument(0)));
  MESH_TRY(target, forward_target(run));
  MESH_TRY(client, run.client());
  net::Loop& loop = client->loop();
  ForwardedPort port(*client, std::move(target));
  MESH_TRY(access, port.check());
  auto bound = port.listen(*listen_port);
  if (!bound.ok() && bound.error().code == Code::Denied && *listen_port != 0 && *listen_port < 1024)
    return error(Code::Invalid, "--listen: {}; choose a port above 1023", bound.error().message);
  MESH_TRY(address, std::move(bound));
  ForwardSignals signals(loop);
  announce_forward(run, access, address);
  if (run.argument_count() == 1) {
    while (!signals.stop) loop.run_until([&signals] { return signals.stop; }, hours(1));
    return {};
  }
  const auto process = spawn(command_with_address(run, address));
  if (!process.ok()) {
    run.set_failure_exit(static_cast<Exit>(kForwardCommandNotStarted));
    return process.error();
  }
  const std::optional<int>& status = signals.command.emplace(loop, *process).exit_status();
  while (!status) loop.run_until([&status] { return status.has_value(); }, hours(1));
  if (!port.drain(signals.stop) && *status == 0)
    return error(Code::Io, "the command succeeded, but some of its data did not reach {}", run.argument(0));
  run.set_exit(static_cast<Exit>(*status));
  return {};
}

}  // namespace

std::vector<Command> forward_commands() {
  return {
      {.path = "forward",
       .summary = "Reach a service from a workstation, under your own name",
       .details = "Opens a port on 127.0.0.1 that only your user can connect to, and prints its\n"
                  "address. It needs neither an agent nor root, only the HTTPS address of a\n"
                  "forwarding host. By default, that is the address of your 'meshctl login'.\n\n"
                  "With a command, the port closes when the command exits. {host} and {port} in\n"
                  "its arguments are replaced, and $MESH_FORWARD_HOST and $MESH_FORWARD_PORT are\n"
                  "set. The exit status is then that of the command, 128+N if signal N killed it,\n"
                  "or 127 if it could not start.",
       .arguments = {{.name = "SERVICE",
                      .help = "service name, or SERVICE:PORT with a port's name or number"},
                     {.name = "COMMAND",
                      .help = "command and arguments to run, after --",
                      .optional = true,
                      .rest = true}},
       .flags = {{.name = "listen", .value = "PORT", .help = "port on 127.0.0.1 (default: any free port)"},
                 {.name = "timeout",
                  .value = "TIME",
                  .help = "time limit for opening each connection (default: 30s)"}},
       .examples = {{"meshctl forward db -- psql -h {host} -p {port} shop", "open a database shell"},
                    {"meshctl forward wiki --listen 8080", "browse http://127.0.0.1:8080 until Ctrl-C"}},
       .run = run_forward}};
}

}  // namespace mesh::cli
