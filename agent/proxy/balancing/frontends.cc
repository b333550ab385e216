#include "agent/proxy/balancing/frontends.h"

#include <utility>

#include "agent/proxy/balancing/instance_route.h"
#include "base/hash.h"

namespace mesh::proxy {

MESH_MESSAGE_TABLE(Backend, MESH_BACKEND_FIELDS)
MESH_MESSAGE_TABLE(Frontend, MESH_FRONTEND_FIELDS)
MESH_MESSAGE_TABLE(FrontendTable, MESH_FRONTEND_TABLE_FIELDS)

namespace {

enum class BackendRank : std::uint8_t { Missing, Unhealthy, Healthy, Current };

std::pair<BackendRank, model::InstanceHash> rank_backend(const ProxySnapshot& snapshot,
                                                         const Backend& backend,
                                                         model::InstanceHash current) {
  if (!is_loaded(snapshot, backend.service)) return {BackendRank::Healthy, model::kAnyInstance};
  if (const auto service = find_endpoints(snapshot, backend.service)) {
    const auto port = service->ports.find(backend.port);
    if (port == service->ports.end()) return {BackendRank::Missing, model::kAnyInstance};
    for (const MeshEndpoint& endpoint : port->second) {
      // Another cluster may have an instance with the same ID.
      if (endpoint.instance_id != backend.instance ||
          !model::same_name(node_name(snapshot, endpoint.node_id.text()), backend.node))
        continue;
      const model::InstanceHash instance = hash_of(endpoint);
      if (!endpoint.healthy) return {BackendRank::Unhealthy, instance};
      return {instance == current ? BackendRank::Current : BackendRank::Healthy, instance};
    }
  }
  return {BackendRank::Missing, model::kAnyInstance};
}

}  // namespace

const Frontend* find_frontend(const ProxySnapshot& snapshot, const net::Address& dialed) {
  if (snapshot.frontends == nullptr) return nullptr;
  const auto found = snapshot.frontends->by_address.find(dialed.to_string());
  return found == snapshot.frontends->by_address.end() ? nullptr : &found->second;
}

// Rendezvous hashing, so that a change of other backends moves no client.
std::optional<BackendChoice> choose_backend(const ProxySnapshot& snapshot, const Frontend& frontend,
                                            const BackendWish& wish) {
  const BackendRank top = wish.current == model::kAnyInstance ? BackendRank::Healthy : BackendRank::Current;
  std::optional<BackendChoice> chosen;
  std::pair<BackendRank, std::uint64_t> best{};
  for (const Backend& backend : frontend.backends) {
    if (!wish.service.empty() && backend.service != wish.service) continue;
    const std::uint64_t weight = xxh3_64(backend.instance, wish.seed);
    if (chosen && std::pair(top, weight) <= best) continue;
    const auto [rank, instance] = rank_backend(snapshot, backend, wish.current);
    if (chosen && std::pair(rank, weight) <= best) continue;
    best = {rank, weight};
    chosen = BackendChoice{&backend, instance};
    if (rank == BackendRank::Current) break;
  }
  return chosen;
}

}  // namespace mesh::proxy
