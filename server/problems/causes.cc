#include "server/problems/causes.h"

#include <fmt/format.h>

#include <cmath>

#include "base/text/scan.h"
#include "model/policy/authorize.h"
#include "server/problems/misspellings.h"
#include "server/problems/problem_text.h"
#include "server/problems/reason_rules.h"
#include "server/problems/standalone_problems.h"

namespace mesh::server {
namespace {

constexpr std::size_t kBlockedLinksMax = 1024;
constexpr std::string_view kRoutingKinds =
    "service-router service-splitter service-resolver http-route tcp-route";
constexpr ReasonSet kNetworkReasons{ReasonCode::HostUnreachable, ReasonCode::HostTimeout,
                                    ReasonCode::HostLost};
constexpr Duration kRegistrationLead = seconds(20);  // time for a new instance's first check to pass
constexpr ReasonSet kNoInstanceReasons{ReasonCode::NoHealthyInstance, ReasonCode::NoRoute};

bool has_name(const std::vector<std::string>& names, std::string_view name) {
  return std::ranges::find(names, name) != names.end();
}

std::string rough_seconds(double value) {
  return value < 1 ? fmt::format("{:g} ms", std::round(value * 1e5) / 100) : fmt::format("{:g} s", value);
}

// `status` is a value of the status dimension.
std::string status_text(const std::string& status) {
  constexpr auto kServerErrors =
      std::to_array<std::pair<std::string_view, std::string_view>>({{"grpc-2", "UNKNOWN"},
                                                                    {"grpc-4", "DEADLINE_EXCEEDED"},
                                                                    {"grpc-12", "UNIMPLEMENTED"},
                                                                    {"grpc-13", "INTERNAL"},
                                                                    {"grpc-14", "UNAVAILABLE"},
                                                                    {"grpc-15", "DATA_LOSS"}});
  for (const auto& [value, name] : kServerErrors) {
    if (status == value) return fmt::format("gRPC status {} ({})", value.substr(value.find('-') + 1), name);
  }
  return status;
}

class SymptomDiagnosis {
 public:
  SymptomDiagnosis(const Symptom& symptom, const CauseContext& context)
      : symptom_(symptom),
        context_(context),
        service_(symptom.destination),
        reason_(main_reason(symptom)),
        instance_(factor(model::TrafficDimension::Instance)),
        host_(factor(model::TrafficDimension::Host)),
        caller_host_(factor(model::TrafficDimension::CallerHost)),
        mistyped_(reason_.code == ReasonCode::DeniedByDefault
                      ? mistyped_intention(context.input, symptom.source, service_)
                      : nullptr) {}

  model::Problem run() {
    describe_symptom();
    const bool explained = blame_peer() || blame_finding() || blame_check() || blame_network() ||
                           blame_missing_instances() || blame_silent_dependency() ||
                           blame_stalled_dependency();
    if (!explained && !blame_reason()) blame_application();
    add_events();
    if (!explained) add_hints();
    add_general_actions();
    return std::move(problem_);
  }

 private:
  [[nodiscard]] Factor factor(model::TrafficDimension dimension) const {
    return common_factor(symptom_, dimension);
  }
  [[nodiscard]] const model::Catalog& catalog() const { return context_.input.catalog; }
  [[nodiscard]] std::string instance_text() const {
    const auto [host, id] = split_instance(instance_.value);
    return fmt::format("instance {} on {}", id, host);
  }
  void conclude(std::string_view rule, std::string cause) {
    problem_.rule = rule;
    problem_.cause = std::move(cause);
  }

  void describe_symptom();
  bool blame_peer();
  [[nodiscard]] bool fails_on(std::string_view host) const;
  bool blame_finding();
  bool blame_check();
  bool blame_recovered_check();
  [[nodiscard]] bool is_reached_from_elsewhere() const;
  [[nodiscard]] std::string blocked_zone() const;
  [[nodiscard]] bool loses_packets() const;
  bool blame_network();
  [[nodiscard]] bool waits() const;
  [[nodiscard]] bool coincides_with(const Silence& silence) const;
  bool blame_silent_dependency();
  bool blame_stalled_dependency();
  void suggest_service(const std::string& missing);
  bool blame_missing_instances();
  bool blame_reason();
  void blame_application();
  [[nodiscard]] bool works_only_outside(const std::string& zone) const;
  std::string locate();
  [[nodiscard]] const model::ConfigEntry* rolled_back_canary(const model::ProblemEvent& event) const;
  [[nodiscard]] bool concerns(const model::ProblemEvent& event) const;
  [[nodiscard]] bool can_cause(const model::ProblemEvent& event) const;
  void add_events();
  void blame_event(const model::ProblemEvent& event);
  void add_hints();
  [[nodiscard]] std::string probe_host() const;
  void add_general_actions();

  const Symptom& symptom_;
  const CauseContext& context_;
  const std::string& service_;
  FailureReason reason_;
  Factor instance_;
  Factor host_;
  Factor caller_host_;
  const model::Intention* mistyped_;  // null unless it was probably meant to allow the denied calls
  model::Problem problem_;
  std::string changes_;               // the kinds of change that the rule accepts as a cause
  std::string dimension_ = "reason";  // the most useful breakdown
  bool only_latest_changes_ = false;  // the symptom has many other possible causes
};

void SymptomDiagnosis::describe_symptom() {
  using enum model::TrafficDimension;
  const CallTally& recent = symptom_.recent;
  const std::string callers = name_list(context_.sources);
  problem_.id = "service " + service_;
  problem_.kind = symptom_.kind == SymptomKind::Slow ? "slow" : "errors";
  problem_.severity = symptom_.critical ? model::ProblemSeverity::Critical : model::ProblemSeverity::Warning;
  problem_.service = service_;
  problem_.services = {service_};
  problem_.named_services = context_.sources;
  problem_.since = symptom_.since;
  problem_.has_traffic = true;
  if (symptom_.kind == SymptomKind::Errors) {
    problem_.title =
        fmt::format("{} to {} are failing", symptom_.critical ? "Calls" : "Some calls", service_);
    problem_.evidence = {fmt::format("{:.0f} of {:.0f} recent calls from {} to {} failed ({:.0f}%).",
                                     recent.errors, recent.calls, callers, service_,
                                     100 * recent.error_share())};
  } else if (symptom_.kind == SymptomKind::Slow) {
    problem_.title = fmt::format("Calls to {} are slow", service_);
    problem_.evidence = {fmt::format("{:.0f} of {:.0f} recent calls from {} to {} took longer than {}.",
                                     recent.slow, recent.calls, callers, service_,
                                     rough_seconds(symptom_.slow_above))};
    if (symptom_.usual_p99 > 0)
      problem_.evidence.push_back(
          fmt::format("Usually, 99% take at most {}.", rough_seconds(symptom_.usual_p99)));
  } else {
    problem_.title = fmt::format("Calls to {} succeed only after a retry", service_);
    problem_.evidence = {fmt::format("Of {:.0f} recent calls from {} to {}, {:.0f} had to be retried.",
                                     recent.calls, callers, service_,
                                     std::min(recent.calls, recent.retried))};
  }
  for (const model::TrafficDimension dimension :
       {Instance, Path, Subset, Host, Zone, CallerHost, Reason, Status}) {
    const Factor found = factor(dimension);
    const bool outcome = (dimension == Reason || dimension == Status) && symptom_.kind != SymptomKind::Slow;
    if (found.value.empty() || !(found.stands_out || outcome)) continue;
    model::CommonFactor& common = problem_.common.emplace_back();
    common.dimension = enum_text(dimension);
    common.value = found.value;
    common.share = rounded_figure(found.share);
    common.call_share = rounded_figure(found.call_share);
  }
  problem_.named_nodes = {host_.value, caller_host_.value, split_instance(instance_.value).first};
}

bool SymptomDiagnosis::blame_peer() {
  const bool network = reason_.in(kNetworkReasons);
  if (!model::is_peer_key(service_) || !(network || reason_.in(kNoInstanceReasons))) return false;
  const auto [peer, name] = model::ServiceKey::parse(service_);
  const bool known = catalog().peering(peer) != nullptr;
  if (!known) {
    conclude("no-instance", fmt::format("{} cannot be called, because there is no peer {}.", name, peer));
  } else if (!catalog().peer_reachable(peer)) {
    conclude("unreachable-peer", fmt::format("No mesh gateway has a link to peer {}.", peer));
    problem_.actions = {advice_action(
        "Check that both clusters' gateways run, and that their port (8304 by default) is open.")};
  } else if (network) {
    conclude("unreachable-peer", fmt::format("The hosts of {} in peer {} cannot be reached.", name, peer));
  } else if (catalog().instances_of(service_).empty()) {
    conclude("no-instance", fmt::format("Peer {} does not export {}, or has no instance of it.", peer, name));
  } else {
    return false;
  }
  if (problem_.rule == "unreachable-peer") problem_.id = "peer " + peer;
  if (!network) changes_ = kRoutingKinds;
  add_name(problem_.named_kinds, "peering");
  if (known)
    problem_.actions.push_back(
        command_action("Check the link and the imported services.", "peer show", peer));
  return true;
}

bool SymptomDiagnosis::fails_on(std::string_view host) const {
  return std::ranges::any_of(symptom_.slices, [&](const SliceTally& slice) {
    return slice.dimension == model::TrafficDimension::Host && slice.value == host &&
           slice.errors + slice.retried >= 1;
  });
}

bool SymptomDiagnosis::blame_finding() {
  const bool trust = reason_.in(kTrustReasons);
  const bool local = reason_.empty() || reason_.in({ReasonCode::Overloaded, ReasonCode::Internal,
                                                    ReasonCode::ResetByDestination});
  for (const HostFinding& found : context_.input.findings) {
    const std::string& check = found.finding.check;
    const bool keys = reason_.code == ReasonCode::NoTokenKeys && check == "tokens" && fails_on(found.node);
    if (!keys && found.node != host_.value && (found.node != caller_host_.value || reason_.empty())) continue;
    const bool error = found.finding.level == model::FindingLevel::Error;
    const bool fits =
        (keys && error) ||
        (trust && is_among(check, "clock certificates identity") && (error || check == "clock")) ||
        (error && local && is_among(check, "data descriptors tasks")) ||
        (error && reason_.in(kNetworkReasons) && is_among(check, "ports address descriptors"));
    if (!fits) continue;
    const model::Problem cause = finding_problem(found);
    problem_.id = cause.id;
    problem_.node = found.node;
    problem_.named_agents = cause.named_agents;
    problem_.actions = cause.actions;
    conclude(cause.rule, cause.cause);
    return true;
  }
  return false;
}

bool SymptomDiagnosis::blame_check() {
  const bool none = reason_.in(kNoInstanceReasons);
  if (!none && (host_.value.empty() || is_denial_reason(reason_))) return false;
  const CheckProblem* outage = context_.checks.outage_of(service_, none ? std::string_view() : host_.value);
  if (outage == nullptr) return none && blame_recovered_check();
  const model::Problem& cause = outage->problem;
  const bool agent_down = cause.kind == "host";
  if (!none && !agent_down) return false;
  // If other instances are healthy, a route selects none of them.
  if (none && std::ranges::any_of(catalog().instances_of(service_), [](const auto& view) {
        return view.status != model::CheckStatus::Critical;
      }))
    return false;
  problem_.id = cause.id;
  problem_.node = cause.node;
  if (agent_down) problem_.title = cause.title;
  conclude(cause.rule, cause.cause);
  merge_details(problem_, cause);  // a host may have thousands of services, each with a symptom
  return true;
}

// A symptom outlasts its cause until good calls prove the recovery.
bool SymptomDiagnosis::blame_recovered_check() {
  const CheckRecovery* recovery =
      context_.checks.recovery_after(service_, symptom_.latest - model::kTrafficStep);
  if (recovery == nullptr || !recovery->ended_outage) return false;
  problem_.id = recovery->id;
  problem_.node = recovery->node;
  conclude(recovery->rule, recovery->cause);
  problem_.actions = {advice_action("No action is needed if this problem clears within a minute.")};
  return true;
}

// Calls within the failing host do not count, because they do not use the network.
bool SymptomDiagnosis::is_reached_from_elsewhere() const {
  const auto succeeds = [this](const SliceTally& slice) {
    return slice.dimension == model::TrafficDimension::CallerHost && slice.value != caller_host_.value &&
           slice.value != host_.value;
  };
  return context_.working.destinations.contains(host_.value) ||
         (caller_host_.stands_out && std::ranges::any_of(symptom_.slices, succeeds));
}

// The zone of the failing instances, if other zones cannot reach most of its hosts.
std::string SymptomDiagnosis::blocked_zone() const {
  const std::string zone = factor(model::TrafficDimension::Zone).value;
  if (zone.empty()) return {};
  std::set<std::string_view> hosts;
  for (const model::Node* node : catalog().nodes()) {
    const auto found = node->meta.find(model::kZoneMeta);
    if (found != node->meta.end() && found->second == zone) hosts.insert(node->name);
  }
  const WorkingHosts& working = context_.working;
  std::set<std::string_view> unreached;
  std::set<std::string> callers;
  for (const auto& [from, to] : working.blocked) {
    if (!hosts.contains(to) || hosts.contains(from)) continue;
    unreached.insert(to);
    callers.insert(from);
  }
  // A single caller may have a fault of its own, unless it reaches other hosts.
  const bool callers_work =
      callers.size() > 1 || (!callers.empty() && working.callers.contains(*callers.begin()));
  return callers_work && unreached.size() > 1 && unreached.size() * 2 > hosts.size() ? zone : std::string();
}

// Whether most attempts at the failing host still succeed.
bool SymptomDiagnosis::loses_packets() const {
  return reason_.code == ReasonCode::HostTimeout && !caller_host_.stands_out &&
         std::ranges::any_of(symptom_.slices, [this](const SliceTally& slice) {
           return slice.dimension == model::TrafficDimension::Host && slice.value == host_.value &&
                  slice.errors + slice.retried < 0.3F * (slice.calls + slice.retried);
         });
}

bool SymptomDiagnosis::blame_network() {
  if (!reason_.in(kNetworkReasons)) return false;
  dimension_ = "host";
  const std::string& from = caller_host_.value;
  const std::string& to = host_.value;
  const Factor by_zone = factor(model::TrafficDimension::Zone);
  const std::string zone =
      to.empty() && by_zone.stands_out && !caller_host_.stands_out ? by_zone.value : blocked_zone();
  const auto& blocked = context_.working.blocked;
  const bool several_callers =
      std::ranges::count_if(blocked, [&](const auto& link) { return link.second == to; }) > 1;
  const bool several_hosts =
      std::ranges::count_if(blocked, [&](const auto& link) { return link.first == from; }) > 1;
  const bool others_reach_it = to.empty()
                                   ? caller_host_.stands_out || !context_.working.callers.contains(from)
                                   : !several_callers && (several_hosts || is_reached_from_elsewhere());
  if (!zone.empty()) {
    problem_.id = "zone " + zone;
    conclude("zone", fmt::format("The hosts in zone {} cannot be reached on their mesh port.", zone));
  } else if (loses_packets()) {
    problem_.node = to;
    conclude("unreachable-host", fmt::format("Some connections to the mesh port of host {} time out: its "
                                             "network loses packets, or it is overloaded.",
                                             to));
  } else if (!from.empty() && others_reach_it) {
    problem_.node = from;
    conclude("caller-host", fmt::format("Host {} cannot reach the mesh port of {}.", from,
                                        several_hosts || to.empty() ? "several other hosts" : to));
  } else if (!to.empty()) {
    problem_.node = to;
    conclude(
        "unreachable-host",
        fmt::format(
            "The mesh port of host {} cannot be reached{}: it is blocked, or the agent does not respond.", to,
            from.empty() || several_callers ? "" : " from " + from));
  } else {
    conclude("unreachable-host",
             fmt::format("The mesh port of several hosts of {} cannot be reached.", service_));
  }
  problem_.actions = {advice_action(
      "Check the firewalls and routes between these hosts for the mesh port (8303 by default).")};
  if (problem_.node.empty()) return true;
  problem_.id = "node " + problem_.node;
  problem_.actions.push_back(doctor_action(problem_.node));
  return true;
}

void SymptomDiagnosis::suggest_service(const std::string& missing) {
  const std::string similar = similar_service(catalog(), missing);
  if (!similar.empty()) problem_.cause += fmt::format(" Did you mean {}?", similar);
  add_name(problem_.named_services, missing);
  add_name(problem_.named_services, similar);
}

bool SymptomDiagnosis::blame_missing_instances() {
  if (!reason_.in(kNoInstanceReasons)) return false;
  changes_ = fmt::format("{} service exported-services peering", kRoutingKinds);
  const std::vector<model::InstanceView> instances = catalog().instances_of(service_);
  const Factor subset = factor(model::TrafficDimension::Subset);
  const std::string target = subset.value.empty() ? missing_route_target(catalog(), service_) : "";
  const bool routed = std::ranges::any_of(
      std::array{model::ConfigKind::ServiceRouter, model::ConfigKind::ServiceSplitter,
                 model::ConfigKind::ServiceResolver},
      [this](model::ConfigKind kind) { return catalog().config_entry(kind, service_) != nullptr; });
  problem_.actions = {
      routed ? command_action("Show where its calls are routed.", "routes show", service_)
             : command_action("List the instances and their health.", "services show", service_)};
  if (!target.empty()) {
    conclude("no-instance", fmt::format("Calls to {} are routed to {}, which has no registered instance.",
                                        service_, target));
    suggest_service(target);
  } else if (instances.empty()) {
    conclude("no-instance", fmt::format("{} has no registered instance.", service_));
    suggest_service(service_);
    problem_.actions = {advice_action(fmt::format(
        "Register an instance of {}, or correct the name that {} calls.", service_, symptom_.source))};
  } else if (std::ranges::all_of(
                 instances, [](const auto& view) { return view.status == model::CheckStatus::Critical; })) {
    conclude("no-instance", fmt::format("Every instance of {} fails a health check.", service_));
    changes_.clear();
    problem_.actions = {command_action("List the instances and their health.", "services show", service_)};
  } else if (!routed) {
    conclude(
        "no-instance",
        fmt::format("The callers of {} found no healthy instance for the port that they call.", service_));
  } else {
    conclude(
        "no-instance",
        fmt::format("Calls to {} are routed to {} that has no healthy instance.", service_,
                    subset.value.empty() ? "a service, subset or port" : "a subset, " + subset.value + ","));
  }
  return true;
}

bool SymptomDiagnosis::waits() const {
  return reason_.empty() ? takes_unusually_long(symptom_) : reason_.in(kTimeoutReasons);
}

bool SymptomDiagnosis::coincides_with(const Silence& silence) const {
  return symptom_.since >= silence.since - model::kTrafficStep * 3 &&
         symptom_.since <= silence.since + minutes(1) &&
         symptom_.latest <= silence.latest + model::kTrafficStep * 2;
}

bool SymptomDiagnosis::blame_silent_dependency() {
  if (!reason_.empty() && reason_.code != ReasonCode::ResetByDestination && !waits()) return false;
  const auto silent = std::ranges::find_if(context_.dependencies, [this](const CalledService& called) {
    return called.silence.unanswered && coincides_with(called.silence);
  });
  if (silent == context_.dependencies.end()) return false;
  const model::Problem cause = unresponsive_problem(service_, silent->name, symptom_.since);
  problem_.id = cause.id;
  problem_.title = cause.title;
  problem_.service = cause.service;
  problem_.services.push_back(cause.service);
  problem_.actions = cause.actions;
  conclude(cause.rule, cause.cause);
  dimension_ = "path";
  return true;
}

// A call is counted when it ends, so a dependency that hangs shows only as the absence of its calls.
bool SymptomDiagnosis::blame_stalled_dependency() {
  std::vector<std::string> stalled;
  for (const CalledService& called : context_.dependencies) {
    if (called.stalled) stalled.push_back(called.name);
  }
  if (stalled.empty() || !takes_unusually_long(symptom_) || !waits()) return false;
  const std::string& dependency = stalled.front();
  conclude(
      "stalled",
      fmt::format(
          "{0} probably does not respond: {1} takes unusually long, and its calls to {0} no longer complete.",
          name_list(stalled), service_));
  problem_.id = "service " + dependency;
  problem_.services.insert(problem_.services.end(), stalled.begin(), stalled.end());
  if (catalog().has_service(service_) && !model::is_peer_key(service_))
    problem_.actions = {probe_action(service_, dependency)};
  dimension_ = "path";
  return true;
}

// Callers prefer their own zone, so the calls to compare with may be another caller's.
bool SymptomDiagnosis::works_only_outside(const std::string& zone) const {
  const auto working = context_.working.zones.find(service_);
  return symptom_.kind == SymptomKind::Errors && reason_.empty() && !zone.empty() && host_.value.empty() &&
         working != context_.working.zones.end() && !working->second.contains(zone);
}

// Returns the part of the service on which the bad calls concentrate, and sets the rule to its dimension.
std::string SymptomDiagnosis::locate() {
  using enum model::TrafficDimension;
  for (const model::TrafficDimension dimension : {Instance, Path, Subset, Host, Zone, CallerHost}) {
    const Factor found = factor(dimension);
    if (!found.stands_out && !(dimension == Zone && works_only_outside(found.value))) continue;
    dimension_ = enum_text(dimension);
    problem_.rule = dimension_;
    if (dimension == Host) problem_.node = host_.value;
    if (dimension == Zone) problem_.id = "zone " + found.value;
    if (dimension == CallerHost) return "calls from host " + found.value;
    if (dimension != Instance) return fmt::format("{} {}", dimension_, found.value);
    const Factor subset = factor(Subset);
    std::string place = instance_text();
    if (subset.stands_out) place += fmt::format(" (subset {})", subset.value);
    // Round-robin can send all calls of a path to one instance, and then either may be at fault.
    const Factor path = factor(Path);
    if (!path.stands_out || path.call_share > 1.25 * found.call_share) return place;
    dimension_ = "path";
    return fmt::format("path {} at {}", path.value, place);
  }
  return {};
}

bool SymptomDiagnosis::blame_reason() {
  const auto* rule =
      std::ranges::find_if(kReasonRules, [&](const ReasonRule& row) { return reason_.in(row.reasons); });
  if (rule == std::end(kReasonRules)) return false;
  const std::string place = locate();
  conclude(rule->rule, fmt::format(fmt::runtime(rule->cause), service_, name_list(context_.sources)));
  if (rule->rule == "reset" && factor(model::TrafficDimension::Status).value.starts_with('2'))
    problem_.cause =
        fmt::format("{} begins its responses and then resets or closes the connection.", service_);
  changes_ = rule->changes;
  if (is_among(rule->rule, "denied circuit-breaker")) {
    problem_.id = fmt::format("{} {} {}", rule->rule, symptom_.source, service_);
    problem_.node.clear();
  }
  if (!place.empty())
    problem_.cause += fmt::format(" This affects only {}.", place);
  else if (!instance_.value.empty() &&
           is_among(rule->rule, "not-listening unknown-port not-accepting reset timeout"))
    problem_.cause += fmt::format(" The calls go to {}.", instance_text());
  if (factor(model::TrafficDimension::Subset).stands_out) changes_ += fmt::format(" {}", kRoutingKinds);

  const std::string& limited = rule->rule == "circuit-breaker" ? symptom_.source : service_;
  if (rule->rule == "denied") {
    problem_.title = fmt::format("Calls from {} to {} are denied", symptom_.source, service_);
    problem_.actions = {
        model::is_peer_key(service_)
            ? advice_action(fmt::format(
                  "Ask the operators of peer {} to review their intentions, which decide these calls.",
                  model::ServiceKey::parse(service_).peer))
            : command_action("Review the intentions, and decide whether these calls should be allowed.",
                             "intentions list")};
  } else if (is_among(rule->rule, "rate-limit circuit-breaker")) {
    if (catalog().config_entry(model::ConfigKind::ServiceDefaults, limited) != nullptr)
      problem_.actions = {command_action("Review the limit.", "config show service-defaults", limited)};
    for (const auto kind : {model::ConfigKind::IngressGateway, model::ConfigKind::ApiGateway})
      if (rule->rule == "circuit-breaker" && catalog().config_entry(kind, limited) != nullptr)
        problem_.actions.push_back(command_action("Review the gateway's limits.",
                                                  fmt::format("config show {}", enum_text(kind)), limited));
  } else if (rule->rule == "connection-limit") {
    problem_.actions = {advice_action("Add instances, or raise MaxInboundConnections.")};
  } else if (rule->rule == "fault-injection") {
    problem_.actions = {command_action("Find the route that injects the fault.", "routes show", service_)};
  } else if (rule->rule == "not-listening") {
    problem_.actions = {
        advice_action(fmt::format("Start the application of {}, or correct its registered port.", service_))};
  } else if (rule->rule == "unknown-port") {
    problem_.actions = {advice_action(
        fmt::format("Check the ports, protocol and address in the definition of {}. The backend of an "
                    "http-route needs an HTTP protocol, such as 'protocol: http'.",
                    service_))};
  }
  only_latest_changes_ = rule->rule == "timeout";
  return true;
}

void SymptomDiagnosis::blame_application() {
  const bool slow = symptom_.kind == SymptomKind::Slow;
  const std::string status = factor(model::TrafficDimension::Status).value;
  std::string effect = "fails";
  if (slow)
    effect = "responds slowly";
  else if (!reason_.empty())
    effect = "fails with " + reason_.text;
  else if (symptom_.kind == SymptomKind::Retried)
    effect = "returns errors that retries hide";
  else if (!status.empty())
    effect = "returns " + status_text(status);
  dimension_ = "instance";
  const std::string place = locate();
  const bool subset = factor(model::TrafficDimension::Subset).stands_out;
  changes_ =
      instance_.stands_out && !subset ? "service" : fmt::format("service service-defaults {}", kRoutingKinds);
  only_latest_changes_ = !subset && !instance_.stands_out;
  if (!place.empty()) {
    problem_.cause = fmt::format("{} {}, but only for {}.", service_, effect, place);
    if (!subset && problem_.rule == "path") changes_ = "service service-router";
    return;
  }
  conclude("unknown", fmt::format("{} {}{}.", service_, effect,
                                  only_bad_instance(symptom_).empty() ? "" : " at " + instance_text()));
}

// The splitter that the event changed, if its canary was rolled back after the symptom began.
const model::ConfigEntry* SymptomDiagnosis::rolled_back_canary(const model::ProblemEvent& event) const {
  if (event.kind != "service-splitter") return nullptr;
  const model::ConfigEntry* splitter = catalog().config_entry(model::ConfigKind::ServiceSplitter, event.name);
  if (splitter == nullptr || !splitter->canary_status) return nullptr;
  const model::CanaryStatus& status = *splitter->canary_status;
  const bool rolled_back = status.state == model::CanaryState::RolledBack && !status.history.empty();
  return rolled_back && status.history.back().at >= symptom_.since - model::kTrafficStep ? splitter : nullptr;
}

bool SymptomDiagnosis::concerns(const model::ProblemEvent& event) const {
  const auto names = [&](std::string_view name) {
    return has_name(event.services, name) || has_name(event.services, "*");
  };
  if (is_among(event.kind, "intention grant"))
    return (is_denial_reason(reason_) && names(service_) && names(symptom_.source)) ||
           (mistyped_ != nullptr && names(mistyped_->destination) && names(mistyped_->source));
  if (event.kind == "check") return names(service_) && (host_.value.empty() || event.node == host_.value);
  if (event.kind == "service" && event.action == "created" && instance_.stands_out)
    return event.name == instance_.value;
  if (event.kind == "restart")
    return !event.node.empty() && (event.node == problem_.node || event.node == host_.value);
  if (reason_.code == ReasonCode::UpstreamLimit && names(symptom_.source)) return true;
  // A route of another service that the caller uses may have redirected the calls to a missing service.
  if (is_among(event.kind, kRoutingKinds) && problem_.rule == "no-instance" &&
      !catalog().has_service(service_) &&
      std::ranges::count(context_.related, event.name, &CalledService::name) > 0)
    return true;
  return names(service_);
}

bool SymptomDiagnosis::can_cause(const model::ProblemEvent& event) const {
  if (!is_among(event.kind, changes_)) return false;
  if (only_latest_changes_ && event.time < symptom_.since - model::kTrafficStep) return false;
  if (mistyped_ != nullptr && has_name(event.services, mistyped_->source) &&
      has_name(event.services, mistyped_->destination))
    return false;
  // A rollback causes nothing, and a canary does not explain calls that still fail after it.
  if (const model::ConfigEntry* splitter = rolled_back_canary(event);
      splitter != nullptr &&
      (event.change == splitter->modify_index ||
       symptom_.latest > splitter->canary_status->history.back().at + model::kTrafficStep))
    return false;
  const bool deleted = event.action == "deleted";
  // A deleted route no longer requires a login, contract or quota.
  if (deleted && event.kind == "http-route" && problem_.rule == "authorizer") return false;
  if (event.kind != "service") return !deleted || is_among(problem_.rule, "denied no-instance authorizer");
  if (problem_.rule == "no-instance") return event.action != "created";
  if (event.time < symptom_.since - kRegistrationLead) return false;
  return !deleted && (instance_.value.empty() || event.name == instance_.value);
}

void SymptomDiagnosis::add_events() {
  std::vector<model::ProblemEvent>& events = problem_.events;
  for (const model::ProblemEvent& event : context_.input.events) {
    if (precedes_problem(event, symptom_.since) && concerns(event)) events.push_back(event);
  }
  std::ranges::reverse(events);
  std::stable_partition(events.begin(), events.end(), [&](const auto& event) { return can_cause(event); });
  if (!events.empty() && can_cause(events.front())) {
    blame_event(events.front());
  } else if (problem_.rule == "instance" && !events.empty() && events.front().kind == "check" &&
             events.front().time >= symptom_.since - kRegistrationLead) {
    problem_.since = std::max(problem_.since, events.front().time);
    problem_.cause += " This began just after the status of its check changed, as in a restart.";
  } else if (problem_.rule == "unknown") {
    problem_.cause += fmt::format(" The cause is unknown: no {}path, dependency or change accounts for it.",
                                  only_bad_instance(symptom_).empty() ? "single instance, " : "");
  }
}

void SymptomDiagnosis::blame_event(const model::ProblemEvent& event) {
  const bool instance = event.kind == "service";
  std::string_view action = event.action;
  if (instance && action != "changed") action = action == "deleted" ? "deregistered" : "registered";
  const bool rolled_back = rolled_back_canary(event) != nullptr;
  problem_.since = std::max(problem_.since, event.time);  // a symptom is only timed to the start of its step
  problem_.cause += rolled_back ? fmt::format(
                                      " This began just after the canary of {} started to receive these "
                                      "calls. It has been rolled back.",
                                      event.name)
                                : fmt::format(" This began just after {} {} was {}.",
                                              instance ? "instance" : event.kind, event.name, action);
  if (rolled_back)
    problem_.actions = {advice_action("No action is needed: the canary no longer receives calls.")};
  if (problem_.rule == "unknown" ||
      (!instance && is_among(problem_.rule, "no-instance timeout subset instance path")))
    problem_.rule = "change";
  if (event.change == 0) return;
  const std::string number = std::to_string(event.change);
  problem_.actions.push_back(command_action("Review the change.", "history show", number));
  if (!event.undoable || rolled_back ||
      std::ranges::count(context_.input.events, event.change, &model::ProblemEvent::change) > 1)
    return;
  model::ProblemAction undo =
      command_action(fmt::format("Undo the change to {} {}.", event.kind, event.name), "history undo", number,
                     "--why 'calls failed or slowed after this change'");
  undo.kind = "undo";
  undo.change = event.change;
  // Undoing a denial widens access, so the review comes first.
  const bool widens =
      is_among(problem_.rule, "denied authorizer tls") || is_among(event.kind, "exported-services peering");
  problem_.actions.insert(widens ? problem_.actions.end() : problem_.actions.begin(), std::move(undo));
}

// Adds what may help although it does not name a cause.
void SymptomDiagnosis::add_hints() {
  if (mistyped_ != nullptr) {
    problem_.cause += fmt::format(" There is an intention {} -> {}; did you mean {} -> {}?",
                                  mistyped_->source, mistyped_->destination, symptom_.source, service_);
    problem_.named_services.insert(problem_.named_services.end(),
                                   {mistyped_->source, mistyped_->destination});
    add_name(problem_.named_kinds, "intention");
  }
  const auto instances =
      std::ranges::count(symptom_.slices, model::TrafficDimension::Instance, &SliceTally::dimension);
  if (instance_.stands_out && symptom_.kind == SymptomKind::Errors &&
      !factor(model::TrafficDimension::Subset).stands_out &&
      instance_.call_share * static_cast<double>(instances) < 0.6)
    problem_.evidence.push_back(
        fmt::format("The instance gets only {:.0f}% of the calls, probably because its callers have ejected "
                    "it for failing.",
                    100 * instance_.call_share));
  if (problem_.rule == "change" || !(reason_.empty() || waits())) return;
  std::vector<std::string> tcp;
  std::vector<std::string> silent;
  for (const CalledService& called : context_.dependencies) {
    if (called.tcp) tcp.push_back(called.name);
    if (waits() && coincides_with(called.silence)) silent.push_back(called.name);
  }
  if (tcp.empty()) return;
  if (!silent.empty())
    problem_.cause += fmt::format(
        " Its traffic with {} stopped at the same time, as when all pooled connections wait for a lock.",
        name_list(silent));
  const std::vector<std::string>& suspects = silent.empty() ? tcp : silent;
  problem_.named_services.insert(problem_.named_services.end(), suspects.begin(), suspects.end());
  problem_.actions.push_back(advice_action(fmt::format(
      "Also check {}, which {} calls over TCP: the mesh cannot see errors inside those connections.",
      name_list(suspects), service_)));
}

// The caller's host from which the calls fail, if the source also runs elsewhere.
std::string SymptomDiagnosis::probe_host() const {
  if (!caller_host_.stands_out && !reason_.in(kNetworkReasons)) return {};
  const std::vector<model::InstanceView> callers = catalog().instances_of(symptom_.source);
  const auto there = std::ranges::count_if(
      callers, [this](const auto& view) { return view.node->name == caller_host_.value; });
  return there > 0 && there < std::ssize(callers) ? caller_host_.value : std::string();
}

void SymptomDiagnosis::add_general_actions() {
  std::vector<model::ProblemAction>& actions = problem_.actions;
  const bool registered = catalog().has_service(service_);
  const bool local = !model::is_peer_key(service_);
  const bool has_host = model::is_node_source(symptom_.source) || catalog().has_service(symptom_.source);
  if (registered && !reason_.empty() && has_host && !model::is_peer_key(symptom_.source))
    actions.push_back(probe_action(symptom_.source, service_, probe_host()));
  actions.push_back(command_action(fmt::format("Compare the calls by {}.", dimension_), "traffic", service_,
                                   "--by " + dimension_));
  if (registered && local && reason_.empty())
    actions.push_back(command_action("Watch live calls.", "tap --hosts", service_));
  if (local) actions.push_back(command_action("List the recent changes.", "history --service", service_));
}

}  // namespace

void WorkingHosts::note_blocked(const Symptom& symptom) {
  if (symptom.ended || !main_reason(symptom).in(kNetworkReasons)) return;
  for (const SliceTally& to : symptom.slices) {
    if (to.dimension != model::TrafficDimension::Host || to.errors + to.retried < 1) continue;
    for (const SliceTally& from : symptom.slices) {
      const bool fails = from.errors >= 1 || symptom.kind == SymptomKind::Retried;
      if (from.dimension == model::TrafficDimension::CallerHost && fails && from.value != to.value &&
          blocked.size() < kBlockedLinksMax)
        blocked.emplace(from.value, to.value);
    }
  }
}

model::Problem diagnose_symptom(const Symptom& symptom, const CauseContext& context) {
  return SymptomDiagnosis(symptom, context).run();
}

bool may_repair(const model::ProblemEvent& event, const Symptom& symptom) {
  if (event.time <= symptom.latest - model::kTrafficReportWindow ||
      !has_name(event.services, symptom.destination))
    return false;
  return is_among(event.kind, is_denial_reason(main_reason(symptom)) ? "intention grant" : kRoutingKinds);
}

bool precedes_problem(const model::ProblemEvent& event, WallTime since) {
  return event.time >= since - minutes(2) &&
         event.time <= since + model::kTrafficStep + model::kTrafficReportWindow;
}

bool is_denial_reason(const FailureReason& reason) {
  return std::ranges::any_of(
      kReasonRules, [&](const ReasonRule& row) { return row.rule == "denied" && reason.in(row.reasons); });
}

}  // namespace mesh::server
