#include "agent/proxy/udp/inbound_tunnel.h"

namespace mesh::proxy {

using model::ReasonCode;

InboundUdpTunnel::InboundUdpTunnel(UdpContext& context, const LocalInstance& instance,
                                   UdpDelivery::Options options, std::unique_ptr<net::ByteStream> stream,
                                   OnEnd done)
    : stream_(std::move(stream)),
      delivery_(context, instance, std::move(options), *this),
      on_end_(std::move(done)),
      deadline_(context.worker.loop(), [this] { end({ReasonCode::Draining, {}, {}}); }) {}

InboundUdpTunnel::~InboundUdpTunnel() {
  delivery_.abandon({ReasonCode::ResetBySource, "the tunnel closed before they were delivered", {}});
}

void InboundUdpTunnel::start(ByteView early, std::shared_ptr<net::StreamShare> share) {
  stream_->set_options({.high_mark_bytes = kUdpReplyQueueBytesMax,
                        .queue_bytes_max = 4 * kUdpReplyQueueBytesMax,
                        .share = std::move(share)});
  stream_->set_observer(this);
  stream_->resume_reading();
  if (!early.empty()) on_data(early);
}

void InboundUdpTunnel::wind_down(MonoTime latest) {
  if (deadline_.deadline() <= latest + kUdpClosingTimeMax) return;
  deadline_.start_at(latest + kUdpClosingTimeMax);
  if (!is_closed_) delivery_.go_away(latest);
}

void InboundUdpTunnel::on_data(ByteView data) {
  if (!delivery_.write(data)) stream_->pause_reading();
}

void InboundUdpTunnel::on_failed(const Error& error) {
  end({stream_->host_lost() ? ReasonCode::HostLost : ReasonCode::ResetBySource, error.message, {}});
}

void InboundUdpTunnel::on_closed() {
  is_closed_ = true;
  stream_->shutdown_write();
  if (stream_->queued_bytes() == 0) end({});
}

}  // namespace mesh::proxy
