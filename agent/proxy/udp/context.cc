#include "agent/proxy/udp/context.h"

#include <utility>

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

void UdpContext::sweep() {
  count_late(ports.sweep(worker.loop().now()));
  if (ports.has_parked()) sweep_timer_.start_after(kUdpSweepInterval);
}

// Every worker does this, because any of them may be the first to resume a flow. A port whose record
// has lost its names may belong to a denied caller.
void UdpContext::before_snapshot(const ProxySnapshot& next) {
  if (!std::exchange(has_policy_, true)) return;
  const ProxySnapshot& current = *worker.snapshot();
  if (next.rules == current.rules && next.authorizers == current.authorizers) return;
  const auto may_be_denied = [this](const UdpPortRecord& record) {
    return record.source.empty() || is_denied(record);
  };
  count_late(ports.discard_if(may_be_denied, worker.loop().now()));
}

void UdpContext::before_handover() {
  count_late(ports.discard_if([this](const UdpPortRecord& record) { return is_denied(record); },
                              worker.loop().now()));
}

bool UdpContext::is_denied(const UdpPortRecord& record) const {
  if (record.source.empty()) return false;
  const CallerName source = CallerName::parse(record.source);
  const ServiceName service = ServiceName::parse(record.service);
  const Admission& admission = worker.admission();
  return admission.recheck_export(source, service).has_value() ||
         !admission.authorize(source, service).allowed;
}

// These are no failed calls: an application may send to a client that has left for as long as it likes.
void UdpContext::count_late(std::vector<UdpPorts::Discarded> discarded) {
  for (UdpPorts::Discarded& late : discarded) {
    meters
        .of({Direction::Inbound, CallerName::parse(std::move(late.source)),
             ServiceName::parse(std::move(late.service))})
        ->count_drops(model::ReasonCode::ResetBySource, late.count);
  }
}

}  // namespace mesh::proxy
