#include "server/membership/expired_servers.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr Duration kWitnessInterval = milliseconds(500);
constexpr Duration kWitnessIdleInterval = seconds(10);
constexpr Duration kWitnessTimeout = seconds(5);
constexpr DecodeLimits kWitnessLimits{.size_max = kWitnessBytesMax, .memory_max = 16 * kWitnessBytesMax};

}  // namespace

bool has_enough_witnesses(const raft::Configuration& configuration, raft::ServerId server,
                          const std::set<raft::ServerId>& witnesses) {
  std::size_t others = 0;
  std::size_t agreeing = 0;
  for (const raft::ServerId voter : configuration.voters) {
    if (voter == server) continue;
    ++others;
    agreeing += witnesses.count(voter);
  }
  return configuration.contains(server) && agreeing >= std::min(others, configuration.voters.size() / 2 + 1);
}

ExpiredServers::ExpiredServers(ServiceParts parts, model::ClusterName cluster, MakeDialer make_dialer,
                               Rng rng)
    : parts_(std::move(parts)),
      cluster_(std::move(cluster)),
      make_dialer_(std::move(make_dialer)),
      rng_(rng),
      timer_(parts_.loop, [this] { on_timer(); }) {}

void ExpiredServers::serve(RpcService& rpc) {
  rpc.add<WitnessMessage>({kWitnessPath, Wish::Join, retry_safe, rpc.any_server(), kWitnessLimits}, this,
                          &ExpiredServers::respond);
}

// An unknown node passes, because a witness that missed a server's arrival must not block the others.
Result<WitnessMessage> ExpiredServers::respond(const Request<WitnessMessage>& request) const {
  if (parts_.state().catalog().cluster() == nullptr || parts_.host.core().state_lost())
    return error(Code::Unavailable, "this server has no state yet");
  WitnessMessage response = request.message;
  std::erase_if(response.node_ids, [this](const std::string& id) { return is_removed(parts_.state(), id); });
  return response;
}

void ExpiredServers::on_role() {
  // An ordinary election must not cause handshakes, which would prolong it on an overloaded host.
  const Duration delay = wall_now() < own_expiry_ ? kWitnessIdleInterval : kWitnessInterval;
  if (make_dialer_) timer_.start_at(std::min(timer_.deadline(), parts_.loop.now() + delay));
}

void ExpiredServers::on_timer() {
  const raft::Core& core = parts_.host.core();
  const auto has_left = [&](const auto& entry) { return !core.configuration().contains(entry.first); };
  std::erase_if(links_, has_left);
  std::erase_if(valid_until_, has_left);
  std::erase_if(responses_, [this](const auto& entry) { return entry.second.until < parts_.loop.now(); });

  // In a working cluster, a returning server renews through the Join call instead.
  const bool working = core.leader() != raft::kNoServer && wall_now() < own_expiry_;
  timer_.start_after(working ? kWitnessIdleInterval : kWitnessInterval);
  if (working) return links_.clear();

  const auto servers = parts_.state().catalog().servers();
  WitnessMessage request;
  for (const model::Server* server : servers) request.node_ids.push_back(server->node_id.text());
  responses_[core.self()] = {request.node_ids, parts_.loop.now() + kWitnessResponseLife};
  for (const model::Server* server : servers) {
    const raft::ServerId id(server->server_id);
    if (id != core.self() && core.configuration().is_voter(id)) ask(*server, request);
  }
}

void ExpiredServers::ask(const model::Server& witness, const WitnessMessage& request) {
  const raft::ServerId id(witness.server_id);
  const std::vector<net::Endpoint> addresses = parts_.transport.endpoints_of(id);
  if (addresses.empty()) return;
  Link& link = links_[id];
  if (link.channel == nullptr) {
    link.dialer = make_dialer_(witness.node_id.text());
    link.channel = std::make_unique<net::RpcRedialChannel>(parts_.loop, *link.dialer, rng_.fork(),
                                                           net::RpcRedialOptions{.pause_max = seconds(1)});
  }
  link.channel->set_endpoints(addresses);
  if (std::exchange(link.pending, true)) return;
  const auto on_reply = [this, id](const Result<Bytes>& reply) {
    links_[id].pending = false;
    if (!reply.ok()) return;
    if (auto response = decode<WitnessMessage>(*reply, kWitnessLimits); response.ok())
      responses_[id] = {std::move(response->node_ids), parts_.loop.now() + kWitnessResponseLife};
  };
  link.call =
      link.channel->call({kWitnessPath}, encode(request), parts_.loop.now() + kWitnessTimeout, on_reply);
}

void ExpiredServers::on_connected(const net::RpcPeer& peer, const net::CertificateInfo& certificate) {
  if (peer.kind != net::RpcPeer::Kind::Server) return;
  const model::Server* server = parts_.state().catalog().server_on(model::NodeId(peer.id));
  const model::Member* member = parts_.state().member(peer.id);
  if (server == nullptr || member == nullptr || member->key_hash != certificate.key_hash) return;
  if (wall_now() <= certificate.not_after)
    valid_until_[raft::ServerId(server->server_id)] = certificate.not_after;
  else
    LOG_WARN("accepted a server's expired certificate until it is renewed", {"server", server->name});
}

bool ExpiredServers::is_confirmed(const model::Server& server) const {
  const raft::ServerId id(server.server_id);
  if (id == parts_.host.core().self()) return false;
  const auto valid = valid_until_.find(id);
  if (valid != valid_until_.end() && wall_now() <= valid->second) return false;
  std::set<raft::ServerId> witnesses;
  for (const auto& [witness, response] : responses_)
    if (std::ranges::count(response.node_ids, server.node_id.text()) != 0) witnesses.insert(witness);
  return has_enough_witnesses(parts_.host.core().configuration(), id, witnesses);
}

net::TlsKeyPin ExpiredServers::accepted() const {
  if (responses_.empty()) return nullptr;
  std::set<std::pair<std::string, Bytes>> keys;
  for (const model::Server* server : parts_.state().catalog().servers()) {
    const model::Member* member = parts_.state().member(server->node_id);
    if (member != nullptr && !member->revoked_at && is_confirmed(*server))
      keys.emplace(server->node_id.text(), member->key_hash);
  }
  if (keys.empty()) return nullptr;
  return [cluster = cluster_, pinned = std::move(keys)](const net::CertificateInfo& leaf) {
    const Result<net::RpcPeer> peer = peer_of(cluster, &leaf);
    return peer.ok() && peer->kind == net::RpcPeer::Kind::Server &&
           pinned.contains({peer->id, leaf.key_hash});
  };
}

MESH_MESSAGE_TABLE(WitnessMessage, MESH_WITNESS_MESSAGE_FIELDS)

}  // namespace mesh::server
