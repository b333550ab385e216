// What the agent loop shows to the API and DNS loop: one immutable version of everything that a read needs. A new one
// is published whenever the replica, the local state or the connection changes; the old one stays valid for whoever
// holds it. Any thread may read and copy.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/state/demand.h"
#include "agent/state/local_state.h"
#include "agent/membership/member.h"
#include "agent/membership/user_events.h"
#include "base/result.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "net/address.h"

namespace mesh::agent {

struct ListenAddresses {
  std::string bind{};
  std::int32_t rpc_port = -1;
  std::vector<net::Endpoint> http{}, https{}, dns{};
  std::vector<std::string> dns_alt_domains{};
  std::string jwt_issuer{};  // the URL at which others reach /v1/spiffe; may be empty
  std::vector<net::Endpoint> all{};  // the daemon's own stream listeners, which no service may share
};

struct AgentView {
  std::string datacenter;
  std::string domain;
  LocalState local;
  model::Catalog catalog;     // the replica; meaningless before replica_ready
  bool replica_ready = false;  // it has been whole once
  bool connected = false;     // the watch stream stands
  MonoTime fresh_at{};        // the catalog was current on the leader at this time, as far as this agent knows
  std::string leader;         // ADDRESS:PORT of the leader's RPC; empty: not known
  std::uint64_t term = 0;     // the Raft term that a server last reported
  MembersPtr members = nullptr;  // by gossip, this host first; null: this agent does not gossip
  UserEventsPtr user_events = nullptr;  // null: none yet
  std::optional<Duration> clock_ahead{};  // of this host's clock before the servers'; none: not known
  WallTime made_at{};  // by the servers' clock, as far as it is known
  std::uint64_t kv_bytes = 0, kv_bytes_max = 0;  // what keys take at the servers, and may take; 0: not known
  std::shared_ptr<const ListenAddresses> listening = nullptr;  // null until the listeners are open
  std::shared_ptr<CatalogDemand> demand = nullptr;  // null if nothing can be loaded
  std::optional<Error> watch_failure{};  // why it is not connected; Code::Denied: the servers reject this node
  Duration heartbeat_interval{};  // of the watch stream; 0: not known

  [[nodiscard]] bool has_leader() const { return connected && !leader.empty(); }
  // Records the use of a topic, and returns whether this view has it. If not, it is being loaded.
  bool use(const model::Topic& topic) const {
    if (demand != nullptr) demand->use(topic);
    return catalog.holds(topic);
  }
  // Call this before waiting for a view of that index.
  void await_index(std::uint64_t index) const {
    if (demand != nullptr && index > catalog.index()) demand->await_index(index);
  }
};
using AgentViewPtr = std::shared_ptr<const AgentView>;

}  // namespace mesh::agent
