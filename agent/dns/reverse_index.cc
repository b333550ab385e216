#include "agent/dns/reverse_index.h"

#include <array>

#include "agent/dns/dual_stack.h"

namespace mesh::dns {
namespace {

// The main and the second address. Either may be empty.
std::array<std::string, 2> addresses_of_row(const model::Catalog& catalog, model::TableId table,
                                            ByteView key) {
  if (table == model::kTableNodes) {
    const model::Node* node = catalog.node(key);
    if (node == nullptr) return {};
    return {node->address, reverse_other_address(*node)};
  }
  const std::string_view node = model::node_of_key(key);
  const model::ServiceInstance* instance = catalog.instance(node, key.substr(node.size() + 1));
  if (instance == nullptr) return {};
  return {instance->address, reverse_other_address(*instance)};
}

}  // namespace

void ReverseIndex::update(Entries& entries, const model::Catalog& before, const model::Catalog& after) {
  for (const model::TableId table : {model::kTableNodes, model::kTableInstances}) {
    for (const Bytes& key : after.keys_changed_since(before, table)) {
      for (const std::string& address : addresses_of_row(before, table, key)) entries.erase({address, key});
      for (std::string& address : addresses_of_row(after, table, key))
        if (!address.empty()) entries.emplace(std::move(address), key);
    }
  }
}

void ReverseIndex::set_catalog(model::Catalog catalog) {
  if (catalog.is_partial()) entries_.reset();
  if (entries_) update(*entries_, catalog_, catalog);
  catalog_ = std::move(catalog);
}

std::optional<std::vector<Bytes>> ReverseIndex::find(const std::string& address) {
  if (!entries_) {
    if (builder_ == nullptr) build();
    return std::nullopt;
  }
  std::vector<Bytes> keys;
  for (auto it = entries_->lower_bound({address, {}}); it != entries_->end() && it->first == address; ++it)
    keys.push_back(it->second);
  return keys;
}

void ReverseIndex::build() {
  builder_ = std::make_unique<net::WorkQueue>(loop_.ref(), net::WorkerPool::cpu());
  builder_->run(
      [indexed = catalog_] {
        Entries entries;
        update(entries, model::Catalog(), indexed);
        return entries;
      },
      [this, indexed = catalog_](Entries entries) {
        builder_.reset();
        entries_ = std::move(entries);
        set_catalog(std::exchange(catalog_, indexed));  // applies the changes made during the build
        on_ready_();
      });
}

}  // namespace mesh::dns
