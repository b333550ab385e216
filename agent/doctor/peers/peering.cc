#include "agent/doctor/peers/peering.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <span>

#include "base/text/message_decoder.h"
#include "model/peering/commands.h"
#include "model/peering/exports.h"
#include "model/policy/rule_source.h"

namespace mesh::agent::doctor {
namespace {

using model::PeeringState;

// A peering can fail before the gateways report the loss of their links.
constexpr Duration kLinkReportDelay = seconds(20);

model::Finding pending_peering_finding(const model::Peering& peering, WallTime now) {
  const Place place{"peering", peering.name};
  const Duration left = peering.token_expires_at.value_or(now) - now;
  if (left > Duration{})
    return ok(place, "waiting for the peer to join; the token expires in " + rounded(left));
  return warning(
      place, "the token expired before the peer joined",
      fmt::format("create another with 'meshctl peer token {}', or delete the peer", peering.name));
}

model::Finding peering_quota_finding(const model::Peering& peering) {
  const std::size_t quota =
      peering.settings.rows_max != 0 ? peering.settings.rows_max : model::kImportRowsDefault;
  std::string fix = "export fewer services from the peer";
  if (quota < model::kImportRowsMax)
    fix += fmt::format("; if the limit is the quota, you can also run 'meshctl peer update {} --max-rows {}'",
                       peering.name,
                       std::clamp<std::size_t>(2 * quota, model::kImportRowsDefault, model::kImportRowsMax));
  std::string what = "its exports exceed an import limit, so imports are not updated";
  if (!peering.status.error.empty()) what += ": " + peering.status.error;
  return warning({"peering", peering.name}, what, fix);
}

model::Finding missing_link_finding(const model::Peering& peering, const std::string& detail) {
  const Place place{"peering", peering.name};
  const std::string what = "no gateway has a link to the peer";
  const std::string if_moved = fmt::format(
      "if the peer's gateways have moved, run 'meshctl peer update {} --remote-address HOST:PORT'",
      peering.name);
  if (message_reports(peering.status.error, ErrorCause::UnknownPeering))
    return warning(place, what + ", because the cluster at its address does not know this peering" + detail,
                   fmt::format("{}; if the peer was rebuilt as a new cluster or deleted the peering, run "
                               "'meshctl peer delete {}' and join again with a new token",
                               if_moved, peering.name));
  return warning(
      place, what + detail,
      fmt::format("check that both clusters' gateways run, and that their port (TCP {} by default) "
                  "is open in one direction; 'meshctl peer show {}' lists the addresses; {}",
                  model::kMeshGatewayPort, peering.name, if_moved));
}

// Never an error: local traffic does not depend on a peer, and deployment scripts stop on errors.
model::Finding peering_state_finding(const model::Catalog& catalog, const model::Peering& peering,
                                     WallTime now) {
  const Place place{"peering", peering.name};
  const model::PeeringStatus& status = peering.status;
  if (status.state == PeeringState::Pending) return pending_peering_finding(peering, now);
  if (status.state == PeeringState::Deleting) return ok(place, "being deleted");
  if (status.state == PeeringState::Terminated)
    return warning(place, "the peer deleted the peering",
                   fmt::format("run 'meshctl peer delete {}'", peering.name));
  std::string detail;
  if (status.stale_since)
    detail += "; imports have been stale for " + rounded(std::max(now - *status.stale_since, Duration{}));
  if (!status.error.empty()) detail += "; last error: " + status.error;
  if (message_reports(status.error, ErrorCause::CertificateNotYetValid))
    return warning(place, "the peer's certificate is dated in the future" + detail,
                   "correct that site's clocks, or this site's if they are behind; the peering then resumes");
  if (message_reports(status.error, ErrorCause::UntrustedIssuer) ||
      message_reports(status.error, ErrorCause::CertificateExpired))
    return warning(
        place, "the peer's certificate has expired or its CA is unknown" + detail,
        fmt::format("if 'meshctl doctor' finds that cluster's certificates valid, its CA was replaced: run "
                    "'meshctl peer update {} --root-file FILE' with the active RootCert from its "
                    "/v1/connect/ca/roots",
                    peering.name));
  if (message_reports(status.error, ErrorCause::OwnCaRejected))
    return warning(place, "the peer does not trust this cluster's CA" + detail,
                   "when 'meshctl ca status' shows no rotation in progress, run 'meshctl peer update NAME "
                   "--root-file FILE' at the peer, with this cluster's active root");
  if (!catalog.peer_reachable(peering.name)) return missing_link_finding(peering, detail);
  if (status.over_quota) return peering_quota_finding(peering);
  if (status.state == PeeringState::Active) return ok(place, "linked, and imports are current");
  if (status.state == PeeringState::Establishing)
    return warning(place, "linked, but the first import is incomplete",
                   "wait for it; if this persists, check that both clusters have a leader");
  if (status.stale_since && now - *status.stale_since < kLinkReportDelay)
    return warning(place, "the peer is not responding" + detail,
                   "check the network between the clusters, and run 'meshctl doctor' in the other one");
  return warning(place,
                 fmt::format("the link works, but the peering is {}{}", enum_text(status.state), detail),
                 "run 'meshctl doctor' in the other cluster; its servers need a leader");
}

Findings standing_in_findings(const model::Catalog& catalog, const model::Peering& peering) {
  const auto linked = catalog.linked_gateways(peering.name);
  const auto relays = catalog.relay_gateways();
  if (linked.empty() || linked.front()->dedicated || !relays.front()->dedicated) return {};
  std::vector<std::string> names;
  for (const model::MeshGateway* gateway : relays) {
    const std::string name(catalog.node_name_of(gateway->node_id));
    names.push_back(name.empty() ? gateway->address : name);
  }
  const bool all_failed = std::ranges::all_of(relays, &model::MeshGateway::failed);
  return {warning({"peering", peering.name},
                  "no dedicated gateway has a link to the peer, so the servers are standing in",
                  all_failed
                      ? "run 'systemctl start meshd' on " + abbreviated_names(names)
                      : fmt::format("check that meshd runs on {}, and that TCP port {} is open between "
                                    "there and the peer's gateways",
                                    abbreviated_names(names), model::kMeshGatewayPort))};
}

// The destinations of the intentions and grants that allow at least one of the peer's callers.
std::set<std::string, model::NameLess> destinations_open_to(const model::Catalog& catalog,
                                                            const std::string& peer, WallTime now) {
  const auto names_peer = [&](std::string_view text) {
    const auto source = model::RuleSource::parse(text);
    if (source.sameness_group.empty()) return model::same_name(source.peer, peer);
    return std::ranges::any_of(model::sameness_members(catalog, source.sameness_group),
                               [&](const std::string& member) { return model::same_name(member, peer); });
  };
  std::set<std::string, model::NameLess> destinations;
  for (const model::Intention* rule : catalog.intentions())
    if (names_peer(rule->source) && !denies_everything(*rule)) destinations.insert(rule->destination);
  for (const model::Grant* grant : catalog.grants())
    if (names_peer(grant->source) && is_in_force(*grant, now)) destinations.insert(grant->destination);
  return destinations;
}

Findings unusable_export_findings(const model::Catalog& catalog, const model::Peering& peering,
                                  WallTime now) {
  if (peering.is_sibling()) return {};  // local rules apply to its callers
  const auto allowed = destinations_open_to(catalog, peering.name, now);
  if (allowed.contains(model::kAnyService)) return {};
  const auto policy = model::ExportPolicy::of(catalog, peering);
  std::vector<std::string> closed;
  for (const std::string& service : policy.listed_services())
    if (!allowed.contains(service)) closed.push_back(service);
  if (policy.exports_all_services() && allowed.empty()) closed.emplace_back(model::kAnyService);
  if (closed.empty()) return {};
  return {warning({"exports", peering.name},
                  "exported, but no intention allows any of the peer's callers: " + abbreviated_names(closed),
                  fmt::format("allow a caller with an intention from peer/{0}/CALLER, or run "
                              "'meshctl peer unexport {0} {1}'",
                              peering.name, shell_word(closed.front())))};
}

Findings open_sibling_findings(const model::Catalog& catalog, const model::Peering& peering) {
  if (!peering.is_sibling() || !peering.is_trusted() || catalog.acl_mode() == model::AclMode::Deny) return {};
  return {warning(
      {"forwarding", peering.name},
      fmt::format("the ACL mode is {}, so this sibling's callers can write here without a token, "
                  "regardless of the peering's role",
                  enum_text(catalog.acl_mode())),
      fmt::format(
          "close the API with 'meshctl acl mode deny', or run 'meshctl peer update {} --mode partner'",
          peering.name))};
}

Findings missing_role_findings(const model::Catalog& catalog, const model::Peering& peering) {
  const std::string& role = peering.settings.role;
  if (!peering.is_sibling() || !peering.is_trusted() || role.empty() ||
      catalog.acl_named(model::AclKind::Role, role) != nullptr)
    return {};
  return {warning(
      {"forwarding", peering.name},
      fmt::format("the ACL role {} does not exist, so this sibling's authenticated requests are denied",
                  role),
      fmt::format("create it with 'meshctl acl role set {} --policy POLICY'", shell_word(role)))};
}

}  // namespace

Findings peering_findings(const model::Catalog& catalog, WallTime now) {
  Findings out;
  for (const model::Peering* peering : catalog.peerings()) {
    out.push_back(peering_state_finding(catalog, *peering, now));
    append(out, standing_in_findings(catalog, *peering));
    append(out, unusable_export_findings(catalog, *peering, now));
    append(out, open_sibling_findings(catalog, *peering));
    append(out, missing_role_findings(catalog, *peering));
  }
  return out;
}

Findings outdated_host_findings(const std::vector<std::string>& hosts) {
  if (hosts.empty()) return {};
  return {warning({"peering", "this cluster"},
                  "hosts with an older release can neither call nor serve peers: " + abbreviated_names(hosts),
                  "upgrade them; 'meshctl rollout' has the complete list")};
}

}  // namespace mesh::agent::doctor
