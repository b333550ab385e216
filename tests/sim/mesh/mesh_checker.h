// What must hold at every moment between the servers' catalog and its replicas. The truth is the sequence of catalogs that
// the servers came to, entry by entry, the same on all of them.
//
//   - what an agent shows at an index is the catalog of that index: so no change was left out, doubled or taken out of order
//   - a partial replica has all the rows of its topics and no others
//   - what an agent shows does not go back while it runs, and it never has a reason to distrust its copy
//   - what somebody has seen is in each answer to a question asked later, unless a stale one will do (ServiceReader looks)
//
// One thread.
#pragma once

#include <cstdint>
#include <map>

#include "model/catalog/catalog.h"
#include "tests/sim/network.h"

namespace mesh::sim {

class MeshChecker {
 public:
  void on_applied(HostId server, const model::ChangeSet& changes, const model::Catalog& after);
  void on_loaded(HostId server, const model::Catalog& catalog) const;

  void on_agent_start(HostId agent) { shown_.erase(agent); }
  void on_shown(HostId agent, const model::Catalog& catalog);
  // It asks a server for what follows this index; 0: for everything.
  void on_subscribed(HostId agent, std::uint64_t known_index) const;

  // The last change of the catalog that any agent has shown.
  [[nodiscard]] std::uint64_t seen() const { return seen_; }
  [[nodiscard]] std::size_t changes_total() const { return truth_.size(); }

 private:
  struct Change {
    std::uint64_t index = 0;
    model::Catalog catalog;  // from there on
  };
  [[nodiscard]] Change last_change(std::uint64_t up_to) const;

  std::map<std::uint64_t, model::Catalog> truth_;  // by the index of each change
  std::map<HostId, std::uint64_t> shown_;         // the last index
  std::uint64_t seen_ = 0;
};

}  // namespace mesh::sim
