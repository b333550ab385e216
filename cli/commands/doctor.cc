// What is wrong on this host, and what to do about it: the agent's own look, or, where no agent answers, what keeps it from
// running.
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>

#include "base/clock.h"
#include "base/os/resources.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/debug/host_files.h"
#include "cli/fence.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/stopped_agent.h"
#include "cli/terminal.h"
#include "model/config/config.h"
#include "model/config/crash_report.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/finding.h"
#include "model/telemetry/finding_subject.h"
#include "net/host/own_address.h"
#include "net/host/port_owner.h"

namespace mesh::cli {
namespace {

using model::Finding;
using model::FindingLevel;

constexpr std::string_view kConfigFile = "/etc/meshd/meshd.yaml";
constexpr std::string_view kConfigFolder = "/etc/meshd/conf.d";
constexpr std::size_t kProbeHostsTriedMax = 3;

std::string counted(std::size_t count, std::string_view one) { return fmt::format("{} {}{}", count, one, count == 1 ? "" : "s"); }

std::size_t count(const model::Diagnosis& diagnosis, FindingLevel level) {
  return static_cast<std::size_t>(std::ranges::count(diagnosis.findings, level, &Finding::level));
}

// On a terminal, the level is colored and the text wraps in its column.
std::string wrapped_finding(const Finding& finding) {
  const std::string_view level = enum_text(finding.level);
  const std::string head = fmt::format("{} {:<12} ", paint(status_tone(level), fmt::format("{:<8}", level)), finding.check);
  const std::string text = fmt::format("{}: {}", finding.where, finding.what);
  Terminal column = terminal();
  if (!column.interactive) return head + printable(text) + '\n';
  const std::size_t indent = 10 + std::max<std::size_t>(finding.check.view().size(), 12);
  column.columns -= std::min(column.columns, indent);
  std::string out = head;
  for (const char c : layout_note(text, Tone::Plain, column)) {
    if (out.ends_with('\n')) out.append(indent, ' ');
    out += c;
  }
  return out;
}

// A line for each finding, its fix below it. A fix is never wrapped, so that its command can be copied.
std::string finding_text(const model::Diagnosis& diagnosis) {
  std::string out;
  for (const Finding& finding : diagnosis.findings) {
    out += wrapped_finding(finding);
    if (!finding.fix.empty()) out += fmt::format("{:<8} {:<12} fix: {}\n", "", "", printable(finding.fix));
  }
  return out + fmt::format("{} ok, {}, {}\n", count(diagnosis, FindingLevel::Ok), counted(count(diagnosis, FindingLevel::Warning), "warning"),
                           counted(count(diagnosis, FindingLevel::Error), "error"));
}

void show_findings(Invocation& run, const model::Diagnosis& diagnosis) {
  if (run.json()) run.print(to_json(diagnosis) + "\n");
  else run.print(finding_text(diagnosis));
}

Finding fault(model::CheckName check, std::string where, std::string what, std::string fix) {
  return {FindingLevel::Error, check, std::move(where), std::move(what), std::move(fix)};
}

void add_taken(std::vector<Finding>& findings, const net::Address& where, std::string_view key) {
  const auto owner = net::port_owner(net::PortProtocol::Tcp, where);
  if (!owner) return;
  findings.push_back(fault("ports", fmt::format("tcp {} ({})", where.to_string(), key), fmt::format("in use by {}", *owner),
                           fmt::format("stop {}, or change {} in the configuration", *owner, key)));
}

// The agent could not listen there.
void add_taken_ports(std::vector<Finding>& findings, const model::Config& config) {
  const auto http = net::IpAddress::parse(config.http_address());
  const auto dns = net::IpAddress::parse(config.dns_address());
  const auto bind = net::IpAddress::parse(config.bind.empty() ? "0.0.0.0" : config.bind);
  const struct {
    std::string_view key;
    std::int32_t port;
    const Result<net::IpAddress>& at;
  } ports[] = {{"ports.http", config.ports.http, http}, {"ports.dns", config.ports.dns, dns}, {"ports.rpc", config.ports.rpc, bind},
               {"ports.gossip", config.ports.gossip, bind}, {"ports.mesh", config.ports.mesh, bind}};
  for (const auto& port : ports)
    if (port.port > 0 && port.at.ok()) add_taken(findings, {*port.at, static_cast<std::uint16_t>(port.port)}, port.key);
}

void add_low_disk_space(std::vector<Finding>& findings, const std::string& data_dir) {
  struct statvfs disk{};
  if (statvfs(data_dir.c_str(), &disk) != 0) return;  // the agent finding covers a missing directory
  Finding space = model::disk_space_finding(data_dir, disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize);
  if (space.level != FindingLevel::Ok) findings.push_back(std::move(space));
}

// Describes the crash of the last process, which only the next start adds to the log. Empty if there is none.
std::string unlogged_crash(std::string_view report, const std::string& run_dir) {
  struct stat file{};
  if (stat(model::running_path(run_dir).c_str(), &file) != 0) return {};
  const std::string written = format_time(WallTime(seconds(file.st_mtim.tv_sec)));
  if (const auto cause = model::crash_field(report, model::kCrashCauseKey); !cause.empty()) return fmt::format("crashed at {} ({})", written, cause);
  const std::string_view number = model::crash_field(report, "PID: ");
  pid_t pid = 0;
  std::from_chars(number.data(), number.data() + number.size(), pid);
  if (pid <= 0 || kill(pid, 0) == 0 || errno != ESRCH) return {};  // it may be starting, or listen elsewhere
  return fmt::format("crashed after {} ({})", written, model::kKilledCause);
}

void add_last_crash(std::vector<Finding>& findings, const std::string& run_dir) {
  const auto reports = read_crash_reports(run_dir, true);
  if (!reports.ok()) return findings.push_back(model::not_checked("crashes", "this daemon", reports.error().message));
  const std::size_t log_start = ("\n" + *reports).find("\nCrash: ");
  std::string what = unlogged_crash(reports->substr(0, log_start), run_dir);
  const auto logged = log_start == std::string::npos ? std::nullopt : model::parse_crash_log(reports->substr(log_start));
  if (what.empty() && logged && wall_now() - logged->time <= model::kCrashWarningTime) what = model::describe_crash(*logged);
  if (what.empty()) return;
  findings.push_back({FindingLevel::Warning, "crashes", "this daemon", what, "run 'meshctl debug' to collect the crash report and the log"});
}

// The process that holds the agent's address, if it is a meshd. Its ID is 0 if this user may not see it.
std::optional<pid_t> listening_agent(const Client& client, const std::string& data_dir) {
  const net::Endpoint* endpoint = client.endpoint();
  if (endpoint == nullptr) return std::nullopt;
  if (endpoint->is_unix()) {
    const auto pid = client.agent_process();
    return pid.ok() && (kill(*pid, 0) == 0 || errno == EPERM) ? std::optional(*pid) : std::nullopt;
  }
  const net::Address& address = endpoint->address();
  if (!net::is_own_address(address.ip)) return std::nullopt;
  const auto holder = net::find_port_holder(net::PortProtocol::Tcp, address);
  if (!holder.ok() || !*holder) return std::nullopt;
  struct stat data{};
  const bool daemon_user = stat(data_dir.c_str(), &data) == 0 && data.st_uid != 0 &&
                           (*holder)->description.ends_with(fmt::format("uid {}", data.st_uid));
  return daemon_user || (*holder)->description.starts_with("meshd") ? std::optional((*holder)->pid) : std::nullopt;
}

// An agent at its descriptor limit closes new connections or leaves them waiting, so it cannot report that itself.
// Empty if no agent is running.
std::vector<Finding> look_at_running_agent(const Invocation& run, const Client& client, const Error& why) {
  const auto config = load_config(config_sources(run));
  const std::string data_dir = config.ok() ? config->data_dir : model::Config().data_dir;
  const auto pid = listening_agent(client, data_dir);
  if (!pid) return {};
  const bool server = access((data_dir + "/server.json").c_str(), F_OK) == 0;
  const auto usage = descriptor_usage_of(*pid);
  if (const auto limit = usage ? model::descriptor_finding({usage->open, usage->limit, *pid, server}) : std::nullopt)
    return {*limit, model::not_checked("agent", "all other checks", "the agent does not accept requests")};
  if (why.code == Code::Timeout) return {};  // the error has the advice
  std::vector<Finding> findings{fault("agent", "this host", "it is running, but there is " + why.message.substr(0, why.message.find("; ")),
                                      fmt::format("read its log: 'journalctl -u {}'", server ? "meshd-server" : "meshd"))};
  if (!usage) findings.push_back(model::not_checked("descriptors", "this host", "only root can inspect the agent's process"));
  return findings;
}

}  // namespace

model::Diagnosis look_without_agent(const Invocation& run, const Error& why) {
  model::Diagnosis diagnosis;
  const model::ConfigSources sources = config_sources(run);
  const auto config = load_config(sources);
  if (!config.ok())
    diagnosis.findings.push_back(fault("configuration", sources.file.empty() ? sources.directory : sources.file, config.error().message,
                                       "correct the file; 'meshctl validate FILE' checks it"));
  const model::Config used = config.ok() ? *config : model::Config();
  if (const auto reason = fence_reason(used.data_dir)) {
    diagnosis.findings.push_back(fault("clone", "fenced off from the mesh", *reason, std::string(kFenceRemedy)));
    return diagnosis;
  }
  if (access(unclaimed_path(used.data_dir).c_str(), F_OK) == 0) {
    diagnosis.findings.push_back(fault("clone", "this server", std::string(kUnclaimedServer), std::string(kUnclaimedRemedy)));
    return diagnosis;
  }
  if (const auto bind = net::IpAddress::parse(used.bind); bind.ok() && !net::is_assigned(*bind)) {
    diagnosis.findings.push_back(fault("address", used.bind, "this host does not have the configured bind address",
                                       "update bind in meshd.yaml, or remove it to follow address changes; on a clone, also use meshctl identity reset"));
  }
  // With an invalid configuration, the data directory is unknown.
  const StoppedAgent stopped = config.ok() ? diagnose_stopped_agent(used.data_dir)
                                           : StoppedAgent{{}, "correct the configuration, then start the agent"};
  const std::string symptom = why.message.substr(0, why.message.find("; "));
  diagnosis.findings.push_back(fault("agent", "this host", stopped.cause.empty() ? symptom : stopped.cause + "; " + symptom, stopped.fix));
  add_last_crash(diagnosis.findings, used.run_dir);
  add_low_disk_space(diagnosis.findings, used.data_dir);
  add_taken_ports(diagnosis.findings, used);
  return diagnosis;
}

namespace {

Status doctor(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(node, remote_node_query(run, *client));
  auto answer = client->get_json("/v1/mesh/doctor" + (node.empty() ? "" : "?" + node.substr(1)));
  if (!answer.ok()) {
    if (!node.empty() || client->answered() || client->is_remote()) return std::move(answer).error();
    const model::Diagnosis running{{}, look_at_running_agent(run, *client, answer.error())};
    if (running.findings.empty() && answer.error().code != Code::Unavailable) return std::move(answer).error();
    show_findings(run, running.findings.empty() ? look_without_agent(run, answer.error()) : running);
    run.set_exit(Exit::Unreachable);
    return {};
  }
  MESH_TRY(diagnosis, read_response<model::Diagnosis>(*answer));
  show_findings(run, diagnosis);
  if (count(diagnosis, FindingLevel::Error) > 0) run.set_exit(Exit::Error);
  return {};
}

Result<model::Diagnosis> read_steps(const JsonValue& response) {
  MESH_TRY(diagnosis, read_response<model::Diagnosis>(response));
  for (Finding& step : diagnosis.findings)
    if (step.check == "policy") model::decode_subject(step);
  return diagnosis;
}

Result<model::Diagnosis> request_explanation(Invocation& run, const std::string& query) {
  MESH_TRY(response, run.get_json("/v1/mesh/explain?" + query));
  return read_steps(response);
}

Result<model::Diagnosis> request_probe(Invocation& run, const std::string& query) {
  const auto response = run.call_json(net::HttpMethod::Post, "/v1/mesh/probe?" + query);
  if (!response.ok() && response.error().code == Code::NotFound) {
    MESH_TRY(steps, request_explanation(run, query));
    steps.findings.push_back(fault("probe", "this host", "not probed: the agent does not support probes",
                                   "upgrade meshd on this host and restart the agent"));
    return steps;
  }
  if (!response.ok()) return response.error();
  return read_steps(*response);
}

bool lacks_source_certificate(const model::Diagnosis& diagnosis) {
  return std::ranges::any_of(diagnosis.findings, [](const Finding& finding) {
    return finding.check == "probe" && has_cause(finding, ErrorCause::NoSourceCertificate);
  });
}

// The live hosts that can probe as the source, those with a healthy instance first.
std::vector<std::string> probe_hosts(Invocation& run) {
  const std::string& source = run.argument(0);
  if (model::is_node_source(source)) return {source.substr(model::kNodeSourcePrefix.size())};
  if (model::is_peer_key(source)) return {};
  const auto instances = run.get_json("/v1/health/service/" + url_escape(source) + "?stale");
  if (!instances.ok()) return {};
  std::vector<std::string> hosts;
  for (const bool healthy_only : {true, false}) {
    for (const JsonValue& instance : instances->items()) {
      const bool excluded = std::ranges::any_of(instance.at("Checks").items(), [healthy_only](const JsonValue& check) {
        return check.string_at("Status") == "critical" && (healthy_only || check.string_at("CheckID") == "serfHealth");
      });
      const std::string node = instance.at("Node").string_at("Node");
      if (!excluded && hosts.size() < kProbeHostsTriedMax && std::ranges::count(hosts, node) == 0) hosts.push_back(node);
    }
  }
  return hosts;
}

// Probes from this host if it has the source's certificate, and otherwise from a host of the source.
Result<model::Diagnosis> probe_from_source(Invocation& run, const std::string& query) {
  MESH_TRY(local, request_probe(run, query));
  if (run.has("node") || !lacks_source_certificate(local)) return local;
  for (const std::string& node : probe_hosts(run)) {
    const auto response = run.call_json(net::HttpMethod::Post, fmt::format("/v1/mesh/probe?{}&node={}", query, url_escape(node)));
    auto remote = response.ok() ? read_steps(*response) : response.error();
    if (!remote.ok()) {
      print_warnings({fmt::format("cannot probe from {}: {}", node, remote.error().message)});
    } else if (!lacks_source_certificate(*remote)) {
      fmt::print(stderr, "probed from {}, a host of {}\n", printable(node), printable(run.argument(0)));
      return remote;
    }
  }
  return local;
}

// The steps can all be fine while real calls fail.
void note_recent_failures(Invocation& run, Client& client) {
  std::string note = recent_failures(client, {run.argument(0), run.argument(1)});
  if (note.empty()) return;
  if (!run.has("probe") && !model::is_principal_source(run.argument(0))) note += "; add --probe to test each hop";
  if (terminal().interactive && !run.json()) run.print(paint(Tone::Warning, "warning: " + note) + "\n");
  else print_warnings({note});
}

// The agent takes any name that it does not run for a service of another host. Moves the warning into that step.
void mark_unknown_caller(model::Diagnosis& diagnosis, NameWarnings& unknown) {
  for (Finding& step : diagnosis.findings) {
    if (unknown.source.empty() || step.check != "caller" || step.level != FindingLevel::Ok) continue;
    step.level = FindingLevel::Warning;
    step.what = std::exchange(unknown.source, {});
    step.fix = "correct the name, or register the caller";
  }
}

// Health checks can pass on an instance whose calls fail.
std::vector<std::string> mark_failing_instances(Invocation& run, Client& client, model::Diagnosis& diagnosis) {
  std::vector<std::string> warnings;
  if (count(diagnosis, FindingLevel::Error) > 0) return warnings;  // it explains the failures
  for (const FailingInstance& instance : failing_instances(client, {run.argument(0), run.argument(1)})) {
    const auto step = std::ranges::find_if(diagnosis.findings, [&instance](const Finding& one) {
      return one.check == "instances" && one.level == FindingLevel::Ok && one.where == instance.name;
    });
    if (step == diagnosis.findings.end()) continue;
    const std::string what = fmt::format("passes its checks, but {}; callers may be ejecting it", instance.evidence);
    if (!terminal().interactive || run.json()) {
      warnings.push_back(fmt::format("{} {}", printable(instance.name), what));
      continue;
    }
    step->level = FindingLevel::Warning;
    step->what = what;
    step->fix = "read the instance's log, and see 'meshctl problems'";
  }
  return warnings;
}

// A frozen instance or a jump in 4xx responses passes every step. It is a warning, so the exit status stays.
void add_problem_findings(Client& client, const std::string& service, model::Diagnosis& diagnosis) {
  if (count(diagnosis, FindingLevel::Error) > 0) return;  // it explains the failures
  for (std::string& title : problem_titles(client, model::fold_name(service)))
    diagnosis.findings.push_back({FindingLevel::Warning, "problems", service, std::move(title), "meshctl problems --service " + service});
}

// Registering and allowing a mistyped service would be the wrong fix.
void suggest_route_targets(Invocation& run, Client& client, model::Diagnosis& diagnosis) {
  for (const Finding& missing : diagnosis.findings) {
    if (missing.check != "instances" || !has_cause(missing, ErrorCause::NoInstances) || missing.where == run.argument(1)) continue;
    const std::string warning = unknown_target_warning(client, missing.where);
    if (!warning.ends_with('?')) continue;  // no similar name
    for (Finding& step : diagnosis.findings) {
      const bool denied = step.check == "policy" && step.level != FindingLevel::Ok && step.subject.service == missing.where;
      if (&step == &missing) step.fix = "correct the route: " + warning;
      else if (denied) step.fix = "correct the route first";
    }
  }
}

// Scripts ask by the exit status, as of 'intentions check'.
// Replaces pod/NAMESPACE/NAME in the first two arguments with the pod's service.
Status resolve_pod_arguments(Invocation& run) {
  constexpr std::string_view kPrefix = "pod/";
  for (const std::size_t at : {0, 1}) {
    if (run.argument(at).find(".svc.cluster.local") != std::string::npos)
      return error(Code::Invalid, "{} is a Kubernetes Service; name one of its pods as pod/NAMESPACE/NAME", run.argument(at));
    if (!run.argument(at).starts_with(kPrefix)) continue;
    const std::string pod = run.argument(at).substr(kPrefix.size());
    const std::string filter = "ServiceMeta.pod == " + json_text(JsonValue(pod));
    MESH_TRY(services, run.get_json("/v1/catalog/services?filter=" + url_escape(filter)));
    if (services.members().empty())
      return error(Code::NotFound, "the mesh has no pod {}; if that is its NAMESPACE/NAME, 'meshctl doctor --node NODE' shows why", pod);
    if (services.members().size() > 1) return error(Code::Conflict, "several services have a pod {}; name the service instead", pod);
    run.set_argument(at, services.members().front().first);
  }
  return {};
}

Status explain(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(resolve_pod_arguments(run));
  std::string query = fmt::format("source={}&destination={}", url_escape(run.argument(0)), url_escape(run.argument(1)));
  if (run.argument_count() == 3) return error(Code::Invalid, "specify both a method and a path, such as GET /; got only '{}'", run.argument(2));
  if (run.argument_count() == 4) query += fmt::format("&method={}&path={}", url_escape(run.argument(2)), url_escape(run.argument(3)));
  for (const std::string& header : run.flags("header")) query += "&header=" + url_escape(header);
  MESH_TRY(node, remote_node_query(run, *client));
  query += node;
  MESH_TRY(diagnosis, run.has("probe") ? probe_from_source(run, query) : request_explanation(run, query));
  const bool to_listener = run.argument(1).starts_with(run.argument(0) + ':');
  NameWarnings unknown = unknown_name_warnings(*client, {run.argument(0), run.argument(to_listener ? 0 : 1)});
  if (terminal().interactive && !run.json()) mark_unknown_caller(diagnosis, unknown);
  suggest_route_targets(run, *client, diagnosis);
  const std::vector<std::string> failing = mark_failing_instances(run, *client, diagnosis);
  add_problem_findings(*client, run.argument(to_listener ? 0 : 1), diagnosis);
  show_findings(run, diagnosis);
  unknown.print();
  print_warnings(failing);
  note_recent_failures(run, *client);
  const auto is_denial = [](const Finding& finding) { return finding.level == FindingLevel::Error && finding.check == "policy"; };
  if (std::any_of(diagnosis.findings.begin(), diagnosis.findings.end(), is_denial)) run.set_exit(Exit::Denied);
  else if (count(diagnosis, FindingLevel::Error) > 0) run.set_exit(Exit::Error);
  return {};
}

}  // namespace

model::ConfigSources config_sources(const Invocation& run) {
  model::ConfigSources sources;
  sources.file = run.flag("config");
  sources.directory = run.flag("conf-dir", kConfigFolder);
  if (sources.file.empty() && access(std::string(kConfigFile).c_str(), F_OK) == 0) sources.file = kConfigFile;
  return sources;
}

std::vector<Command> doctor_commands() {
  return {{.path = "doctor",
           .summary = "Diagnose this host and print a fix for each problem",
           .details = "Checks ports, files, servers, peers, certificates, steering, DNS, services,\n"
                      "gateways and recent failures. See docs/troubleshooting.md.\n\n"
                      "Exit status: 0 if there are no errors, 1 if there are, 5 if the agent is\n"
                      "unreachable and only files, disk space, crashes and ports were checked.",
           .flags = {{.name = "config", .value = "FILE", .help = "configuration file to check if the agent is down (default: /etc/meshd/meshd.yaml)"},
                     {.name = "conf-dir", .value = "DIR", .help = "configuration directory (default: /etc/meshd/conf.d)"},
                     remote_node_flag()},
           .examples = {{"meshctl doctor", "print each finding with its fix"}},
           .run = doctor},
          {.path = "explain",
           .summary = "Explain how a connection or HTTP request is routed and authorized",
           .details = "Shows the source identity, the destination address, the instances and the policy\n"
                      "decision, using the same data and code as this host's proxy. Warns about unknown\n"
                      "names, the destination's problems, and calls that failed in the last minute.\n\n"
                      "Exit status: 4 if policy denies the call, 1 if another step fails.",
           .arguments = {{.name = "SOURCE", .help = "source service, node/NAME, pod/NAMESPACE/NAME or peer/PEER/SERVICE"},
                         {.name = "DESTINATION", .help = "destination service, pod/NAMESPACE/NAME, peer/PEER/SERVICE, or GATEWAY:PORT with the gateway as SOURCE"},
                         {.name = "METHOD", .help = "HTTP method, such as GET", .optional = true},
                         {.name = "PATH", .help = "request path and optional query; required with METHOD", .optional = true}},
           .flags = {{.name = "header", .value = "NAME:VALUE", .help = "request header; repeatable (also -H)", .repeated = true, .letter = "H"},
                     {.name = "probe", .help = "also connect to each instance from a host of SOURCE, and name the hop that fails"},
                     remote_node_flag()},
           .examples = {{"meshctl explain web db", "show each step; a connection would fail at the first error"},
                        {"meshctl explain --probe web db", "tests the network, TLS, large packets and the application"},
                        {"meshctl explain web api GET /v1/users", "show the route and the permissions for one request"},
                        {"meshctl explain edge edge:443 GET /v1/users -H host:api.example.com", "explain an external client's request to a gateway"}},
           .run = explain},
          debug_command()};
}

}  // namespace mesh::cli
