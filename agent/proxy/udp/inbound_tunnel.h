// Connects a UdpDelivery to the stream from another agent, once its connection is authorized.
// Worker loop only.
#pragma once

#include "agent/proxy/udp/delivery.h"
#include "net/socket/byte_stream.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpReplyQueueBytesMax = std::size_t{1} << 20;

class InboundUdpTunnel final : net::StreamObserver, UdpDelivery::Observer {
 public:
  // Called once, and may destroy the tunnel.
  using OnEnd = UniqueFunction<void(EndReport)>;

  InboundUdpTunnel(UdpContext& context, const LocalInstance& instance, UdpDelivery::Options options,
                   std::unique_ptr<net::ByteStream> stream, OnEnd done);
  ~InboundUdpTunnel() override;

  // `early` followed the preface.
  void start(ByteView early, std::shared_ptr<net::StreamShare> share);
  // Replies are returned until `latest`. A later call can only shorten that.
  void wind_down(MonoTime latest);

 private:
  void on_data(ByteView data) override;
  void on_end() override { delivery_.close(); }
  void on_write_closed() override { end({}); }
  void on_failed(const Error& error) override;

  void on_frames(ByteView frames) override { stream_->write(frames); }
  [[nodiscard]] bool is_congested() const override { return stream_->above_high_mark(); }
  void on_caught_up() override { stream_->resume_reading(); }
  void on_closed() override;

  void end(EndReport report) { std::exchange(on_end_, nullptr)(std::move(report)); }

  std::unique_ptr<net::ByteStream> stream_;
  UdpDelivery delivery_;
  OnEnd on_end_;
  net::Timer deadline_;
  bool is_closed_ = false;
};

}  // namespace mesh::proxy
