// Replaces net/tls/handshake.cc and handshake_pool.cc, whose threads are not deterministic and whose
// signatures would take most of a run's time. The agents exchange four lines in place of TLS 1.3's four
// flights, check each other's certificates with their own callbacks, and get real TlsStreams with fixed keys.
#include "net/tls/handshake.h"

#include <algorithm>
#include <map>

#include "base/check.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/tls/session.h"

namespace mesh::net {
namespace {

// A serial number stands for its certificate.
std::map<std::string, CertificateInfo, std::less<>> shown_certificates;

std::string show(const TlsIdentity& identity) {
  return shown_certificates.try_emplace(identity.leaf().serial, identity.leaf()).first->first;
}

TrafficKey fixed_key(bool of_client) {
  static const TrafficKey client = derive_traffic_key(RecordFormat::Tls13Aes128, Bytes(32, 'c'));
  static const TrafficKey server = derive_traffic_key(RecordFormat::Tls13Aes128, Bytes(32, 's'));
  return of_client ? client : server;
}

}  // namespace

class TlsHandshake::Operation final : StreamObserver {
 public:
  Operation(std::unique_ptr<Stream> stream, MonoTime deadline, OnDone on_done)
      : stream_(std::move(stream)),
        on_done_(std::move(on_done)),
        timer_(stream_->loop(), [this] { finish(error(Code::Timeout, "timed out")); }) {
    stream_->set_observer(this);
    stream_->resume_reading();
    timer_.start_at(deadline != kNever ? deadline : stream_->loop().now() + kHandshakeTimeMax);
  }

  void start(TlsClientOptions options) {
    client_ = std::move(options);
    session_.dialled = true;
    session_.server_name = client_.server_name;
    if (client_.time_begun < timer_.deadline() - stream_->loop().now())
      timer_.start_after(client_.time_begun);
    stream_->write(client_.server_name + ' ' + client_.alpn.front() + '\n');
  }
  void start(TlsServerOptions options) { server_ = std::move(options); }

 private:
  void on_data(ByteView data) override {
    input_.append(data);
    const std::size_t end = input_.find('\n');
    if (end == Bytes::npos) return;
    const std::size_t space = input_.find(' ');
    const std::string first = input_.substr(0, space);
    const std::string second = input_.substr(space + 1, end - space - 1);
    input_.erase(0, end + 1);
    const bool is_hello = !std::exchange(greeted_, true);
    if (is_hello) return session_.dialled ? on_server_hello(first, second) : on_client_hello(first, second);
    if (!session_.dialled) verify(first, server_.verify, *server_.trust);
    succeed();
  }
  void on_end() override {
    finish(error(Code::Unavailable, "the peer closed the connection during the handshake"));
  }
  void on_failed(const Error& failure) override { finish(failure); }

  void on_client_hello(const std::string& server_name, const std::string& alpn) {
    CHECK(server_.on_hello(server_name).ok() && std::ranges::count(server_.alpn, alpn) != 0);
    session_.server_name = server_name;
    session_.alpn = alpn;
    stream_->write(show(*server_.select(server_name)) + ' ' + alpn + '\n');
  }
  void on_server_hello(const std::string& serial, const std::string& alpn) {
    session_.alpn = alpn;
    verify(serial, client_.verify, *client_.trust);
    stream_->write(show(*client_.identity) + " finished\n");
  }
  void verify(const std::string& serial, const TlsVerify& check, const TrustBundle& trust) {
    session_.peer = shown_certificates.at(serial);
    session_.peer_root_key_hash = trust.roots().front().key_hash;
    CHECK(check(*session_.peer).ok());
  }

  void succeed() {
    session_.write = fixed_key(session_.dialled);
    session_.read = fixed_key(!session_.dialled);
    Bytes last_flight = session_.dialled ? "" : "server finished\n";
    stream_->pause_reading();
    finish(std::make_unique<TlsStream>(std::move(stream_), std::move(session_), std::move(input_),
                                       std::move(last_flight)));
  }
  void finish(Result<std::unique_ptr<TlsStream>> result) {
    timer_.stop();
    stream_.reset();
    std::exchange(on_done_, nullptr)(std::move(result));
  }

  std::unique_ptr<Stream> stream_;
  OnDone on_done_;
  Timer timer_;
  TlsClientOptions client_;
  TlsServerOptions server_;
  TlsSession session_;
  Bytes input_;
  bool greeted_ = false;
};

TlsHandshake::TlsHandshake(HandshakePool&, std::unique_ptr<Stream> stream, TlsClientOptions options,
                           OnDone on_done)
    : operation_(std::make_unique<Operation>(std::move(stream), options.deadline, std::move(on_done))) {
  operation_->start(std::move(options));
}

TlsHandshake::TlsHandshake(HandshakePool&, std::unique_ptr<Stream> stream, TlsServerOptions options,
                           OnDone on_done)
    : operation_(std::make_unique<Operation>(std::move(stream), options.deadline, std::move(on_done))) {
  operation_->start(std::move(options));
}

TlsHandshake::~TlsHandshake() = default;
bool TlsHandshake::begun() const { return true; }
void TlsHandshake::hold() { CHECK(false, "every simulated agent has its certificates"); }
void TlsHandshake::resume(decltype(TlsServerOptions::select)) { hold(); }

HandshakePool::HandshakePool(const HandshakePoolOptions&) {}
HandshakePool::~HandshakePool() = default;

}  // namespace mesh::net
