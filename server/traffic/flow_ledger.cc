#include "server/traffic/flow_ledger.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/hash.h"
#include "model/catalog/address_index.h"
#include "model/identity/token.h"
#include "model/policy/authorize.h"
#include "model/releases.h"
#include "model/telemetry/path_template.h"
#include "net/address.h"

namespace mesh::server {
namespace {

constexpr std::size_t kFlowMethodBytesMax = 32;
constexpr std::size_t kFlowPathBytesMax = model::kTemplateBytesMax + 2;  // with "/*"
constexpr std::size_t kReportedTextBytesMax = 255;                       // of a unit or a fault
constexpr Duration kFlowSweepEvery = minutes(5);
// A leader saves the record every minute. After this long without a save, no leader was recording.
constexpr Duration kFlowRecordPause = minutes(5);
// An agent samples its calls and counters at least every 2 s, so a report lacks the latest ones.
constexpr Duration kFlowSampleLag = seconds(4);

std::string canonical_ip(std::string_view text) {
  const auto ip = net::IpAddress::parse(text);
  return ip.ok() ? ip->to_string() : std::string();
}

// A long or malformed text is no reason to drop its row.
void sanitize_reported_text(std::string& text) {
  if (model::text_fault(text, kReportedTextBytesMax).empty()) return;
  text.resize(std::min(text.size(), kReportedTextBytesMax));
  std::ranges::replace_if(text, [](char c) { return c < ' ' || c > '~'; }, '?');
}

// Removes the rows that the host may not claim, and sets the fields that only the leader may set.
void validate_flow_report(model::FlowReport& report, const std::string& node_id, bool restricted,
                          const FlowContext& context) {
  const model::Member* member = context.member(node_id);
  const model::Node* node = context.catalog.node(node_id);
  const std::string name = node != nullptr ? node->name : member != nullptr ? member->name : std::string();
  const auto may_run = [&](const std::string& service) {
    return model::name_fault(service).empty() &&
           (!restricted || (member != nullptr && model::service_allowed(member->services, service)));
  };
  // The destination never sees the calls that a forwarding host denies.
  const auto denied_here = [&](const model::Flow& flow) {
    return model::is_person_source(flow.source) && flow.refused == flow.count &&
           context.catalog.forwarders().find(node_id) != nullptr &&
           context.catalog.has_service(flow.destination);
  };
  std::erase_if(report.flows, [&](const model::Flow& flow) {
    return !(may_run(flow.destination) || denied_here(flow)) || !model::is_valid_caller(flow.source) ||
           flow.method.size() > kFlowMethodBytesMax || flow.path.size() > kFlowPathBytesMax;
  });
  for (model::DirectFlow& flow : report.direct) {
    const bool has_source = !flow.source.empty();
    flow.node = has_source ? name : std::string();
    flow.address = canonical_ip(!has_source ? flow.address : node != nullptr ? node->address : std::string());
    flow.captured = flow.captured && has_source;
    flow.same_host = flow.same_host && has_source;
    if (!has_source) flow.unit.clear();
    sanitize_reported_text(flow.unit);
  }
  std::erase_if(report.direct, [&](const model::DirectFlow& flow) {
    if (flow.source.empty()) return flow.address.empty() || !may_run(flow.destination);
    if (name.empty() || !model::name_fault(flow.destination).empty()) return true;
    return !may_run(flow.source) &&
           !model::same_name(flow.source, std::string(model::kNodeSourcePrefix) + name);
  });
  std::erase_if(report.ports, [&](const model::HostPorts& row) { return !may_run(row.service); });
  for (model::HostPorts& row : report.ports) {
    row.node = name;
    row.misses_own = !report.watch_fault.empty();
    row.counted_since = std::min(row.counted_since, context.now);
    sanitize_reported_text(row.fault);
  }
}

// A member's main address has priority over the others' further addresses. A shared address names no member.
std::map<std::string, std::string> members_by_address(const FlowContext& context) {
  std::map<std::string, std::string> main;
  std::map<std::string, std::string> further;
  for (const model::Node* node : context.catalog.nodes()) {
    if (context.member(node->id.text()) == nullptr) continue;
    const auto add = [node](std::map<std::string, std::string>& names, std::string_view address) {
      const auto known = names.try_emplace(canonical_ip(address), node->name).first;
      if (known->second != node->name) known->second.clear();
    };
    add(main, node->address);
    for (const auto& [tag, address] : node->tagged_addresses) add(further, address);
    for (const model::ServiceInstance* instance : context.catalog.instances_on(node->id.text()))
      for (const model::InstanceAddress& one : model::secondary_addresses(*instance))
        add(further, one.address);
  }
  main.merge(further);
  return main;
}

bool is_notable(const model::HostPorts& row) {
  return row.exposure != model::Exposure::Open || row.counted_since != WallTime() ||
         row.reach == model::PortReach::Local || row.all_local;
}

void limit_ports(model::FlowsResponse& response) {
  if (response.ports.size() <= kAnsweredPortsMax) return;
  response.ports.resize(kAnsweredPortsMax);
  response.coverage->gaps.push_back(
      {.text = "the state of some ports exceeds the response limit; select one service"});
}

// Open connections come first at the limit, and then the callers that have an identity.
void select_direct_flows(std::vector<model::DirectFlow> rows, std::string_view service, WallTime since,
                         model::FlowsResponse& response) {
  std::erase_if(rows, [&](const model::DirectFlow& row) {
    return (row.open == 0 && row.last_seen < since) ||
           (!service.empty() && !model::same_name(service, row.destination) &&
            !model::same_name(service, row.source));
  });
  if (rows.size() > model::kFlowsToldMax) {
    response.coverage->gaps.push_back({.text = fmt::format("{} direct callers exceed the response limit",
                                                           rows.size() - model::kFlowsToldMax)});
    std::ranges::stable_sort(
        rows, {}, [](const model::DirectFlow& row) { return std::pair(row.open == 0, row.source.empty()); });
    rows.resize(model::kFlowsToldMax);
  }
  response.direct = std::move(rows);
}

// The time up to which all of these hosts have reported. A host that does not report has a gap instead.
WallTime reported_until(const std::vector<const model::Node*>& hosts, const FlowReporters& reporters,
                        const FlowContext& context) {
  WallTime until = context.now;
  for (const model::Node* node : hosts) {
    const auto reporter = reporters.find(node->id.text());
    if (reporter != reporters.end() && is_reporting(context, *reporter))
      until = std::min(until, reporter->second.reported_at - kFlowSampleLag);
  }
  return until;
}

std::string caller_gap_text(const model::Node& node, const FlowContext& context) {
  if (context.is_down(node.id.text()))
    return fmt::format("the agent on {} has stopped or failed, so recent calls from that host may be missing",
                       node.name);
  if (model::host_supports(node, model::kCallerRecordLevel)) return {};
  return fmt::format("{} runs release {}, which does not report which of its processes connect directly",
                     node.name, node.version);
}

// Names the hosts of known callers that cannot call or report. It considers the whole record, because such a
// caller may be absent from the requested period for that very reason. `recording` hosts have their own gaps.
void add_caller_gaps(const FlowRecord& record, const std::vector<model::DirectFlow>& direct,
                     const std::vector<const model::Node*>& recording, const std::string& service,
                     const FlowContext& context, model::RecordCoverage& coverage) {
  const std::set<const model::Node*> named(recording.begin(), recording.end());
  std::vector<const model::Node*> impaired = context.catalog.nodes();
  std::erase_if(impaired, [&](const model::Node* node) {
    return named.contains(node) || context.member(node->id.text()) == nullptr ||
           caller_gap_text(*node, context).empty();
  });
  if (impaired.empty()) return;
  std::set<std::string, model::NameLess> callers;
  const auto is_called = [&](const auto& row) {
    return service.empty() || model::same_name(service, row.destination);
  };
  model::FlowsResponse all;
  (void)record.select_flows(service, WallTime(), all);
  for (const model::Flow& flow : all.flows)
    if (is_called(flow)) callers.insert(flow.source);
  for (const model::DirectFlow& flow : direct)
    if (is_called(flow) && !flow.node.empty()) callers.insert(model::node_source(flow.node));
  const auto calls = [&](const model::ServiceInstance* instance) { return callers.contains(instance->name); };
  for (const model::Node* node : impaired)
    if (callers.contains(model::node_source(node->name)) ||
        std::ranges::any_of(context.catalog.instances_on(node->id.text()), calls))
      coverage.gaps.push_back(
          {.node = node->name, .text = caller_gap_text(*node, context), .service = service});
}

}  // namespace

Status FlowLedger::open(ByteView file, const FlowContext& context) {
  const auto stored = decode_flow_file(file);
  const auto saved_at = flow_file_time(file);
  WallTime recorded_until{};
  began_ = since_ = context.now;
  if (stored.ok() && saved_at.ok()) {
    record_.load(*stored);
    began_ = stored->began;
    since_ = stored->since;
    recorded_until = *saved_at + kFlowRecordPause;
  } else {
    context.members.each({}, [this](const Bytes&, const model::Member& member) {
      since_ = std::min(since_, member.joined_at);
    });
  }
  // The hosts report their rows again, except those that were removed while no leader stored the record.
  context.members.each({}, [&](const Bytes&, const model::Member& member) {
    if (member.revoked_at && *member.revoked_at > recorded_until)
      since_ = std::max(since_, *member.revoked_at);
  });
  is_open_ = true;
  next_sweep_ = {};
  return stored.ok() || file.empty() ? Status() : Status(stored.error());
}

FlowLedger::Accepted FlowLedger::report(const std::string& node_id, bool restricted, model::FlowReport report,
                                        const FlowContext& context) {
  Accepted accepted;
  watched_.update(context.catalog);
  accepted.response.watched_hash = watched_.hash();
  const model::Node* node = context.catalog.node(node_id);
  const bool is_released = node != nullptr && !model::host_supports(*node, model::kCallerRecordLevel);
  if (report.watched_hash != watched_.hash() && !is_released)
    accepted.response.watched = watched_.addresses();
  accepted.response.wants_all = !report.whole && !reporters_.contains(node_id);
  if (accepted.response.wants_all) return accepted;

  sweep(context);
  // A released agent does not report its losses. It evicts its oldest rows, 1 in 32 at a time.
  if (is_released && report.whole &&
      report.flows.size() >= model::kFlowsOfAgentMax - model::kFlowsOfAgentMax / 32)
    report.lost_at = std::ranges::min_element(report.flows, {}, &model::Flow::last_seen)->last_seen;
  validate_flow_report(report, node_id, restricted, context);
  note_host_losses(node_id, report, context);
  const std::uint64_t dropped = record_.dropped();
  accepted.has_new_rows = record_.add(xxh3_64(node_id), report, context.now);
  accepted.dropped = record_.dropped() - dropped;
  FlowReporter& reporter = reporters_[node_id];
  reporter = {.reported_at = context.now,
              .steady_reported_at = context.steady_now,
              .since = std::min(report.since, context.now),
              .lost_at = std::max(report.lost_at, reporter.lost_at),
              .has_watch_fault = !report.watch_fault.empty(),
              .ports = std::move(report.ports)};
  return accepted;
}

// The loss is stored for the host's services, so that it outlasts the host.
void FlowLedger::note_host_losses(const std::string& node_id, const model::FlowReport& report,
                                  const FlowContext& context) {
  const auto known = reporters_.find(node_id);
  if (report.lost_at <= (known == reporters_.end() ? WallTime() : known->second.lost_at)) return;
  const WallTime lost_at = std::min(report.lost_at, context.now);
  for (const model::ServiceInstance* instance : context.catalog.instances_on(node_id))
    record_.note_loss({.service = instance->name, .callers = lost_at});
  for (const model::Flow& flow : report.flows)
    record_.note_loss({.service = flow.destination, .callers = lost_at});
}

void FlowLedger::sweep(const FlowContext& context) {
  if (context.steady_now < next_sweep_) return;
  next_sweep_ = context.steady_now + kFlowSweepEvery;
  // The state of a new leader may not have the newest members yet.
  std::erase_if(reporters_, [&context](const auto& host) {
    return context.member(host.first) == nullptr &&
           context.steady_now - host.second.steady_reported_at > kFlowSilenceMax;
  });
  std::set<HostKey> hosts;
  for (const auto& [node_id, reporter] : reporters_) hosts.insert(xxh3_64(node_id));
  record_.sweep(context.now, [&hosts](HostKey host) { return hosts.contains(host); });
}

std::vector<model::HostPorts> FlowLedger::current_ports(std::string_view service,
                                                        const FlowContext& context) const {
  std::vector<model::HostPorts> ports;
  for (const auto& host : reporters_) {
    if (!is_reporting(context, host)) continue;
    for (const model::HostPorts& row : host.second.ports)
      if (service.empty() || model::same_name(service, row.service)) ports.push_back(row);
  }
  std::ranges::sort(ports, {}, [](const model::HostPorts& row) { return std::tie(row.service, row.node); });
  return ports;
}

DirectJoin FlowLedger::join(std::string_view service, const std::vector<model::HostPorts>& ports,
                            const FlowContext& context) const {
  DirectJoinInput input{.now = context.now};
  std::set<HostKey> reporting;
  for (const auto& host : reporters_) {
    const bool is_current = is_reporting(context, host);
    if (is_current) reporting.insert(xxh3_64(host.first));
    input.hosts[std::string(context.catalog.node_name_of(host.first))] = {
        is_current ? host.second.reported_at : WallTime(), host.second.has_watch_fault};
  }
  input.rows = record_.direct_flows([&reporting](HostKey host) { return reporting.contains(host); });
  std::erase_if(input.rows, [service](const model::DirectFlow& row) {
    return !service.empty() && !model::same_name(service, row.destination) &&
           !model::same_name(service, row.source);
  });
  if (input.rows.empty()) return {};
  const auto members = members_by_address(context);
  for (model::DirectFlow& row : input.rows)
    if (const auto member = members.find(row.address); row.source.empty() && member != members.end())
      row.node = member->second;
  for (const model::HostPorts& row : ports) {
    if (row.counted_since == WallTime()) continue;
    WallTime& since = input.counted_since[row.service];
    since = std::max(since, row.counted_since);
  }
  return join_direct_flows(input);
}

// A host that lost its rows before the record began cannot report the time before.
WallTime FlowLedger::covered_since(const std::vector<const model::Node*>& hosts,
                                   const FlowContext& context) const {
  WallTime since = std::max(since_, context.now - model::kFlowKept);
  for (const model::Node* node : hosts) {
    const auto reporter = reporters_.find(node->id.text());
    const model::Member* member = context.member(node->id.text());
    if (reporter == reporters_.end() || member == nullptr) continue;
    if (reporter->second.since > member->joined_at + kFlowRecordPause)
      since = std::max(since, std::min(reporter->second.since, began_));
  }
  return std::min(since, context.now);
}

model::FlowsResponse FlowLedger::read(const model::FlowsRequest& request, const FlowContext& context) {
  sweep(context);
  const std::string& service = request.service;
  const std::vector<const model::Node*> hosts = recording_hosts(context, service);
  // The period is counted back from the reports, or a short one could lie entirely after them.
  const WallTime until = reported_until(hosts, reporters_, context);
  const WallTime asked = request.since <= Duration() ? WallTime() : until - request.since;
  model::FlowsResponse response;
  model::RecordCoverage& coverage = response.coverage.emplace(model::RecordCoverage());
  coverage.since = std::max(asked, is_open_ ? covered_since(hosts, context) : context.now);
  if (!is_open_)
    coverage.gaps.push_back({.text = "the leader is still collecting the record from the other servers"});
  response.ports = current_ports(service, context);
  if (request.ports_only) {
    std::erase_if(response.ports, [](const model::HostPorts& row) { return !is_notable(row); });
  } else {
    const bool has_all_pairs = record_.select_flows(service, asked, response);
    if (response.left_out != 0)
      coverage.gaps.push_back({.text = fmt::format("{} flows exceed the response limit", response.left_out),
                               .paths_only = has_all_pairs});
    DirectJoin direct = join(service, response.ports, context);
    for (model::HostPorts& row : response.ports)
      if (row.counted_since != WallTime())
        row.counted_since = std::max(row.counted_since, direct.watched_since[row.service]);
    add_caller_gaps(record_, direct.rows, hosts, service, context, coverage);
    select_direct_flows(std::move(direct.rows), service, asked, response);
    add_direct_coverage(context, reporters_, response.ports, service, coverage);
    // A loss matters even before `since`, because the response includes the older rows.
    add_loss_gaps(record_.losses(), service, std::max(asked, context.now - model::kFlowKept), coverage);
  }
  limit_ports(response);
  add_host_gaps(context, reporters_, hosts, coverage);
  limit_gaps(coverage);
  coverage.since = floor<seconds>(std::min(coverage.since, until));
  coverage.until = floor<seconds>(until);
  return response;
}

Bytes FlowLedger::save(WallTime saved_at) const {
  StoredRecord stored = record_.stored();
  stored.began = began_;
  stored.since = since_;
  return encode_flow_file(stored, saved_at);
}

}  // namespace mesh::server
