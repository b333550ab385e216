// Builds the tables of a ProxySnapshot for tests.
#pragma once

#include "agent/proxy/snapshot/snapshot.h"

namespace mesh::proxy {

template <class Table>
std::shared_ptr<const Table> table_of(std::initializer_list<typename Table::value_type> entries) {
  auto table = std::make_shared<Table>();
  for (const auto& [key, value] : entries) table->set(key, value);
  return table;
}

inline void add_node_name(ProxySnapshot& snapshot, std::string_view id, const std::string& name) {
  model::Catalog catalog;
  snapshot.node_names->names.each({}, [&](const auto& key, const model::NodeName& row) {
    CHECK(catalog.change({model::kTableNodeNames, Bytes(key), encode(row)}, 1).ok());
  });
  CHECK(catalog.change({model::kTableNodeNames, Bytes(id), encode(model::NodeName{name})}, 1).ok());
  snapshot.node_names = std::make_shared<const NodeNames>(NodeNames{.names = catalog.node_name_rows()});
}

}  // namespace mesh::proxy
