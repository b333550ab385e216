// Chooses where a container's queries for other domains go. `--dns 127.128.0.53` replaces a container's name
// servers, so the agent must forward to the ones that the container would otherwise have used.
//
// Those may include a resolver on this host, such as systemd-resolved, that queries the agent in turn.
// Its own queries are refused, which prevents a loop, unless another cgroup created its socket. Loop thread.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "agent/dns/forwarder.h"
#include "agent/dns/resolver_senders.h"

namespace mesh::dns {

struct ContainerNetwork {
  std::vector<net::Address> resolvers{};  // the engine's, which know the names of sibling containers
  bool isolated = false;                  // it has no route out, so it must not use the host's resolvers
  std::optional<net::IpAddress> socket_queue{};  // see ForwarderOptions

  friend bool operator==(const ContainerNetwork&, const ContainerNetwork&) = default;
};

class ContainerRecursion {
 public:
  ContainerRecursion(net::Loop& loop, std::uint64_t seed, MetricRegistry* metrics)
      : loop_(loop), rng_(seed), metrics_(metrics) {}

  void configure(const ForwarderOptions& options) { options_ = options; }

  // For queries from inside a container's namespace. Null if the host's rules apply.
  [[nodiscard]] std::shared_ptr<Forwarder> for_namespace(const ContainerNetwork& network);
  // For a query to the host's own 127.128.0.53, which is where those of a container on the host's network
  // arrive, and those that Podman's resolver relays. Null if the query must be refused.
  [[nodiscard]] std::shared_ptr<Forwarder> for_host_client(const net::Address& client, bool over_tcp);

 private:
  [[nodiscard]] std::shared_ptr<Forwarder> share(ForwarderOptions options);

  net::Loop& loop_;
  Rng rng_;
  MetricRegistry* metrics_;
  ForwarderOptions options_;
  ResolverSenders senders_;
  std::vector<std::weak_ptr<Forwarder>> forwarders_;
  std::shared_ptr<Forwarder> host_clients_;
};

}  // namespace mesh::dns
