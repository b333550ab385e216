#include "agent/claims/claim_table.h"

namespace mesh::agent {
namespace {

std::string socket_file_name(const std::string& path) { return path.substr(path.rfind('/') + 1); }

}  // namespace

ClaimTable::ClaimTable(const AgentView& view)
    : ClaimTable(view.local, [&view](const LocalService& service) { return claims_of(service, view); }) {}

ClaimTable::ClaimTable(const LocalState& local, const ClaimsOf& select) {
  static const LocalService kNodeChecks;
  for (const LocalService* holder : local.claim_holders())
    for (Claim& claim : select(*holder)) add({std::move(claim), holder});
  for (const auto& [id, check] : local.checks()) {
    auto claim = socket_claim_of(check.definition);
    if (!claim) continue;
    const LocalService* holder = local.services().find(check.row.service_id);
    add({std::move(*claim), holder != nullptr ? holder : &kNodeChecks});
  }
}

void ClaimTable::add(HeldClaim held) {
  const std::uint16_t port = held.claim.port;
  switch (held.claim.kind) {
    case Claim::Kind::Listener:
    case Claim::Kind::Application:
      if (port != 0)
        ports_.emplace(port, std::move(held));
      else
        binds_.emplace(socket_file_name(held.claim.host), HeldPath{held});
      break;
    case Claim::Kind::Socket:
      sockets_.push_back({std::move(held)});
      break;
    case Claim::Kind::Range:
    case Claim::Kind::OwnListeners:
      ranges_.push_back(std::move(held));
      break;
    case Claim::Kind::Advertised:
    case Claim::Kind::Check:
      break;
  }
}

const proxy::SocketPlace& ClaimTable::HeldPath::place() const {
  return found ? *found : found.emplace(held.claim.host);
}

std::vector<const HeldClaim*> ClaimTable::rivals_of(const Claim& wanted) const {
  if (wanted.kind == Claim::Kind::Listener && wanted.port == 0) return rivals_of_bind(wanted.host);
  std::vector<const HeldClaim*> rivals;
  if (wanted.last_port != 0) return rivals;
  for (auto [it, end] = ports_.equal_range(wanted.port); it != end; ++it) rivals.push_back(&it->second);
  for (const HeldClaim& range : ranges_)
    if (!wanted.udp && range.claim.port <= wanted.port && wanted.port <= range.claim.last_port)
      rivals.push_back(&range);
  return rivals;
}

std::vector<const HeldClaim*> ClaimTable::rivals_of_bind(const std::string& path) const {
  std::vector<const HeldClaim*> rivals;
  auto [bind, end] = binds_.equal_range(socket_file_name(path));
  if (sockets_.empty() && bind == end) return rivals;
  const proxy::SocketPlace wanted(path);
  for (const HeldPath& socket : sockets_)
    if (wanted.blocks(socket.place())) rivals.push_back(&socket.held);
  for (; bind != end; ++bind)
    if (wanted == bind->second.place()) rivals.push_back(&bind->second.held);
  return rivals;
}

std::vector<std::string> ClaimTable::application_sockets() const {
  std::set<std::string> paths;
  for (const HeldPath& socket : sockets_) paths.insert(socket.held.claim.host);
  return {paths.begin(), paths.end()};
}

}  // namespace mesh::agent
