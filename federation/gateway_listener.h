// The gateway's port, and the connections on it that are not authenticated yet.
#pragma once

#include <list>
#include <map>

#include "base/telemetry/metrics.h"
#include "federation/tunnel_header.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"

namespace mesh::federation {

// Above this, the address with the most pending connections loses its oldest.
inline constexpr std::size_t kGatewayPendingMax = 1024;

class GatewayListener {
 public:
  class Connection final : net::StreamObserver {
   public:
    using OnSecured = UniqueFunction<void(std::unique_ptr<net::TlsStream>)>;
    Connection(GatewayListener& listener, std::unique_ptr<net::Stream> stream);
    ~Connection() override;

    [[nodiscard]] bool is_signed(const TunnelHeader& header, ByteView key) const;

    // The handler calls exactly one of these, and does not use the connection afterwards.
    void reject(TunnelStatus status);
    [[nodiscard]] std::unique_ptr<net::Stream> release();  // the caller sends the status
    void secure(net::HandshakePool& pool, net::TlsServerOptions options, OnSecured on_secured);

   private:
    friend GatewayListener;
    void on_data(ByteView data) override;
    void on_end() override { close(); }
    void on_failed(const Error&) override { close(); }
    void drop(std::string_view reason);
    void close() { listener_.pending_.erase(position_); }

    GatewayListener& listener_;
    std::list<Connection>::iterator position_;
    std::unique_ptr<net::Stream> stream_;
    net::IpAddress source_;
    Bytes challenge_ = make_tunnel_challenge();
    Bytes received_;
    std::unique_ptr<net::TlsHandshake> handshake_;
    net::Timer timeout_;
  };
  using Handler = UniqueFunction<void(Connection&, const TunnelHeader&)>;

  GatewayListener(MetricRegistry& metrics, Handler handler);
  // Returns the bound address.
  [[nodiscard]] Result<net::Endpoint> listen(net::Loop& loop, const net::Endpoint& where);
  // Pending connections continue.
  void stop_accepting();
  [[nodiscard]] bool has_pending() const { return !pending_.empty(); }

 private:
  void on_accept(std::unique_ptr<net::Stream> stream);

  CounterFamily rejections_;
  Handler handler_;
  std::map<net::IpAddress, std::size_t> pending_by_source_;
  std::list<Connection> pending_;
  std::unique_ptr<net::StreamListener> socket_;
};

}  // namespace mesh::federation
