// CatalogLink: this node and the catalog, kept in step. The replica follows the servers; where the catalog differs from
// what runs here, anti-entropy (sync.h) writes to it.
//
// Thread and ownership: one loop; loop, channel and client outlive it. on_change: the replica, the connection or the state
// of the sync may be another one; from the loop, never from inside a call. It must not destroy the link.
#pragma once

#include <string>
#include <vector>

#include "agent/state/chain_cache.h"
#include "agent/state/demand.h"
#include "agent/state/local_state.h"
#include "agent/state/replica.h"
#include "agent/rpc/server_client.h"
#include "agent/state/sync.h"
#include "agent/state/used_topics.h"
#include "base/function.h"
#include "base/rng.h"
#include "net/loop/callback_scope.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kSyncWriteTimeout = seconds(10);
inline constexpr Duration kTopicExpiryInterval = minutes(1);

class CatalogLink {
 public:
  struct Parts {
    net::Loop& loop;
    net::RpcChannel& channel;
    ServerClient& servers;
    std::shared_ptr<const Monitor<model::Catalog>> shared_catalog{};  // see Replica::share
  };
  CatalogLink(Parts parts, Rng rng, const LocalState& local, UniqueFunction<void()> on_change);
  CatalogLink(const CatalogLink&) = delete;
  CatalogLink& operator=(const CatalogLink&) = delete;

  // See Replica.
  void restore(model::Catalog catalog, MonoTime fresh_at);
  void set_index_floor(std::uint64_t index) { replica_.set_index_floor(index); }
  void start() { replica_.start(); }

  // What runs here from now on.
  void set_local(const LocalState& local);
  // Names the author of a check's change in the history. `revision` is the local state's after the change.
  void set_author(const std::string& check_id, std::string_view author, std::uint64_t revision);
  // While the node leaves nothing is written, since that would bring it back.
  void set_leaving(bool leaving) { leaving_ = leaving; }

  [[nodiscard]] const Replica& replica() const { return replica_; }
  [[nodiscard]] const Sync& sync() const { return sync_; }
  [[nodiscard]] const std::shared_ptr<CatalogDemand>& demand() const { return demand_; }  // null with a shared catalog

 private:
  [[nodiscard]] model::TopicSet wanted_topics();
  void take_demand();
  void expire_topics();
  void replica_changed();
  void send(std::vector<model::Command> commands);
  void log_delays(MonoTime now);
  void add_author(model::Command& command) const;
  void written(Result<model::CommandResult> result);

  Parts parts_;
  UniqueFunction<void()> on_change_;
  Sync sync_;
  Replica replica_;
  bool leaving_ = false;
  std::map<std::string, std::string, model::NameLess> authors_;  // by check ID, until the catalog has the changes
  std::uint64_t authored_revision_ = 0;
  std::uint64_t logged_delays_ = 0;  // of the sync
  MonoTime next_delay_log_{};
  LocalState local_;
  ChainCache chains_;
  UsedTopics used_;
  model::TopicSet wanted_;         // the last result of wanted_topics()
  std::uint64_t common_hash_ = 0;  // of the tables on which required_topics() depends, except the entries
  std::shared_ptr<CatalogDemand> demand_;
  net::CallbackScope callbacks_;  // views keep demand_ beyond our end
  net::Timer expiry_;
  net::Timer timer_;
};

}  // namespace mesh::agent
