#include "agent/claims/file_claims.h"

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

proxy::RangeOwner range_owner_of(const HeldClaim& held) {
  return {model::fold_name(held.holder->instance.name), {held.claim.port, held.claim.last_port}};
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
    for (const HeldClaim* rival : table_.rivals_of(claim)) {
      if (rival->claim.kind != Claim::Kind::OwnListeners || approves_sharing(service, *rival->holder) ||
          have_same_file_rule(service, *rival->holder))
        continue;
      proxy::RangeOwner owner = range_owner_of(*rival);
      if (std::ranges::count(owners, owner) == 0) owners.push_back(std::move(owner));
    }
  return owners;
}

std::vector<const HeldClaim*> FileClaims::owners_over_check(const LocalService& service,
                                                            std::uint16_t port) const {
  std::vector<const HeldClaim*> owners = table_.rivals_of({Claim::Kind::Check, {}, port});
  const auto is_alias_of = [&](const LocalService& holder) {
    return (service.source == Source::File || approves_sharing(service, holder)) && !service.in_namespace &&
           std::ranges::count(service.instance.ports, port, &model::ServicePort::port) != 0 &&
           leads_to_holder(local_, model::canonical_host(service.instance.address), holder);
  };
  std::erase_if(owners, [&](const HeldClaim* owner) {
    const LocalService& holder = *owner->holder;
    return owner->claim.kind != Claim::Kind::OwnListeners || approves_by_name(service, holder) ||
           have_same_file_rule(service, holder) || is_alias_of(holder);
  });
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
    if (const model::ProcessMatch& rule = service.instance.process; rule != model::ProcessMatch{}) {
      const LocalService& first = *rules.emplace(encode(rule), &service).first->second;
      if (!share_deliberately(first, service)) out.push_back({id, "its process rule", first.instance.id});
    }
    if (auto shared = unapproved_port(view, table, service)) out.push_back(std::move(*shared));
  }
  return out;
}

}  // namespace mesh::agent
