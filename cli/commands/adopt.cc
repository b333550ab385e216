// From a program that knows nothing of the mesh to a service of it, by one command.
#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/adopt/config_file.h"
#include "cli/adopt/peers.h"
#include "cli/adopt/proposal.h"
#include "cli/adopt/watch.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/self.h"
#include "model/config/config.h"
#include "model/names.h"
#include "model/service/shared_unit.h"

namespace mesh::cli {
namespace {

constexpr Duration kTakenWait = seconds(15);
constexpr Duration kLookEvery = milliseconds(100);

void tell(const std::string& text) { std::fputs(text.c_str(), stderr); }

Result<Duration> length_of(const Invocation& run) {
  if (!run.has("for")) return kWatchDefault;
  const auto length = parse_duration(run.flag("for"));
  if (length && *length > Duration{} && *length <= kWatchMax) return *length;
  return error(Code::Invalid, "--for: '{}' is not a valid duration; use a value such as 10s or 5m, at most {}", run.flag("for"), format_duration(kWatchMax));
}

Result<bool> is_in_catalog(Client& client, const std::string& name) {
  MESH_TRY(self, read_self(client));
  MESH_TRY(instances, client.get_json("/v1/catalog/service/" + url_escape(name)));
  for (const JsonValue& one : instances.items())
    if (cell(one, "ServiceID") == name && cell(one, "Node") == self.node) return true;
  return false;
}

Result<bool> has_settings(Client& client, const Sight& sight) {
  MESH_TRY(local, local_instances(client));
  return std::ranges::any_of(local, [&sight](const model::ServiceInstance& one) {
    return one.name == sight.registered_as && (one.process->unit == sight.unit || !model::stands_for_itself(sight.unit));
  });
}

Status wait_until_taken(Client& client, const Sight& sight, const std::string& name) {
  for (Duration waited{}; waited < kTakenWait; waited += kLookEvery) {
    const auto taken = sight.registered_as.empty() ? is_in_catalog(client, name) : has_settings(client, sight);
    if (taken.ok() && *taken) return {};
    client.pause(kLookEvery);
  }
  return error(Code::Timeout, "the agent has read the file, but {} {} after {}; check the agent log ('journalctl -u meshd')", name,
               sight.registered_as.empty() ? "is not in the catalog" : "lacks its settings", format_duration(kTakenWait));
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
};

Result<Applied> adopt_all(Invocation& run, const Sight& sight, const std::string& name, const Proposal& proposal) {
  const model::ConfigSources sources = config_sources(run);
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(check_may_write(sources, name));
  MESH_TRY_STATUS(confirm(run, fmt::format("{}\nWrite this to {}/{}.yaml?", proposal.yaml, sources.directory, name)));
  MESH_TRY(path, write_config_file(sources, name, proposal.yaml));
  MESH_TRY(agent, client->agent_process().context("wrote {}, but cannot reload the agent", path));  // asked now: it may have been restarted since
  if (kill(agent, SIGHUP) != 0) return io_error(fmt::format("wrote {}, but cannot reload the agent (pid {})", path, agent), errno);
  MESH_TRY_STATUS(wait_until_taken(*client, sight, name));
  MESH_TRY(left, still_needed(*client, proposal.intentions));
  return Applied{path, std::move(left)};
}

std::string text_of(const Sight& sight, const std::string& name, const Applied& applied) {
  std::string out = sight.registered_as.empty()
                        ? fmt::format("{} is in the catalog, defined in {}; it receives traffic once its checks pass, within 10 s\n", name, applied.path)
                        : fmt::format("{} registers itself, and now has the settings in {}\n", name, applied.path);
  if (!applied.intentions.empty()) out += "Not allowed yet:\n";
  for (const NeededIntention& one : applied.intentions) out += fmt::format("  {}  # {}\n", one.command(), one.why);
  return out + fmt::format("To undo: rm {}; systemctl reload meshd (on a server: meshd-server)\n", applied.path);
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
  if (run.has("apply")) MESH_TRY_STATUS(client->agent_process());  // before anybody waits
  if (!run.json()) tell(fmt::format("watching {} for {}\n", run.argument(0), format_duration(length)));
  MESH_TRY(sight, watch_unit({.unit = run.argument(0), .length = length, .pause = [client](Duration pause) { client->pause(pause); }}));
  Status named = name_peers(*client, sight);
  if (named.ok()) named = find_registrations(run, *client, sight);
  if (const std::string name = name_for(run, sight); named.ok() && sight.registered_as.empty() && model::is_dns_label(name))
    named = find_other_nodes(*client, name, sight);
  if (!named.ok() && run.has("apply")) return named.error();
  if (!named.ok()) tell(fmt::format("cannot map addresses to mesh names: {}\n", named.error().message));
  return sight;
}

Status adopt(Invocation& run) {
  MESH_TRY(sight, look(run));
  const std::string name = name_for(run, sight);
  Proposal proposal = propose(sight, name);
  if (const auto read = model::read_service_file(proposal.yaml, "the proposal"); !read.ok() && sight.registered_as.empty())
    return Status(read.error()).context("'{}' is not a valid service name; choose one with --name", name);
  std::string text = proposal.yaml;
  if (run.has("apply")) {
    if (run.has("yes")) print_warnings(proposal.warnings);  // otherwise the prompt shows them
    MESH_TRY(applied, adopt_all(run, sight, name, proposal));
    text = text_of(sight, name, applied);
    proposal.intentions = std::move(applied.intentions);
  }
  if (run.json()) {
    MESH_TRY(json, json_of(sight, name, proposal));
    run.print_json(json);
  } else {
    run.print(text);
  }
  return {};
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
                      "was edited by hand. To undo, remove the file and reload the agent. See\n"
                      "docs/onboarding.md.",
           .arguments = {{.name = "UNIT", .help = "a running unit or template, such as nginx, postgresql@15-main or worker@.service"}},
           .flags = {{.name = "for", .value = "TIME", .help = "observation time; increase it to catch rare connections (default: 5s)"},
                     {.name = "name", .value = "NAME", .help = "service name (default: derived from the unit name)"},
                     {.name = "apply", .help = "write the file and reload the agent"},
                     {.name = "yes", .help = "do not prompt for confirmation"},
                     {.name = "config", .value = "FILE", .help = "configuration file (default: /etc/meshd/meshd.yaml)"},
                     {.name = "conf-dir", .value = "DIR", .help = "directory for the new file (default: /etc/meshd/conf.d)"}},
           .examples = {{"meshctl adopt nginx", "print the proposed definition"},
                        {"meshctl adopt nginx --for 1m --apply", "observe for a minute, then prompt and register the service"}},
           .run = adopt}};
}

}  // namespace mesh::cli
