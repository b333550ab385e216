// Supplies the default address of direct ports, and passes on whether the proxy could open them. Agent loop.
#pragma once

#include "agent/checks/sidecar_health.h"
#include "agent/proxy/proxy.h"
#include "agent/service.h"
#include "net/loop/callback_scope.h"

namespace mesh::agent {

class DirectPorts final : public SnapshotSource {
 public:
  DirectPorts(net::Loop& loop, const proxy::Proxy& proxy, UniqueFunction<void(ListenerStates)> on_change);

  void contribute(ProxyFeedInput& input, proxy::SourcedParts&) const override;
  // Completes the facts about ports that have already been added.
  void add_facts(DoctorFacts& facts) const override;

 private:
  net::IpAddress mesh_ip_;
  UniqueFunction<void(ListenerStates)> on_change_;
  proxy::DirectListenerStates states_;
  net::CallbackScope callbacks_;
};

}  // namespace mesh::agent
