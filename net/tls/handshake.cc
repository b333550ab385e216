#include "net/tls/acme.h"
#include "net/loop/callback_scope.h"
#include "net/tls/handshake.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "net/ip_network.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/tls/alert.h"
#include "net/tls/client_hello.h"
#include "net/tls/handshake_pool.h"
#include "net/tls/record.h"
#include "net/tls/session.h"

namespace mesh::net {

// ---- one handshake ----

class TlsHandshake::Operation final : StreamObserver {
 public:
  Operation(std::shared_ptr<HandshakePool::Core> pool, std::unique_ptr<Stream> stream, MonoTime deadline, OnDone on_done)
      : pool_(std::move(pool)),
        stream_(std::move(stream)),
        loop_(stream_->loop()),
        remote_(stream_->remote().to_string()),
        on_done_(std::move(on_done)),
        timer_(loop_, [this] { on_timer(); }) {
    stream_->set_observer(this);
    timer_.start_at(deadline != kNever ? deadline : loop_.now() + kHandshakeTimeMax);
  }
  ~Operation() override {
    if (id_ != 0) pool_->leave(id_);
  }

  void start_client(TlsClientOptions options) {
    if (options.server_name.empty() || options.server_name.size() > kServerNameBytesMax)
      return fail_later(error(Code::Invalid, "a TLS client needs a server name of 1 to {} bytes", kServerNameBytesMax));
    if (options.trust == nullptr && !options.unchecked && options.pinned_root_key_hash.size() != kSha256Bytes)
      return fail_later(error(Code::Invalid, "a TLS client needs a trust bundle or the key hash of a root"));
    if (options.host.empty()) options.host = remote_;
    time_begun_ = options.time_begun;
    party_ = options.party;
    stream_->resume_reading();  // to see if the server gives up while this waits for its turn
    enter(HandshakeSide::Client, std::move(options), {});
  }
  // Nothing is spent on a client before it speaks.
  void start_server(TlsServerOptions options) {
    if (!options.select || (options.trust == nullptr && options.clients == TlsWorld::Mesh))
      return fail_later(error(Code::Invalid, "a TLS server needs a certificate selector and a trust bundle"));
    server_options_ = std::make_unique<TlsServerOptions>(std::move(options));
    stream_->resume_reading();
  }
  void hold() { held_ = true; }
  void resume(decltype(TlsServerOptions::select) select) {
    CHECK(held_);
    held_ = false;
    server_options_->select = std::move(select);
    stream_->resume_reading();
    enter_server(read_client_hello(early_));
  }
  [[nodiscard]] bool begun() const { return begun_; }

 private:
  using Answer = PooledHandshake::Answer;

  template <class Options>
  void enter(HandshakeSide side, Options options, Bytes in);

  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& failure) override;
  void on_timer();
  void read_hello(ByteView data);
  void enter_server(const Result<ClientHello>& hello);
  void submit(Bytes in);
  void stepped(Answer answer, Bytes out);
  void needs_bytes();
  void reconnect(TlsClientOptions options);
  void succeed(Bytes out);
  void refuse(Error failure, bool alerted);
  void refuse_overloaded();
  void fail_later(Error failure);
  void fail(Error failure);

  std::shared_ptr<HandshakePool::Core> pool_;
  std::unique_ptr<Stream> stream_;
  Loop& loop_;
  const std::string remote_;
  OnDone on_done_;
  Timer timer_;
  std::unique_ptr<StreamConnect> reconnect_;          // at most one per handshake
  std::unique_ptr<TlsServerOptions> server_options_;  // until the client speaks
  std::shared_ptr<PooledHandshake> handshake_;        // from then on
  HandshakePool::Core::Id id_ = 0;                    // likewise
  HandshakeSide side_ = HandshakeSide::Server;
  MonoTime entered_at_{};
  Duration time_begun_ = Duration::max();
  std::string party_;
  std::string origin_;  // of a client
  bool stepping_ = false;  // a step waits or is under way
  bool begun_ = false;
  bool held_ = false;
  std::size_t bytes_in_ = 0;
  Bytes early_;                   // the front of a hello; then what came during the first step or the wait for it, for the second
  std::optional<Error> refusal_;  // told to the peer by an alert; waiting for it to go
  CallbackScope callbacks_;
};

// Until the first step is done the stream is read on: a peer that gives up is noticed before anything is spent on it.
template <class Options>
void TlsHandshake::Operation::enter(HandshakeSide side, Options options, Bytes in) {
  side_ = side;
  entered_at_ = loop_.now();
  stepping_ = true;
  // A step's answer comes back through the loop, which may be gone by then, and so may this.
  auto on_answer = [this, loop = loop_.ref(), alive = callbacks_.watch()](Answer answer, Bytes out) {
    (void)loop.post([this, alive, answer, out = std::move(out)]() mutable {
      if (alive()) stepped(answer, std::move(out));
    });
  };
  handshake_ = std::make_shared<PooledHandshake>(
      PooledHandshake{.options = std::move(options), .in = std::move(in), .on_answer = std::move(on_answer)});
  id_ = pool_->begin({.side = side, .deadline = timer_.deadline(), .time_begun = time_begun_, .party = std::move(party_), .origin = std::move(origin_),
                      .peer = side == HandshakeSide::Client ? remote_ : std::string()}, handshake_);
  if (id_ == 0) fail_later(error(Code::Cancelled, "TLS has been shut down"));
}

void TlsHandshake::Operation::on_data(ByteView data) {
  if (refusal_) return;
  bytes_in_ += data.size();
  if (bytes_in_ > kHandshakeBytesMax + Loop::kReadBufferBytes)
    return fail(error(Code::Corrupt, "more than {} bytes in one handshake", kHandshakeBytesMax));
  if (server_options_ != nullptr) return read_hello(data);
  if (stepping_)
    early_.append(data);
  else
    submit(Bytes(data));
}

// Only a whole hello enters: pieces would begin for nothing, and leave the dear part to steps that go before all others.
void TlsHandshake::Operation::read_hello(ByteView data) {
  const auto hello = read_client_hello(early_.append(data));
  if (hello.ok() && hello->wanted != 0) return;
  if (!hello.ok() && server_options_->clients == TlsWorld::Outside && (early_.starts_with("PROXY ") || early_.starts_with(ByteView("\r\n\r\n\0\r\nQUIT\n", 12))))
    return fail(error(Code::Corrupt, "the client sent a PROXY protocol header").because(ErrorCause::UnexpectedProxyHeader));
  if (!stream_->remote().is_unix()) origin_ = host_network(stream_->remote().address().ip);
  if (hello.ok() && server_options_->on_hello) {
    const auto label = server_options_->on_hello(hello->server_name);
    if (!label.ok()) return fail(label.error());
    origin_ += *label;
  }
  if (held_) return stream_->pause_reading();
  enter_server(hello);
}

void TlsHandshake::Operation::enter_server(const Result<ClientHello>& hello) {
  if (hello.ok() && hello->acme_challenge && server_options_->select_challenge) {
    server_options_->select = server_options_->select_challenge;
    server_options_->alpn = {std::string(kAcmeAlpn)};
  }
  // By the certificate that would be shown: names that are not served, and other spellings, would make any number of parties.
  const auto shown = hello.ok() ? server_options_->select(hello->server_name) : nullptr;
  party_ = fmt::format("{} {}", origin_, static_cast<const void*>(shown.get()));
  enter(HandshakeSide::Server, std::move(*std::exchange(server_options_, nullptr)), std::exchange(early_, {}));
}

void TlsHandshake::Operation::submit(Bytes in) {
  stepping_ = true;
  stream_->pause_reading();
  pool_->submit(id_, std::move(in));
}

void TlsHandshake::Operation::stepped(Answer answer, Bytes out) {
  if (refusal_) return;  // its deadline came during the step
  if (answer == Answer::Ended) return fail(error(Code::Cancelled, "TLS has been shut down"));
  if (answer == Answer::Overloaded) return refuse_overloaded();
  stepping_ = false;
  if (answer == Answer::Done) return succeed(std::move(out));
  if (answer == Answer::Failed && reconnect_ == nullptr) {
    if (auto options = handshake_->session->take_retry()) return reconnect(std::move(*options));
  }
  if (!out.empty()) stream_->write(out);
  if (answer == Answer::Failed) return refuse(handshake_->session->failure(), !out.empty());
  needs_bytes();
}

void TlsHandshake::Operation::needs_bytes() {
  if (!std::exchange(begun_, true) && time_begun_ < timer_.deadline() - loop_.now())
    timer_.start_at(loop_.now() + time_begun_);
  if (!early_.empty()) return submit(std::exchange(early_, {}));
  stream_->resume_reading();
}

// The server was rolled back or has raised its minimum version since the last connection.
void TlsHandshake::Operation::reconnect(TlsClientOptions options) {
  id_ = 0;
  handshake_.reset();
  auto on_connected = [this, options = std::move(options)](Result<std::unique_ptr<Stream>> connected) mutable {
    if (!connected.ok()) return fail(std::move(connected).error());
    stream_ = std::move(*connected);
    stream_->set_observer(this);
    start_client(std::move(options));
  };
  const Endpoint server = std::exchange(stream_, nullptr)->remote();
  reconnect_ = std::make_unique<StreamConnect>(loop_, server, ConnectOptions{.deadline = timer_.deadline()}, std::move(on_connected));
}

void TlsHandshake::Operation::succeed(Bytes out) {
  timer_.stop();
  id_ = 0;              // the pool knows it no more: leaving would wake a thread for nothing
  callbacks_.cancel();  // a pool that has ended during the last step says so, too
  auto stream = std::make_unique<TlsStream>(std::move(stream_), handshake_->session->take_session(),
                                            handshake_->session->take_rest(), std::move(out));
  handshake_.reset();
  OnDone on_done = std::move(on_done_);
  on_done(std::move(stream));
}

// An alert must reach the peer: a socket closed with unread input would send RST and destroy it. So the peer's end is
// awaited for a moment.
void TlsHandshake::Operation::refuse(Error failure, bool alerted) {
  handshake_.reset();
  if (!alerted) return fail(std::move(failure));
  refusal_ = std::move(failure);
  stream_->shutdown_write();
  stream_->resume_reading();
  timer_.start_at(std::min(timer_.deadline(), loop_.now() + kHandshakeAlertTimeMax));
}

// TLS has no alert for this; "canceled for some reason unrelated to a protocol failure" (RFC 5246, 7.2.2) is nearest, and
// lets a client try elsewhere at once.
void TlsHandshake::Operation::refuse_overloaded() {
  const std::string_view what = !begun_ ? "was still queued" : stepping_ ? "was waiting for a worker" : "was waiting for the peer";
  Error failure = error(Code::Overloaded, "this host is overloaded with TLS handshakes; this one {} and was dropped after {} ms",
                        what, to_millis(loop_.now() - entered_at_));
  const bool tell = side_ == HandshakeSide::Server && !begun_;
  if (tell) stream_->write(plain_alert(Alert::UserCanceled));
  refuse(std::move(failure), tell);
}

void TlsHandshake::Operation::on_end() {
  if (refusal_) return fail(std::move(*refusal_));
  fail(error(Code::Unavailable, "the peer closed the connection during the handshake"));
}

void TlsHandshake::Operation::on_failed(const Error& failure) {
  if (refusal_) return fail(std::move(*refusal_));
  fail(failure);
}

void TlsHandshake::Operation::on_timer() {
  if (refusal_) return fail(std::move(*refusal_));
  if (stepping_) {
    pool_->expire(std::exchange(id_, 0));
    return refuse_overloaded();
  }
  fail(error(Code::Timeout, "timed out"));
}

void TlsHandshake::Operation::fail_later(Error failure) {
  loop_.defer(callbacks_.bind([this, failure = std::move(failure)]() mutable { fail(std::move(failure)); }));
}

void TlsHandshake::Operation::fail(Error failure) {
  timer_.stop();
  reconnect_.reset();
  stream_.reset();
  if (id_ != 0) pool_->leave(std::exchange(id_, 0));
  handshake_.reset();
  callbacks_.cancel();  // a step on its way finds nobody
  OnDone on_done = std::move(on_done_);
  on_done(std::move(failure).context("TLS handshake with {}", remote_));
}

TlsHandshake::TlsHandshake(HandshakePool& pool, std::unique_ptr<Stream> stream, TlsClientOptions options, OnDone on_done)
    : operation_(std::make_unique<Operation>(pool.core(), std::move(stream), options.deadline, std::move(on_done))) {
  operation_->start_client(std::move(options));
}

TlsHandshake::TlsHandshake(HandshakePool& pool, std::unique_ptr<Stream> stream, TlsServerOptions options, OnDone on_done)
    : operation_(std::make_unique<Operation>(pool.core(), std::move(stream), options.deadline, std::move(on_done))) {
  operation_->start_server(std::move(options));
}

TlsHandshake::~TlsHandshake() = default;
bool TlsHandshake::begun() const { return operation_->begun(); }
void TlsHandshake::hold() { operation_->hold(); }
void TlsHandshake::resume(decltype(TlsServerOptions::select) select) { operation_->resume(std::move(select)); }

}  // namespace mesh::net
