#include "federation/tunnel_set.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"

namespace mesh::federation {

void reject_tunnel(net::Http2Stream& stream, std::string_view status) {
  const net::Http2Header headers[] = {{":status", status}};
  stream.respond(headers, true);
}

// close() and enforce_buffer_limit() may destroy the tunnel, so they come last in each callback.
class TunnelSet::Tunnel final : net::Http2StreamObserver {
 public:
  Tunnel(TunnelSet& set, Tunnels::iterator position)
      : set_(set), position_(position), window_(set.windows_, set.loop_.now()) {}

  ~Tunnel() override {
    set_.buffered_bytes_ -= buffered_;
    if (socket_ == nullptr || is_finished()) return;
    socket_->reset();
    stream_->reset(net::Http2Error::Cancel);
  }

  void open(std::unique_ptr<net::Stream> socket, net::Http2Session& link, std::string_view authority) {
    const net::Http2Header headers[] = {{":method", "CONNECT"}, {":authority", authority}};
    stream_ = link.request(headers, *this, false);
    attach(std::move(socket));
  }

  void accept(std::unique_ptr<net::Http2Stream> stream, std::string node, const net::Address& to) {
    node_id_ = std::move(node);
    const net::ConnectOptions options{.deadline = set_.loop_.now() + kTunnelConnectTimeout};
    connect_.emplace(set_.loop_, to, options, await_socket(std::move(stream)));
  }

  void accept(std::unique_ptr<net::Http2Stream> stream, GatewayDial::Target servers) {
    dial_ = std::make_unique<GatewayDial>(set_.loop_, std::move(servers),
                                          set_.loop_.now() + kTunnelConnectTimeout,
                                          await_socket(std::move(stream)));
  }

  [[nodiscard]] const std::string& node_id() const { return node_id_; }
  [[nodiscard]] std::size_t buffered() const { return buffered_; }
  [[nodiscard]] bool is_broken() const {
    return socket_ != nullptr && !socket_->reading() && net::is_broken(socket_->descriptor());
  }

 private:
  struct SocketEvents final : net::StreamObserver {
    explicit SocketEvents(Tunnel& owner) : tunnel(owner) {}
    void on_data(ByteView data) override { tunnel.send(data); }
    void on_end() override { tunnel.stream_->end(); }
    void on_sent() override { tunnel.account(); }
    void on_write_closed() override { tunnel.close_if_finished(); }
    void on_failed(const Error&) override { tunnel.on_socket_failed(); }
    Tunnel& tunnel;
  };

  GatewayDial::OnDone await_socket(std::unique_ptr<net::Http2Stream> stream) {
    stream_ = std::move(stream);
    stream_->set_observer(this);
    return [this](Result<std::unique_ptr<net::Stream>> connected) {
      if (!connected.ok()) {
        LOG_DEBUG("cannot connect a peer's tunnel", {"error", connected.error()});
        set_.metrics_.unreachable.add();
        reject_tunnel(*stream_, "502");
        return close();
      }
      const net::Http2Header headers[] = {{":status", "200"}};
      stream_->respond(headers, false);
      attach(std::move(*connected));
    };
  }

  void attach(std::unique_ptr<net::Stream> socket) {
    set_.metrics_.opened.add();
    socket_ = std::move(socket);
    socket_->set_observer(&socket_events_);
    socket_->set_options({.write_stall_max = hours(365 * 24)});  // timeouts are up to the two ends
    net::limit_tcp(socket_->descriptor(), socket_->remote(), {});
    socket_->resume_reading();
    socket_->write_owned(std::exchange(early_, {}));
    if (remote_ended_) socket_->shutdown_write();
    account();
  }

  void send(ByteView data) {
    if (stream_->send_copy(data)) return;
    socket_->pause_reading();
    blocked_ = true;
    account();
    set_.enforce_buffer_limit();
  }

  void on_writable() override {
    blocked_ = false;
    socket_->resume_reading();
    account();
  }

  void on_headers(net::Http2Headers headers, Headers kind) override {
    if (kind != Headers::Head || headers.get(":status") != "200") close();
  }

  void on_data(ByteView data) override {
    window_.on_received(data.size());
    if (socket_ == nullptr)
      early_.append(data);
    else
      socket_->write(data);
    account();
    set_.enforce_buffer_limit();
  }

  void on_end() override {
    remote_ended_ = true;
    if (socket_ != nullptr) socket_->shutdown_write();
  }

  void on_both_ended() override {
    both_ended_ = true;
    close_if_finished();
  }

  void on_reset(net::Http2Error, const Error&) override { close(); }

  // The last bytes before a reset often explain it, such as a TLS alert, and RST_STREAM would overtake them.
  void on_socket_failed() {
    if (stream_->queued_bytes() == 0) return close();
    linger_ = std::make_unique<net::Timer>(set_.loop_, [this] { close(); });
    linger_->start_after(milliseconds(100));
  }

  void account() {
    const std::size_t undelivered = socket_ == nullptr ? early_.size() : socket_->blocked_bytes();
    stream_->grant(window_.take_credit(undelivered, set_.loop_.turn_began()));
    set_.buffered_bytes_ -= buffered_;
    buffered_ = undelivered + (blocked_ ? stream_->queued_bytes() : 0);
    set_.buffered_bytes_ += buffered_;
  }

  [[nodiscard]] bool is_finished() const { return both_ended_ && socket_->queued_bytes() == 0; }
  void close_if_finished() {
    if (is_finished()) close();
  }
  void close() { set_.tunnels_.erase(position_); }

  TunnelSet& set_;
  Tunnels::iterator position_;
  ReceiveWindow window_;
  SocketEvents socket_events_{*this};
  std::string node_id_;
  std::unique_ptr<net::Http2Stream> stream_;
  std::unique_ptr<net::Stream> socket_;  // null while connecting
  std::optional<net::StreamConnect> connect_;
  std::unique_ptr<GatewayDial> dial_;
  std::unique_ptr<net::Timer> linger_;
  Bytes early_;  // received while connecting
  std::size_t buffered_ = 0;
  bool blocked_ = false;  // the link takes no more of this stream
  bool remote_ended_ = false;
  bool both_ended_ = false;
};

TunnelSet::TunnelSet(net::Loop& loop, const PeerLinkMetrics& metrics, std::size_t buffer_bytes_max)
    : loop_(loop),
      metrics_(metrics),
      buffer_bytes_max_(buffer_bytes_max),
      windows_(buffer_bytes_max / 2, buffered_bytes_) {}

TunnelSet::~TunnelSet() = default;

TunnelSet::Tunnel& TunnelSet::add() {
  const auto position = tunnels_.emplace(tunnels_.end());
  *position = std::make_unique<Tunnel>(*this, position);
  return **position;
}

void TunnelSet::open(std::unique_ptr<net::Stream> socket, net::Http2Session& link,
                     std::string_view authority) {
  add().open(std::move(socket), link, authority);
}

void TunnelSet::accept_to_node(std::unique_ptr<net::Http2Stream> stream, std::string node_id,
                               const net::Address& to) {
  add().accept(std::move(stream), std::move(node_id), to);
}

void TunnelSet::accept_to_server(std::unique_ptr<net::Http2Stream> stream, GatewayDial::Target servers) {
  add().accept(std::move(stream), std::move(servers));
}

void TunnelSet::reset_to_nodes(const std::function<bool(const std::string&)>& matches) {
  metrics_.denied.add(tunnels_.remove_if(
      [&](const auto& tunnel) { return !tunnel->node_id().empty() && matches(tunnel->node_id()); }));
}

void TunnelSet::reset_broken() {
  tunnels_.remove_if([](const auto& tunnel) { return tunnel->is_broken(); });
}

void TunnelSet::enforce_buffer_limit() {
  while (buffered_bytes_ > buffer_bytes_max_) {
    LOG_WARN("a peer's tunnel buffers are full; resetting the tunnel with the largest backlog",
             {"limit", buffer_bytes_max_});
    metrics_.overloaded.add();
    tunnels_.erase(std::ranges::max_element(tunnels_, {}, &Tunnel::buffered));
  }
}

}  // namespace mesh::federation
