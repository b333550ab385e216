#include "daemon/steer/capture_verbs.h"

#include <fmt/core.h>

#include "base/text/json.h"
#include "cli/terminal.h"
#include "daemon/steer/open_bypasses.h"

namespace mesh::steer {

namespace {

constexpr std::string_view kEgressVerb = "egress ";

std::string text_of(const CaptureStatus& status) {
  if (status.captures.empty()) return "nothing is captured on this host\n";
  std::string out;
  for (const CaptureState& one : status.captures)
    out += fmt::format("{:<32} {}\n", one.target.to_string(),
                       !status.counts ? "not in effect: is meshd-steer running?" : one.waits_for.empty() ? "captured" : fmt::format("pending: {}", one.waits_for));
  for (const net::IpNetwork& network : status.exceptions) out += fmt::format("{:<32} never captured\n", network.to_string());
  if (!status.counts) return out;
  out += fmt::format("{}, {} captured\n", cli::count_phrase(status.counts->addresses, "registered address", "registered addresses"),
                     cli::count_phrase(status.counts->captured_total, "connection", "connections"));
  if (status.counts->refused_total != 0)
    out += fmt::format("{} refused because the instance was down\n", cli::count_phrase(status.counts->refused_total, "captured connection", "captured connections"));
  if (status.counts->addresses == 0) out += "There are no addresses to capture; check that the agent is running and services are registered.\n";
  return out;
}

std::string json_of(const CaptureStatus& status, const HeldAddresses& held) {
  std::string text;
  JsonWriter out(text);
  out.begin_object();
  out.key("InForce"), out.boolean(status.counts.has_value());
  out.key("Captures"), out.begin_list();
  for (const CaptureState& one : status.captures) {
    out.begin_object();
    out.key("Target"), out.string(one.target.to_string());
    out.key("WaitsFor"), out.string(one.waits_for);
    if (const auto addresses = held.find(one.target.to_string()); addresses != held.end()) {
      out.key("HeldConnections"), out.begin_list();
      for (const std::string& address : addresses->second) out.string(address);
      out.end_list();
    }
    out.end_object();
  }
  out.end_list();
  out.key("Exceptions"), out.begin_list();
  for (const net::IpNetwork& network : status.exceptions) out.string(network.to_string());
  out.end_list();
  out.key("Addresses"), out.unsigned_integer(status.counts ? status.counts->addresses : 0);
  out.key("CapturedTotal"), out.unsigned_integer(status.counts ? status.counts->captured_total : 0);
  out.key("RefusedTotal"), out.unsigned_integer(status.counts ? status.counts->refused_total : 0);
  out.end_object();
  return text + "\n";
}

std::string text_of(const EgressStatus& status) {
  if (status.entries.empty()) return "no egress policies on this host\n";
  std::string out;
  for (const auto& [policy, waits_for, connections, departures] : status.entries) {
    out += fmt::format("{:<32} {:<6} {} {}", policy.target.to_string(), enum_text(policy.egress), policy.egress == Egress::Mesh ? "refused" : "counted", connections);
    for (const net::IpNetwork& network : policy.networks) out += fmt::format("{}{}", &network == &policy.networks.front() ? "; except " : ", ", network.to_string());
    if (status.blocked_by_nftables) out += "; BPF is unavailable, using the nftables fallback: see 'meshctl doctor'";
    else if (!status.in_force) out += "; not in effect: is meshd-steer running?";
    else if (!waits_for.empty()) out += fmt::format("; pending: {}", waits_for);
    out += "\n";
    for (const Departure& one : departures) out += fmt::format("  {:<30} {:<6} {}\n", one.address, one.protocol, one.connections);
  }
  return out;
}

void write_entry(JsonWriter& out, const EgressEntry& entry) {
  out.begin_object();
  out.key("Target"), out.string(entry.policy.target.to_string());
  out.key("Egress"), out.string(enum_text(entry.policy.egress));
  out.key("Except"), out.begin_list();
  for (const net::IpNetwork& network : entry.policy.networks) out.string(network.to_string());
  out.end_list();
  out.key("WaitsFor"), out.string(entry.waits_for);
  out.key("Connections"), out.unsigned_integer(entry.connections);
  out.key("Destinations"), out.begin_list();
  for (const Departure& one : entry.departures) {
    out.begin_object();
    out.key("Address"), out.string(one.address);
    out.key("Protocol"), out.string(one.protocol);
    out.key("Connections"), out.unsigned_integer(one.connections);
    out.end_object();
  }
  out.end_list();
  out.end_object();
}

std::string json_of(const EgressStatus& status) {
  std::string text;
  JsonWriter out(text);
  out.begin_object();
  out.key("InForce"), out.boolean(status.in_force);
  out.key("Policies"), out.begin_list();
  for (const EgressEntry& entry : status.entries) write_entry(out, entry);
  out.end_list();
  out.end_object();
  return text + "\n";
}

Result<std::vector<net::IpNetwork>> exceptions_of(const cli::Parsed& parsed) {
  std::vector<net::IpNetwork> networks;
  const auto given = parsed.flags.find("except");
  if (given == parsed.flags.end()) return networks;
  for (const std::string& text : given->second) {
    MESH_TRY(network, net::IpNetwork::parse(text).context("while reading --except"));
    networks.push_back(network);
  }
  return networks;
}

Status turn_on(const cli::Parsed& parsed, Capture& capture, std::string& out) {
  MESH_TRY(target, CaptureTarget::parse(parsed.arguments.front()));
  MESH_TRY(exceptions, exceptions_of(parsed));
  MESH_TRY_STATUS(capture.on(target, exceptions));
  MESH_TRY(status, capture.status());
  out += text_of(status) + restart_advice(capture, target);
  return {};
}

Status run_egress(const cli::Parsed& parsed, Capture& capture, std::string& out) {
  const std::string_view word = parsed.command->path.substr(kEgressVerb.size());
  if (const auto egress = enum_from_text<Egress>(word)) {
    MESH_TRY(target, CaptureTarget::parse(parsed.arguments.front()));
    MESH_TRY(networks, exceptions_of(parsed));
    MESH_TRY_STATUS(capture.set_egress({std::move(target), *egress, std::move(networks)}));
    if (egress == Egress::Open) return {};
  }
  MESH_TRY(status, capture.egress_status());
  out += parsed.flags.contains("json") ? json_of(status) : text_of(status);
  return {};
}

}  // namespace

std::vector<cli::Command> capture_commands(const std::vector<cli::Flag>& places) {
  const cli::Argument target{.name = "TARGET", .help = "unit (legacy.service), cgroup (/system.slice/legacy) or user (user:shop)"};
  const auto with = [&](std::vector<cli::Flag> own) {
    own.insert(own.end(), places.begin(), places.end());
    return own;
  };
  const cli::Flag except{.name = "except", .value = "NETWORK", .help = "always allow connections to this network; repeatable", .repeated = true};
  return {{.path = "capture on",
           .summary = "Enable transparent capture for an application",
           .details = "Implements 'meshctl capture on'; see its help for details.",
           .arguments = {target},
           .flags = with({{.name = "except", .value = "NETWORK", .help = "never capture connections to this network, for any target; repeatable", .repeated = true}}),
           .examples = {{"meshd-steer capture on legacy.service", "applies to new connections and persists across reboots"}}},
          {.path = "capture off",
           .summary = "Disable transparent capture for an application",
           .arguments = {target},
           .flags = with({}),
           .examples = {{"meshd-steer capture off legacy.service", "new connections go directly to their destination"}}},
          {.path = "capture status",
           .summary = "Show capture targets and the connection count",
           .flags = with({{.name = "json", .help = "print JSON"}}),
           .examples = {{"meshd-steer capture status", "list the captured units, cgroups and users"}}},
          {.path = "egress mesh",
           .summary = "Block an application's connections outside the mesh",
           .details = "Implements 'meshctl egress mesh'; see its help for details.",
           .arguments = {target},
           .flags = with({except}),
           .examples = {{"meshd-steer egress mesh legacy.service", "applies to new connections and persists across reboots"}}},
          {.path = "egress count",
           .summary = "Allow and count connections outside the mesh",
           .arguments = {target},
           .flags = with({except}),
           .examples = {{"meshd-steer egress count legacy.service", "preview what 'egress mesh' would block"}}},
          {.path = "egress open",
           .summary = "Remove an application's egress policy",
           .arguments = {target},
           .flags = with({}),
           .examples = {{"meshd-steer egress open legacy.service", "allow new connections to any destination"}}},
          {.path = "egress status",
           .summary = "Show egress policies and the destinations they matched",
           .flags = with({{.name = "json", .help = "print JSON"}}),
           .examples = {{"meshd-steer egress status", "list each policy with its blocked or counted destinations"}}}};
}

Status run_capture(const cli::Parsed& parsed, Capture capture, std::string& out) {
  if (parsed.command->path.starts_with(kEgressVerb)) return run_egress(parsed, capture, out);
  if (parsed.command->path == "capture on") return turn_on(parsed, capture, out);
  if (parsed.command->path == "capture off") {
    MESH_TRY(target, CaptureTarget::parse(parsed.arguments.front()));
    return capture.off(target);
  }
  MESH_TRY(status, capture.status());
  out += parsed.flags.contains("json") ? json_of(status, held_addresses(capture, status)) : text_of(status);
  return {};
}

}  // namespace mesh::steer
