// check_chains() at a cost that follows the change. It remembers which entries each entry's check read, and
// repeats only the checks that a change can affect. The result never depends on what it has seen before, so
// the state machine may use it. Copies are O(1) and independent.
#pragma once

#include <cstddef>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "model/catalog/config_watch.h"
#include "model/routing/route_chain.h"

namespace mesh::model {

class Rights;

class ChainChecker {
 public:
  // Returns what check_chains() would. A failure costs a full check, and leaves this object unchanged.
  [[nodiscard]] Status check(const Catalog& catalog);

  // The same, but accepts an unchanged entry that was already broken, or with `force` any unchanged entry.
  [[nodiscard]] Status check_change(const Catalog& before, const Catalog& after, bool force = false);
  // Whether the change breaks entries, but no service's entry that the writer could repair first.
  [[nodiscard]] bool breaks_only_others(const Catalog& before, const Catalog& after,
                                        const Rights& writer) const;

  // The folded names of the entries that lead to a peer, in the last catalog that passed.
  [[nodiscard]] std::set<std::string> routed_to_peers() const;
  // If count_shares() returns true, the two after it describe that catalog. Otherwise discard this object.
  [[nodiscard]] bool count_shares(const Catalog& catalog) { return update(catalog); }
  [[nodiscard]] std::size_t shares() const { return shares_; }
  [[nodiscard]] std::size_t shares_of(const ConfigEntry& entry) const {
    return results_.find(config_key(entry.kind, entry.name))->shares;
  }

 private:
  [[nodiscard]] bool update(const Catalog& catalog);
  [[nodiscard]] std::set<Bytes> affected_entries(const Catalog& catalog);
  [[nodiscard]] std::vector<const ConfigEntry*> newly_broken(const Catalog& before,
                                                             const Catalog& after) const;
  void forget(const Bytes& key);
  void remember(const Bytes& key, EntryCheck result);

  // Every check depends on these two.
  std::string datacenter_;
  std::shared_ptr<const ConfigEntry> default_group_;

  ConfigWatch watch_;
  PersistentMap<Bytes, EntryCheck> results_;              // by config_key()
  PersistentMap<std::pair<Bytes, Bytes>, bool> readers_;  // a key, and an entry whose check read it
  PersistentMap<Bytes, bool> remote_;                     // the entries that lead to a peer
  PersistentMap<Bytes, bool> broken_;
  std::size_t shares_ = 0;
};

}  // namespace mesh::model
