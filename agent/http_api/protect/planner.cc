#include "agent/http_api/protect/planner.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "agent/http_api/mesh/intention_batches.h"
#include "agent/http_api/protect/callers.h"
#include "agent/http_api/protect/service_rules.h"
#include "model/acl/viewer.h"
#include "model/policy/ext_authz.h"
#include "model/policy/rule_source.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

using model::CallerNeed;
using model::Exposure;
using model::ProtectionStage;
using NameSet = std::set<std::string, model::NameLess>;

constexpr std::size_t kPlanNamesMax = 10;  // in one sentence

std::string name_list(const NameSet& names) {
  const std::size_t shown = std::min(names.size(), kPlanNamesMax);
  const std::string text = fmt::to_string(
      fmt::join(names.begin(), std::next(names.begin(), static_cast<std::ptrdiff_t>(shown)), ", "));
  return shown == names.size() ? text : fmt::format("{} and {} more", text, names.size() - shown);
}

// The hosts of the instances that have a port.
NameSet serving_hosts(const model::Catalog& catalog, std::string_view service) {
  NameSet hosts;
  for (const model::InstanceView& view : catalog.instances_of(service))
    if (!view.instance->ports.empty() || has_udp_ports(*view.instance)) hosts.insert(view.node->name);
  return hosts;
}

bool is_unreachable_directly(const model::HostPorts& host) {
  return host.exposure == Exposure::Mesh || host.all_local;
}

class ProtectPlanner {
 public:
  ProtectPlanner(const ProtectRequest& request, const model::Catalog& catalog,
                 const model::FlowsResponse& record, const model::Rights& reader, WallTime now)
      : request_(request),
        catalog_(catalog),
        record_(record),
        reader_(reader),
        now_(now),
        rules_(catalog, request.service),
        stored_(rules_.protection()),
        wanted_(stored_),
        hosts_(serving_hosts(catalog, request.service)) {
    wanted_.is_public = request.is_public.value_or(stored_.is_public);
    wanted_.except = request.except.value_or(stored_.except);
    for (const model::HostPorts& host : record.ports) ports_.emplace(host.node, &host);
  }

  Result<model::ServicePlan> run() {
    if (hosts_.empty() && stored_.stage == ProtectionStage::Open && request_.step != ProtectStep::Undo)
      return error(Code::NotFound, "{} has no instance with a port; adopt it first", request_.service);
    plan_ = {
        .service = request_.service, .stage = stored_.stage, .next = stored_.stage, .hosts = record_.ports};
    const ServiceRules::Rules enforced = plan_enforced_rules();
    describe_hosts();
    describe_record();
    const bool is_open = stored_.stage == ProtectionStage::Open;
    if (request_.step == ProtectStep::Undo) {
      undo();
    } else if (request_.step == ProtectStep::Observe || (request_.step == ProtectStep::Next && is_open)) {
      observe();
    } else {
      enforce(enforced);
    }
    plan_.is_public = wanted_.is_public;
    plan_.except = wanted_.except;
    return std::move(plan_);
  }

 private:
  [[nodiscard]] CallerInputs caller_inputs() const {
    const WallTime ignored_before = request_.since == Duration() ? WallTime() : now_ - request_.since;
    return {catalog_, record_, request_.service, rules_, wanted_, ignored_before};
  }

  [[nodiscard]] model::Protection at_stage(ProtectionStage stage) const {
    model::Protection protection = wanted_;
    protection.stage = stage;
    return protection;
  }

  // Also lists the callers.
  ServiceRules::Rules plan_enforced_rules() {
    ServiceRules::Rules rules = rules_.enforced(at_stage(ProtectionStage::Protected));
    const model::IntentionRules without_callers = rules_.compiled(rules);
    plan_.callers = plan_callers(caller_inputs(), without_callers);
    for (const model::PlannedCaller& caller : plan_.callers) {
      // With `force`, a service that still connects directly gets its rule, so that it works once it is
      // moved.
      const bool will_move = stored_.stage != ProtectionStage::Protected &&
                             (caller.need == CallerNeed::Restart || caller.need == CallerNeed::Capture);
      if (caller.need == CallerNeed::Rule ||
          (will_move && !admits(without_callers, caller.source, request_.service)))
        rules_.allow(rules, caller.source);
    }
    return rules;
  }

  // What the stored stage asks of the hosts.
  [[nodiscard]] Exposure required_exposure() const {
    if (stored_.stage == ProtectionStage::Open || stored_.is_public) return Exposure::Open;
    return stored_.stage == ProtectionStage::Protected ? Exposure::Mesh : Exposure::Count;
  }

  // Empty if the host applies the stored stage.
  [[nodiscard]] std::string pending_reason(const model::HostPorts& host) const {
    const Exposure required = required_exposure();
    const std::string cause = host.fault.empty() ? "" : ": " + host.fault;
    if (host.exposure < required)
      return fmt::format(
          "{} {}{}", host.node,
          required == Exposure::Mesh ? "has not closed the ports" : "is not counting connections", cause);
    if (host.exposure == Exposure::Mesh && required != Exposure::Mesh && host.declared != Exposure::Mesh)
      return fmt::format("{} has not reopened the ports{}", host.node, cause);
    if (required == Exposure::Count && host.counted_since == WallTime())
      return fmt::format("the callers of {} are not being identified yet", host.node);
    return {};
  }

  void describe_hosts() {
    const bool is_open = stored_.stage == ProtectionStage::Open;
    plan_.since = stored_.since;
    if (!is_open && record_.coverage) plan_.since = std::max(plan_.since, record_.coverage->since);
    for (const std::string& name : hosts_) {
      const auto found = ports_.find(name);
      if (found == ports_.end()) {
        plan_.pending.push_back(name + " has not reported its ports");
        continue;
      }
      const model::HostPorts& host = *found->second;
      if (host.all_local) continue;
      if (!host.declared) {
        undeclared_.insert(name);
        continue;
      }
      if (std::string reason = pending_reason(host); !reason.empty())
        plan_.pending.push_back(std::move(reason));
      if (required_exposure() == Exposure::Count) plan_.since = std::max(plan_.since, host.counted_since);
    }
    const bool is_dated = record_.coverage && record_.coverage->until != WallTime();
    const WallTime until = is_dated ? record_.coverage->until : now_;
    if (!is_open && plan_.pending.empty()) plan_.observed = std::max(until - plan_.since, Duration());
  }

  [[nodiscard]] std::string visible_node(const std::string& name) const {
    return name.empty() || reader_.allows(to_read(model::AclResource::Node, name)) ? name
                                                                                   : "a host that ACLs hide";
  }

  [[nodiscard]] bool is_down(const model::Node& node) const {
    const model::Check* check = catalog_.check(node.id, model::kSerfHealth);
    return check != nullptr && check->status == model::CheckStatus::Critical;
  }

  // No counter sees these callers either, so they would not even be listed as unidentified.
  void note_unseen_local_callers() {
    NameSet hosts;
    for (const model::HostPorts& host : record_.ports)
      if (host.misses_own && !host.all_local) hosts.insert(host.node);
    if (hosts.empty() || stored_.stage != ProtectionStage::Observed) return;
    plan_.notes.push_back(
        fmt::format("short direct connections from its own host are not recorded on {}; if a job there is "
                    "captured but has not run since, allow it yourself",
                    name_list(hosts)));
  }

  void describe_record() {
    if (!record_.coverage)
      plan_.gaps.emplace_back("the leader runs an older release, and cannot tell what it lacks");
    if (record_.coverage)
      for (const model::RecordGap& gap : record_.coverage->gaps)
        if (!gap.paths_only && (gap.node.empty() || gap.service.empty()))  // callers' hosts follow below
          plan_.gaps.push_back(visible_node(gap.node) == gap.node
                                   ? gap.text
                                   : "the record of a host that ACLs hide is incomplete");
    if (!undeclared_.empty())
      plan_.gaps.push_back(
          fmt::format("no file on {} declares its ports, so they can be neither watched nor closed; "
                      "run 'meshctl adopt' there",
                      name_list(undeclared_)));
    note_unseen_local_callers();
    NameSet calling;
    for (const model::PlannedCaller& caller : plan_.callers) {
      calling.insert(caller.node);
      for (const model::InstanceView& view : catalog_.instances_of(caller.source))
        calling.insert(view.node->name);
    }
    NameSet down_callers;
    std::size_t down_others = 0;
    for (const model::Node* node : catalog_.nodes()) {
      if (!host_supports(*node, model::kProtectionLevel)) outdated_.insert(visible_node(node->name));
      if (!is_down(*node) || hosts_.contains(node->name)) continue;
      if (calling.contains(node->name))
        down_callers.insert(visible_node(node->name));
      else
        ++down_others;
    }
    if (!down_callers.empty())
      plan_.gaps.push_back(fmt::format(
          "the agent on {} is not running, so the state of its callers is unknown", name_list(down_callers)));
    if (down_others != 0)
      plan_.notes.push_back(
          fmt::format("{} other {} down; any calls that would come from there are not recorded", down_others,
                      down_others == 1 ? "host is" : "hosts are"));
  }

  // An audit rule admits every caller, which adds no access only while every caller can connect directly.
  [[nodiscard]] std::string reason_not_to_audit() const {
    const auto* defaults = catalog_.config_entry(model::ConfigKind::ServiceDefaults, request_.service);
    if (defaults != nullptr && model::ext_authz_of(*defaults) != nullptr)
      return "it has an external authorizer, whose denials an audit rule overrides";
    for (const std::string& name : hosts_) {
      const auto found = ports_.find(name);
      if (found == ports_.end()) return name + " has not reported its ports";
      const model::HostPorts& host = *found->second;
      if (host.declared == Exposure::Mesh || host.exposure == Exposure::Mesh)
        return "its ports are closed on " + name;
      if (host.reach == model::PortReach::Local) return fmt::format("it listens only locally on {}", name);
      if (host.reach != model::PortReach::Unknown) continue;
      if (host.fault.empty()) return fmt::format("it is not listening on {}", name);
      return fmt::format("no listener was found on {} ({})", name, host.fault);
    }
    return hosts_.empty() ? "it has no instance" : "";
  }

  [[nodiscard]] ServiceRules::Rules observed_rules() {
    const std::string reason = reason_not_to_audit();
    const model::Intention* wildcard = catalog_.intention_between(model::kAnyService, request_.service);
    // Callers may have come to depend on an audit that is in effect.
    const bool audits = stored_.stage == ProtectionStage::Observed && wildcard->audit;
    ServiceRules::Rules rules =
        rules_.observed(at_stage(ProtectionStage::Observed), audits || reason.empty());
    if (!admits_every_service(rules_.compiled(rules), request_.service))
      plan_.notes.push_back(
          fmt::format("calls through the mesh are not audited, because {}; allow each caller "
                      "before you capture it",
                      reason.empty() ? "an intention restricts all services" : reason));
    else if (audits && !reason.empty())
      plan_.notes.push_back(fmt::format("the audit rule admits every caller, although {}", reason));
    note_replaced_rules(rules);
    return rules;
  }

  // An undo leaves such rules behind.
  void note_replaced_rules(const ServiceRules::Rules& rules) {
    NameSet sources;
    for (const auto& [source, rule] : rules_.stored())
      if (!rules.contains(source) && !denies_everything(rule)) sources.insert(source);
    if (sources.empty() || !admits_every_service(rules_.compiled(rules), request_.service)) return;
    plan_.notes.push_back(
        fmt::format("the rules that an earlier run added for {} are deleted, because * -> {} admits these "
                    "callers during the observation; protecting it allows the recorded callers again",
                    name_list(sources), request_.service));
  }

  // The callers' advice describes the protection, whereas an audit rule also admits those that it will deny.
  void note_new_access(const model::IntentionRules& observed) {
    const model::IntentionRules current = rules_.compiled(rules_.stored());
    for (model::PlannedCaller& caller : plan_.callers)
      if (!caller.direct && !admits(current, caller.source, request_.service) &&
          admits(observed, caller.source, request_.service))
        caller.advice = "denied now, but admitted during the observation";
  }

  void observe() {
    if (stored_.stage == ProtectionStage::Protected) {
      wanted_ = stored_;
      plan_.notes.emplace_back("it is already protected");
      return;
    }
    const ServiceRules::Rules rules = observed_rules();
    note_new_access(rules_.compiled(rules));
    propose(rules, ProtectionStage::Observed, {});
  }

  void enforce(const ServiceRules::Rules& rules) {
    std::vector<std::string> risks;
    if (stored_.stage == ProtectionStage::Open) risks.emplace_back("it has not been observed");
    if (stored_.is_public && !wanted_.is_public)
      risks.emplace_back(
          "its direct callers were not recorded while it was public; undo it, and observe it again");
    for (const model::PlannedCaller& caller : plan_.callers)
      if (caller.need != CallerNeed::Nothing && caller.need != CallerNeed::Rule)
        risks.push_back(caller.name + " would be cut off");
    if (!plan_.gaps.empty() || (stored_.stage == ProtectionStage::Observed && !plan_.pending.empty()))
      risks.emplace_back("the record of callers is incomplete");
    if (const std::string_view wildcard = admitted_wildcard(rules_.compiled(rules), request_.service);
        !wildcard.empty())
      risks.push_back(
          fmt::format("the intention {} -> {} would still admit callers that no rule names; replace it with "
                      "rules that name them",
                      wildcard, request_.service));
    propose(rules, ProtectionStage::Protected, std::move(risks));
  }

  // Callers that have moved to the mesh depend on its rules, which their direct connections did not.
  void undo() {
    wanted_ = {};
    for (model::PlannedCaller& caller : plan_.callers) {  // their needs are those of a protection
      caller.need = CallerNeed::Nothing;
      caller.advice.clear();
    }
    ServiceRules::Rules rules = rules_.restored();
    const bool may_lack_callers =
        !plan_.gaps.empty() && !admits_every_service(rules_.compiled(rules), request_.service);
    if (stored_.stage == ProtectionStage::Protected && !request_.force) {
      const std::vector<std::string> denied = mesh_callers_denied_by(caller_inputs(), rules_.compiled(rules));
      NameSet retained;
      for (const auto& [source, rule] : rules_.stored()) {
        const bool needed = may_lack_callers || std::ranges::count(denied, source) != 0;
        if (needed && !rule.protection && !denies_everything(rule) && rules.emplace(source, rule).second)
          retained.insert(source);
      }
      if (!retained.empty())
        plan_.notes.push_back(fmt::format(
            "the rules for {} remain, because the earlier rules would deny their calls through the mesh",
            name_list(retained)));
    }
    std::vector<std::string> risks;
    if (const auto denied = mesh_callers_denied_by(caller_inputs(), rules_.compiled(rules)); !denied.empty())
      risks.push_back(
          fmt::format("the earlier rules would deny {}, whose calls went through the mesh; allow them, or "
                      "end their capture and use --force",
                      name_list({denied.begin(), denied.end()})));
    else if (may_lack_callers && stored_.stage != ProtectionStage::Protected)
      risks.emplace_back("the earlier rules may deny callers that the record lacks");
    propose(rules, ProtectionStage::Open, std::move(risks));
  }

  // `force` accepts the risks.
  void propose(const ServiceRules::Rules& rules, ProtectionStage next, std::vector<std::string> risks) {
    const model::IntentionBatchCommand batch = rules_.batch_to(rules);
    std::vector<model::PlannedChange> changes = describe_changes(batch);
    if (changes.empty()) return;
    for (std::string& risk : risks)
      (request_.force ? plan_.notes : plan_.blockers).push_back(std::move(risk));
    if (next != ProtectionStage::Open && !outdated_.empty())
      plan_.blockers.push_back(
          fmt::format("{} must be upgraded first, because older releases can neither identify "
                      "direct callers nor close ports for an intention",
                      name_list(outdated_)));
    else if (!cluster_supports(catalog_.cluster(), model::kProtectionLevel))
      plan_.blockers.emplace_back("the cluster's command level is too low; see 'meshctl cluster status'");
    if (!plan_.blockers.empty()) return;
    auto request = planned_request(catalog_, batch);
    if (!request.ok()) return plan_.blockers.push_back(request.error().message);
    plan_.request = std::move(*request);
    plan_.changes = std::move(changes);
    plan_.next = next;
  }

  const ProtectRequest& request_;
  const model::Catalog& catalog_;
  const model::FlowsResponse& record_;
  const model::Rights& reader_;
  WallTime now_;
  ServiceRules rules_;
  model::Protection stored_;
  model::Protection wanted_;
  NameSet hosts_;
  NameSet undeclared_;                                                     // hosts
  NameSet outdated_;                                                       // hosts
  std::map<std::string, const model::HostPorts*, model::NameLess> ports_;  // by host
  model::ServicePlan plan_;
};

// A plan without some of its callers would cut them off, so it is shown completely or not at all.
Status check_plan_visible(const model::ServicePlan& plan, const model::Catalog& catalog,
                          const model::Rights& reader) {
  const auto reads_node = [&reader](const std::string& name) {
    return name.empty() || reader.allows(to_read(model::AclResource::Node, name));
  };
  const auto reads_caller = [&](const model::PlannedCaller& caller) {
    return reads_node(caller.node) &&
           (caller.source.empty() || reader.allows(model::to_read_endpoint(caller.source)));
  };
  if (std::ranges::all_of(plan.callers, reads_caller) &&
      std::ranges::all_of(serving_hosts(catalog, plan.service), reads_node))
    return {};
  return error(
      Code::Denied,
      "Permission denied: ACLs hide a caller or host of {}; the token needs service:read and node:read for "
      "all of them",
      plan.service);
}

model::ServiceProtection protection_of(const model::Catalog& catalog, const model::IntentionRules& rules,
                                       const std::string& service, std::size_t hosts,
                                       std::size_t open_hosts) {
  const model::Intention* wildcard = catalog.intention_between(model::kAnyService, service);
  const model::Protection stored =
      wildcard == nullptr ? model::Protection() : wildcard->protection.value_or(model::Protection());
  model::ServiceProtection out{.service = service};
  if (stored.stage == ProtectionStage::Observed) {
    out.state = ProtectionStage::Observed;
  } else if (!admitted_wildcard(rules, service).empty()) {
    out.detail = "callers need no intention of their own";
  } else if (open_hosts == 0) {
    out.state = ProtectionStage::Protected;
    if (!stored.except.empty()) out.detail = fmt::format("open to {}", fmt::join(stored.except, ", "));
  } else if (stored.is_public) {
    out.is_public = true;
    out.detail = "intentions apply only to calls through the mesh";
  } else {
    out.detail = fmt::format("{} of {} hosts do not report closed ports", open_hosts, hosts);
  }
  return out;
}

}  // namespace

Result<model::ServicePlan> plan_protection(const ProtectRequest& request, const model::Catalog& catalog,
                                           const model::FlowsResponse& record, const model::Rights& reader,
                                           WallTime now) {
  MESH_TRY(plan, ProtectPlanner(request, catalog, record, reader, now).run());
  MESH_TRY_STATUS(check_plan_visible(plan, catalog, reader));
  return plan;
}

model::ProtectionList list_protection(const model::Catalog& catalog,
                                      const std::vector<model::HostPorts>& ports,
                                      const model::Rights& reader) {
  std::map<std::string, NameSet, model::NameLess> closed;  // hosts, by service
  for (const model::HostPorts& host : ports)
    if (is_unreachable_directly(host)) closed[host.service].insert(host.node);
  const model::IntentionRules rules(catalog.intentions(), catalog.default_action(), {}, &catalog);
  model::ProtectionList list;
  for (const model::ServiceSummary& service : catalog.services()) {
    if (!reader.allows(to_read(model::AclResource::Service, service.name))) continue;
    NameSet hosts = serving_hosts(catalog, service.name);
    const std::size_t count = hosts.size();
    for (const std::string& host : closed[service.name]) hosts.erase(host);
    if (count != 0) list.services.push_back(protection_of(catalog, rules, service.name, count, hosts.size()));
  }
  return list;
}

}  // namespace mesh::agent
