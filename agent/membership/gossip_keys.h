// GossipKeys: keeps a host's keys of gossip what the servers say they are: asks for them when it starts, when the cluster's row
// says that there are others, when another server leads (it wants to know who holds what), and now and then; keeps them on disk;
// has them taken over; tells the servers by asking again. So a host that missed a rotation needs only to reach a server.
//
// Thread: the agent loop. Loop, channel and disk outlive it.
#pragma once

#include <string>

#include "agent/identity/node_files.h"
#include "agent/rpc/server_client.h"
#include "agent/view.h"
#include "base/backoff.h"
#include "base/function.h"
#include "base/rng.h"
#include "net/loop/work_queue.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kGossipKeysTime = seconds(10);   // for an answer
inline constexpr Duration kGossipKeysRetryMin = milliseconds(200);  // after an error; a rotation waits for this host
inline constexpr Duration kGossipKeysRetryMax = seconds(5);
inline constexpr Duration kGossipKeysEvery = minutes(5);   // without any reason

class GossipKeys {
 public:
  struct Options {
    agent::NodeFiles files;
    model::NodeId node_id;
    Bytes keys;                              // of the disk
    UniqueFunction<void(ByteView)> on_keys;  // others, on the agent loop; may not destroy this object
  };
  GossipKeys(net::Loop& loop, net::RpcChannel& servers, Rng rng, Options options);
  GossipKeys(const GossipKeys&) = delete;
  GossipKeys& operator=(const GossipKeys&) = delete;

  // With each new view of the agent.
  void update(const agent::AgentView& view);

 private:
  void ask();
  void answered(const Result<model::GossipKeysResponse>& answer);
  void take(Bytes keys);
  void done(Duration until_next);

  net::Loop& loop_;
  net::WorkQueue disk_;
  Rng rng_;
  Options options_;
  agent::ServerClient servers_;
  std::string leader_;
  std::uint64_t changed_at_ = 0;  // Cluster::gossip_keys
  bool asking_ = false;
  bool again_ = false;  // there was another reason meanwhile
  Backoff retry_{kGossipKeysRetryMin, kGossipKeysRetryMax};
  net::Timer timer_;
};

}  // namespace mesh::daemon
