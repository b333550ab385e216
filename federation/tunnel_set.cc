#include "federation/tunnel_set.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "net/tls/client_hello.h"

namespace mesh::federation {

void reject_tunnel(net::Http2Stream& stream, std::string_view status) {
  const net::Http2Header headers[] = {{":status", status}};
  stream.respond(headers, true);
}

// close() and enforce_buffer_limit() may destroy the tunnel, so they come last in each callback.
class TunnelSet::Tunnel final : net::Http2StreamObserver {
 public:
  Tunnel(TunnelSet& set, Tunnels::iterator position) : set_(set), position_(position) {}

  ~Tunnel() override {
    set_.buffered_bytes_ -= buffered_;
    if (socket_ == nullptr || is_finished()) return;
    socket_->reset();
    stream_->reset(failed_ == Side::Local ? net::Http2Error::Connect : net::Http2Error::Cancel);
  }

  void open(std::unique_ptr<net::Stream> socket, net::Http2Session& link, std::string_view authority,
            Admit admit) {
    admit_ = std::move(admit);
    authority_ = authority;
    const net::Http2Header headers[] = {{":method", "CONNECT"}, {":authority", authority}};
    stream_ = link.request(headers, *this, false);
    // The peer's gateway keeps trying for much longer, but a probe needs a cause by now.
    timer_.emplace(set_.loop_, [this] { report_unanswered(); }).start_after(kTunnelConnectTimeout);
    attach(std::move(socket));
  }

  // Connects only after the ClientHello has been admitted.
  void accept(std::unique_ptr<net::Http2Stream> stream, std::string node, const net::Address& to,
              Admit admit) {
    stream_ = std::move(stream);
    stream_->set_observer(this);
    node_id_ = std::move(node);
    node_address_ = to;
    admit_ = std::move(admit);
    timer_.emplace(set_.loop_, [this] { deny(); }).start_after(net::silence_timeout());
  }

  void accept(std::unique_ptr<net::Http2Stream> stream, GatewayDial::Target servers) {
    stream_ = std::move(stream);
    stream_->set_observer(this);
    dial_ = std::make_unique<GatewayDial>(set_.loop_, std::move(servers),
                                          set_.loop_.now() + kTunnelConnectTimeout, on_connected());
  }

  [[nodiscard]] const std::string& node_id() const { return node_id_; }
  [[nodiscard]] std::size_t buffered() const { return buffered_; }

  // Uses the timer because the caller is iterating over the tunnels.
  void check_socket() {
    if (socket_ != nullptr && !socket_->reading() && net::is_broken(socket_->descriptor()))
      timer_.emplace(set_.loop_, [this] { on_socket_failed(); }).start_after({});
  }

 private:
  enum class Side : std::uint8_t { None, Local, Remote };

  struct SocketEvents final : net::StreamObserver {
    explicit SocketEvents(Tunnel& owner) : tunnel(owner) {}
    void on_data(ByteView data) override { tunnel.send(data); }
    void on_end() override {
      tunnel.local_ended_ = true;
      tunnel.stream_->end();
    }
    void on_sent() override { tunnel.account(); }
    void on_write_closed() override { tunnel.close_if_finished(); }
    void on_failed(const Error&) override { tunnel.on_socket_failed(); }
    Tunnel& tunnel;
  };

  // Returns false if the tunnel is denied. Clears `admit_` once the ClientHello in `early_` is complete.
  [[nodiscard]] bool read_hello() {
    if (early_.size() < hello_bytes_) return true;
    const auto hello = net::read_client_hello(early_);
    if (!hello.ok()) return false;
    hello_bytes_ = hello->wanted;
    if (hello_bytes_ != 0) return true;
    const auto limits = std::exchange(admit_, nullptr)(hello->server_name);
    limits_ = limits.value_or(limits_);
    return limits.has_value();
  }

  void report_unanswered() {
    if (!accepted_) set_.record_rejection(authority_, "502");
  }

  void deny() {
    set_.metrics_.denied.add();
    reject_tunnel(*stream_, "403");
    close();
  }

  void connect_to_node() {
    timer_.reset();
    const net::ConnectOptions options{.deadline = set_.loop_.now() + net::silence_timeout()};
    connect_.emplace(set_.loop_, node_address_, options, on_connected());
  }

  GatewayDial::OnDone on_connected() {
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
    net::limit_tcp(socket_->descriptor(), socket_->remote(), limits_);
    socket_->resume_reading();
    socket_->write_owned(std::exchange(early_, {}));
    if (remote_ended_) socket_->shutdown_write();
    account();
  }

  // The remote gateway decides whether to admit an outbound tunnel. This one only needs the timeouts.
  void read_outbound_hello(ByteView data) {
    early_.append(data);
    if (read_hello() && admit_) return;
    admit_ = nullptr;
    free_bytes(early_);
    net::limit_tcp(socket_->descriptor(), socket_->remote(), limits_);
  }

  void send(ByteView data) {
    if (admit_) read_outbound_hello(data);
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
    if (kind != Headers::Head) return close();
    const std::string_view status = headers.get(":status").value_or("");
    accepted_ = status == "200";
    if (accepted_) return;
    set_.record_rejection(std::move(authority_), status);
    close();
  }

  void on_data(ByteView data) override {
    unconsumed_ += data.size();
    if (socket_ == nullptr)
      early_.append(data);
    else
      socket_->write(data);
    if (socket_ == nullptr && admit_) {
      if (!read_hello()) return deny();
      if (!admit_) connect_to_node();
    }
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

  // A host resets its socket once the gateway has acknowledged its last bytes, which may be a complete
  // response or a TLS alert. The reset must not overtake them at either gateway.
  void on_socket_failed() {
    if (failed_ == Side::Local) return;
    if (failed_ == Side::Remote || both_ended_) return close();
    if (!local_ended_) send_unread_input();
    socket_->reset();
    blocked_ = true;
    reset_after_delivery(Side::Local);
    account();
    set_.enforce_buffer_limit();
  }

  // A failed Stream no longer reads, but the kernel keeps what it has received.
  void send_unread_input() {
    std::array<char, 16 * 1024> buffer{};
    for (ssize_t count = 0; (count = recv(socket_->descriptor(), buffer.data(), buffer.size(), 0)) > 0;)
      (void)stream_->send_copy(ByteView(buffer.data(), static_cast<std::size_t>(count)));
  }

  void on_reset(net::Http2Error code, const Error&) override {
    if (code != net::Http2Error::Connect || socket_ == nullptr || failed_ != Side::None) return close();
    socket_->resume_reading();  // discards the input of a host that writes before it reads
    reset_after_delivery(Side::Remote);
  }

  // The kernel does not signal delivery, so this polls at growing intervals.
  void reset_after_delivery(Side failed) {
    failed_ = failed;
    timer_.emplace(set_.loop_, [this, since = set_.loop_.now()] {
      const Duration waited = set_.loop_.now() - since;
      if (is_delivered() || waited >= kTunnelResetTimeout) return close();
      timer_->start_after(std::clamp<Duration>(waited, milliseconds(1), milliseconds(500)));
    });
    timer_->start_after({});
  }

  [[nodiscard]] bool is_delivered() const {
    if (failed_ == Side::Local) return stream_->queued_bytes() == 0;
    return socket_->queued_bytes() == 0 && net::is_delivered(socket_->descriptor());
  }

  void account() {
    std::size_t undelivered = socket_ == nullptr ? early_.size() : socket_->blocked_bytes();
    if (failed_ == Side::Local) undelivered = 0;  // input is discarded
    if (unconsumed_ > undelivered) stream_->consume(std::exchange(unconsumed_, undelivered) - undelivered);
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
  SocketEvents socket_events_{*this};
  std::string node_id_;    // of an accepted tunnel
  std::string authority_;  // of an opened tunnel
  std::unique_ptr<net::Http2Stream> stream_;
  std::unique_ptr<net::Stream> socket_;  // null while connecting
  std::optional<net::StreamConnect> connect_;
  std::unique_ptr<GatewayDial> dial_;
  std::optional<net::Timer> timer_;  // for the ClientHello, the response, or a delayed reset
  Admit admit_;
  net::Address node_address_;
  net::TcpLimits limits_;
  Bytes early_;                  // the ClientHello, and what is received while connecting
  std::size_t hello_bytes_ = 0;  // needed before parsing it again
  Side failed_ = Side::None;     // whose socket has failed
  std::size_t buffered_ = 0;
  std::size_t unconsumed_ = 0;
  bool blocked_ = false;   // the link takes no more of this stream
  bool accepted_ = false;  // by the peer
  bool local_ended_ = false;
  bool remote_ended_ = false;
  bool both_ended_ = false;
};

TunnelSet::TunnelSet(net::Loop& loop, const PeerLinkMetrics& metrics, std::size_t buffer_bytes_max)
    : loop_(loop),
      metrics_(metrics),
      buffer_bytes_max_(buffer_bytes_max),
      windows_(std::make_shared<FairBudget>(buffer_bytes_max / 2)) {}

TunnelSet::~TunnelSet() = default;

TunnelSet::Tunnel& TunnelSet::add() {
  const auto position = tunnels_.emplace(tunnels_.end());
  *position = std::make_unique<Tunnel>(*this, position);
  return **position;
}

void TunnelSet::open(std::unique_ptr<net::Stream> socket, net::Http2Session& link, std::string_view authority,
                     Admit admit) {
  add().open(std::move(socket), link, authority, std::move(admit));
}

void TunnelSet::accept_to_node(std::unique_ptr<net::Http2Stream> stream, std::string node_id,
                               const net::Address& to, Admit admit) {
  add().accept(std::move(stream), std::move(node_id), to, std::move(admit));
}

void TunnelSet::accept_to_server(std::unique_ptr<net::Http2Stream> stream, GatewayDial::Target servers) {
  add().accept(std::move(stream), std::move(servers));
}

void TunnelSet::reset_to_nodes(const std::function<bool(const std::string&)>& matches) {
  metrics_.denied.add(tunnels_.remove_if(
      [&](const auto& tunnel) { return !tunnel->node_id().empty() && matches(tunnel->node_id()); }));
}

void TunnelSet::record_rejection(std::string node_id, std::string_view http_status) {
  TunnelStatus cause = TunnelStatus::NodeDenied;
  if (http_status == "502") cause = TunnelStatus::NodeUnreachable;
  if (http_status == "503") cause = TunnelStatus::PeerOverloaded;
  if (rejections_.size() == kTunnelRejectionsMax) rejections_.pop_back();
  rejections_.push_front({std::move(node_id), cause, loop_.now()});
}

TunnelStatus TunnelSet::recent_rejection(std::string_view node_id) const {
  const auto found = std::ranges::find(rejections_, node_id, &Rejection::node_id);
  const bool recent = found != rejections_.end() && loop_.now() - found->at < kTunnelRejectionLife;
  return recent ? found->cause : TunnelStatus::Ok;
}

void TunnelSet::reset_broken() {
  for (const auto& tunnel : tunnels_) tunnel->check_socket();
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
