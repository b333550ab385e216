#include "server/problems/causes.h"

#include "base/near_miss.h"
#include "model/catalog/is_routed.h"
#include "model/policy/authorize.h"
#include "model/routing/route_chain.h"
#include "model/telemetry/checks.h"
#include "server/problems/changes.h"
#include "server/problems/clues.h"
#include "server/problems/denial_advice.h"
#include "server/problems/problem_text.h"
#include "server/problems/reason_rules.h"
#include "server/problems/shortage.h"

namespace mesh::server {
namespace {

constexpr Duration kRegistrationLead = seconds(20);   // time for a new instance's first check to pass
constexpr Duration kDeploymentLead = seconds(40);     // for a fault that few requests reveal
constexpr Duration kAddressChangeTime = seconds(30);  // of failures, before and after the catalog has it
constexpr std::size_t kShortCallersMax = 16;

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

class SymptomDiagnosis {
  using enum model::TrafficDimension;

 public:
  SymptomDiagnosis(LocatedSymptom& located, const CauseContext& context)
      : located_(located), context_(context) {}

  model::Problem run() {
    describe_symptom();
    const bool explained = blame_peer() || blame_finding() || blame_check() || blame_link() ||
                           blame_network() || blame_missing_instances();
    if (!explained && !blame_silence() && !blame_reason()) blame_application();
    add_probe();
    add_events();
    const bool decided = !explained && add_clues();
    add_shortage(decided);
    if (!explained && !decided && problem_.resource.empty() && !located_.change) add_account();
    if (mistyped_ != nullptr) {
      problem_.cause += fmt::format(" There is an intention {} -> {}; did you mean {} -> {}?",
                                    mistyped_->source, mistyped_->destination, symptom_.source, service_);
      problem_.named_services.insert(problem_.named_services.end(),
                                     {mistyped_->source, mistyped_->destination});
      problem_.named_kinds.push_back("intention");
    }
    add_general_actions();
    return std::move(problem_);
  }

 private:
  [[nodiscard]] Factor factor(model::TrafficDimension by) const { return symptom_.factor(by); }
  [[nodiscard]] const model::Catalog& catalog() const { return context_.input.catalog; }
  [[nodiscard]] std::string instance_text() const {
    const model::FindingSubject subject = model::instance_subject(instance_.value);
    return fmt::format("instance {} on {}", subject.instance, subject.node);
  }
  void conclude(model::ProblemRule rule, std::string cause) {
    problem_.rule = rule;
    problem_.cause = std::move(cause);
  }

  bool adopt(const model::Problem& fault) {
    problem_.id = fault.id;
    problem_.node = fault.node;
    if (fault.rule->infrastructure && fault.rule != "finding") problem_.title = fault.title;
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
    problem_.named_services = located_.sources;
    problem_.since = symptom_.since;
    problem_.has_traffic = true;
    const std::string calls =
        fmt::format("{:.0f} recent calls from {} to {}", recent.calls, name_list(located_.sources), service_);
    std::string& figures = problem_.evidence.emplace_back();
    if (symptom_.kind == SymptomKind::Errors) {
      problem_.title = (symptom_.critical ? "Calls to " : "Some calls to ") + service_ + " are failing";
      figures =
          fmt::format("{:.0f} of {} failed ({:.0f}%).", recent.errors, calls, 100 * recent.error_share());
    } else if (symptom_.kind == SymptomKind::Slow) {
      problem_.title = fmt::format("Calls to {} are slow", service_);
      figures = fmt::format("{:.0f} of {} took longer than {}.", recent.slow, calls,
                            rough_seconds(symptom_.slow_above));
    } else {
      problem_.title = fmt::format("Calls to {} succeed only after a retry", service_);
      figures =
          fmt::format("Of {}, {:.0f} had to be retried.", calls, std::min(recent.calls, recent.retried));
    }
    if (recent.calls == 0) problem_.evidence.clear();  // only the path has figures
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
    problem_.named_nodes = {host_.value, caller_host_.value, model::instance_subject(instance_.value).node};
  }

  bool blame_peer() {
    const bool network = reason_.has(ReasonTrait::Network);
    if (!model::is_peer_key(service_) || !(network || reason_.has(ReasonTrait::NoInstance))) return false;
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
    routes_ = !network;
    problem_.named_kinds.push_back("peering");
    if (known)
      problem_.actions.push_back(
          command_action("Check the link and the imported services.", "peer show", peer));
    return true;
  }

  // A doctor check is the cause if it can have this effect, and fails on the hosts of most bad calls.
  bool blame_finding() {
    std::map<model::CheckName, double> shares;
    for (const HostFinding& found : context_.input.findings) {
      const model::CheckName check = found.finding.check;
      if (!(reason_.empty() ? check->explains_application : reason_.has(check->explains))) continue;
      if (found.finding.level != model::FindingLevel::Error && check != "clock") continue;
      const bool either_end = check == "mtu" || (!reason_.empty() && check != "dns");
      shares[check] += share_on_host(symptom_, found.node, either_end);
      if (check == "service-tls" ? found.finding.subject.service != service_ : shares[check] < 0.6) continue;
      return adopt(finding_problem(found));
    }
    return false;
  }

  // A caller's host has probed the instance in `where`. Such a finding alone raises no problem.
  void add_probe() {
    if (problem_.rule == "finding" ||
        !reason_.has(ReasonTrait::Garbled | ReasonTrait::Network | ReasonTrait::Timeout))
      return;
    for (const HostFinding& found : context_.input.findings) {
      const model::Finding& probe = found.finding;
      const auto failed = [&](const SliceTally& slice) {
        return slice.value == probe.where && bad_calls(symptom_.kind, slice) > 0 &&
               (instance_.value.empty() || instance_.value == probe.where);
      };
      if (probe.check != "traffic" || (!caller_host_.value.empty() && caller_host_.value != found.node) ||
          std::ranges::none_of(symptom_.breakdown.slices, failed))
        continue;
      const std::string& host = probe.subject.node;
      const model::ServiceInstance* instance =
          catalog().instance(catalog().node_id_of(host), probe.subject.instance);
      if (instance == nullptr && !model::is_peer_key(host)) continue;
      // A route may have led to another service or peer, which the text names.
      add_name(problem_.named_services, instance != nullptr            ? instance->name
                                        : model::is_peer_key(service_) ? service_
                                                                       : "*");
      problem_.named_nodes.insert(problem_.named_nodes.end(), {host, found.node});
      if (model::is_peer_key(host)) problem_.named_kinds.push_back("peering");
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
      if (check->problem.rule == "flapping" && symptom_.restart_like)
        return adopt(diagnose_check(*check, context_.input));
    const bool none = reason_.has(ReasonTrait::NoInstance);
    if (!none && (host_.value.empty() || reason_.has(ReasonTrait::Denial))) return false;
    const CheckProblem* check = checks.outage_of(service_, none ? std::string_view() : host_.value);
    // A symptom outlasts its cause until good calls prove the recovery.
    if (check == nullptr && none)
      check = checks.recovery_after(service_, symptom_.latest - model::kTrafficStep);
    if (check == nullptr || (none ? !check->outage : check->problem.kind != "host")) return false;
    return adopt(diagnose_check(*check, context_.input));
  }

  // The hosts at both ends of the calls.
  [[nodiscard]] std::set<std::string> hop_hosts() const {
    std::set<std::string> hosts{host_.value, caller_host_.value};
    for (const std::string& service : {hop_.pair.first, service_})
      for (const model::InstanceView& view : catalog().instances_of(service)) hosts.insert(view.node->name);
    return hosts;
  }

  // A caller may give up before its agent can tell that the other host is unreachable.
  [[nodiscard]] bool waits_on_blocked_link() const {
    const auto is_used = [this](const auto& link) { return share_on_host(symptom_, link.second, false) > 0; };
    return reason_.has(ReasonTrait::Waited) && hop_.change.is_lossy() &&
           std::ranges::any_of(context_.links.blocked, is_used);
  }

  // A call may need several round trips, and a lost segment delays the calls behind it.
  bool blame_link() {
    const bool waits = hop_.waits && (reason_.empty() || reason_.has(ReasonTrait::Waited));
    if (!waits && !blocked_) return false;
    const HopChange& change = hop_.change;
    const float least = std::max(0.001F, std::min(change.added_wait(), 1.0F) / 5);
    const bool loses = change.loss_wait() >= least ||
                       (change.is_lossy() && change.now.retransmits * 10 >= change.now.segments);
    std::optional<model::Problem> fault;
    for (const model::Problem& lossy : context_.packet_loss)
      if (!fault && share_on_host(symptom_, lossy.node, true) >= 0.5) fault = lossy;
    if (!fault && loses && !blocked_) fault = context_.links.lossiest(hop_hosts());
    if (!fault && waits && change.delay_wait() >= least) fault = context_.links.slowest(hop_hosts());
    if (!fault) return false;
    dimension_ = "host";
    return adopt(*fault);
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
    return event.kind == "node" && blocked_ && share_on_host(symptom_, event.node, true) > 0;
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
    if (!blocked_) return false;
    dimension_ = "host";
    if (blame_address_change()) return true;
    for (const std::string& host : {host_.value, caller_host_.value}) {
      const auto shortage = find_shortage(context_.input, {"", host, located_.range(), 1});
      if (!shortage || !shortage->host_wide || reason_.code == ReasonCode::HostUnreachable) continue;
      // The kernel of a busy host still acknowledges packets, and an agent needs only a little CPU.
      if (shortage->delays() && (hop_.change.is_lossy() || shortage->shift.now < 0.7)) continue;
      problem_.cause = fmt::format("Calls to {} do not get through in time.", service_);
      name_shortage(problem_, *shortage);
      return true;
    }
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
    const bool reached =
        context_.links.destinations.contains(to) ||
        (caller_host_.stands_out && std::ranges::any_of(symptom_.breakdown.slices, elsewhere));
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
      const std::string target = to.empty() ? "a host of " + service_ : "host " + to;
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
    if (!reason_.has(ReasonTrait::NoInstance)) return false;
    changes_ = {"service", "exported-services", "peering"};
    routes_ = true;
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
      changes_ = {};
      routes_ = false;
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

  bool blame_silence() {
    if (!symptom_.silent) return false;
    const model::FindingSubject part = model::instance_subject(*symptom_.silent);
    const std::string subject =
        part.instance.empty() ? service_
                              : fmt::format("Instance {} of {} on {}", part.instance, service_, part.node);
    problem_.title = subject + " does not respond";
    problem_.kind = "errors";
    conclude("stalled",
             fmt::format("{} has stopped responding on its open connections: {} sends data to it and "
                         "receives none.",
                         subject, hop_.pair.first));
    problem_.actions = {
        advice_action("Check whether it is frozen, overloaded or waiting for a lock, and whether "
                      "the network drops its packets.")};
    problem_.named_nodes.push_back(part.node);
    return true;
  }

  bool blame_reason() {
    const auto* rule = std::ranges::find_if(kReasonRules, [this](const ReasonRule& row) {
      return reason_.code && std::ranges::count(row.reasons, reason_.code) > 0;
    });
    if (rule == std::end(kReasonRules)) return false;
    const std::string place = locate();
    conclude(rule->rule, fmt::format(fmt::runtime(rule->cause), service_, name_list(located_.sources)));
    if (rule->rule == "reset" && factor(Status).value.starts_with('2'))
      problem_.cause =
          fmt::format("{} begins its responses and then resets or closes the connection.", service_);
    changes_ = rule->changes;
    if (rule->rule.in({"denied", "circuit-breaker"})) {
      problem_.id = fmt::format("{} {} {}", rule->rule, symptom_.source, service_);
      problem_.node.clear();
    }
    if (!place.empty())
      problem_.cause += fmt::format(" This affects only {}.", place);
    else if (!instance_.value.empty() &&
             rule->rule.in({"not-listening", "unknown-port", "not-accepting", "reset", "timeout"}))
      problem_.cause += fmt::format(" The calls go to {}.", instance_text());
    routes_ = factor(Subset).stands_out;

    const std::string& limited = rule->rule == "circuit-breaker" ? symptom_.source : service_;
    if (rule->rule == "denied") {
      problem_.title = fmt::format("Calls from {} to {} are denied", symptom_.source, service_);
      problem_.denial = true;
      problem_.actions = denial_actions(context_.input, symptom_, reason_);
    } else if (rule->rule.in({"rate-limit", "circuit-breaker"})) {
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

  [[nodiscard]] std::string application_effect() const {
    const auto& [before, now] = hop_.change;
    const bool timed = now.figures().time && before.figures().time && hop_.change.is_slower(1.5F, 0);
    const std::string time =
        timed ? fmt::format("in {} instead of {}", rough_seconds(now.mean()), rough_seconds(before.mean()))
              : "slowly";
    if (symptom_.hangs || (now.timed == 0 && now.waited > 0 && symptom_.kind == SymptomKind::Slow))
      return "leaves some requests waiting without a response";
    if (symptom_.kind == SymptomKind::Slow) return "responds " + time;
    if (hop_.cue == Cue::ErrorReplies && now.replies == 0)
      return fmt::format("may return errors to {}, which has begun to fail; its replies are not measured",
                         hop_.pair.first);
    if (hop_.cue == Cue::ErrorReplies)
      return fmt::format("reports an error in {:.0f}% of its replies instead of {:.0f}%{}",
                         100 * now.error_reply_share(), 100 * before.error_reply_share(),
                         hop_.waits ? ", and responds " + time : "");
    if (hop_.cue == Cue::Reconnects)
      return fmt::format("probably closes its connections: {} reconnects {:.3g} times per second",
                         hop_.pair.first, now.per_second(now.calls));
    if (!reason_.empty()) return "fails with " + reason_.text;
    if (symptom_.kind == SymptomKind::Retried) return "returns errors that retries hide";
    const std::string status = factor(Status).value;
    return status.empty() ? "fails" : "returns " + status_text(status);
  }

  void blame_application() {
    dimension_ = "instance";
    problem_.rule = "unknown";
    const std::string place = locate();
    const std::string only = instance_.share < 0.95 ? "" : " at " + instance_text();
    problem_.cause = fmt::format("{} {}{}.", service_, application_effect(),
                                 place.empty() ? only : ", but only for " + place);
    const bool subset = factor(Subset).stands_out;
    const bool instance = instance_.stands_out && !subset;
    changes_ = instance ? EventKinds{"service"} : EventKinds{"service", "service-defaults"};
    routes_ = !instance && (subset || problem_.rule != "path");
    if (problem_.rule == "path") changes_ = {"service", "service-router"};
    only_latest_changes_ = !subset && !instance;
    if (hop_.cue == Cue::ErrorReplies && hop_.change.now.replies > 0) problem_.rule = "error-replies";
    if (hop_.cue == Cue::Reconnects) problem_.rule = "reconnects";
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
    if (event.kind.in({"intention", "grant"}))
      return (reason_.has(ReasonTrait::Denial) && rule_matches_pair(event, symptom_.source, service_)) ||
             (mistyped_ != nullptr && rule_matches_pair(event, mistyped_->source, mistyped_->destination));
    const bool start_up = event.kind == "service" ? event.action == "created" : event.passing;
    if (start_up && event.time < located_.start - kRegistrationLead) return false;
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
    if (event.kind->routing && problem_.rule == "no-instance" && !catalog().has_service(service_) &&
        context_.graph.pairs.contains({symptom_.source, event.name}))
      return true;
    return names(service_);
  }

  // How long before the problem the event can have caused it.
  [[nodiscard]] Duration lead_of(const model::ProblemEvent& event) const {
    if (is_instance_restart(event)) return kDeploymentLead;
    const bool registration = event.kind == "service";
    if (registration && event.action == "changed" && event.name == instance_.value)
      return minutes(1);  // a queue takes time to fill
    if (registration && problem_.rule != "no-instance") return kRegistrationLead;
    return only_latest_changes_ ? model::kTrafficStep : Duration(minutes(2));
  }

  [[nodiscard]] bool can_cause(const model::ProblemEvent& event) const {
    if (is_instance_restart(event))
      return (reason_.empty() || reason_.has(ReasonTrait::Timeout)) && !problem_.rule->infrastructure &&
             (!instance_.stands_out || event.name == instance_.value);
    if (std::ranges::count(changes_, event.kind) == 0 && !(routes_ && event.kind->routing)) return false;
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
    if (event.kind != "service") return !deleted || problem_.rule.in({"denied", "no-instance", "authorizer"});
    if (problem_.rule == "no-instance") return event.action != "created";
    return !deleted && (instance_.value.empty() || event.name == instance_.value);
  }

  // A change that has been named stays first, even after it has left the list of recent events.
  void add_events() {
    std::optional<model::ProblemEvent> named = std::exchange(located_.change, std::nullopt);
    if (named) named->undoable = false;
    std::vector<model::ProblemEvent> events;  // newest first
    for (const model::ProblemEvent& event : context_.input.events) {
      if (named &&
          std::tie(event.kind, event.name, event.change) == std::tie(named->kind, named->name, named->change))
        named->undoable = event.undoable;
      else if (event.time >= located_.start - minutes(2) && is_before_step(event, symptom_.since) &&
               concerns(event))
        events.push_back(event);
    }
    std::ranges::reverse(events);
    const auto others = std::stable_partition(events.begin(), events.end(), [this](const auto& event) {
      return can_cause(event) && event.time >= located_.start - lead_of(event);
    });
    if (others != events.begin()) located_.change = events.front();
    if (named) {
      const bool stays = concerns(*named) && can_cause(*named);
      events.insert(stays ? events.begin() : events.end(), *named);
      if (stays) located_.change = named;
    }
    problem_.events.insert(located_.change ? problem_.events.begin() : problem_.events.end(), events.begin(),
                           events.end());
    if (located_.change) blame_event(*located_.change);
  }

  void blame_event(const model::ProblemEvent& event) {
    const bool instance = event.kind.in({"service", "restart"});
    const std::string_view action = instance ? event.action->of_instance : event.action.view();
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
        (!instance && problem_.rule.in({"no-instance", "timeout", "subset", "instance", "path"})))
      problem_.rule = "change";
    if (instance && event.action != "deleted")
      problem_.actions.push_back(advice_action("If that was a deployment, roll it back."));
    if (is_instance_restart(event) && !lists(event, service_)) problem_.service = symptom_.source;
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
    const bool widens = problem_.rule->guards_access || event.kind.in({"exported-services", "peering"});
    problem_.actions.insert(widens ? problem_.actions.end() : problem_.actions.begin(), std::move(undo));
  }

  // Returns whether one names the cause. A lead is only added to it.
  bool add_clues() {
    bool decided = false;
    for (auto& [suspect, decisive] : find_clues(located_, context_)) {
      if (decisive && !std::exchange(decided, true))
        conclude(suspect.rule, suspect.cause + " " + problem_.cause);
      else if (located_.change)
        problem_.evidence.push_back("At the same time: " + suspect.cause);
      else
        problem_.cause += " Most likely related: " + suspect.cause;
      const auto position = located_.change && !decisive ? problem_.actions.end() : problem_.actions.begin();
      problem_.actions.insert(position, suspect.actions.begin(), suspect.actions.end());
      merge_names(problem_, suspect);
    }
    return decided;
  }

  // A service that has more load or new code may itself be what exhausts its host.
  void add_shortage(bool overloaded) {
    const bool possible = reason_.empty() || reason_.has(ReasonTrait::Restart | ReasonTrait::Waited |
                                                         ReasonTrait::Shortage | ReasonTrait::Occupied);
    if (!possible || !problem_.resource.empty() || problem_.id != "service " + problem_.service) return;
    std::optional<Shortage> shortage = find_shortage(context_.input, shortage_query());
    const bool own = overloaded || located_.change;
    if (!shortage && !own && hop_.waits && !instance_.stands_out && !symptom_.silent)
      shortage = callers_shortage();
    if (shortage) name_shortage(problem_, *shortage, own);
  }

  // The time is measured at the callers' agents, which wait for their own hosts, too.
  [[nodiscard]] std::optional<Shortage> callers_shortage() const {
    const std::span sources(located_.sources);
    for (const std::string& source : sources.first(std::min(sources.size(), kShortCallersMax))) {
      auto found = find_shortage(context_.input, {source, {}, located_.range(), shortage_query().wait});
      if (found && found->host_wide && share_on_host(symptom_, found->node, true) >= 0.5) return found;
    }
    return std::nullopt;
  }

  [[nodiscard]] ShortageQuery shortage_query() const {
    const std::string instance = symptom_.silent.value_or(instance_.stands_out ? instance_.value : "");
    const float wait = hop_.change.added_wait();
    return {service_, instance, located_.range(), !hop_.waits ? 0 : wait > 0 ? wait : 1};
  }

  // Without a cause, says what the measurements rule out.
  void add_account() {
    if (!problem_.rule.in({"unknown", "timeout", "stalled", "error-replies", "reconnects", "instance"}))
      return;
    account_for_dependencies(problem_, located_, context_);
    if (hop_.waits) name_calm_resources(problem_, context_.input, shortage_query());
    const char* suspects = !hop_.waits    ? "errors"
                           : symptom_.tcp ? "locks and slow queries"
                                          : "locks, exhausted pools and slow calls outside the mesh";
    problem_.actions.push_back(
        advice_action(fmt::format("Read the log of {}, and check for {}.", service_, suspects)));
  }

  // The caller's host from which the calls fail, if the source also runs elsewhere.
  [[nodiscard]] std::string probe_host() const {
    if (!caller_host_.stands_out && !blocked_) return {};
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

  LocatedSymptom& located_;
  const CauseContext& context_;
  const Symptom& symptom_ = located_.symptom;
  const Hop& hop_ = located_.hop();
  const std::string& service_ = symptom_.destination;
  FailureReason reason_ =
      hop_.cue == Cue::Absence ? failure_reason(std::string(model::kLookupFailedReason)) : symptom_.reason();
  Factor instance_ = factor(Instance);
  Factor host_ = factor(Host);
  Factor caller_host_ = factor(CallerHost);
  bool blocked_ = reason_.has(ReasonTrait::Network) || waits_on_blocked_link();
  // Null unless it was probably meant to allow the denied calls.
  const model::Intention* mistyped_ = reason_.code == ReasonCode::DeniedByDefault
                                          ? mistyped_intention(context_.input, symptom_.source, service_)
                                          : nullptr;
  model::Problem problem_;
  EventKinds changes_{};              // that the rule accepts as a cause
  bool routes_ = false;               // it also accepts changes of routes
  std::string dimension_ = "reason";  // the most useful breakdown
  bool only_latest_changes_ = false;  // the symptom has many other possible causes
};

}  // namespace

model::Problem diagnose_symptom(LocatedSymptom& located, const CauseContext& context) {
  return SymptomDiagnosis(located, context).run();
}

}  // namespace mesh::server
