#include "agent/proxy/udp/udp_handover.h"

#include <unistd.h>

#include <map>
#include <utility>

#include "agent/proxy/udp/ports.h"
#include "net/host/port_owner.h"

namespace mesh::proxy {

MESH_MESSAGE_TABLE(HandedUdpFlow, MESH_HANDED_UDP_FLOW_FIELDS)

void UdpHandover::on_snapshot() {
  if (std::exchange(has_snapshot_, true)) return;
  if (waiting_.empty() && context_.ports.is_awaited()) return timeout_.start_after(kUdpHandoverWaitMax);
  if (waiting_.empty()) return receive({});
  for (HandedUdp& handed : std::exchange(waiting_, {})) receive(std::move(handed));
}

void UdpHandover::receive(HandedUdp handed) {
  if (!has_snapshot_) return waiting_.push_back(std::move(handed));
  timeout_.stop();
  if (handed.is_withheld) reserve_withheld_ports();
  context_.ports.restore(std::move(handed.sockets), context_.worker.loop().now());
  context_.ports.set_awaited(false);
  if (context_.ports.has_parked()) context_.sweep_soon();
  if (router_ == nullptr) return;
  router_->adopt(handed.flows);
  router_->start();
}

HandedUdp UdpHandover::take() {
  context_.before_handover();
  HandedUdp handed{.sockets = context_.ports.hand_over()};
  if (router_ != nullptr && !std::exchange(has_given_flows_, true)) handed.flows = router_->routed_flows();
  return handed;
}

// The predecessor's flows are this user's sockets that are connected to the port of an instance.
void UdpHandover::reserve_withheld_ports() {
  std::map<std::uint16_t, std::string> services;
  for (const auto& [id, instance] : *context_.worker.snapshot()->instances)
    for (const auto& [name, address] : instance.udp) services.emplace(address.port, instance.service);
  if (services.empty()) return;
  std::vector<UdpPortRecord> records;
  for (const auto& [local, remote] : net::connected_udp_sockets(geteuid()))
    if (const auto found = services.find(remote.port); found != services.end())
      records.push_back({.local = local, .target = remote, .service = found->second});
  context_.ports.reserve(records, context_.worker.loop().now());
}

}  // namespace mesh::proxy
