#include "agent/dns/container_recursion.h"

#include <algorithm>

namespace mesh::dns {

std::shared_ptr<Forwarder> ContainerRecursion::for_namespace(const ContainerNetwork& network) {
  ForwarderOptions options = options_;
  if (!options.recursors.empty() && network.resolvers.empty()) return nullptr;
  if (options.recursors.empty() && !network.isolated) options.recursors = options.host_resolvers;
  if (!network.resolvers.empty()) {
    options.recursors.insert(options.recursors.begin(), network.resolvers.begin(), network.resolvers.end());
    options.partial_recursors = network.resolvers.size();
    options.socket_queue = network.socket_queue;
    options.strategy = model::RecursorStrategy::Sequential;
  }
  return options.recursors.empty() ? nullptr : share(std::move(options));
}

std::shared_ptr<Forwarder> ContainerRecursion::for_host_client(const net::Address& client, bool over_tcp) {
  if (options_.host_resolvers.empty()) return nullptr;
  if (senders_.identify(options_.host_resolvers, client, over_tcp) != ResolverSenders::Sender::Other)
    return nullptr;
  host_clients_ = for_namespace({});
  return host_clients_;
}

// Without the agent, these clients would have no cache either. Podman's resolver gives a sibling's address a
// TTL of a day, although it changes at every restart.
std::shared_ptr<Forwarder> ContainerRecursion::share(ForwarderOptions options) {
  options.cache = false;
  options.host_resolvers.clear();
  options.recursors.resize(std::min(options.recursors.size(), kRecursorsMax));
  std::erase_if(forwarders_, [](const auto& forwarder) { return forwarder.expired(); });
  for (const auto& each : forwarders_)
    if (auto forwarder = each.lock(); forwarder->options() == options) return forwarder;
  auto forwarder = std::make_shared<Forwarder>(loop_, std::move(options), rng_.next(), metrics_);
  forwarders_.push_back(forwarder);
  return forwarder;
}

}  // namespace mesh::dns
