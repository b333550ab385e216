// From a program that knows nothing of the mesh to a service of it, by one command.
#include <fmt/ranges.h>
#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <optional>

#include "base/schema/message_json.h"
#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "base/text/unit_name.h"
#include "cli/adopt/activation.h"
#include "cli/adopt/capture_review.h"
#include "cli/adopt/config_file.h"
#include "cli/adopt/peers.h"
#include "cli/adopt/proposal.h"
#include "cli/adopt/watch.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/config/config.h"
#include "model/names.h"
#include "model/service/shared_unit.h"

namespace mesh::cli {
namespace {

// A direct connection that outlasts the capture by this long belongs to a pool, not to a call in flight.
constexpr Duration kHeldConnectionAge = seconds(2);

// The addresses of a unit's direct connections. Nothing: they could not be listed.
using HeldConnections = std::optional<std::vector<std::string>>;

void tell(const std::string& text) { std::fputs(text.c_str(), stderr); }

Result<Duration> length_of(const Invocation& run) {
  if (!run.has("for")) return kWatchDefault;
  const auto length = parse_duration(run.flag("for"));
  if (length && *length > Duration{} && *length <= kWatchMax) return *length;
  return error(Code::Invalid, "--for: '{}' is not a valid duration; use a value such as 10s or 5m, at most {}", run.flag("for"), format_duration(kWatchMax));
}

Status check_adopt_flags(const Invocation& run) {
  if (run.has("interchangeable") && run.has("pinned")) return error(Code::Invalid, "--interchangeable and --pinned are mutually exclusive; specify only one");
  if (run.has("capture") && !run.has("apply")) return error(Code::Invalid, "--capture needs --apply");
  return {};
}

Result<Dialing> dialing_of(const Invocation& run, const Sight& sight, const std::string& name) {
  if (run.has("interchangeable")) return Dialing::Interchangeable;
  if (run.has("pinned") || !run.has("apply") || !can_prompt(run) || !can_be_interchangeable(sight)) return Dialing::Pinned;
  const Status answer = confirm(run, fmt::format("May a caller that dials this host reach any other instance of {} instead? That suits identical web\n"
                                                 "servers, which can then be drained. It does not suit databases, caches or brokers.\n"
                                                 "Are the instances interchangeable?", name));
  if (!answer.ok() && answer.error().code != Code::Cancelled) return answer.error();
  return answer.ok() ? Dialing::Interchangeable : Dialing::Pinned;
}

// Those that the rules in force do not allow.
Result<std::vector<NeededIntention>> still_needed(Client& client, const std::vector<NeededIntention>& all) {
  std::vector<NeededIntention> left;
  for (const NeededIntention& one : all) {
    MESH_TRY(decision, client.get_json(fmt::format("/v1/connect/intentions/check?source={}&destination={}", url_escape(one.source), url_escape(one.destination))));
    if (cell(decision, "Allowed") != "true") left.push_back(one);
  }
  return left;
}

// What --apply leaves behind: the file, and the intentions that are missing.
struct Applied {
  std::string path;
  std::vector<NeededIntention> intentions;
  CaptureReview review{};
  bool captured = false;
  HeldConnections held = std::vector<std::string>();
};

Result<Applied> adopt_all(Invocation& run, const Sight& sight, const std::string& name, const Proposal& proposal) {
  const model::ConfigSources sources = config_sources(run);
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(check_may_write(sources, name));
  MESH_TRY_STATUS(confirm(run, fmt::format("{}\nWrite this to {}/{}.yaml?", proposal.yaml, sources.directory, name)));
  MESH_TRY(path, write_config_file(sources, name, proposal.yaml));
  MESH_TRY(agent, client->agent_process().context("wrote {}, but cannot reload the agent", path));  // asked now: it may have been restarted since
  if (kill(agent, SIGHUP) != 0) return io_error(fmt::format("wrote {}, but cannot reload the agent (pid {})", path, agent), errno);
  MESH_TRY_STATUS(wait_until_registered(*client, sight, name).context("wrote {}", path));
  MESH_TRY(left, still_needed(*client, proposal.intentions));
  return Applied{.path = path, .intentions = std::move(left)};
}

struct UnitCapture {
  bool stored = false;
  std::string trouble{};  // why it is not in effect; a timer's job need not run
  HeldConnections held{};
};

HeldConnections held_connections_in(const JsonValue& capture) {
  const JsonValue* list = capture.find("HeldConnections");
  if (list == nullptr) return std::nullopt;
  std::vector<std::string> addresses;
  for (const JsonValue& address : list->items()) addresses.emplace_back(address.string().value_or(""));
  return addresses;
}

Result<UnitCapture> capture_of_unit(Invocation& run, const Sight& sight) {
  MESH_TRY(text, run_capture_verb(run, {"capture", "status", "--json"}));
  MESH_TRY(status, parse_json(text).context("while reading the output of meshd-steer"));
  for (const JsonValue& one : status.at("Captures").items()) {
    if (cell(one, "Target") != sight.unit) continue;
    if (cell(status, "InForce") != "true") return UnitCapture{.stored = true, .trouble = "meshd-steer is not enforcing it"};
    return UnitCapture{.stored = true, .trouble = sight.timer.empty() ? cell(one, "WaitsFor") : "", .held = held_connections_in(one)};
  }
  return UnitCapture{.stored = false, .trouble = "meshd-steer does not list it"};
}

Status capture_adopted(Invocation& run, const Sight& sight, const std::string& name, Applied& applied) {
  MESH_TRY(client, run.client());
  MESH_TRY(before, capture_of_unit(run, sight));
  applied.captured = before.stored;
  MESH_TRY(facts, read_capture_facts(*client, sight, name));
  applied.review = review_capture(sight, name, facts);
  if (!applied.review.blockers.empty())
    return error(Code::Precondition, "calls could fail:\n  {}\nThen repeat this command", fmt::join(applied.review.blockers, "\n  "));
  print_warnings(applied.review.warnings);
  const bool others_deny = std::ranges::any_of(applied.review.denying, [&name](const std::string& one) { return !model::same_name(one, name); });
  if (others_deny && !before.stored) MESH_TRY_STATUS(confirm_on_terminal(run, fmt::format("Capture {} anyway?", sight.unit)));
  MESH_TRY_STATUS(wait_for_identity(*client, sight, name));
  if (!before.stored) MESH_TRY_STATUS(run_capture_verb(run, {"capture", "on", sight.unit}));
  applied.captured = true;
  MESH_TRY(after, capture_of_unit(run, sight));
  if (!after.trouble.empty()) return error(Code::Precondition, "the capture is not in effect: {}; see 'meshctl doctor'", after.trouble);
  if (sight.idle || (after.held && after.held->empty())) return {};
  client->pause(kHeldConnectionAge);
  MESH_TRY(later, capture_of_unit(run, sight));
  applied.held = std::move(later.held);
  return {};
}

std::string text_of_capture(const Sight& sight, const Applied& applied) {
  if (sight.idle) return fmt::format("{} is captured from its next start\n", sight.unit);
  const std::string out = fmt::format("{} is captured: its new connections to registered services go through the mesh\n", sight.unit);
  if ((applied.held && applied.held->empty()) || !sight.timer.empty()) return out;
  const std::string units = is_template_unit(sight.unit) ? sight.unit.substr(0, sight.unit.find('@')) + "@*.service" : sight.unit;
  if (!applied.held) return out + fmt::format("Its open connections could not be listed. They stay outside the mesh until it restarts: systemctl restart {}\n", shell_word(units));
  return out + fmt::format("Restart it, because its open connections to {} stay outside the mesh: systemctl restart {}\n",
                           fmt::join(*applied.held, ", "), shell_word(units));
}

std::string next_step_after_adoption(const Sight& sight, const std::string& name, const Applied& applied) {
  if (!sight.ports.empty() || !sight.udp_ports.empty())
    return fmt::format("Next: 'meshctl protect --observe {0}' records its callers, and 'meshctl protect {0}' then admits only those\n", name);
  if (applied.captured) return "Next: 'meshctl protect SERVICE' for each service that it calls\n";
  return "Next: 'meshctl protect --observe SERVICE' for each service that it calls, then repeat this command with --capture\n";
}

std::string text_of(const Sight& sight, const std::string& name, const Applied& applied, bool complete) {
  const bool is_client = sight.ports.empty() && sight.udp_ports.empty() && sight.sockets.empty();
  std::string out = !sight.registered_as.empty() ? fmt::format("{} registers itself, and now has the settings in {}\n", name, applied.path)
                    : is_client                  ? fmt::format("{} is in the catalog as a client only, defined in {}\n", name, applied.path)
                                : fmt::format("{} is in the catalog, defined in {}; it receives traffic once its checks pass, within 10 s\n", name, applied.path);
  if (!applied.intentions.empty()) out += "Not allowed yet:\n";
  for (const NeededIntention& one : applied.intentions) out += fmt::format("  {}  # {}\n", one.command(), one.why);
  if (complete && applied.captured) out += text_of_capture(sight, applied);
  if (complete) out += next_step_after_adoption(sight, name, applied);
  const std::string release = applied.captured ? fmt::format("meshctl capture off {}; ", shell_word(sight.unit)) : "";
  return out + fmt::format("To undo: {}rm {}; systemctl reload meshd (on a server: meshd-server)\n", release, applied.path);
}

JsonValue json_of_capture(const Applied& applied) {
  return JsonValue(JsonMembers{{"Captured", JsonValue(applied.captured)},
                               {"Blockers", json_list(applied.review.blockers)},
                               {"DenyingServices", json_list(applied.review.denying)},
                               {"Warnings", json_list(applied.review.warnings)},
                               {"HeldConnections", applied.held ? json_list(*applied.held) : JsonValue()}});
}

Result<JsonValue> json_of(const Sight& sight, const std::string& name, const Proposal& proposal) {
  MESH_TRY(seen, parse_json(to_json(sight)));
  JsonMembers members = seen.members();
  JsonList commands;
  for (const NeededIntention& one : proposal.intentions) commands.push_back(JsonValue(one.command()));
  members.emplace_back("Service", JsonValue(name));
  members.emplace_back("Intentions", JsonValue(std::move(commands)));
  JsonList warnings;
  for (const std::string& one : proposal.warnings) warnings.push_back(JsonValue(one));
  members.emplace_back("Warnings", JsonValue(std::move(warnings)));
  return JsonValue(std::move(members));
}

std::string name_for(const Invocation& run, const Sight& sight) {
  return sight.registered_as.empty() ? run.flag("name", service_name_of(sight.unit)) : sight.registered_as;
}

Status find_registrations(const Invocation& run, Client& client, Sight& sight) {
  // Without the configuration, an instance from a file would look like one from the API. --apply reports the error later.
  const auto config = load_config(config_sources(run));
  if (!config.ok()) return {};
  MESH_TRY(local, local_instances(client));
  match_registrations(local, config->services, run.flag("name"), sight);
  return {};
}

Result<Sight> look(Invocation& run) {
  MESH_TRY(length, length_of(run));
  MESH_TRY(client, run.client());
  const Result<pid_t> agent = client->agent_process();
  if (run.has("apply") && !agent.ok()) return agent.error();  // before anybody waits
  WatchOptions options{.unit = run.argument(0), .length = length, .pause = [client](Duration pause) { client->pause(pause); }};
  if (agent.ok()) options.agent = *agent;
  if (!run.json()) options.on_start = [&run, length] { tell(fmt::format("watching {} for {}\n", run.argument(0), format_duration(length))); };
  MESH_TRY(sight, watch_unit(std::move(options)));
  if (run.has("capture") && !model::stands_for_itself(sight.unit))
    return error(Code::Invalid, "--capture: {} starts unrelated processes, so it cannot have a service's identity; run the application in a dedicated unit", sight.unit);
  Status named = name_peers(*client, sight);
  if (named.ok() && run.has("capture")) named = name_remaining_calls(*client, sight);
  if (named.ok()) named = find_registrations(run, *client, sight);
  if (const std::string name = name_for(run, sight); named.ok() && sight.registered_as.empty() && model::is_dns_label(name))
    named = find_other_nodes(*client, name, sight);
  if (!named.ok() && run.has("apply")) return named.error();
  if (!named.ok()) tell(fmt::format("cannot map addresses to mesh names: {}\n", named.error().message));
  return sight;
}

Status adopt(Invocation& run) {
  MESH_TRY_STATUS(check_adopt_flags(run));
  MESH_TRY(sight, look(run));
  const std::string name = name_for(run, sight);
  if (const auto read = model::read_service_file(propose(sight, name).yaml, "the proposal"); !read.ok() && sight.registered_as.empty())
    return Status(read.error()).context("'{}' is not a valid service name; choose one with --name", name);
  MESH_TRY(client, run.client());
  if (run.has("apply")) MESH_TRY_STATUS(check_host_may_register(*client, name));
  MESH_TRY(dialing, dialing_of(run, sight, name));
  Proposal proposal = propose(sight, name, dialing);
  std::string text = proposal.yaml;
  JsonValue capture_json;
  Status outcome;
  if (run.has("apply")) {
    if (run.has("yes")) print_warnings(proposal.warnings);  // otherwise the prompt shows them
    MESH_TRY(applied, adopt_all(run, sight, name, proposal));
    if (run.has("capture")) outcome = capture_adopted(run, sight, name, applied);
    if (!outcome.ok())
      outcome = outcome.error().reworded("{} is adopted{} {}", name, applied.captured ? ", but" : fmt::format(", but {} was not captured:", sight.unit),
                                         outcome.error().code == Code::Cancelled ? "it was declined" : outcome.error().message);
    text = text_of(sight, name, applied, outcome.ok());
    capture_json = json_of_capture(applied);
    proposal.intentions = std::move(applied.intentions);
  }
  MESH_TRY(json, json_of(sight, name, proposal));
  run.show(run.has("capture") ? json_with(json, "Capture", std::move(capture_json)) : json, text);
  return outcome;
}

}  // namespace

std::vector<Command> adopt_commands() {
  return {{.path = "adopt",
           .summary = "Generate a service definition from a running systemd unit",
           .details = "Observes the unit's TCP and UDP ports, Unix sockets and connections, then prints a\n"
                      "conf.d file with ports, protocols (marked as guesses), address settings, a health\n"
                      "check, upstreams and the required intentions. For an application that registers\n"
                      "itself, the file has only service_settings. Requires root. Common HTTP ports get\n"
                      "one 'HEAD /' request; other ports and sockets get no connection.\n\n"
                      "--apply writes the file and reloads the agent. It never overwrites a file that\n"
                      "was edited by hand. To undo, remove the file and reload the agent.\n\n"
                      "--capture then captures the unit, once its identity is in effect. Each call that\n"
                      "was seen, or is in the record of callers, must be allowed or audited. Otherwise\n"
                      "the unit is only adopted, and the command says what is missing and fails. It\n"
                      "also names the other services that would deny the unit.\n\n"
                      "A timer's idle job becomes a service without ports. See docs/onboarding.md.",
           .arguments = {{.name = "UNIT", .help = "a running unit, a template or a timer, such as nginx, worker@.service or report.timer"}},
           .flags = with_capture_flags({{.name = "for", .value = "TIME", .help = "observation time; increase it to catch rare connections (default: 5s)"},
                     {.name = "name", .value = "NAME", .help = "service name (default: derived from the unit name)"},
                     {.name = "apply", .help = "write the file and reload the agent"},
                     {.name = "capture", .help = "with --apply, also route the unit's calls through the mesh"},
                     {.name = "interchangeable", .help = "a captured call to this host may reach any healthy instance"},
                     {.name = "pinned", .help = "a captured call to this host reaches only this instance (default, unless prompted)"},
                     {.name = "yes", .help = "do not prompt for confirmation"},
                     {.name = "config", .value = "FILE", .help = "configuration file (default: /etc/meshd/meshd.yaml)"},
                     {.name = "conf-dir", .value = "DIR", .help = "directory for the new file (default: /etc/meshd/conf.d)"}}),
           .examples = {{"meshctl adopt nginx", "print the proposed definition"},
                        {"meshctl adopt nginx --for 1m --apply", "observe for a minute, then prompt and register the service"},
                        {"meshctl adopt apache2 --name wiki --interchangeable --capture --apply", "register one of several web servers, and capture its calls"}},
           .run = adopt}};
}

}  // namespace mesh::cli
