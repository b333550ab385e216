// KvLimit: how much the keys of the mesh may take (limits.kv_mib, docs/reference/limits.md), and the warning before that.
//
// Whoever leads asks before it proposes a write, so that servers with other limits still apply the same. Refused are new keys and
// longer values. Deletions, keys that are in use and everything else that servers hold go on: a full store keeps no service out.
//
// Thread: the raft loop. Cost: a look at one key.
#pragma once

#include <cstdint>

#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "model/rpc/command.h"
#include "server/state/kv_table.h"

namespace mesh::server {

inline constexpr std::uint64_t kKvBytesMax = std::uint64_t{512} << 20;  // unless configured

class KvLimit {
 public:
  // metrics may be null.
  KvLimit(std::uint64_t bytes_max, MetricRegistry* metrics);

  // Precondition, with what to do: there is no room for what the command writes.
  [[nodiscard]] Status check(const KvTable& kv, const model::Command& command) const;
  // After each change; logs once when the limit is near.
  void show(const KvTable& kv);

 private:
  const std::uint64_t bytes_max_;
  Gauge bytes_;
  bool warned_ = false;
};

}  // namespace mesh::server
