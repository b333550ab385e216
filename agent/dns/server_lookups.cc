#include "agent/dns/server_lookups.h"

#include "net/loop/loop.h"

namespace mesh::dns {
namespace {

static_assert(kLookupTimeout < agent::kTopicLoadTimeout && kLookupsInFlightMax < kLookupsCachedMax / 2);

Result<model::Catalog> catalog_from(const Result<Bytes>& response) {
  if (!response.ok()) return response.error();
  MESH_TRY(rows, decode<model::ChangeSet>(*response));
  return model::Catalog().with_changes(rows);
}

}  // namespace

LookupResult ServerLookups::find(const model::LookupRequest& request, bool connected, std::uint64_t index) {
  const Bytes key = encode(request);
  const bool busy = in_flight_ >= kLookupsInFlightMax;
  if (!entries_.contains(key)) {
    if (!connected) return {};
    if (busy) return {nullptr, Miss::Loading};
    if (entries_.size() >= kLookupsCachedMax) evict();
  }
  Entry& entry = entries_[key];
  entry.last_use = ++uses_;
  const bool fresh = loop_.now() < entry.fresh_until;
  if (fresh && !entry.failed) return {entry.rows.get(), Miss::None};
  if (!fresh && connected && !busy && !entry.in_flight) {
    entry.in_flight = true;
    ++in_flight_;
    model::LookupRequest indexed = request;
    indexed.index = index;
    servers_.request({model::kLookupPath}, encode(indexed), loop_.now() + kLookupTimeout,
                     [this, &entry](const Result<Bytes>& response) { on_response(entry, response); });
  }
  if (!fresh && connected) return {nullptr, Miss::Loading};
  // An old empty result does not prove that the name is still absent.
  if (entry.rows == nullptr || entry.rows->node_count() == 0) return {};
  return {entry.rows.get(), Miss::None};
}

// Removes the least recently used entry, which the current query cannot be using.
void ServerLookups::evict() {
  entries_.erase(std::ranges::min_element(
      entries_, {}, [](const auto& each) { return std::pair(each.second.in_flight, each.second.last_use); }));
}

void ServerLookups::on_response(Entry& entry, const Result<Bytes>& response) {
  auto rows = catalog_from(response);
  --in_flight_;
  entry.in_flight = false;
  entry.failed = !rows.ok();
  entry.fresh_until = loop_.now() + kLookupFreshness;
  if (rows.ok()) entry.rows = std::make_unique<model::Catalog>(std::move(*rows));
  on_result_();
}

}  // namespace mesh::dns
