#include "agent/proxy_config/direct_ports.h"

#include "agent/doctor/facts.h"
#include "agent/proxy_config/proxy_feed.h"

namespace mesh::agent {

DirectPorts::DirectPorts(net::Loop& loop, const proxy::Proxy& proxy,
                         UniqueFunction<void(ListenerStates)> on_change)
    : mesh_ip_(proxy.inbound_address().address().ip), on_change_(std::move(on_change)) {
  proxy.watch_direct_listeners(loop.ref(), callbacks_.bind([this](proxy::DirectListenerStates now) {
    states_ = std::move(now);
    if (on_change_) on_change_(ListenerStates(states_.begin(), states_.end()));
  }));
}

void DirectPorts::contribute(ProxyFeedInput& input, proxy::SourcedParts&) const { input.mesh_ip = mesh_ip_; }

void DirectPorts::add_facts(DoctorFacts& facts) const {
  for (PortFact& port : facts.ports)
    if (const auto found = states_.find(port.instance); found != states_.end()) port.failure = found->second;
}

}  // namespace mesh::agent
