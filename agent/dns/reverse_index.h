// Finds the nodes and instances of a complete catalog by address. The index is built on a separate thread at
// the first query and then updated with each change. API loop only.
#pragma once

#include <set>

#include "model/catalog/catalog.h"
#include "net/loop/work_queue.h"

namespace mesh::dns {

inline constexpr std::size_t kScannedRowsMax = 512;  // a catalog of this size needs no index

class ReverseIndex {
 public:
  ReverseIndex(net::Loop& loop, UniqueFunction<void()> on_ready)
      : loop_(loop), on_ready_(std::move(on_ready)) {}

  void set_catalog(model::Catalog catalog);
  // The keys of the matching rows, or nothing while the index is being built.
  [[nodiscard]] std::optional<std::vector<Bytes>> find(const std::string& address);

 private:
  using Entries = std::set<std::pair<std::string, Bytes>>;  // address and row key

  static void update(Entries& entries, const model::Catalog& before, const model::Catalog& after);
  void build();

  net::Loop& loop_;
  UniqueFunction<void()> on_ready_;
  model::Catalog catalog_;
  std::optional<Entries> entries_;
  std::unique_ptr<net::WorkQueue> builder_;  // null unless a build is running
};

}  // namespace mesh::dns
