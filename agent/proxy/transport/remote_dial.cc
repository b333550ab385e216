#include "agent/proxy/transport/remote_dial.h"

#include "agent/proxy/transport/transport_context.h"
#include "federation/peer_trust.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

std::string pool_host_of(const HostTarget& target) {
  if (target.site == nullptr) return net::Endpoint(target.host).to_string();
  return remote_host_key(target.site->trust->peering_id(), target.node_id);
}

}  // namespace

RemoteDial::RemoteDial(TransportContext& worker, const CallerName& source, HostTarget target, Preface preface, DialObserver& observer)
    : worker_(worker),
      loop_(worker.loop()),
      generation_(worker.tcp_pool().generation()),
      target_(std::move(target)),
      preface_(std::move(preface)),
      observer_(&observer),
      status_timer_(loop_, [this] { status_timed_out(); }) {
  // Replacing a pooled connection can dial the application twice, and a negotiated port may accept only once.
  const bool is_negotiated = preface_.port.find(':') != std::string::npos;
  std::optional<PooledConnection> pooled = is_native() || is_negotiated ? std::nullopt : worker.tcp_pool().take({source, target_.service}, pool_host_of(target_));
  if (!pooled) {
    connect();
    return;
  }
  reused_ = true;
  stream_ = std::move(pooled->stream);
  peer_ = std::move(pooled->peer);
  lease_ = pooled->lease;
  const Duration distance = target_.site == nullptr ? Duration{} : 2 * target_.site->round_trip;
  send_preface({}, std::min(target_.deadline, loop_.now() + worker.limits().pool_status_timeout + distance));
}

RemoteDial::~RemoteDial() = default;

// Also replaces a pooled connection that is closed or does not respond. That does not count against the instance.
void RemoteDial::connect() {
  if (reused_) {
    worker_.metrics().families().reuse_failures.add();
    stream_->reset();
  }
  stream_.reset();
  lease_.reset();
  reused_ = false;
  reader_ = {};
  status_timer_.stop();
  dial_ = std::make_unique<HostDial>(loop_, worker_.pool(), target_, [this](std::variant<SecuredHost, DialFailure> result) { secured(std::move(result)); });
}

void RemoteDial::secured(std::variant<SecuredHost, DialFailure> result) {
  loop_.destroy_later(std::move(dial_));
  if (auto* failure = std::get_if<DialFailure>(&result)) return fail(std::move(*failure));
  auto& host = std::get<SecuredHost>(result);
  // Check the peer now, because the client's first bytes are sent with the preface.
  if (auto fault = check_new_peer(*worker_.snapshot(), host.peer, target_.trust.get())) return fail({fault->reason, std::move(fault->text), {}});
  stream_ = std::move(host.stream);
  peer_ = std::move(host.peer);
  if (is_native()) return std::exchange(observer_, nullptr)->on_dial_done(std::move(stream_), {});
  if (host.reusable_until)
    lease_ =
        PoolLease{generation_, *host.reusable_until, target_.site == nullptr ? nullptr : target_.site->route};
  const ByteView early = observer_->early_bytes();
  send_preface(early, early.empty() ? attempt_deadline(target_, loop_.now()) : target_.deadline);
}

void RemoteDial::send_preface(ByteView early, MonoTime deadline) {
  stream_->set_observer(this);
  if (lease_) stream_->begin_stream();
  // A new connection soon replaces a pooled one without a status, so the destination must not keep dialing for that.
  const bool waits = std::exchange(preface_.waits, preface_.waits && !reused_);
  const Bytes frame = encode_preface(preface_);
  preface_.waits = waits;
  const ByteView pieces[] = {frame, early};
  has_early_ = !early.empty();
  stream_->write(pieces);
  status_timer_.start_at(deadline);
  stream_->resume_reading();
}

void RemoteDial::write_early(ByteView data) {
  if (stream_ == nullptr || reused_) return;
  stream_->write(data);
  has_early_ = true;
  status_timer_.start_at(target_.deadline);  // giving up early would not save the connection any more
}

// ---- the status ----

void RemoteDial::on_data(ByteView data) {
  const auto whole = reader_.feed(data);
  if (!whole.ok()) return fail({ReasonCode::ProtocolError, whole.error().message, {}});
  if (!*whole) return;
  const auto status = reader_.status();
  if (!status.ok()) return fail({ReasonCode::ProtocolError, status.error().message, {}});
  const ReasonCode reason = model::reason_code_of(status->reason);
  has_early_ = false;
  if (reason == ReasonCode::Overloaded && status->rule == kConnectionLimitMark) return fail({ReasonCode::ConnectionLimit, status->text, {}});
  if (reason != ReasonCode::Connected) return fail({reason, status->text, status->rule});
  status_timer_.stop();
  stream_->pause_reading();
  std::exchange(observer_, nullptr)->on_dial_done(std::move(stream_), data);
}

void RemoteDial::on_end() {
  if (reused_) return connect();
  fail({ReasonCode::ProtocolError, "the destination agent closed the connection before sending a status", {}});
}

void RemoteDial::on_failed(const Error& error) {
  if (reused_) return connect();
  fail({ReasonCode::HostUnreachable, error.message, {}});
}

// Only a new connection can tell a dead host from lost NAT state or a slow application.
void RemoteDial::status_timed_out() {
  if (reused_ && !net::is_delivered(stream_->descriptor())) worker_.tcp_pool().discard(pool_host_of(target_));
  if (reused_ && loop_.now() < target_.deadline) return connect();
  fail({ReasonCode::HostTimeout, "timed out waiting for the destination agent's status", {}});
}

// ---- the end ----

void RemoteDial::fail(DialFailure failure) {
  DialObserver* const observer = observer_;
  failure.maybe_delivered = has_early_;
  cancel();
  if (observer != nullptr) observer->on_dial_failed(std::move(failure));
}

void RemoteDial::cancel() {
  observer_ = nullptr;
  dial_.reset();
  stream_.reset();
  status_timer_.stop();
}

}  // namespace mesh::proxy
