// RpcTransport: Raft messages between servers, over the server RPC (docs/internals/formats/raft-messages.md, "The stream").
//
//   to each other server two lanes (raft_lane.h), urgent and bulk, dialled by us
//   from each other server two streams (raft_inbound.h), dialled by it
//
// Where a server is comes from the table of servers (set_peers), and, fresher than that, from the opening of a stream that
// this server's node has proven to be its own: a server with an old state, or none, answers to where it was spoken to.
// If gossip has another address for its node, both are dialled: servers that move together hear of each other in no other way.
//
// A server that the table does not know is a guest for as long as a stream of its stands.
//
// Thread: the raft loop. A cluster of one costs nothing: no peer, no connection. Limits: kGuestsMax, the lanes'; the table's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/rng.h"
#include "net/address.h"
#include "net/rpc/rpc_dial.h"
#include "server/consensus/raft_inbound.h"
#include "server/consensus/raft_lane.h"
#include "server/consensus/raft_metrics.h"
#include "server/consensus/raft_transport.h"

namespace mesh::server {

struct RaftPeer {
  raft::ServerId server_id;
  std::string node_id;
  net::Endpoint address;  // default: it has not told one; it answers once it has been heard
  friend bool operator==(const RaftPeer&, const RaftPeer&) = default;
};

class RpcTransport final : public RaftTransport, private RaftInbound::Observer {
 public:
  static constexpr std::size_t kGuestsMax = 16;
  static constexpr std::size_t kGossipAddressesMax = 64;  // beyond this, only those of known peers are stored

  struct Options {
    std::string cluster_id;
    raft::ServerId self;
    std::string address;  // ADDRESS:PORT of our RPC, as others reach it
    std::uint64_t seed = 0;
    MetricRegistry* metrics = nullptr;
  };
  struct Parts {
    net::Loop& loop;
    // Connections to the server of this node only. Null: none can be made (a cluster of one).
    std::function<std::unique_ptr<net::RpcDialer>(std::string node_id)> dialer;
    // Whether this node may be a server at all, as far as is known here.
    std::function<Status(const net::RpcPeer& node)> check_member;
    std::function<void(raft::Message)> receive;
    // Of the cluster, as our state has it; 0: there is none yet.
    std::function<std::uint64_t()> generation = [] { return std::uint64_t{0}; };
    // Another server says that the cluster was recovered without us.
    std::function<void(const Error&)> on_removed = [](const Error&) {};
  };
  RpcTransport(Parts parts, Options options);
  ~RpcTransport() override;

  void serve(net::RpcServer& server);

  void send(raft::Message message) override;

  // The servers of the table; ourselves among them or not. Those that are not in it any more are forgotten.
  void set_peers(const std::vector<RaftPeer>& peers);
  // Servers that are said to be there, as guests: the table is not here yet.
  void expect(const std::vector<RaftPeer>& peers);
  // The RPC address that gossip has for a server's node; default: none. Only a hint, because the handshake verifies the node.
  void set_gossip_address(const std::string& node_id, const net::Endpoint& address);
  // Where others reach us from now on.
  void set_address(std::string address);
  // Our certificate or the roots have changed: connections are made anew, one by one.
  void renew();
  // Ends what comes from this node: it was removed.
  void drop(std::string_view node_id) { inbound_.drop(node_id); }

  // See RaftInbound.
  [[nodiscard]] bool shows(raft::ServerId server, std::string_view root_key_id) const { return inbound_.shows(server, root_key_id); }

  // Where a server is; empty if unknown. Ours, too.
  [[nodiscard]] std::string address_of(raft::ServerId server) const;
  // Every address at which another server may be.
  [[nodiscard]] std::vector<net::Endpoint> endpoints_of(raft::ServerId server) const;
  // For calls to another server, on the connection that bulk uses; null: unknown server. Until the next set_peers().
  [[nodiscard]] net::RpcChannel* channel_to(raft::ServerId server);
  [[nodiscard]] const RaftLaneSender* lane_to(raft::ServerId server, RaftLane lane) const;  // null: unknown server
  [[nodiscard]] std::size_t streams() const { return inbound_.streams(); }
  [[nodiscard]] std::size_t guests() const;

 private:
  struct Peer;

  Peer& put(const RaftPeer& peer);
  void move(Peer& peer, const net::Endpoint& address);
  void forget(raft::ServerId server);  // REQUIRES that it is known
  Status admit(const RaftOpening& opening, const net::RpcPeer& node) override;
  void receive(raft::Message message) override { parts_.receive(std::move(message)); }
  void gone(raft::ServerId server) override;
  [[nodiscard]] RaftOpening opening_to(raft::ServerId server, RaftLane lane) const;

  Parts parts_;
  Options options_;
  Rng rng_;
  RaftMetrics metrics_;
  std::map<raft::ServerId, std::unique_ptr<Peer>> peers_;
  std::map<std::string, net::Endpoint> gossip_addresses_;  // by node ID
  RaftInbound inbound_;
};

}  // namespace mesh::server
