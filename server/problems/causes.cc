#include "server/problems/causes.h"

#include "base/near_miss.h"
#include "base/text/scan.h"
#include "model/policy/authorize.h"
#include "model/routing/route_chain.h"
#include "model/telemetry/checks.h"
#include "server/problems/denial_advice.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

constexpr std::string_view kRoutingKinds =
    "service-router service-splitter service-resolver http-route tcp-route";
constexpr Duration kRegistrationLead = seconds(20);  // time for a new instance's first check to pass
constexpr Duration kAddressChangeTime =
    seconds(30);  // for calls to fail before and after the catalog has one
constexpr ReasonSet kNoInstanceReasons{ReasonCode::NoHealthyInstance, ReasonCode::NoRoute};

// In `cause` and `advice`, {0} is the destination and {1} its callers.
struct ReasonRule {
  ReasonSet reasons;
  model::ProblemRule rule;
  std::string_view cause;
  std::string_view changes;  // the kinds of change that can have this effect
  std::string_view advice;
};
constexpr ReasonRule reason_rule(ReasonSet reasons, model::ProblemRule rule, const char* cause,
                                 const char* changes, const char* advice = "") {
  return {reasons, rule, cause, changes, advice};
}
constexpr ReasonRule kReasonRules[] = {
    reason_rule({ReasonCode::DeniedByIntention, ReasonCode::NoLongerAllowed}, "denied",
                "An intention denies calls from {1} to {0}.", "intention grant"),
    reason_rule({ReasonCode::DeniedByDefault}, "denied",
                "No intention allows these calls from {1} to {0}, so they are denied by default.",
                "intention grant cluster"),
    reason_rule({ReasonCode::TokenRequired, ReasonCode::ClaimsNotAllowed}, "denied",
                "Calls from {1} to {0} are denied because they lack an acceptable JWT or API key.",
                "intention jwt-provider service-defaults"),
    reason_rule({ReasonCode::DeniedByAuthorizer}, "denied",
                "The external authorizer of {0} denies calls from {1}.", "service-defaults"),
    reason_rule({ReasonCode::CallerNotAllowed, ReasonCode::CallerAmbiguous}, "denied",
                "Calls to {0} are denied because the calling process is not identified as {1}.", ""),
    reason_rule({ReasonCode::NoAuthorizer}, "authorizer", "The external authorizer of {0} is unavailable.",
                "service-defaults"),
    reason_rule({ReasonCode::NoTokenKeys}, "authorizer",
                "The JWT signing keys that {0} needs are unavailable.", "jwt-provider"),
    reason_rule({ReasonCode::PolicyUnavailable}, "authorizer",
                "{1} cannot check the login, contract or quota of calls to {0}.",
                "jwt-provider openapi http-route service-router"),
    reason_rule({ReasonCode::RateLimited}, "rate-limit", "The rate limit of {0} rejects calls from {1}.",
                "service-defaults"),
    reason_rule({ReasonCode::ConnectionLimit}, "connection-limit",
                "The connection limit of {0} rejects calls from {1}.",
                "service service-defaults proxy-defaults", "Add instances, or raise MaxInboundConnections."),
    reason_rule({ReasonCode::UpstreamLimit}, "circuit-breaker",
                "The circuit breaker of {1} rejects calls to {0}.",
                "service-defaults ingress-gateway api-gateway"),
    reason_rule({ReasonCode::Overloaded, ReasonCode::MessageTooLarge}, "limit",
                "Calls to {0} exceed a limit of the proxy, or its application reads UDP too slowly.",
                "service"),
    reason_rule({ReasonCode::FaultInjected}, "fault-injection",
                "Fault injection in the service-router of {0} fails these calls.", "service-router"),
    reason_rule({ReasonCode::ConnectRefused}, "not-listening",
                "{0} refuses connections: its application is not listening on the registered port.",
                "service", "Start the application of {0}, or correct its registered port."),
    reason_rule({ReasonCode::PortUnknown}, "unknown-port",
                "The definition of {0} does not fit the calls from {1}: the port is missing or has another "
                "protocol, or the address does not resolve.",
                "service",
                "Check the ports, protocol and address in the definition of {0}. The backend of an "
                "http-route needs an HTTP protocol, such as 'protocol: http'."),
    reason_rule({ReasonCode::ConnectTimeout}, "not-accepting", "{0} does not accept connections in time.",
                "service"),
    reason_rule({ReasonCode::ResetByDestination}, "reset",
                "{0} accepts connections and then resets or closes them.", "service",
                "Read the log of {0}. If it closes HTTP connections that other requests share, set "
                "single_use_connections in its service-defaults."),
    reason_rule(kTimeoutReasons, "timeout", "{0} does not respond before its callers time out.",
                "service service-router service-resolver service-defaults proxy-defaults"),
    reason_rule(kTrustReasons, "tls", "A TLS handshake on the way from {1} to {0} fails.", "mesh"),
};

std::string rough_seconds(double value) {
  return value < 1 ? fmt::format("{:.3g} ms", value * 1000) : fmt::format("{:g} s", value);
}

// `status` is a value of the status dimension.
std::string status_text(const std::string& status) {
  constexpr auto kNames = std::to_array<std::string_view>(
      {"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
       "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE",
       "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED"});
  for (std::size_t code = 0; code < kNames.size(); ++code)
    if (status == fmt::format("grpc-{}", code)) return fmt::format("gRPC status {} ({})", code, kNames[code]);
  return status;
}

// A service without instances to which the routes of `service` lead, or empty.
std::string missing_route_target(const model::Catalog& catalog, const std::string& service) {
  std::set<std::string> targets;
  if (const auto chain = model::RouteChain::of(catalog, service); chain.ok())
    (*chain)->collect_services(targets);
  for (const std::string& target : targets)
    if (target != service && catalog.instances_of(target).empty()) return target;
  return {};
}

// An intention that would allow these calls if one of its names were not mistyped, or null.
const model::Intention* mistyped_intention(const ProblemInput& input, std::string_view source,
                                           std::string_view destination) {
  const model::Catalog& catalog = input.catalog;
  const auto mistypes = [&catalog](std::string_view written, std::string_view meant) {
    return written != meant && near_miss(written, std::span(&meant, 1)) && !catalog.has_service(written);
  };
  // Intentions are indexed by destination, so a mistyped destination is found only through a recent change.
  std::vector<const model::Intention*> candidates = catalog.intentions_to(destination);
  for (const model::ProblemEvent& event : input.events) {
    if (event.kind == "intention" && event.services.size() == 2 && event.services[1] == source)
      candidates.push_back(catalog.intention_between(source, event.services[0]));
  }
  for (const model::Intention* rule : candidates) {
    if (rule == nullptr || (rule->permissions.empty() && rule->action != model::IntentionAction::Allow))
      continue;
    if (rule->source == source ? mistypes(rule->destination, destination) : mistypes(rule->source, source))
      return rule;
  }
  return nullptr;
}

class SymptomDiagnosis {
  using enum model::TrafficDimension;

 public:
  SymptomDiagnosis(const Symptom& symptom, const CauseContext& context)
      : symptom_(symptom), context_(context) {}

  model::Problem run() {
    describe_symptom();
    const bool explained =
        blame_peer() || blame_finding() || blame_check() || blame_network() || blame_missing_instances();
    if (!explained && !blame_reason()) blame_application();
    add_probe();
    add_events();
    if (!explained) weigh_clues();
    if (mistyped_ != nullptr) {
      problem_.cause += fmt::format(" There is an intention {} -> {}; did you mean {} -> {}?",
                                    mistyped_->source, mistyped_->destination, symptom_.source, service_);
      problem_.named_services.insert(problem_.named_services.end(),
                                     {mistyped_->source, mistyped_->destination});
      add_name(problem_.named_kinds, "intention");
    }
    add_general_actions();
    return std::move(problem_);
  }

 private:
  [[nodiscard]] Factor factor(model::TrafficDimension by) const { return common_factor(symptom_, by); }
  [[nodiscard]] const model::Catalog& catalog() const { return context_.input.catalog; }
  [[nodiscard]] std::string instance_text() const {
    const auto [host, id] = split_instance(instance_.value);
    return fmt::format("instance {} on {}", id, host);
  }
  void conclude(model::ProblemRule rule, std::string cause) {
    problem_.rule = rule;
    problem_.cause = std::move(cause);
  }

  bool adopt(const model::Problem& fault) {
    problem_.id = fault.id;
    problem_.node = fault.node;
    conclude(fault.rule, fault.cause);
    merge_details(problem_, fault);  // a host may have thousands of services, each with a symptom
    problem_.since = symptom_.since;
    return true;
  }

  void describe_symptom() {
    const CallTally& recent = symptom_.recent;
    problem_.id = "service " + service_;
    problem_.kind = symptom_.kind == SymptomKind::Slow ? model::ProblemKind("slow") : "errors";
    problem_.severity =
        symptom_.critical ? model::ProblemSeverity::Critical : model::ProblemSeverity::Warning;
    problem_.services = {problem_.service = service_};
    problem_.named_services = context_.sources;
    problem_.since = symptom_.since;
    problem_.has_traffic = true;
    const std::string calls =
        fmt::format("{:.0f} recent calls from {} to {}", recent.calls, name_list(context_.sources), service_);
    std::string& figures = problem_.evidence.emplace_back();
    if (symptom_.kind == SymptomKind::Errors) {
      problem_.title = (symptom_.critical ? "Calls to " : "Some calls to ") + service_ + " are failing";
      figures =
          fmt::format("{:.0f} of {} failed ({:.0f}%).", recent.errors, calls, 100 * recent.error_share());
    } else if (symptom_.kind == SymptomKind::Slow) {
      problem_.title = fmt::format("Calls to {} are slow", service_);
      figures = fmt::format("{:.0f} of {} took longer than {}.", recent.slow, calls,
                            rough_seconds(symptom_.slow_above));
      if (symptom_.usual_p99 > 0)
        problem_.evidence.push_back("Usually, 99% take at most " + rough_seconds(symptom_.usual_p99) + ".");
    } else {
      problem_.title = fmt::format("Calls to {} succeed only after a retry", service_);
      figures =
          fmt::format("Of {}, {:.0f} had to be retried.", calls, std::min(recent.calls, recent.retried));
    }
    if (symptom_.lasting > 0)
      problem_.evidence.push_back(fmt::format(
          "This has lasted or recurred, and affected {:.0f}% of the calls in the last two minutes.{}",
          100 * symptom_.lasting, symptom_.recovering ? " The latest calls were good." : ""));
    for (const auto dimension : {Instance, Path, Subset, Host, Zone, CallerHost, Reason, Status}) {
      const Factor found = factor(dimension);
      const bool outcome = (dimension == Reason || dimension == Status) && symptom_.kind != SymptomKind::Slow;
      if (found.value.empty() || !(found.stands_out || outcome)) continue;
      problem_.common.push_back({std::string(enum_text(dimension)), found.value, rounded_figure(found.share),
                                 rounded_figure(found.call_share)});
    }
    problem_.named_nodes = {host_.value, caller_host_.value, split_instance(instance_.value).first};
  }

  bool blame_peer() {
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
      conclude("no-instance",
               fmt::format("Peer {} does not export {}, or has no instance of it.", peer, name));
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

  // A doctor check is the cause if it can have this effect, and fails on the hosts of most bad calls.
  bool blame_finding() {
    std::string checks = is_denial_reason(reason_) || reason_.in(kNoInstanceReasons) ? "" : "mtu";
    if (reason_.code == ReasonCode::NoTokenKeys) checks = "tokens";
    if (reason_.in(kTrustReasons)) checks = "clock certificates identity service-tls";
    if (reason_.in(kNetworkReasons)) checks += " ports address descriptors";
    if (reason_.empty() || reason_.in(kTimeoutReasons) ||
        reason_.in({ReasonCode::Overloaded, ReasonCode::Internal, ReasonCode::ResetByDestination}))
      checks += " data descriptors tasks dns";
    std::map<std::string_view, double> shares;
    for (const HostFinding& found : context_.input.findings) {
      const model::CheckName& check = found.finding.check;
      if (!is_among(check, checks) || (found.finding.level != model::FindingLevel::Error && check != "clock"))
        continue;
      const bool either_end = check == "mtu" || (!reason_.empty() && check != "dns");
      shares[check] += share_on_host(symptom_, found.node, either_end);
      if (check == "service-tls" ? found.finding.where != service_ : shares[check] < 0.6) continue;
      return adopt(finding_problem(found));
    }
    return false;
  }

  // A caller's host has probed the instance in `where`. Such a finding alone raises no problem.
  void add_probe() {
    const bool garbled = reason_.in({ReasonCode::ProtocolError, ReasonCode::ResetByDestination});
    if (problem_.rule == "finding" ||
        !(garbled || reason_.in(kNetworkReasons) || reason_.in(kTimeoutReasons)))
      return;
    for (const HostFinding& found : context_.input.findings) {
      const model::Finding& probe = found.finding;
      const auto failed = [&](const SliceTally& slice) {
        return slice.value == probe.where && bad_calls(symptom_.kind, slice) > 0 &&
               (instance_.value.empty() || instance_.value == probe.where);
      };
      if (probe.check != "traffic" || (!caller_host_.value.empty() && caller_host_.value != found.node) ||
          std::ranges::none_of(symptom_.slices, failed))
        continue;
      const auto [host, id] = split_instance(probe.where);
      const model::ServiceInstance* instance = catalog().instance(catalog().node_id_of(host), id);
      if (instance == nullptr && !model::is_peer_key(host)) continue;
      // A route may have led to another service or peer, which the text names.
      add_name(problem_.named_services, instance != nullptr            ? instance->name
                                        : model::is_peer_key(service_) ? service_
                                                                       : "*");
      problem_.named_nodes.insert(problem_.named_nodes.end(), {host, found.node});
      if (model::is_peer_key(host)) add_name(problem_.named_kinds, "peering");
      problem_.cause += fmt::format(" A probe from {} tested {}.", found.node, probe.what);
      if (probe.fix.empty()) return;  // it is only evidence
      problem_.actions.insert(problem_.actions.begin(),
                              advice_action(fmt::format("As seen from {}: {}", found.node, probe.fix)));
      if (problem_.rule == "unknown") problem_.rule = "finding";
      return;
    }
  }

  bool blame_check() {
    const CheckWatch& checks = context_.checks;
    for (const CheckProblem* check : checks.of(service_))
      if (check->problem.rule == "flapping" && symptom_.restart_like) return adopt(check->problem);
    const bool none = reason_.in(kNoInstanceReasons);
    if (!none && (host_.value.empty() || is_denial_reason(reason_))) return false;
    const CheckProblem* check = checks.outage_of(service_, none ? std::string_view() : host_.value);
    // A symptom outlasts its cause until good calls prove the recovery.
    if (check == nullptr && none)
      check = checks.recovery_after(service_, symptom_.latest - model::kTrafficStep);
    if (check == nullptr || (none ? !check->outage : check->problem.kind != "host")) return false;
    if (check->problem.kind == "host" && !check->recovered) problem_.title = check->problem.title;
    return adopt(with_events(check->problem, context_.input.events));
  }

  // The zone of the failing instances, if other zones cannot reach most of its hosts.
  [[nodiscard]] std::string blocked_zone() const {
    const std::string zone = factor(Zone).value;
    if (zone.empty()) return {};
    std::set<std::string_view> hosts;
    for (const model::Node* node : catalog().nodes())
      if (zone_of(*node) == zone) hosts.insert(node->name);
    std::set<std::string_view> unreached;
    std::set<std::string> callers;
    for (const auto& [from, to] : context_.links.blocked) {
      if (!hosts.contains(to) || hosts.contains(from)) continue;
      unreached.insert(to);
      callers.insert(from);
    }
    // A single caller may have a fault of its own, unless it reaches other hosts.
    const bool callers_work =
        callers.size() > 1 || (!callers.empty() && context_.links.callers.contains(*callers.begin()));
    return callers_work && unreached.size() > 1 && unreached.size() * 2 > hosts.size() ? zone : std::string();
  }

  [[nodiscard]] bool is_relevant_move(const model::ProblemEvent& event) const {
    return event.kind == "node" && reason_.in(kNetworkReasons) &&
           share_on_host(symptom_, event.node, true) > 0;
  }

  // Failures that continue after the change have another cause, such as a firewall that blocks the new
  // address.
  bool blame_address_change() {
    std::vector<model::ProblemEvent> moves;  // oldest first
    std::vector<std::string> hosts;
    for (const model::ProblemEvent& event : context_.input.events) {
      if (!is_relevant_move(event) || event.time < symptom_.since - kAddressChangeTime ||
          event.time > symptom_.latest + model::kTrafficStep + kAddressChangeTime)
        continue;
      moves.push_back(event);
      add_name(hosts, event.node);
    }
    double share = 0;
    for (const std::string& host : hosts) share += share_on_host(symptom_, host, true);
    if (share < 0.6 || moves.front().time > symptom_.since + model::kTrafficStep + kAddressChangeTime ||
        symptom_.latest > moves.back().time + kAddressChangeTime)
      return false;
    problem_.node = moves.back().node;
    problem_.id = "node " + problem_.node;
    const std::string change = hosts.size() == 1
                                   ? moves.back().summary
                                   : fmt::format("Hosts {} changed their addresses.", name_list(hosts));
    conclude("address-change", change + " Calls that used an old address failed.");
    problem_.events = std::move(moves);
    problem_.actions = {
        advice_action("No action is needed if the change was intended and new calls succeed.")};
    return true;
  }

  bool blame_network() {
    if (!reason_.in(kNetworkReasons)) return false;
    dimension_ = "host";
    if (blame_address_change()) return true;
    for (const model::Problem& loss : context_.packet_loss)
      if (share_on_host(symptom_, loss.node, true) >= 0.6) return adopt(loss);
    const std::string& from = caller_host_.value;
    const std::string& to = host_.value;
    const Factor by_zone = factor(Zone);
    const std::string zone =
        to.empty() && by_zone.stands_out && !caller_host_.stands_out ? by_zone.value : blocked_zone();
    const auto& blocked = context_.links.blocked;
    const bool several_callers =
        std::ranges::count_if(blocked, [&](const auto& link) { return link.second == to; }) > 1;
    const bool several_hosts =
        std::ranges::count_if(blocked, [&](const auto& link) { return link.first == from; }) > 1;
    const bool local_fault = caller_host_.stands_out || !context_.links.callers.contains(from);
    // Calls within the failing host do not count, because they do not use the network.
    const auto elsewhere = [&](const SliceTally& slice) {
      return slice.dimension == CallerHost && slice.value != from && slice.value != to;
    };
    const bool reached = context_.links.destinations.contains(to) ||
                         (caller_host_.stands_out && std::ranges::any_of(symptom_.slices, elsewhere));
    const bool others_reach_it = to.empty() ? local_fault : !several_callers && (several_hosts || reached);
    if (!zone.empty()) {
      problem_.id = "zone " + zone;
      conclude("zone", fmt::format("The hosts in zone {} cannot be reached on their mesh port.", zone));
    } else if (!from.empty() && others_reach_it) {
      problem_.node = from;
      conclude("caller-host", fmt::format("Host {} cannot reach the mesh port of {}.", from,
                                          several_hosts || to.empty() ? "several other hosts" : to));
    } else {
      problem_.node = to;
      const std::string target = to.empty() ? "several hosts of " + service_ : "host " + to;
      const std::string origin = from.empty() || several_callers ? "" : " from " + from;
      conclude("unreachable-host",
               fmt::format("The mesh port of {} cannot be reached{}: it is blocked, loses "
                           "packets, or the agent does not respond.",
                           target, origin));
    }
    problem_.actions = {advice_action(
        "Check the firewalls and routes between these hosts for the mesh port (8303 by default).")};
    if (problem_.node.empty()) return true;
    problem_.id = "node " + problem_.node;
    problem_.actions.push_back(doctor_action(problem_.node));
    return true;
  }

  void suggest_service(const std::string& missing) {
    const auto services = catalog().services();
    std::vector<std::string_view> names(services.size());
    std::ranges::transform(services, names.begin(), &model::ServiceSummary::name);
    const std::string similar(near_miss(missing, names).value_or(""));
    if (!similar.empty()) problem_.cause += fmt::format(" Did you mean {}?", similar);
    add_name(problem_.named_services, missing);
    add_name(problem_.named_services, similar);
  }

  bool blame_missing_instances() {
    if (!reason_.in(kNoInstanceReasons)) return false;
    changes_ = fmt::format("{} service exported-services peering", kRoutingKinds);
    const Factor subset = factor(Subset);
    const std::string target = subset.value.empty() ? missing_route_target(catalog(), service_) : "";
    const bool routed = is_routed(catalog(), service_);
    problem_.actions = {command_action("List the instances and their health.", "services show", service_)};
    if (routed && (!target.empty() || has_usable_instance(catalog(), service_)))
      problem_.actions = {command_action("Show where its calls are routed.", "routes show", service_)};
    if (!target.empty()) {
      conclude("no-instance", fmt::format("Calls to {} are routed to {}, which has no registered instance.",
                                          service_, target));
      suggest_service(target);
    } else if (catalog().instances_of(service_).empty()) {
      conclude("no-instance", fmt::format("{} has no registered instance.", service_));
      suggest_service(service_);
      problem_.actions = {advice_action(fmt::format(
          "Register an instance of {}, or correct the name that {} calls.", service_, symptom_.source))};
    } else if (!has_usable_instance(catalog(), service_)) {
      conclude("no-instance", fmt::format("Every instance of {} fails a health check.", service_));
      changes_.clear();
    } else {
      const std::string part =
          subset.value.empty() ? "a service, subset or port" : "a subset, " + subset.value + ",";
      conclude("no-instance", fmt::format("Calls to {} {} that has no healthy instance.", service_,
                                          routed ? "are routed to " + part : "use a port"));
    }
    return true;
  }

  // Callers prefer their own zone, so the calls to compare with may be another caller's.
  [[nodiscard]] bool works_only_outside(const std::string& zone) const {
    const auto working = context_.links.zones.find(service_);
    return symptom_.kind == SymptomKind::Errors && reason_.empty() && !zone.empty() && host_.value.empty() &&
           working != context_.links.zones.end() && !working->second.contains(zone);
  }

  // Returns the part of the service on which the bad calls concentrate, and sets the rule to its dimension.
  std::string locate() {
    for (const auto dimension : {Instance, Path, Subset, Host, Zone, CallerHost}) {
      const Factor found = factor(dimension);
      if (!found.stands_out && !(dimension == Zone && works_only_outside(found.value))) continue;
      dimension_ = enum_text(dimension);
      problem_.rule = model::ProblemRule(dimension_);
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

  bool blame_reason() {
    const auto* rule =
        std::ranges::find_if(kReasonRules, [&](const ReasonRule& row) { return reason_.in(row.reasons); });
    if (rule == std::end(kReasonRules)) return false;
    const std::string place = locate();
    conclude(rule->rule, fmt::format(fmt::runtime(rule->cause), service_, name_list(context_.sources)));
    if (rule->rule == "reset" && factor(Status).value.starts_with('2'))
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
    if (factor(Subset).stands_out) changes_ += fmt::format(" {}", kRoutingKinds);

    const std::string& limited = rule->rule == "circuit-breaker" ? symptom_.source : service_;
    if (rule->rule == "denied") {
      problem_.title = fmt::format("Calls from {} to {} are denied", symptom_.source, service_);
      problem_.denial = true;
      problem_.actions = denial_actions(context_.input, symptom_, reason_);
    } else if (is_among(rule->rule, "rate-limit circuit-breaker")) {
      if (catalog().config_entry(model::ConfigKind::ServiceDefaults, limited) != nullptr)
        problem_.actions = {command_action("Review the limit.", "config show service-defaults", limited)};
      for (const auto kind : {model::ConfigKind::IngressGateway, model::ConfigKind::ApiGateway})
        if (rule->rule == "circuit-breaker" && catalog().config_entry(kind, limited) != nullptr)
          problem_.actions.push_back(command_action("Review the gateway's limits.",
                                                    fmt::format("config show {}", enum_text(kind)), limited));
    } else if (rule->rule == "fault-injection") {
      problem_.actions = {command_action("Find the route that injects the fault.", "routes show", service_)};
    } else if (!rule->advice.empty()) {
      problem_.actions = {advice_action(fmt::format(fmt::runtime(rule->advice), service_))};
    }
    only_latest_changes_ = rule->rule == "timeout";
    return true;
  }

  void blame_application() {
    const std::string status = factor(Status).value;
    std::string effect = status.empty() ? "fails" : "returns " + status_text(status);
    if (symptom_.kind == SymptomKind::Slow)
      effect = symptom_.hangs ? "leaves some requests waiting without a response" : "responds slowly";
    else if (!reason_.empty())
      effect = "fails with " + reason_.text;
    else if (symptom_.kind == SymptomKind::Retried)
      effect = "returns errors that retries hide";
    dimension_ = "instance";
    const std::string place = locate();
    const bool subset = factor(Subset).stands_out;
    changes_ = instance_.stands_out && !subset ? "service"
                                               : fmt::format("service service-defaults {}", kRoutingKinds);
    only_latest_changes_ = !subset && !instance_.stands_out;
    if (!place.empty()) {
      problem_.cause = fmt::format("{} {}, but only for {}.", service_, effect, place);
      if (!subset && problem_.rule == "path") changes_ = "service service-router";
      return;
    }
    conclude("unknown", fmt::format("{} {}{}.", service_, effect,
                                    instance_.share < 0.95 ? "" : " at " + instance_text()));
  }

  // The splitter that the event changed, if its canary was rolled back after the symptom began.
  [[nodiscard]] const model::ConfigEntry* rolled_back_canary(const model::ProblemEvent& event) const {
    if (event.kind != "service-splitter") return nullptr;
    const model::ConfigEntry* splitter =
        catalog().config_entry(model::ConfigKind::ServiceSplitter, event.name);
    if (splitter == nullptr || !splitter->canary_status) return nullptr;
    const model::CanaryStatus& status = *splitter->canary_status;
    const bool rolled_back = status.state == model::CanaryState::RolledBack && !status.history.empty();
    return rolled_back && status.history.back().at >= symptom_.since - model::kTrafficStep ? splitter
                                                                                           : nullptr;
  }

  [[nodiscard]] bool concerns(const model::ProblemEvent& event) const {
    const auto names = [&](std::string_view name) { return lists(event, name) || lists(event, "*"); };
    if (is_among(event.kind, "intention grant"))
      return (is_denial_reason(reason_) && rule_matches_pair(event, symptom_.source, service_)) ||
             (mistyped_ != nullptr && rule_matches_pair(event, mistyped_->source, mistyped_->destination));
    const bool start_up =
        event.kind == "service" ? event.action == "created" : event.summary.ends_with("to passing.");
    if (start_up && event.time < symptom_.since - kRegistrationLead) return false;
    if (event.kind == "check") return names(service_) && (host_.value.empty() || event.node == host_.value);
    if (event.kind == "service" && event.action == "created" && instance_.stands_out)
      return event.name == instance_.value;
    // A caller that was just deployed may send requests that the service rejects.
    if (is_instance_restart(event))
      return names(service_) || (names(symptom_.source) && factor(Status).value.starts_with('4'));
    if (event.kind == "node") return problem_.rule != "address-change" && is_relevant_move(event);
    if (event.kind == "restart")
      return !event.node.empty() && (event.node == problem_.node || event.node == host_.value);
    if (reason_.code == ReasonCode::UpstreamLimit && names(symptom_.source)) return true;
    // A route of another service that the caller uses may have redirected the calls to a missing service.
    if (is_among(event.kind, kRoutingKinds) && problem_.rule == "no-instance" &&
        !catalog().has_service(service_) && context_.pairs.contains({symptom_.source, event.name}))
      return true;
    return names(service_);
  }

  [[nodiscard]] bool can_cause(const model::ProblemEvent& event) const {
    if (is_instance_restart(event))
      return (reason_.empty() || reason_.in(kTimeoutReasons)) &&
             event.time >= symptom_.since - kRegistrationLead &&
             (!instance_.stands_out || event.name == instance_.value);
    if (!is_among(event.kind, changes_)) return false;
    if (event.kind == "service" && event.action == "changed" && event.name == instance_.value)
      return event.time >= symptom_.since - minutes(1);  // a queue takes time to fill
    if (only_latest_changes_ && event.time < symptom_.since - model::kTrafficStep) return false;
    if (mistyped_ != nullptr && lists(event, mistyped_->source) && lists(event, mistyped_->destination))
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

  void add_events() {
    std::vector<model::ProblemEvent>& events = problem_.events;
    for (const model::ProblemEvent& event : context_.input.events)
      if (precedes_problem(event, symptom_.since) && concerns(event)) events.push_back(event);
    std::ranges::reverse(events);
    std::stable_partition(events.begin(), events.end(), [&](const auto& event) { return can_cause(event); });
    changed_ = !events.empty() && can_cause(events.front());
    if (changed_) blame_event(events.front());
  }

  void blame_event(const model::ProblemEvent& event) {
    const bool instance = is_among(event.kind, "service restart");
    std::string_view action = event.action;
    if (instance && is_among(action, "created deleted"))
      action = action == "deleted" ? "deregistered" : "registered";
    const bool rolled_back = rolled_back_canary(event) != nullptr;
    problem_.since =
        std::max(problem_.since, event.time);  // a symptom is only timed to the start of its step
    const std::string change =
        rolled_back
            ? fmt::format("the canary of {} started to receive these calls. It has been rolled back",
                          event.name)
            : fmt::format("{} {} was {}", instance ? "instance" : event.kind.view(), event.name, action);
    problem_.cause += fmt::format(" This began just after {}.", change);
    if (rolled_back)
      problem_.actions = {advice_action("No action is needed: the canary no longer receives calls.")};
    if (problem_.rule == "unknown" ||
        (!instance && is_among(problem_.rule, "no-instance timeout subset instance path")))
      problem_.rule = "change";
    if (instance && event.action != "deleted")
      problem_.actions.push_back(advice_action("If that was a deployment, roll it back."));
    if (event.change == 0) return;
    const std::string number = std::to_string(event.change);
    problem_.actions.push_back(command_action("Review the change.", "history show", number));
    if (!event.undoable || rolled_back || (problem_.denial && undo_exceeds_pair(event, symptom_)) ||
        std::ranges::count(context_.input.events, event.change, &model::ProblemEvent::change) > 1)
      return;
    model::ProblemAction undo =
        command_action(fmt::format("Undo the change to {} {}.", event.kind, event.name), "history undo",
                       number, "--why 'calls failed or slowed after this change'");
    undo.kind = "undo";
    undo.change = event.change;
    // Undoing a denial widens access, so the review comes first.
    const bool widens =
        is_among(problem_.rule, "denied authorizer tls") || is_among(event.kind, "exported-services peering");
    problem_.actions.insert(widens ? problem_.actions.end() : problem_.actions.begin(), std::move(undo));
  }

  // A lead is added to the cause, but the problem remains that of the failing service.
  void weigh_clues() {
    const std::vector<Clue> clues = rank_clues(symptom_, context_);
    const Evidence best = clues.empty() ? Evidence::Circumstantial : clues[0].evidence;
    const bool decided = best > Evidence::Lead && clues[0].named;
    const bool unknown = problem_.rule == "unknown";
    const bool shown = decided || unknown || (best >= Evidence::Lead && !changed_);
    // A restart may have emptied a cache, which moves its load to another dependency.
    const bool restart = std::ranges::any_of(clues, [](const Clue& clue) {
      return clue.evidence == Evidence::Lead && std::ranges::any_of(clue.suspect.events, is_instance_restart);
    });
    model::Problem top;
    for (const Clue& clue : std::span(clues).first(std::min<std::size_t>(clues.size(), 4))) {
      const model::Problem& suspect = clue.suspect;
      const bool leads = clue.evidence == best && (!decided || suspect.id == clues[0].suspect.id);
      if (shown && (leads || (restart && is_among(suspect.rule, "change dependency")))) {
        top.cause += " " + suspect.cause;
        merge_details(top, suspect);
      } else {
        problem_.evidence.push_back("At the same time: " + suspect.cause);
      }
      merge_names(problem_, suspect);
    }
    if (!changed_) problem_.events.insert(problem_.events.begin(), top.events.begin(), top.events.end());
    if (best >= Evidence::Lead || (!clues.empty() && clues[0].suspect.rule == "unknown"))
      problem_.actions.insert(problem_.actions.begin(), top.actions.begin(), top.actions.end());
    if (decided) {
      const model::Problem& named = clues[0].suspect;
      if (is_among(named.rule, "stalled host") && !named.title.empty()) problem_.title = named.title;
      if (!named.service.empty()) problem_.service = problem_.services.emplace_back(named.service);
      problem_.id = named.id;
      problem_.node = named.node;
      conclude(named.rule, fmt::format("{} {}", top.cause.substr(1), problem_.cause));
    } else if (shown && best >= Evidence::Lead) {
      problem_.cause += " Most likely related:" + top.cause;
    } else if (unknown) {
      const std::string none = instance_.share < 0.95 ? ": no single instance, path" : ": no path";
      problem_.cause +=
          " The cause is unknown" + (clues.empty() ? none + ", dependency or change accounts for it."
                                                   : ". This changed at the same time:" + top.cause);
    }
  }

  // The caller's host from which the calls fail, if the source also runs elsewhere.
  [[nodiscard]] std::string probe_host() const {
    if (!caller_host_.stands_out && !reason_.in(kNetworkReasons)) return {};
    const std::vector<model::InstanceView> callers = catalog().instances_of(symptom_.source);
    const auto there = std::ranges::count_if(
        callers, [this](const auto& view) { return view.node->name == caller_host_.value; });
    return there > 0 && there < std::ssize(callers) ? caller_host_.value : std::string();
  }

  void add_general_actions() {
    std::vector<model::ProblemAction>& actions = problem_.actions;
    const bool registered = catalog().has_service(service_);
    const bool local = !model::is_peer_key(service_);
    const bool has_host = model::is_node_source(symptom_.source) || catalog().has_service(symptom_.source);
    if (registered && !reason_.empty() && has_host && !model::is_peer_key(symptom_.source))
      actions.push_back(probe_action(symptom_.source, service_, probe_host()));
    if (problem_.denial) return;
    actions.push_back(command_action(fmt::format("Compare the calls by {}.", dimension_), "traffic", service_,
                                     "--by " + dimension_));
    if (registered && local && reason_.empty())
      actions.push_back(command_action("Watch live calls.", "tap --hosts", service_));
    if (local) actions.push_back(command_action("List the recent changes.", "history --service", service_));
  }

  const Symptom& symptom_;
  const CauseContext& context_;
  const std::string& service_ = symptom_.destination;
  FailureReason reason_ = main_reason(symptom_);
  Factor instance_ = factor(Instance);
  Factor host_ = factor(Host);
  Factor caller_host_ = factor(CallerHost);
  // Null unless it was probably meant to allow the denied calls.
  const model::Intention* mistyped_ = reason_.code == ReasonCode::DeniedByDefault
                                          ? mistyped_intention(context_.input, symptom_.source, service_)
                                          : nullptr;
  model::Problem problem_;
  std::string changes_;               // the kinds of change that the rule accepts as a cause
  std::string dimension_ = "reason";  // the most useful breakdown
  bool changed_ = false;              // a change is named as the cause
  bool only_latest_changes_ = false;  // the symptom has many other possible causes
};

}  // namespace

bool is_denial_reason(const FailureReason& reason) {
  return std::ranges::any_of(
      kReasonRules, [&](const ReasonRule& row) { return row.rule == "denied" && reason.in(row.reasons); });
}

model::Problem diagnose_symptom(const Symptom& symptom, const CauseContext& context) {
  return SymptomDiagnosis(symptom, context).run();
}

}  // namespace mesh::server
