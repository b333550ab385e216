#include "net/http1/clients.h"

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
  return facts.ok() && facts->uid ? fmt::format("uid {}", *facts->uid) : "unknown programs of this host";
}

HttpClients::Client& HttpClients::enter(const HttpPeer& peer) {
  Client& client = *clients_.try_emplace(name_of(peer)).first;
  ++client.second.connections;
  ++total_.connections;
  return client;
}

void HttpClients::leave(Client& client) {
  --total_.connections;
  --client.second.connections;
  forget_if_idle(client);
}

void HttpClients::forget_if_idle(const Client& client) {
  if (client.second.connections == 0 && client.second.bytes == 0) clients_.erase(clients_.find(client.first));
}

void HttpClients::hold(Client& client, std::size_t before, std::size_t now) {
  client.second.bytes = client.second.bytes - before + now;
  total_.bytes = total_.bytes - before + now;
}

std::shared_ptr<void> HttpClients::keep(Client& client, std::size_t bytes) {
  if (bytes == 0) return nullptr;
  hold(client, 0, bytes);
  return {nullptr, [this, &client, bytes, alive = std::weak_ptr(alive_)](void*) {
            if (alive.expired()) return;
            hold(client, bytes, 0);
            forget_if_idle(client);
          }};
}

void HttpClients::spend(Client& client, Duration time) {
  Share& share = client.second;
  if (std::exchange(share.turn, loop_.turn()) != loop_.turn()) share.spent = {};
  share.spent += time;
}

bool HttpClients::has_time(const Client& client) const { return client.second.turn != loop_.turn() || client.second.spent < kClientTurnTime; }

void HttpClients::await_turn(const Client& client, Duration cost, UniqueFunction<bool()> go_on) {
  if (queued_.empty()) next_turn_.start_at(loop_.now());
  queued_[client.first].push({cost, std::move(go_on)});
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
  const auto beyond = [](std::size_t count, std::size_t max) { return count > max ? count - max : 0; };
  const std::size_t held = client.second.connections - client.second.ending;
  // Before the last one came, it had no fewer than were free.
  return std::max(beyond(held, limits_.connections_per_client_max), beyond(total_.connections + held, limits_.connections_max + 1));
}

}  // namespace mesh::net
