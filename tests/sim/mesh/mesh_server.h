// What a server does for agents, over the simulated Raft (tests/sim/server.h): the product's watch streams and blocking reads
// of keys, on a loop in virtual time. It stands in for ReadService, WriteService and LeaderCalls, which do the same over real connections:
// a write goes to the leader, a read asks it how far this server's state must be.
//
// One thread. Made when its server has started, gone before that crashes.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>

#include "net/rpc/rpc.h"
#include "net/loop/timer.h"
#include "server/kv/kv_reads.h"
#include "server/rpc/watch_hub.h"
#include "tests/sim/mesh/mesh_checker.h"
#include "tests/sim/mesh/rpc_network.h"
#include "tests/sim/server.h"

namespace mesh::sim {

class MeshServer final : private server::StateObserver {
 public:
  struct Parts {
    EventQueue& queue;
    Server& server;
    HostId host;
    HostId servers;
    RpcNetwork& network;
    MeshChecker& checker;
    const server::WatchHub::Limits& limits;
  };
  MeshServer(const Parts& parts, Rng rng);
  ~MeshServer() override;

 private:
  struct Asked {  // a write that is to come out of the log
    net::RpcReply reply;
    MonoTime since;
  };
  class WatchedReply;
  struct Parked {  // a blocking read of a key
    std::string key;
    std::uint64_t seen;
    bool late = false;  // it should have been answered when it was last looked at
  };

  void on_changes(const model::ChangeSet& changes, const server::State& state) override;
  void on_loaded(const server::State& state) override;

  [[nodiscard]] const server::State& state() const { return parts_.server.machine()->state(); }
  [[nodiscard]] bool leads() const;
  void apply(net::RpcRequest request, net::RpcReply reply);
  void propose(const net::RpcRequest& request, net::RpcReply reply);
  void pass_on(raft::ServerId leader, net::RpcRequest request, net::RpcReply reply);
  void answer(const model::RowChange& request_row);
  void barrier(net::RpcReply reply);
  void kv_read(const net::RpcRequest& request, net::RpcReply reply);
  void look();

  Parts parts_;
  std::map<std::uint64_t, Parked> parked_;  // by number; outlives the replies
  std::uint64_t last_parked_ = 0;
  std::unique_ptr<net::Loop> loop_;
  net::RpcServer rpc_;
  server::WatchHub hub_;
  server::KvReads kv_reads_;
  std::map<Bytes, std::list<Asked>> asked_;  // by request id
  std::map<HostId, std::unique_ptr<RpcClient>> peers_;
  std::map<std::uint64_t, std::unique_ptr<net::RpcCall>> passed_on_;
  std::uint64_t last_passed_on_ = 0;
  net::Timer timer_;
};

}  // namespace mesh::sim
