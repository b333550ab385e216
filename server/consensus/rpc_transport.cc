#include "server/consensus/rpc_transport.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/telemetry/log.h"
#include "model/rpc/protocol.h"

namespace mesh::server {

struct RpcTransport::Peer {
  RaftPeer row;            // as the table has it, or as the opening of a guest said
  bool guest = false;      // the table does not know it (yet)
  net::Endpoint address;   // the row's, or what an opening has said since
  std::unique_ptr<net::RpcDialer> dialer;
  std::array<std::unique_ptr<RaftLaneSender>, kRaftLanes> lanes;
};

RpcTransport::RpcTransport(Parts parts, Options options)
    : parts_(std::move(parts)),
      options_(std::move(options)),
      rng_(options_.seed),
      metrics_(options_.metrics),
      inbound_(parts_.loop, options_.cluster_id, options_.self, metrics_, *this) {}

RpcTransport::~RpcTransport() = default;

void RpcTransport::serve(net::RpcServer& server) {
  server.handle_stream({kRaftPath}, [this](net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream) {
    inbound_.accept(std::move(request), std::move(stream));
  });
}

void RpcTransport::send(raft::Message message) {
  const auto found = peers_.find(message.to);
  if (found == peers_.end()) return metrics_.unknown_peer.add();
  const RaftLane lane = raft::is_urgent(message) ? RaftLane::Urgent : RaftLane::Bulk;
  found->second->lanes[index_of(lane)]->send(message);
}

// --- who is where

void RpcTransport::set_peers(const std::vector<RaftPeer>& peers) {
  if (!parts_.dialer) return;
  const auto listed = [&](raft::ServerId id) {
    return std::any_of(peers.begin(), peers.end(), [&](const RaftPeer& peer) { return peer.server_id == id; });
  };
  for (auto next = peers_.begin(); next != peers_.end();) {
    const auto each = next++;
    if (each->second->guest || listed(each->first)) continue;
    forget(each->first);
  }
  for (const RaftPeer& peer : peers) {
    if (peer.server_id == options_.self) continue;
    const auto known = peers_.find(peer.server_id);
    if (known != peers_.end() && !known->second->guest && known->second->row == peer) continue;
    if (known != peers_.end() && known->second->row.node_id != peer.node_id) forget(peer.server_id);
    Peer& made = put(peer);
    made.guest = false;
    made.row = peer;
    if (peer.address != net::Endpoint()) move(made, peer.address);
  }
}

void RpcTransport::expect(const std::vector<RaftPeer>& peers) {
  if (!parts_.dialer) return;
  for (const RaftPeer& peer : peers)
    if (peer.server_id != options_.self && !peers_.contains(peer.server_id) && guests() < kGuestsMax) put(peer).guest = true;
}

RpcTransport::Peer& RpcTransport::put(const RaftPeer& peer) {
  auto& slot = peers_[peer.server_id];
  if (slot != nullptr) return *slot;
  slot = std::make_unique<Peer>();
  slot->row = peer;
  slot->dialer = parts_.dialer(peer.node_id);
  for (const RaftLane lane : {RaftLane::Urgent, RaftLane::Bulk}) {
    slot->lanes[index_of(lane)] =
        std::make_unique<RaftLaneSender>(RaftLaneSender::Parts{parts_.loop, *slot->dialer, metrics_, parts_.generation, parts_.on_removed}, rng_.fork(),
                                         opening_to(peer.server_id, lane), RaftLaneOptions::of(lane));
  }
  move(*slot, peer.address);
  return *slot;
}

void RpcTransport::move(Peer& peer, const net::Endpoint& address) {
  peer.address = address;
  for (auto& lane : peer.lanes) lane->set_addresses(endpoints_of(peer.row.server_id));
}

void RpcTransport::set_gossip_address(const std::string& node_id, const net::Endpoint& address) {
  const auto known = std::find_if(peers_.begin(), peers_.end(), [&](const auto& each) { return each.second->row.node_id == node_id; });
  gossip_addresses_.erase(node_id);
  const bool fits = known != peers_.end() || gossip_addresses_.size() < kGossipAddressesMax;
  if (address != net::Endpoint() && fits) gossip_addresses_.emplace(node_id, address);
  if (known != peers_.end()) move(*known->second, known->second->address);
}

std::vector<net::Endpoint> RpcTransport::endpoints_of(raft::ServerId server) const {
  std::vector<net::Endpoint> out;
  const auto found = peers_.find(server);
  if (found == peers_.end()) return out;
  const Peer& peer = *found->second;
  if (peer.address != net::Endpoint()) out.push_back(peer.address);
  const auto gossiped = gossip_addresses_.find(peer.row.node_id);
  if (gossiped != gossip_addresses_.end() && gossiped->second != peer.address) out.push_back(gossiped->second);
  return out;
}

void RpcTransport::forget(raft::ServerId server) {
  const auto found = peers_.find(server);
  for (auto& lane : found->second->lanes) lane->forget_peer();
  parts_.loop.destroy_later(std::move(found->second));  // perhaps one of its callbacks led here
  peers_.erase(found);
}

RaftOpening RpcTransport::opening_to(raft::ServerId server, RaftLane lane) const {
  RaftOpening opening;
  opening.version = kRaftStreamVersion;
  opening.cluster_id = options_.cluster_id;
  opening.from = options_.self;
  opening.to = server;
  opening.address = options_.address;
  opening.lane = lane;
  return opening;
}

// The row decides whose a server id is; until it is here, the first node that showed up under it.
Status RpcTransport::admit(const RaftOpening& opening, const net::RpcPeer& node) {
  const std::string& node_id = node.id;
  if (!parts_.dialer) return error(Code::Precondition, "this server is standalone and accepts no Raft peers");
  if (Status member = parts_.check_member(node); !member.ok()) {
    if (opening.generation == 0 || opening.generation >= parts_.generation()) return member;
    return model::server_left_behind(member.error());
  }
  MESH_TRY(address, net::Address::parse(opening.address));
  const auto known = peers_.find(opening.from);
  if (known != peers_.end()) {
    if (known->second->row.node_id != node_id) {
      return error(Code::Denied, "server {} is node {}, not {}", opening.from.value(), known->second->row.node_id, node_id);
    }
    const auto gossiped = gossip_addresses_.find(node_id);
    if (gossiped != gossip_addresses_.end() && gossiped->second != net::Endpoint(address)) gossip_addresses_.erase(gossiped);  // it is outdated
    move(*known->second, address);
    known->second->lanes[index_of(opening.lane)]->peer_heard();
    return {};
  }
  if (guests() >= kGuestsMax) return error(Code::Overloaded, "too many Raft peers that are not in the server table (limit {})", kGuestsMax);
  LOG_INFO("accepted a Raft stream from a server that is not in the server table", {"server", opening.from}, {"node", node_id}, {"address", opening.address});
  put({opening.from, node_id, address}).guest = true;
  return {};
}

void RpcTransport::gone(raft::ServerId server) {
  const auto found = peers_.find(server);
  if (found != peers_.end() && found->second->guest) forget(server);
}

std::size_t RpcTransport::guests() const {
  return static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), [](const auto& each) { return each.second->guest; }));
}

// --- what others ask

void RpcTransport::set_address(std::string address) {
  if (address == options_.address) return;
  options_.address = std::move(address);
  renew();
}

void RpcTransport::renew() {
  for (auto& [id, peer] : peers_) {
    for (auto& lane : peer->lanes) lane->renew(options_.address);
  }
}

std::string RpcTransport::address_of(raft::ServerId server) const {
  if (server == options_.self) return options_.address;
  const auto found = peers_.find(server);
  return found == peers_.end() ? "" : found->second->address.to_string();
}

net::RpcChannel* RpcTransport::channel_to(raft::ServerId server) {
  const auto found = peers_.find(server);
  return found == peers_.end() ? nullptr : &found->second->lanes[index_of(RaftLane::Bulk)]->channel();
}

const RaftLaneSender* RpcTransport::lane_to(raft::ServerId server, RaftLane lane) const {
  const auto found = peers_.find(server);
  return found == peers_.end() ? nullptr : found->second->lanes[index_of(lane)].get();
}

}  // namespace mesh::server
