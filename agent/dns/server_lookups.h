// Fetches and caches the rows for questions that no topic covers: reverse, Connect and ingress names.
// Rows that were found remain in use while no server responds. API loop only.
#pragma once

#include <map>

#include "agent/dns/catalog_zone.h"
#include "agent/rpc/server_client.h"

namespace mesh::dns {

inline constexpr std::size_t kLookupsCachedMax = 512;
inline constexpr std::size_t kLookupsInFlightMax = 128;
inline constexpr Duration kLookupFreshness = seconds(1);
inline constexpr Duration kLookupTimeout = milliseconds(1500);

class ServerLookups {
 public:
  // `on_result` is called when find() may have a different result.
  ServerLookups(net::Loop& loop, agent::ServerClient& servers, UniqueFunction<void()> on_result)
      : loop_(loop), servers_(servers), on_result_(std::move(on_result)) {}

  // Only a server whose catalog has reached `index` responds.
  [[nodiscard]] LookupResult find(const model::LookupRequest& request, bool connected, std::uint64_t index);

 private:
  struct Entry {
    std::unique_ptr<model::Catalog> rows;
    MonoTime fresh_until{};
    std::uint64_t last_use = 0;
    bool in_flight = false;
    bool failed = false;  // the last attempt did
  };

  void evict();
  void on_response(Entry& entry, const Result<Bytes>& response);

  net::Loop& loop_;
  agent::ServerClient& servers_;
  UniqueFunction<void()> on_result_;
  std::map<Bytes, Entry> entries_;  // by encoded request
  std::size_t in_flight_ = 0;
  std::uint64_t uses_ = 0;
};

}  // namespace mesh::dns
