#include "agent/proxy/limits/client_rates.h"

#include <algorithm>
#include <span>

#include "base/hash.h"

namespace mesh::proxy {

std::optional<Duration> ClientRates::take(std::string_view scope, ClientKey client, const RequestRate& rate,
                                          MonoTime now) {
  constexpr std::size_t kBucketsPerShard = kClientRatesMax / kClientRateShards;
  const Duration interval(std::max<Duration::rep>(1, static_cast<Duration::rep>(1e9 / rate.per_second)));
  const Bucket fresh{xxh3_64(scope, seed_ + (client.v6 ? 1 : 0)), client.bits};
  const std::uint64_t hash =
      xxh3_64({reinterpret_cast<const char*>(&client.bits), sizeof client.bits}, fresh.scope);
  const std::size_t first = hash / kClientRateShards % (kBucketsPerShard / kClientRateWays) * kClientRateWays;

  const auto take_token = [&](std::vector<Bucket>& buckets) -> std::optional<Duration> {
    buckets.resize(kBucketsPerShard);
    const auto set = std::span(buckets).subspan(first, kClientRateWays);
    auto bucket = std::ranges::find_if(
        set, [&](const Bucket& each) { return each.scope == fresh.scope && each.client == fresh.client; });
    if (bucket == set.end()) {
      bucket = std::ranges::min_element(set, {},
                                        [now](const Bucket& each) { return each.tokens.used_fraction(now); });
      *bucket = fresh;
    }
    bucket->tokens.resize(now, interval * rate.burst);
    if (bucket->tokens.try_take(now, interval)) return std::nullopt;
    return bucket->tokens.ready_at(interval) - now;
  };
  return shards_[hash % kClientRateShards].change(take_token, Shard::Wake::Nobody);
}

}  // namespace mesh::proxy
