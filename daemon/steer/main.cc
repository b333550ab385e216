// meshd-steer: the privileged helper that steers traffic. See README.md here.
#include <pwd.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include "agent/capture/registered.h"
#include "base/os/file.h"
#include "base/text/integer.h"
#include "base/text/json.h"
#include "base/telemetry/log.h"
#include "base/version.h"
#include "cli/command.h"
#include "cli/help.h"
#include "cli/program.h"
#include "cli/terminal.h"
#include "daemon/process/crash_handler.h"
#include "daemon/process/notify.h"
#include "daemon/steer/capture_verbs.h"
#include "daemon/steer/capture_watch.h"
#include "daemon/steer/bpf/exposure_guard.h"
#include "daemon/steer/open_bypasses.h"
#include "daemon/steer/service.h"
#include "daemon/steer/unit_hooks.h"

namespace mesh::steer {
namespace {

constexpr int kFirstActivated = 3;  // sd_listen_fds(3)

std::vector<cli::Flag> flags_with(std::vector<cli::Flag> more) {
  std::vector<cli::Flag> flags = {
      {.name = "bpf-dir", .value = "DIR", .help = "BPF pin directory, one per network namespace (default: /sys/fs/bpf/meshd)"},
      {.name = "run-dir", .value = "DIR", .help = "directory of steer.sock (default: /run/meshd)"},
      {.name = "state-dir", .value = "DIR", .help = "directory for rules saved across reboots (default: /var/lib/meshd-steer, or none with --bpf-dir)"},
      {.name = "socket", .value = "PATH", .help = "control socket (default: RUN_DIR/steer.sock)"}};
  flags.insert(flags.end(), more.begin(), more.end());
  return flags;
}

std::vector<cli::Flag> capture_places() {
  return {{.name = "capture-file", .value = "FILE", .help = "capture and egress rules file (default: /etc/meshd/capture)"},
          {.name = "cgroup-dir", .value = "DIR", .help = "cgroup v2 mount point (default: detected)"}};
}

std::vector<cli::Command> all_commands(std::vector<cli::Command> own) {
  for (cli::Command& command : capture_commands(flags_with(capture_places()))) own.push_back(std::move(command));
  return own;
}

const cli::Program& program() {
  static const cli::Program table = {
      .name = "meshd-steer",
      .summary = "redirect connections for mesh addresses to the agent",
      .exit_status = "0 ok, 1 error, 2 usage error",
      .common = {{.name = "help", .help = "show this command's help"}},
      .commands = all_commands({
          {.path = "serve",
           .summary = "Install the steering rules and serve the agent",
           .details = "Runs until SIGTERM. The rules stay in the kernel until 'meshd-steer remove'.\n"
                      "Requires root with CAP_BPF and CAP_NET_ADMIN, plus CAP_NET_RAW for DNS over UDP\n"
                      "on 127.128.0.53.",
           .flags = flags_with({{.name = "user", .value = "USER", .help = "name or ID of the user allowed to connect (default: meshd, if it exists)"},
                                {.name = "mode", .value = "MODE", .help = "steering method; the default, auto, tries sk_lookup and then nftables", .choices = {"auto", "sk_lookup", "nftables"}},
                                {.name = "no-loopback-address", .help = "do not add 127.128.0.0/32 to lo on an IPv6-only host"},
                                capture_places()[0], capture_places()[1]}),
           .examples = {{"meshd-steer serve", "the command that meshd-steer.service runs"}}},
          {.path = "status",
           .summary = "Show the steering status",
           .flags = flags_with({{.name = "json", .help = "print JSON"}}),
           .examples = {{"meshd-steer status", "print the mode, the active listeners and the counters"}}},
          {.path = "remove",
           .summary = "Remove all steering rules from the kernel",
           .details = "Stop 'serve' first, or it reinstalls the rules when the agent next connects.",
           .flags = flags_with({}),
           .examples = {{"meshd-steer remove", "remove the BPF programs, their pins and the nftables tables"}}},
          {.path = "enforce",
           .summary = "Apply captures and egress policies before a service starts",
           .details = "systemd runs this as ExecCondition=. Exits with status 255 if the service's\n"
                      "rules cannot be enforced.",
           .arguments = {{.name = "UNIT", .help = "the service that is starting"}},
           .flags = flags_with(capture_places()),
           .examples = {{"meshd-steer enforce legacy.service", "as the generated drop-in does"}}},
          {.path = "enforce-run",
           .summary = "Apply a service's capture and egress policy to a command",
           .details = "'meshctl run' calls this before it starts the command. Prints a line for each\n"
                      "rule that may apply to the service, but does not apply to the command.",
           .arguments = {{.name = "CGROUP", .help = "the command's cgroup, below the root"}},
           .flags = flags_with(capture_places()),
           .examples = {{"meshd-steer enforce-run meshctl.slice/meshctl-run-wiki-5f0c2a91d7e3.scope", "as 'meshctl run wiki' does"}}},
          {.path = "generate",
           .summary = "Write the systemd drop-ins that run `enforce`",
           .arguments = {{.name = "DIR", .help = "output directory"}},
           .flags = flags_with(capture_places()),
           .examples = {{"meshd-steer generate /run/systemd/generator", "as meshd-steer-generator does"}}},
          {.path = "version", .summary = "Print the version", .examples = {{"meshd-steer version", "print the version number"}}},
          {.path = "completion",
           .summary = "Generate bash completion, the man page or a reference",
           .flags = {cli::completion_format()},
           .examples = {{"meshd-steer completion --format man", "print the man page"}}},
      }),
      .manual_section = 8};
  return table;
}

void print(std::FILE* to, const std::string& text) {
  std::fwrite(text.data(), 1, text.size(), to);
  std::fflush(to);
}

int fail(const Error& error) {
  print(stderr, cli::failure_line("meshd-steer", error));
  return error.code == Code::Invalid ? 2 : 1;
}

std::string bpf_folder(const cli::Parsed& parsed) { return flag_of(parsed, "bpf-dir", "/sys/fs/bpf/meshd"); }
std::string socket_path(const cli::Parsed& parsed) {
  return flag_of(parsed, "socket", flag_of(parsed, "run-dir", "/run/meshd") + "/steer.sock");
}

// A separate --bpf-dir usually means a separate network namespace, which must not share the host's rules.
std::string state_folder(const cli::Parsed& parsed) {
  const char* from_unit = parsed.command->path == "serve" ? std::getenv("STATE_DIRECTORY") : nullptr;
  if (from_unit != nullptr) return flag_of(parsed, "state-dir", from_unit);
  return flag_of(parsed, "state-dir", parsed.flags.contains("bpf-dir") ? "" : "/var/lib/meshd-steer");
}

CapturePlaces places_of(const cli::Parsed& parsed) {
  return {.bpf_folder = bpf_folder(parsed),
          .run_folder = flag_of(parsed, "run-dir", "/run/meshd"),
          .list_path = flag_of(parsed, "capture-file", kDefaultListPath),
          .cgroup_root = flag_of(parsed, "cgroup-dir", net::CgroupTree::find_root().value_or("")),
          .state_folder = state_folder(parsed),
          .guards_cgroups = !parsed.flags.contains("bpf-dir") || parsed.flags.contains("cgroup-dir")};
}

Result<uid_t> user_of(const cli::Parsed& parsed) {
  const std::string name = flag_of(parsed, "user", "");
  if (const auto number = parse_integer<uid_t>(name)) return *number;
  const passwd* entry = getpwnam(name.empty() ? "meshd" : name.c_str());
  if (entry != nullptr) return entry->pw_uid;
  if (name.empty()) return uid_t{0};
  return error(Code::Invalid, "--user {}: there is no such user", name);
}

// sd_listen_fds(3): the socket that systemd has opened for this process.
UniqueFd activated_socket() {
  if (cli::environment_value("LISTEN_PID") != std::to_string(getpid()) || cli::environment_value("LISTEN_FDS") != "1") return {};
  return UniqueFd(kFirstActivated);
}

Result<UniqueFd> stop_signals() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGTERM);
  sigaddset(&set, SIGINT);
  sigprocmask(SIG_BLOCK, &set, nullptr);
  UniqueFd fd(signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
  if (!fd) return io_error("signalfd", errno);
  return fd;
}

std::string one_line(const Answer& answer) {
  std::string line = fmt::format("mode {}", enum_text(answer.mode));
  if (!answer.message.empty()) line += fmt::format("; {}", answer.message);
  if (!answer.hint.empty()) line += fmt::format("; try: {}", answer.hint);
  return line;
}

// Without systemd, the helper may start before the agent has created the directory. The agent's user must be able
// to create its sockets there later.
Status create_run_dir(const std::string& path, uid_t user) {
  if (path.empty() || access(path.c_str(), F_OK) == 0) return {};
  MESH_TRY_STATUS(make_dirs(path, 0755));
  if (chmod(path.c_str(), 0775) != 0 || lchown(path.c_str(), user, static_cast<gid_t>(-1)) != 0)
    LOG_WARN("the agent may be unable to write to its run directory", {"cause", io_error("chown " + path, errno)});
  return {};
}

Status serve(const cli::Parsed& parsed) {
  const std::string mode = flag_of(parsed, "mode", "auto");
  MESH_TRY(user, user_of(parsed));
  MESH_TRY(stop, stop_signals());
  MESH_TRY_STATUS(create_run_dir(flag_of(parsed, "run-dir", ""), user));
  if (const std::string path = socket_path(parsed); path.find('/') != std::string::npos)
    MESH_TRY_STATUS(create_run_dir(path.substr(0, path.rfind('/')), user));
  Backend backend({.bpf_folder = bpf_folder(parsed),
                   .choice = mode == "sk_lookup" ? Choice::SkLookup : mode == "nftables" ? Choice::Nftables : Choice::Auto,
                   .cgroup_root = places_of(parsed).cgroup_root,
                   // The helper of a separate network namespace must not add a cost to every packet of the host.
                   .records_senders = !parsed.flags.contains("bpf-dir") || parsed.flags.contains("cgroup-dir")});
  Capture capture(places_of(parsed));
  MESH_TRY(captures, CaptureWatch::open(capture));
  MESH_TRY(service, Service::open({.socket_path = socket_path(parsed), .user = user, .listening = activated_socket(), .captures = &captures,
                                   .loopback_address = !parsed.flags.contains("no-loopback-address")}, backend));
  const Answer answer = backend.start();
  if (answer.mode == Mode::None) LOG_WARN("steering is not in effect", {"fault", enum_text(answer.fault)}, {"cause", answer.message}, {"try", answer.hint});
  else if (answer.fault != Fault::None) LOG_WARN("BPF is unavailable, steering with nftables", {"cause", answer.message}, {"try", answer.hint});
  captures.start();
  daemon::Notifier().ready(one_line(answer));
  // Also when nothing can be steered: agents get the reason from here, and `doctor` from them.
  print(stdout, fmt::format("meshd-steer: ready; socket {}, {}\n", socket_path(parsed), one_line(answer)));
  Status served = service->serve(stop.get());
  captures.stop();
  return served;
}

Status status(const cli::Parsed& parsed) {
  MESH_TRY(now, SkLookup(bpf_folder(parsed)).status());
  const bool redirected = nft_present();
  const Mode mode = now.attached ? Mode::SkLookup : redirected ? Mode::Nftables : Mode::None;
  const bool helper = helper_answers(socket_path(parsed));
  const auto counted = ExposureGuard(bpf_folder(parsed)).outsiders();
  if (!counted.ok()) print(stderr, fmt::format("meshd-steer: counted connections are not shown: {}\n", counted.error().message));
  std::vector<Outsider> outsiders = counted.ok() ? *counted : std::vector<Outsider>();
  if (const auto registered = Capture(places_of(parsed)).registered())
    if (const Status listed = add_open_outsiders(registered->guards, outsiders); !listed.ok())
      print(stderr, fmt::format("meshd-steer: open connections are not shown: {}\n", listed.error().message));
  if (!parsed.flags.contains("json")) {
    print(stdout, fmt::format("mode       {}\nhelper     {}\n", enum_text(mode), helper ? "running" : "not running"));
    if (mode == Mode::Nftables)
      print(stdout, "listeners  not counted in this mode; 'nft list ruleset' shows the rules\n");
    else
      print(stdout, fmt::format("listeners  {}\ndns        udp {}, tcp {}\nsteered    {}\nqueries    {}\nrefused    {}\n", now.listeners,
                                now.dns_udp ? "yes" : "no", now.dns_tcp ? "yes" : "no", now.steered_total, now.dns_questions_total, now.refused_total));
    for (const Outsider& one : outsiders)
      print(stdout, fmt::format("bypassed   {} to {}port {}: {}{}\n", one.from.to_string(), one.udp ? "UDP " : "", one.port,
                                one.udp ? cli::count_phrase(one.connections, "datagram", "datagrams") : cli::count_phrase(one.connections, "connection", "connections"),
                                one.open == 0 ? "" : fmt::format(", {} open", one.open)));
    return {};
  }
  std::string text;
  JsonWriter out(text);
  out.begin_object();
  out.key("Mode"), out.string(enum_text(mode));
  out.key("HelperRunning"), out.boolean(helper);
  out.key("Listeners"), out.unsigned_integer(now.listeners);
  out.key("DnsUdp"), out.boolean(now.dns_udp);
  out.key("DnsTcp"), out.boolean(now.dns_tcp);
  out.key("SteeredTotal"), out.unsigned_integer(now.steered_total);
  out.key("DnsQuestionsTotal"), out.unsigned_integer(now.dns_questions_total);
  out.key("RefusedTotal"), out.unsigned_integer(now.refused_total);
  out.key("Outsiders"), out.begin_list();
  for (const Outsider& one : outsiders) {
    out.begin_object();
    out.key("Port"), out.unsigned_integer(one.port);
    if (one.udp) out.key("UDP"), out.boolean(true);
    out.key("Address"), out.string(one.from.to_string());
    out.key("Connections"), out.unsigned_integer(one.connections);
    if (one.open != 0) out.key("Open"), out.unsigned_integer(one.open);
    out.end_object();
  }
  out.end_list();
  out.end_object();
  print(stdout, text + "\n");
  return {};
}

Status remove(const cli::Parsed& parsed) {
  MESH_TRY_STATUS(remove_all(bpf_folder(parsed)));
  MESH_TRY_STATUS(SavedState(state_folder(parsed)).remove());
  ::unlink(fmt::format("{}/{}", places_of(parsed).run_folder, agent::kRegisteredFile).c_str());
  const std::string path = socket_path(parsed);
  if (helper_answers(path)) {
    print(stderr, fmt::format("meshd-steer: removed, but a helper is still running on {} and will reinstall steering; stop it\n", path));
    return {};
  }
  ::unlink(path.c_str());
  return {};
}

int enforce(const cli::Parsed& parsed) {
  Capture capture(places_of(parsed));
  const Status enforced = enforce_for_unit(capture, parsed.arguments.front());
  if (enforced.ok()) return 0;
  fail(enforced.error());
  return kFailUnitStatus;
}

int enforce_run(const cli::Parsed& parsed) {
  Capture capture(places_of(parsed));
  const auto doubts = enforce_for_run(capture, parsed.arguments.front());
  if (!doubts.ok()) return fail(doubts.error());
  for (const std::string& doubt : *doubts) print(stdout, doubt + "\n");
  return 0;
}

Status generate(const cli::Parsed& parsed) { return generate_unit_hooks(Capture(places_of(parsed)), parsed.arguments.front()); }

int run(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  const auto parsed = cli::parse(words, program());
  if (!parsed.ok()) return fail(parsed.error());
  if (const auto text = cli::builtin_text(program(), *parsed, version())) {
    print(stdout, *text);
    return 0;
  }
  if (parsed->command->path.starts_with("capture ") || parsed->command->path.starts_with("egress ")) {
    std::string out;
    const Capture capture(places_of(*parsed));
    Status captured = run_capture(*parsed, capture, out);
    if (captured.ok() && !parsed->command->path.ends_with(" status")) captured = refresh_unit_hooks(capture);
    print(stdout, out);
    return captured.ok() ? 0 : fail(captured.error());
  }
  if (parsed->command->path == "enforce") return enforce(*parsed);
  if (parsed->command->path == "enforce-run") return enforce_run(*parsed);
  const Status done = parsed->command->path == "serve"    ? serve(*parsed)
                      : parsed->command->path == "status" ? status(*parsed)
                      : parsed->command->path == "generate" ? generate(*parsed)
                                                          : remove(*parsed);
  return done.ok() ? 0 : fail(done.error());
}

}  // namespace
}  // namespace mesh::steer

int main(int argc, char** argv) {
  mesh::daemon::install_crash_handler();
  return mesh::steer::run(argc, argv);
}
