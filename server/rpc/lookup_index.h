// Finds catalog rows by address or Connect destination without a scan. Pure; one thread.
#pragma once

#include <set>

#include "model/rpc/remote_read.h"

namespace mesh::server {

class LookupIndex {
 public:
  // The cost is proportional to the changes since the previous call.
  void update(model::Catalog catalog);
  // The matching instances with their nodes and checks, and for an address also the matching nodes.
  [[nodiscard]] model::ChangeSet find(const model::LookupRequest& request) const;

 private:
  using Index = std::set<std::pair<std::string, Bytes>>;  // search term and row key

  void index_row(const model::Catalog& catalog, const Bytes& key, bool add);

  model::Catalog catalog_;
  Index by_address_;
  Index by_destination_;
};

}  // namespace mesh::server
