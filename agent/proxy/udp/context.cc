#include "agent/proxy/udp/context.h"

#include "agent/proxy/udp/ports.h"

namespace mesh::proxy {
namespace {

constexpr Duration kUdpSweepInterval = seconds(1);

}  // namespace

UdpContext::UdpContext(WorkerContext& context)
    : worker(context),
      ports(context.udp_ports()),
      meters(context),
      sockets(context.loop(),
              {.per_caller = kUdpSocketsPerCallerMax,
               .total = ports.sockets_max(),
               .guaranteed = kUdpSocketsGuaranteed},
              context.udp_sockets(), context.metrics().families().udp_flows.with({"inbound"})),
      sweep_timer_(context.loop(), [this] { sweep(); }) {}

void UdpContext::sweep_soon() {
  if (sweep_timer_.deadline() == kNever) sweep_timer_.start_after(kUdpSweepInterval);
}

// These are no failed calls: an application may send to a client that has left for as long as it likes.
void UdpContext::sweep() {
  for (UdpPorts::Discarded& late : ports.sweep(worker.loop().now())) {
    meters
        .of({Direction::Inbound, CallerName::parse(std::move(late.source)),
             ServiceName::parse(std::move(late.service))})
        ->count_drops(model::ReasonCode::ResetBySource, late.count);
  }
  if (ports.has_parked()) sweep_timer_.start_after(kUdpSweepInterval);
}

}  // namespace mesh::proxy
