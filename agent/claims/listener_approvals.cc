#include "agent/claims/listener_approvals.h"

namespace mesh::agent {
namespace {

std::string listener_approval(std::string_view holder, std::uint16_t port) {
  return fmt::format("{} {}", model::fold_name(holder), port);
}

bool approves_implicitly(const ClaimRecord& record) {
  return record.approved_listeners.empty() && std::ranges::count(record.approved, model::kAnyService) != 0;
}

// A host name counts, because it may lead to this host.
std::set<std::uint16_t> tcp_ports_on_host(const LocalService& service, const model::Node& node) {
  std::set<std::uint16_t> ports;
  for (const Claim& claim : application_claims_of(service))
    if (claim.kind == Claim::Kind::Application && !claim.udp && !service.in_namespace &&
        (!model::is_ip(claim.host) || local_ip_of(claim.host, node)))
      ports.insert(claim.port);
  return ports;
}

}  // namespace

bool approves_listener(const LocalService& service, const LocalService& holder, std::uint16_t port,
                       const model::Node& node) {
  const auto lists = [&](std::string_view name) {
    return std::ranges::count(service.claims.approved_listeners, listener_approval(name, port)) != 0;
  };
  if (lists(holder.instance.name) || lists(model::kAnyService)) return true;
  return (service.source == Source::File || approves_implicitly(service.claims)) &&
         tcp_ports_on_host(service, node).contains(port);
}

void pin_listener_approvals(ClaimRecord& record, const LocalService& before, const model::Node& node) {
  if (!approves_implicitly(record)) return;
  approve_listener(record, model::kAnyService, 0);  // so that the list is not empty, even without ports
  for (const std::uint16_t port : tcp_ports_on_host(before, node))
    approve_listener(record, model::kAnyService, port);
}

void approve_listener(ClaimRecord& record, std::string_view holder, std::uint16_t port) {
  auto& list = record.approved_listeners;
  std::string approval = listener_approval(holder, port);
  if (std::ranges::count(list, approval) != 0) return;
  if (list.size() >= kClaimListMax) list.erase(list.begin());
  list.push_back(std::move(approval));
}

}  // namespace mesh::agent
