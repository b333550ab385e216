#include "model/policy/shared_refresh.h"

#include <algorithm>

#include "model/policy/browser_login.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(RefreshRequest, MESH_REFRESH_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(RefreshResponse, MESH_REFRESH_RESPONSE_FIELDS)

constexpr std::size_t kRefreshRowOverheadBytes = 320;

RefreshResponse RefreshTable::apply(const RefreshRequest& request, MonoTime now) {
  leases_.trim(now);
  results_.trim(now);
  if (const auto old = results_.values.find(request.superseded); old != results_.values.end()) {
    const auto& [result, until] = old->second;
    results_.put(request.superseded, result, std::min(until, now + kSupersededRefreshMemory));
  }
  if (request.id.empty()) return {};
  if (const auto known = results_.values.find(request.id); known != results_.values.end())
    return {.result = known->second.first};
  const auto lease = leases_.values.find(request.id);
  const bool busy = lease != leases_.values.end() && lease->second.first != request.node_id.text();
  if (!busy && request.finished) leases_.erase(request.id);
  if (!busy && !request.finished) leases_.put(request.id, request.node_id.text(), now + kRefreshLease);
  if (!request.result.empty())
    results_.put(request.id, request.result, now + std::clamp(request.lifetime, {}, kLoginSessionMax));
  return {.busy = busy};
}

void RefreshTable::ExpiringMap::put(const Bytes& id, Bytes value, MonoTime until) {
  erase(id);
  bytes += kRefreshRowOverheadBytes + value.size();
  values[id] = {std::move(value), until};
  by_expiry.emplace(until, id);
}

void RefreshTable::ExpiringMap::erase(const Bytes& id) {
  const auto node = values.extract(id);
  if (node.empty()) return;
  bytes -= kRefreshRowOverheadBytes + node.mapped().first.size();
  by_expiry.erase({node.mapped().second, node.key()});
}

void RefreshTable::ExpiringMap::trim(MonoTime now) {
  while (!by_expiry.empty() && (by_expiry.begin()->first <= now || bytes > kRefreshTableBytesMax))
    erase(by_expiry.begin()->second);
}

}  // namespace mesh::model
