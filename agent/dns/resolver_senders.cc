#include "agent/dns/resolver_senders.h"

#include <sys/socket.h>

#include <utility>

#include "net/host/own_address.h"
#include "net/host/resolv_conf.h"
#include "net/mesh_range.h"
#include "net/socket/sockets.h"

namespace mesh::dns {

ResolverSenders::Sender ResolverSenders::identify(std::span<const net::Address> resolvers,
                                                  const net::Address& client, bool over_tcp) {
  Sender verdict = Sender::Other;
  for (const net::Address& resolver : resolvers) {
    if (!net::is_own_address(resolver.ip)) continue;
    if (!sockets_) open();
    if (!sockets_) return Sender::MaybeResolver;
    const net::SocketOwner::Ends ends{client, {net::kMeshDnsAddress, net::kDnsPort}};
    const auto sender = over_tcp ? sockets_->client_of(ends) : sockets_->sender_of(ends);
    if (!sender.ok()) return Sender::MaybeResolver;
    const auto server = sockets_->sender_of({resolver, {resolver.ip, 1}});
    if (!server.ok() && server.error().code != Code::NotFound) return Sender::MaybeResolver;
    if (!server.ok() || server->cgroup_id != sender->cgroup_id) continue;
    const bool separate = sender->cgroup_id != own_cgroup_;
    const bool unprivileged = sender->uid != 0U;
    if (separate && unprivileged) return Sender::Resolver;
    if (separate || unprivileged) return Sender::MaybeResolver;
    verdict = Sender::ProbablyOther;
  }
  return verdict;
}

void ResolverSenders::open() {
  auto opened = net::SocketOwner::open();
  const auto probe = net::bind_socket({net::IpAddress::loopback(), 0}, {.type = SOCK_DGRAM});
  if (!opened.ok() || !probe.ok()) return;
  const net::Address own = net::local_endpoint(probe->get()).address();
  if (const auto facts = opened->sender_of({own, {own.ip, 1}}); facts.ok()) own_cgroup_ = facts->cgroup_id;
  sockets_ = std::move(*opened);
}

}  // namespace mesh::dns
