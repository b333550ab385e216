// Rate limits per client address, in a table of fixed size that all workers share. Any thread; no I/O.
//
// Each client has a token bucket. A hash with a secret seed selects a set of kClientRateWays entries. A new
// client replaces the entry that has used the smallest part of its burst. So a new client is never rejected,
// and a client at its limit is forgotten last.
//
// Cost: one of kClientRateShards locks per call. The table is allocated as it is used, up to 2 MiB.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "agent/proxy/limits/client_key.h"
#include "agent/proxy/limits/request_rates.h"
#include "base/monitor.h"
#include "base/token_bucket.h"

namespace mesh::proxy {

inline constexpr std::size_t kClientRatesMax = 65'536;
inline constexpr std::size_t kClientRateShards = 32;
inline constexpr std::size_t kClientRateWays = 8;

class ClientRates {
 public:
  explicit ClientRates(std::uint64_t seed) : seed_(seed) {}

  // Takes a token, or returns the time until the client has one. `scope` names the limit: each scope has
  // separate buckets. If the rate changes, the client keeps the part of its burst that it has used.
  [[nodiscard]] std::optional<Duration> take(std::string_view scope, ClientKey client,
                                             const RequestRate& rate, MonoTime now);

 private:
  struct Bucket {
    std::uint64_t scope = 0;  // a hash, which includes the address family
    std::uint64_t client = 0;
    TokenBucket tokens{};
  };
  using Shard = Monitor<std::vector<Bucket>>;

  const std::uint64_t seed_;
  std::array<Shard, kClientRateShards> shards_;
};

}  // namespace mesh::proxy
