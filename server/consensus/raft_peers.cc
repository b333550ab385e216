#include "server/consensus/raft_peers.h"

#include "gossip/driver.h"
#include "net/address.h"
#include "server/fsm/state_machine.h"

namespace mesh::server {

namespace {

bool concerns_servers(model::CommandKind kind) {
  switch (kind) {
    case model::CommandKind::Init:
    case model::CommandKind::JoinTokenPut:
    case model::CommandKind::JoinTokenDelete:
    case model::CommandKind::Admit:
    case model::CommandKind::MemberRevoke:
    case model::CommandKind::ServerUpdate:
    case model::CommandKind::Restore:
      return true;
    default:
      return false;
  }
}

}  // namespace

std::vector<RaftPeer> raft_peers(const State& state) {
  std::vector<RaftPeer> peers;
  for (const model::Server* server : state.catalog().servers()) {
    RaftPeer peer{raft::ServerId(server->server_id), server->node_id.text(), {}};
    const Result<net::Address> address = net::Address::parse(server->address);
    if (address.ok()) peer.address = *address;
    peers.push_back(std::move(peer));
  }
  return peers;
}

std::vector<RaftPeer> raft_peers_in(std::span<const raft::Entry> log) {
  StateMachine machine;
  for (const raft::Entry& entry : log) {
    if (entry.kind != raft::EntryKind::Command) continue;
    const Result<model::Command> command = model::decode_command(entry.payload);
    if (command.ok() && concerns_servers(command->kind)) (void)machine.apply(entry.index, entry.payload);
  }
  return raft_peers(machine.state());
}

net::Endpoint gossiped_rpc_address(const gossip::MemberEvent& event) {
  const gossip::MemberView& member = event.member;
  const bool gone = event.kind == gossip::MemberEventKind::Forgotten || member.state == gossip::MemberState::Left;
  if (gone || member.attributes.role != gossip::MemberRole::Server || member.attributes.rpc_port == 0 || !member.address.valid()) return {};
  return {gossip::from_peer(member.address).ip, member.attributes.rpc_port};
}

}  // namespace mesh::server
