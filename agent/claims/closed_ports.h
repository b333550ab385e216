// Settles stored conflicts over ports that files close with `exposure: mesh`. Pure; any thread.
#pragma once

#include <map>

#include "agent/state/local_state.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// Whether they are one service, are both in files, or a writer with access to both has chosen to share.
[[nodiscard]] bool share_deliberately(const LocalService& a, const LocalService& b);

class ClosedPorts {
 public:
  // `local` must outlive this object. Unless ACLs deny by default, any client could approve an alias, so all
  // remain.
  ClosedPorts(const LocalState& local, const model::Catalog& catalog);

  // The services whose closed ports an API registration names without approval. If there are any, it gets no
  // calls.
  [[nodiscard]] std::vector<const LocalService*> winners_over(const LocalService& service) const;

 private:
  const LocalState& local_;
  std::multimap<std::uint32_t, const LocalService*> holders_;  // by GuardedPort::key()
};

}  // namespace mesh::agent
