#include "net/http/clients.h"

#include <fmt/core.h>

#include <algorithm>

#include "net/ip_network.h"
#include "net/loop/loop.h"

namespace mesh::net {

std::string HttpClients::name_of(const HttpPeer& peer) {
  if (peer.credentials) return fmt::format("uid {} by socket", peer.credentials->uid);
  if (peer.remote.is_unix()) return "a unix socket";
  const IpAddress& ip = peer.remote.address().ip;
  if (!ip.is_loopback()) return host_network(ip);
  // A local program may come from any of 2^24 loopback addresses, but not as another user.
  if (!owner_) {
    auto opened = SocketOwner::open();
    if (opened.ok()) owner_ = std::move(opened).value();
  }
  const auto facts = owner_ ? owner_->client_of({peer.remote.address(), peer.local.address()}) : Result<SocketFacts>(SocketFacts{});
  return facts.ok() && facts->uid ? fmt::format("uid {}", *facts->uid) : "unknown local processes";
}

std::shared_ptr<HttpClients::Client> HttpClients::find(const HttpPeer& peer) {
  const std::string name = name_of(peer);
  return clients_.find_or_create(name, name, FairShare(slots_), FairShare(bytes_));
}

void HttpClients::spend(Client& client, Duration time) {
  if (std::exchange(client.turn, loop_.turn()) != loop_.turn()) client.spent = {};
  client.spent += time;
}

bool HttpClients::has_time(const Client& client) const { return client.turn != loop_.turn() || client.spent < kClientTurnTime; }

void HttpClients::await_turn(const Client& client, Duration cost, UniqueFunction<bool()> go_on) {
  if (queued_.empty()) next_turn_.start_at(loop_.now());
  queued_[client.name].push({cost, std::move(go_on)});
}

void HttpClients::resume_some() {
  for (auto& [name, queue] : queued_) {
    MonoTime until = loop_.now() + kClientTurnTime / std::ssize(queued_);
    do {
      if (queue.front().go_on()) until -= queue.front().cost;
      queue.pop();
    } while (!queue.empty() && loop_.now() < until);
  }
  std::erase_if(queued_, [](const auto& one) { return one.second.empty(); });
  if (!queued_.empty()) next_turn_.start_at(loop_.now());
}

std::size_t HttpClients::excess(const Client& client) const {
  if (limits_.connections_per_client_max == 0) return 0;
  const std::size_t held = client.slots.held();
  return std::max(held - std::min(held, limits_.connections_per_client_max), client.slots.excess());
}

}  // namespace mesh::net
