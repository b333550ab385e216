#include "agent/claims/probe_guard.h"

#include "agent/callers/rule_finder.h"
#include "agent/claims/file_claims.h"
#include "agent/proxy/transport/listener_guard.h"
#include "net/mesh_range.h"

namespace mesh::agent {
namespace {

Status check_undeclared_target(const AgentView& view, const LocalService& own, const Claim& reached) {
  const model::Node& node = view.local.node();
  const bool on_host = local_ip_of(reached.host, node).has_value();
  const auto may_hold = [&](const LocalService& service) {
    return on_host || (service.in_namespace && service.instance.address == reached.host);
  };
  const auto is_reached = [&](const Claim& held) {
    return held.port == reached.port && claims_overlap(reached, held, own, node);
  };
  if (may_hold(own) && std::ranges::any_of(claims_of(own, view), is_reached)) return {};
  if (reaches_daemon(reached, view))
    return error(Code::Denied, "{} belongs to meshd; check a port of this service", reached.text());
  const ClaimTable table(view.local, [&](const LocalService& service) {
    return may_hold(service) ? claims_of(service, view) : std::vector<Claim>();
  });
  for (const HeldClaim* rival : table.rivals_of(reached))
    if (claims_overlap(reached, rival->claim, *rival->holder, node) && !approves_by_name(own, *rival->holder))
      return error(Code::Denied, "{} belongs to another service; check a port of this service",
                   reached.text());
  return {};
}

}  // namespace

struct ProbeGuard::CachedClaims {
  explicit CachedClaims(const AgentView& view)
      : local(view.local), acl_mode(view.catalog.acl_mode()), files(local, view.catalog) {}

  LocalState local;
  model::AclMode acl_mode;
  FileClaims files;
};

const FileClaims& ProbeGuard::claims_in(const AgentView& view) {
  if (cached_ == nullptr || cached_->local.definition_revision() != view.local.definition_revision() ||
      cached_->acl_mode != view.catalog.acl_mode())
    cached_ = std::make_shared<const CachedClaims>(view);
  return cached_->files;
}

Status ProbeGuard::check(const AgentView& view, const proxy::ProxySnapshot* snapshot,
                         std::string_view check_id, const net::Address& target) {
  const LocalCheck* probe = view.local.checks().find(check_id);
  if (probe == nullptr || probe->source != Source::Api) return {};
  const LocalService* own = view.local.services().find(probe->row.service_id);
  if (own == nullptr) own = view.local.sidecar_parent(probe->row.service_id);
  if (own == nullptr || !own->claims.restricted_checks) return {};
  const Claim reached{Claim::Kind::Check, target.ip.to_string(), target.port};
  const auto declared = claim_of(probe->definition);
  // Only an HTTP check follows redirects and shows the response. The others may name another service in DNS.
  const bool is_http = !probe->definition.http.empty();
  if (!is_http && net::is_mesh_address(target.ip)) return {};
  const FileClaims& files = claims_in(view);
  for (const HeldClaim* held : files.listener_claims_on(reached)) {
    const auto owner = files.owner_over(*own, *held->holder, target.port);
    if (!owner) continue;
    MESH_TRY(rules, rules_of(*held->holder, snapshot));
    MESH_TRY_STATUS(proxy::check_listener_owner({*owner}, *rules, target));
  }
  const bool admitted =
      declared && declared->port == target.port &&
      (declared->host == reached.host || local_ip_of(declared->host, view.local.node()) == net::IpAddress());
  return admitted || !is_http ? Status() : check_undeclared_target(view, *own, reached);
}

// Checks start before the proxy has a snapshot, and must neither fail nor go unguarded until then. Resolving
// the rule here blocks the loop, but only once.
Result<std::shared_ptr<const proxy::ProcessRules>> ProbeGuard::rules_of(
    const LocalService& owner, const proxy::ProxySnapshot* snapshot) {
  const std::string service = model::fold_name(owner.instance.name);
  if (snapshot != nullptr && snapshot->processes->guards(service)) return snapshot->processes;
  if (resolved_.size() > kLocalServicesMax) resolved_.clear();
  const model::ProcessMatch& written = owner.instance.process;
  ResolvedRule& known = resolved_[service + " " + owner.instance.id];
  if (known.rules == nullptr || known.written != written) {
    MESH_TRY(host, KernelHostView::open());
    std::vector<ServiceProcess> processes;
    for (const LocalService* each : cached_->local.claim_holders())
      if (each == &owner || (each->has_file_rule() && each->has_process_rule()))
        processes.push_back(
            {each->instance.id, model::fold_name(each->instance.name), each->instance.process, {}});
    known = {written, RuleFinder(std::move(host)).find(processes).rules};
  }
  return known.rules;
}

}  // namespace mesh::agent
