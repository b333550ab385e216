// How gateways agree on which of them sends a refresh token to its provider, which may accept it only once
// (docs/internals/formats/login-cookies.md). No I/O; one thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/schema/message.h"
#include "model/ids.h"

namespace mesh::model {

inline constexpr std::string_view kRefreshPath = "/mesh.Server/LoginRefresh";
inline constexpr Duration kRefreshLease = seconds(15);
inline constexpr Duration kSupersededRefreshMemory = seconds(60);
inline constexpr std::size_t kRefreshIdBytes = 32;
inline constexpr std::size_t kRefreshResultBytesMax = std::size_t{32} << 10;
inline constexpr std::size_t kRefreshTableBytesMax = std::size_t{32} << 20;

#define MESH_REFRESH_REQUEST_FIELDS(F)                                                        \
  F(1, std::string, provider, "Provider", "")                                                 \
  F(2, NodeId, node_id, "NodeID", "used only for a caller in the server's process")           \
  F(3, Bytes, id, "ID", "of the refresh; empty: only query OlderGateways", kBytes)            \
  F(4, Bytes, superseded, "Superseded", "a refresh whose result reached the browser", kBytes) \
  F(5, bool, finished, "Finished", "releases the lease instead of acquiring it")              \
  F(6, Bytes, result, "Result", "encrypted; empty if the token is still usable", kBytes)      \
  F(7, Duration, lifetime, "Lifetime", "of the result")
struct RefreshRequest {
  MESH_MESSAGE(RefreshRequest, MESH_REFRESH_REQUEST_FIELDS)
};

// With neither Busy nor Result, the caller has the lease.
#define MESH_REFRESH_RESPONSE_FIELDS(F)                          \
  F(1, bool, busy, "Busy", "another host has the lease")         \
  F(2, Bytes, result, "Result", "of an earlier refresh", kBytes) \
  F(3, bool, older_gateways, "OlderGateways", "a gateway of release 0.3.0 uses the provider")
struct RefreshResponse {
  MESH_MESSAGE(RefreshResponse, MESH_REFRESH_RESPONSE_FIELDS)
};

// The leader has one for each provider. Each gateway has one too, for when the leader is lost.
class RefreshTable {
 public:
  // The holder of a lease is request.node_id. A request may be repeated.
  RefreshResponse apply(const RefreshRequest& request, MonoTime now);

 private:
  // Beyond kRefreshTableBytesMax, it drops the values that would expire first.
  struct ExpiringMap {
    void put(const Bytes& id, Bytes value, MonoTime until);
    void erase(const Bytes& id);
    void trim(MonoTime now);

    std::map<Bytes, std::pair<Bytes, MonoTime>> values;
    std::set<std::pair<MonoTime, Bytes>> by_expiry;
    std::size_t bytes = 0;
  };

  ExpiringMap leases_;
  ExpiringMap results_;
};

}  // namespace mesh::model
