// Encodes the main process's policy for draining processes, which have no connection to the servers.
// Main thread.
#pragma once

#include <cstdint>
#include <memory>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/view.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::daemon {

struct PolicyState {
  agent::AgentViewPtr view;
  proxy::ProxySnapshotPtr snapshot;  // null: the agent has no catalog yet

  // Replaces the snapshot with one that does not keep the containers' listeners open.
  void release_containers();
};

class PolicyExport {
 public:
  // Encodes the state again if it has changed. Changes to instances and checks alone, which are frequent and
  // do not affect authorization, wait a few seconds.
  [[nodiscard]] Status refresh(const PolicyState& state);

  [[nodiscard]] std::uint64_t version() const { return version_; }
  // A memory file that holds a PolicyUpdate.
  [[nodiscard]] int file() const { return file_.get(); }

 private:
  UniqueFd file_;
  std::uint64_t version_ = 0;
  std::uint64_t policy_hash_ = 0;
  std::uint64_t catalog_hash_ = 0;
  std::shared_ptr<const net::TrustBundle> trust_;
  MonoTime not_before_{};
};

}  // namespace mesh::daemon
