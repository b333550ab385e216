#include "agent/claims/file_claims.h"

#include "agent/claims/listener_approvals.h"

namespace mesh::agent {
namespace {

bool approves_sharing(const LocalService& service, const LocalService& holder) {
  return approves_by_name(service, holder) ||
         std::ranges::count(service.claims.approved, model::kAnyService) != 0;
}

bool share_deliberately(const LocalService& a, const LocalService& b) {
  return (a.source == Source::File && b.source == Source::File) || approves_sharing(a, b) ||
         approves_sharing(b, a);
}

// Files can give one process several services, such as an application and its management port.
bool have_same_file_rule(const LocalService& a, const LocalService& b) {
  return a.has_file_rule() && b.has_file_rule() && a.instance.process == b.instance.process;
}

bool leads_to_holder(const LocalState& local, const std::string& host, const LocalService& holder) {
  const auto ip = net::IpAddress::parse(host);
  return model::is_host_of(local.node(), host) || host == model::canonical_host(holder.instance.address) ||
         (ip.ok() ? ip->is_loopback()
                  : !local.host_address(host).empty() || !local.host_address(host + ".").empty());
}

std::vector<Claim> protected_claims_of(const LocalService& service, bool with_ports) {
  const bool closed = service.source == Source::File && !service.container &&
                      service.instance.exposure == model::Exposure::Mesh;
  if (!closed && service.ranges.empty() && service.socket_path.empty()) return {};
  std::vector<Claim> claims = application_claims_of(service);
  std::erase_if(claims, [&](const Claim& claim) {
    if (claim.kind == Claim::Kind::Application) return !with_ports || !closed;
    if (claim.kind == Claim::Kind::OwnListeners) return !with_ports;
    return claim.kind != Claim::Kind::Socket;
  });
  return claims;
}

std::optional<SharedClaim> unapproved_port(const AgentView& view, const ClaimTable& table,
                                           const LocalService& service) {
  for (const Claim& claim : claims_of(service, view)) {
    if (claim.kind == Claim::Kind::Advertised || claim.port == 0 ||
        !local_ip_of(claim.host, view.local.node()))
      continue;
    for (const HeldClaim* rival : table.rivals_of(claim)) {
      const auto& [held, holder] = *rival;
      if (claim.kind == Claim::Kind::Listener && held.kind == claim.kind) continue;  // see settle_listeners()
      // Two services with the same port are reported once.
      if (held.kind != Claim::Kind::Range && !model::NameLess()(holder->instance.id, service.instance.id))
        continue;
      if (held.kind == Claim::Kind::Range &&
          approves_listener(service, *holder, claim.port, view.local.node()))
        continue;
      if (!share_deliberately(*holder, service) && claims_overlap(claim, held, *holder, view.local.node()))
        return SharedClaim{service.instance.id, claim.text(), holder->instance.id};
    }
  }
  return std::nullopt;
}

}  // namespace

bool approves_by_name(const LocalService& service, const LocalService& holder) {
  return model::same_name(service.instance.name, holder.instance.name) ||
         std::ranges::count(service.claims.approved, model::fold_name(holder.instance.name)) != 0;
}

FileClaims::FileClaims(const LocalState& local, const model::Catalog& catalog)
    : local_(local),
      table_(local, [with_ports = catalog.acl_mode() == model::AclMode::Deny](const LocalService& service) {
        return protected_claims_of(service, with_ports);
      }) {}

std::vector<Claim> FileClaims::contestable_ports(const LocalService& service) const {
  if (!table_.has_ports() || service.source != Source::Api || service.in_namespace || service.link) return {};
  std::vector<Claim> claims = application_claims_of(service);
  std::erase_if(claims, [](const Claim& claim) { return claim.kind != Claim::Kind::Application; });
  return claims;
}

std::vector<const LocalService*> FileClaims::winners_over(const LocalService& service) const {
  std::vector<const LocalService*> winners;
  for (const Claim& claim : contestable_ports(service))
    for (const HeldClaim* rival : table_.rivals_of(claim))
      if (rival->claim.kind == Claim::Kind::Application && rival->claim.udp == claim.udp &&
          !share_deliberately(service, *rival->holder) && leads_to_holder(local_, claim.host, *rival->holder))
        winners.push_back(rival->holder);
  return winners;
}

// The address does not matter here, because DNS or a floating address can lead it to this host at any time.
proxy::RangeOwners FileClaims::owners_over(const LocalService& service) const {
  proxy::RangeOwners owners;
  for (const Claim& claim : contestable_ports(service))
    for (const HeldClaim* held : listener_claims_on(claim))
      if (auto owner = owner_over(service, *held->holder, claim.port);
          owner && std::ranges::count(owners, *owner) == 0)
        owners.push_back(std::move(*owner));
  return owners;
}

std::vector<const HeldClaim*> FileClaims::listener_claims_on(const Claim& wanted) const {
  std::vector<const HeldClaim*> rivals = table_.rivals_of(wanted);
  std::erase_if(rivals,
                [](const HeldClaim* rival) { return rival->claim.kind != Claim::Kind::OwnListeners; });
  return rivals;
}

std::optional<proxy::RangeOwner> FileClaims::owner_over(const LocalService& service,
                                                        const LocalService& holder,
                                                        std::uint16_t port) const {
  // Admission checks the ports that the holder declares one by one.
  const bool is_alias = approves_by_name(service, holder) &&
                        std::ranges::count(holder.instance.ports, port, &model::ServicePort::port) != 0;
  if (is_alias || model::same_name(service.instance.name, holder.instance.name) ||
      have_same_file_rule(service, holder) || approves_listener(service, holder, port, local_.node()))
    return std::nullopt;
  const bool has_rule = service.has_file_rule() && service.has_process_rule();
  return proxy::RangeOwner{.service = model::fold_name(holder.instance.name),
                           .ports = {port, port},
                           .reserved = model::in_ranges(holder.declared_ranges, port),
                           .except = has_rule ? model::fold_name(service.instance.name) : ""};
}

proxy::RangeOwners FileClaims::range_owners() const {
  proxy::RangeOwners owners;
  for (const auto& [claim, holder] : table_.ranges())
    owners.push_back({model::fold_name(holder->instance.name), {claim.port, claim.last_port}});
  return owners;
}

std::string FileClaims::listening_owner(const LocalService& service) const {
  const auto found = local_.found_addresses()->find(service.instance.id);
  return found != local_.found_addresses()->end() ? found->second.displaced_by : std::string();
}

bool FileClaims::displaces(const LocalService& service) const {
  return !winners_over(service).empty() || !listening_owner(service).empty();
}

std::string FileClaims::conflict_of_bind(const net::Endpoint& at) const {
  if (!at.is_unix()) return {};
  const auto rivals = table_.rivals_of({Claim::Kind::Listener, at.unix_path()});
  if (rivals.empty()) return {};
  const std::string& holder = rivals.front()->holder->instance.name;
  return fmt::format("{} would block the socket of {}", at.unix_path(),
                     holder.empty() ? "a node check" : "service " + holder);
}

std::vector<SharedClaim> unapproved_claims(const AgentView& view) {
  std::vector<SharedClaim> out;
  const ClaimTable table(view);
  std::map<Bytes, const LocalService*> rules;
  for (const auto& [id, service] : view.local.services()) {
    const LocalService* rival = nullptr;
    for (const model::ProcessMatch& rule : service.instance.process->alternatives()) {
      if (rule == model::ProcessMatch{}) continue;
      const LocalService& first = *rules.emplace(encode(rule), &service).first->second;
      if (!share_deliberately(first, service)) rival = &first;
    }
    if (rival != nullptr) out.push_back({id, "its process rule", rival->instance.id});
    if (auto shared = unapproved_port(view, table, service)) out.push_back(std::move(*shared));
  }
  return out;
}

}  // namespace mesh::agent
