#include "federation/gateway_listener.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "federation/link.h"
#include "net/crypto/crypto.h"

namespace mesh::federation {
namespace {

// An IPv6 client typically controls a whole /64.
net::IpAddress gateway_source(const net::IpAddress& ip) {
  if (ip.is_v4()) return ip;
  auto bytes = ip.bytes();
  std::fill(bytes.begin() + 8, bytes.end(), std::uint8_t{0});
  return net::IpAddress::v6(bytes);
}

}  // namespace

GatewayListener::GatewayListener(MetricRegistry& metrics, Handler handler)
    : rejections_(register_gateway_metrics(metrics).rejections), handler_(std::move(handler)) {}

Result<net::Endpoint> GatewayListener::listen(net::Loop& loop, const net::Endpoint& where) {
  MESH_TRY(socket, net::StreamListener::listen(loop, where, {},
                                               [this](auto stream) { on_accept(std::move(stream)); }));
  socket_ = std::move(socket);
  return socket_->local();
}

void GatewayListener::stop_accepting() { socket_.reset(); }

void GatewayListener::on_accept(std::unique_ptr<net::Stream> stream) {
  const auto position = pending_.emplace(pending_.end(), *this, std::move(stream));
  position->position_ = position;
  if (pending_.size() <= kGatewayPendingMax) return;
  const auto busiest =
      std::ranges::max_element(pending_by_source_, {}, [](const auto& entry) { return entry.second; });
  const auto victim = busiest->second == 1
                          ? pending_.begin()
                          : std::ranges::find(pending_, busiest->first, &Connection::source_);
  victim->drop(tunnel_status_label(TunnelStatus::Overloaded));
}

GatewayListener::Connection::Connection(GatewayListener& listener, std::unique_ptr<net::Stream> stream)
    : listener_(listener),
      stream_(std::move(stream)),
      source_(gateway_source(stream_->remote().address().ip)),
      timeout_(stream_->loop(), [this] { drop("timeout"); }) {
  ++listener_.pending_by_source_[source_];
  timeout_.start_after(kLinkSetupTimeout);
  stream_->set_observer(this);
  stream_->write(challenge_);
  stream_->resume_reading();
}

GatewayListener::Connection::~Connection() {
  if (--listener_.pending_by_source_[source_] == 0) listener_.pending_by_source_.erase(source_);
}

void GatewayListener::Connection::on_data(ByteView data) {
  received_.append(data);
  const auto header = parse_tunnel_header(received_);
  if (!header.ok()) return reject(TunnelStatus::Malformed);
  if (!header->has_value()) return;
  stream_->pause_reading();
  stream_->set_observer(nullptr);
  listener_.handler_(*this, **header);
}

bool GatewayListener::Connection::is_signed(const TunnelHeader& header, ByteView key) const {
  return !key.empty() && net::equal_constant_time(header.mac, tunnel_mac(header, challenge_, key));
}

void GatewayListener::Connection::reject(TunnelStatus status) {
  stream_->write_owned(encode_tunnel_status(status));
  drop(tunnel_status_label(status));
}

void GatewayListener::Connection::drop(std::string_view reason) {
  listener_.rejections_.with({reason}).add();
  close();
}

std::unique_ptr<net::Stream> GatewayListener::Connection::release() {
  auto stream = std::move(stream_);
  close();
  return stream;
}

void GatewayListener::Connection::secure(net::HandshakePool& pool, net::TlsServerOptions options,
                                         OnSecured on_secured) {
  stream_->write_owned(encode_tunnel_status(TunnelStatus::Ok));
  timeout_.start_after(kLinkSetupTimeout);
  handshake_ = std::make_unique<net::TlsHandshake>(
      pool, std::move(stream_), std::move(options),
      [this, done = std::move(on_secured)](Result<std::unique_ptr<net::TlsStream>> secured) mutable {
        if (!secured.ok()) {
          LOG_DEBUG("rejected a link", {"from", source_.to_string()}, {"error", secured.error()});
          return drop("tls");
        }
        done(std::move(*secured));
        close();
      });
}

}  // namespace mesh::federation
