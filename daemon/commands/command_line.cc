#include "daemon/commands/command_line.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "base/os/file.h"
#include "base/version.h"
#include "cli/config_files.h"
#include "cli/configured_tls.h"
#include "cli/help.h"
#include "cli/program.h"
#include "daemon/commands/commit.h"
#include "net/tls/version.h"

namespace mesh::daemon {
namespace {

constexpr const char* kConfigFile = "/etc/meshd/meshd.yaml";
constexpr const char* kConfigFolder = "/etc/meshd/conf.d";
constexpr ByteCount kServicesFileBytesMax{4 << 20};

cli::Flag consul_flag() { return {.name = "consul-config", .value = "PATH", .help = "Consul configuration file or directory, in HCL or JSON; repeatable", .repeated = true}; }

std::vector<cli::Flag> setting_flags() {
  std::vector<cli::Flag> flags{consul_flag()};
  for (const model::Setting& setting : model::settings())
    flags.push_back({.name = setting.flag, .value = setting.value, .help = setting.help});
  return flags;
}

// `dev` keeps its data in a folder of its own.
std::vector<cli::Flag> dev_flags() {
  std::vector<cli::Flag> flags = setting_flags();
  std::erase_if(flags, [](const cli::Flag& flag) { return flag.name == "data-dir" || flag.name == "run-dir"; });
  flags.insert(flags.begin(), {.name = "services", .value = "FILE", .help = "YAML file with 'services:', as in conf.d; required for an ingress"});
  flags.push_back({.name = "workload-socket", .value = "PATH", .help = "enable library mode on this Unix socket (an absolute path)"});
  return flags;
}

std::vector<cli::Flag> daemon_flags(std::vector<cli::Flag> own = {}) {
  own.push_back({.name = "config", .value = "FILE", .help = "configuration file (default: /etc/meshd/meshd.yaml, if it exists)"});
  own.push_back({.name = "conf-dir", .value = "DIR", .help = "configuration directory (default: /etc/meshd/conf.d)"});
  for (cli::Flag& flag : setting_flags()) own.push_back(flag);
  return own;
}

std::vector<cli::Command> with_backup_commands(std::vector<cli::Command> all) {
  const cli::Argument file{.name = "FILE", .help = "the backup"};
  const cli::Flag passphrase{.name = "passphrase-file", .value = "FILE", .help = "file containing the passphrase"};
  all.push_back({.path = "backup",
                 .summary = "Write an encrypted backup; see 'meshctl backup save'",
                 .arguments = {file},
                 .flags = daemon_flags({passphrase,
                                        {.name = "stale", .help = "do not require a leader"},
                                        {.name = "timeout", .value = "TIME", .help = "time limit (default: 10m)"}}),
                 .examples = {{"meshd backup mesh.backup --passphrase-file passphrase", "on a running server"}}});
  all.push_back({.path = "inspect-backup",
                 .summary = "Verify a backup; see 'meshctl backup inspect'",
                 .arguments = {file},
                 .flags = {passphrase},
                 .examples = {{"meshd inspect-backup mesh.backup --passphrase-file passphrase", "prints JSON"}}});
  all.push_back({.path = "restore",
                 .summary = "Create a server from a backup; see 'meshctl backup restore'",
                 .arguments = {file},
                 .flags = daemon_flags({passphrase,
                                        {.name = "as-new-cluster", .help = "create an independent copy"},
                                        {.name = "gossip-key-file", .value = "FILE", .help = "an agent's gossip.key"},
                                        {.name = "force", .help = "do not check that the old servers are down"},
                                        {.name = "trust-clock", .help = "accept a backup that is dated in the future"}}),
                 .examples = {{"meshd restore mesh.backup --passphrase-file passphrase", "on a new host"}}});
  return all;
}

std::vector<cli::Command> commands() {
  return {
      {.path = "agent",
       .summary = "Run the agent on a host that has joined a mesh",
       .details = "SIGHUP reloads the configuration. If it is invalid, the previous configuration\n"
                  "stays in effect.",
       .flags = daemon_flags(),
       .examples = {{"meshd agent", "the command that meshd.service runs"}}},
      {.path = "server",
       .summary = "Run a server, which includes this host's agent",
       .flags = daemon_flags(),
       .examples = {{"meshd server", "the command that meshd-server.service runs"}}},
      {.path = "init",
       .summary = "Create a mesh; see 'meshctl cluster init'",
       .flags = daemon_flags({{.name = "default", .value = "ACTION", .help = "action when no intention matches; deny by default",
                               .choices = {"deny", "allow"}}}),
       .examples = {{"meshd init --bind 10.0.0.11", "prints the management token, once"}}},
      {.path = "recover",
       .summary = "Recover from quorum loss; see 'meshctl cluster recover'",
       .flags = daemon_flags({{.name = "snapshot", .value = "FILE", .help = "recover from this snapshot instead of the server's own state"},
                              {.name = "commit", .help = "perform the recovery (default: dry run)"}}),
       .examples = {{"meshd recover", "print the recovery plan as JSON"}}},
      {.path = "join",
       .summary = "Join this host to a mesh; see 'meshctl join'",
       .flags = daemon_flags({{.name = "token-file", .value = "FILE", .help = "file containing the join token, or - for standard input"},
                              {.name = "jwt-file", .value = "FILE", .help = "file containing this host's JWT, if the join token names an auth method"},
                              {.name = "server-address", .value = "HOST[:PORT]", .help = "additional DNS name or address of the servers; repeatable", .repeated = true},
                              {.name = "timeout", .value = "TIME", .help = "how long to retry unreachable servers (default: 30s)"}}),
       .examples = {{"meshd join --token-file -", "requests a certificate from a server named in the token"}}},
      {.path = "leave",
       .summary = "Delete this host's membership data; see 'meshctl leave'",
       .flags = daemon_flags({{.name = "dry-run", .help = "change nothing, and list the closed ports that would open"}}),
       .examples = {{"meshd leave", "removes this host's keys and state"}}},
      {.path = "reset",
       .summary = "Discard this host's identity locally; see 'meshctl identity reset'",
       .flags = daemon_flags(),
       .examples = {{"meshd reset", "deletes keys and state without prompting"}}},
      {.path = "claim",
       .summary = "Bind the stored identity to this machine; see 'meshctl identity claim'",
       .flags = daemon_flags(),
       .examples = {{"meshd claim", "after moving the data directory to new hardware"}}},
      {.path = "dev",
       .summary = "Run a single-host development mesh on loopback",
       .details = "Needs no root or configuration. All data is deleted on exit (Ctrl-C).\n"
                  "Any local process has write access, so do not use it in production.\n"
                  "\n"
                  "The proxy serves upstream and ingress listeners, but not NAME.mesh addresses.\n"
                  "A client of an upstream listener calls as the service that declares it, unless\n"
                  "that service has a process rule. See docs/quickstart.md.",
       .flags = dev_flags(),
       .examples = {{"meshd dev", "HTTP API on 127.0.0.1:8500, DNS on 127.0.0.1:8600"},
                    {"meshd dev --http-port 0 --dns-port 0", "use free ports and print them on the first line"}}},
      {.path = "check",
       .summary = "Run one script check for the agent connected to standard input",
       .examples = {{"meshd check", "the command that meshd-check@.service runs; see script_socket"}}},
      {.path = "validate",
       .summary = "Validate a configuration file and report all errors",
       .arguments = {{.name = "FILE", .help = "meshd.yaml or a conf.d file"}},
       .flags = {{.name = "conf-dir", .value = "DIR", .help = "also load the *.yaml files in this directory"}},
       .examples = {{"meshd validate /etc/meshd/meshd.yaml", "print each error with its location and a suggested fix"}}},
      {.path = "version",
       .summary = "Print the version",
       .examples = {{"meshd version", "print the version number"}}},
      {.path = "completion",
       .summary = "Generate bash completion, the man page or a reference",
       .flags = {cli::completion_format()},
       .examples = {{"meshd completion --format man", "print the man page"}}},
  };
}

void print(std::FILE* to, const std::string& text) { std::fwrite(text.data(), 1, text.size(), to); }

int validate(const cli::Parsed& parsed) {
  const auto config = cli::load_config({.file = parsed.arguments.front(),
                                          .directory = flag_of(parsed, "conf-dir"),
                                          .environment = {},
                                          .flags = {},
                                          .may_be_pipe = true});
  if (!config.ok()) return fail(config.error());
  const auto warnings = cli::validation_warnings(*config);
  if (!warnings.ok()) return fail(warnings.error());
  for (const std::string& warning : *warnings) print(stdout, fmt::format("warning: {}\n", warning));
  print(stdout, fmt::format("{} is valid; services: {}\n", parsed.arguments.front(), config->services.size()));
  return 0;
}

std::vector<std::pair<std::string, std::string>> variables(char** environment) {
  std::vector<std::pair<std::string, std::string>> out;
  for (char** entry = environment; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const auto equals = text.find('=');
    if (equals != std::string_view::npos) out.emplace_back(text.substr(0, equals), text.substr(equals + 1));
  }
  return out;
}

}  // namespace

const cli::Program& meshd() {
  static const cli::Program program = {
      .name = "meshd",
      .summary = "service mesh agent and server",
      .exit_status = "0 ok, 1 error, 2 usage or configuration error, 4 denied, fenced as a clone, or removed from the mesh",
      .common = {{.name = "help", .help = "show this command's help"}},
      .commands = with_backup_commands(commands()),
      .manual_section = 8};
  return program;
}

Result<model::Config> config_of(const cli::Parsed& parsed, char** environment) {
  model::ConfigSources sources;
  sources.environment = variables(environment);
  sources.joining = parsed.command->path == "init" || parsed.command->path == "join" || parsed.command->path == "restore";
  if (const auto given = parsed.flags.find("consul-config"); given != parsed.flags.end()) sources.consul = given->second;
  if (parsed.command->path != "dev") {
    const std::string file = flag_of(parsed, "config");
    sources.directory = flag_of(parsed, "conf-dir", kConfigFolder);
    struct stat info {};  // a dangling link or an unreadable folder is an error, not a missing file
    if (!file.empty() || lstat(kConfigFile, &info) == 0 || errno != ENOENT) sources.file = file.empty() ? kConfigFile : file;
  }
  // dev always uses loopback, so templates for these two need not match an interface.
  if (parsed.command->path == "dev") sources.flags = {{"bind", "127.0.0.1"}, {"advertise", "127.0.0.1"}};
  for (const model::Setting& setting : model::settings()) {
    const auto given = parsed.flags.find(setting.flag);
    if (given != parsed.flags.end()) sources.flags.emplace_back(setting.flag, given->second.back());
  }
  MESH_TRY(config, cli::load_config(sources));
  config.source_paths = sources.consul;
  config.source_paths.insert(config.source_paths.end(), {flag_of(parsed, "config", kConfigFile), sources.directory});
  if (parsed.flags.contains("workload-socket")) {
    const std::string path = flag_of(parsed, "workload-socket");
    if (!path.starts_with('/')) return error(Code::Invalid, "--workload-socket: \"{}\" is not an absolute path", path);
    config.library_mode.enabled = true;
    config.library_mode.socket = path;
  }
  if (parsed.flags.contains("services")) {
    const std::string file = flag_of(parsed, "services");
    MESH_TRY(text, read_input_file(file, kServicesFileBytesMax));
    MESH_TRY(read, model::read_service_file(text, file));
    config.services.insert(config.services.end(), read.services.begin(), read.services.end());
    config.checks.insert(config.checks.end(), read.checks.begin(), read.checks.end());
    config.without_effect.insert(config.without_effect.end(), read.warnings.begin(), read.warnings.end());
  }
  return config;
}

CommandLine read_command_line(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  auto parsed = cli::parse(words, meshd());
  if (!parsed.ok()) return {.exit_status = fail(parsed.error())};
  const std::string build = fmt::format("{} (commit {}, {})", version(), build_commit(), net::tls_library_version());
  if (const auto text = cli::builtin_text(meshd(), *parsed, build)) {
    print(stdout, *text);
    return {.exit_status = 0};
  }
  if (parsed->command->path == "validate") return {.exit_status = validate(*parsed)};
  return {.parsed = std::move(parsed).value()};
}

int fail(const Error& error) {
  print(stderr, cli::failure_line("meshd", error));
  if (error.code == Code::Denied) return 4;
  return error.code == Code::Invalid ? 2 : 1;
}

}  // namespace mesh::daemon
