#include "agent/proxy/tcp/remote_dial.h"

#include "net/loop/loop.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

RemoteDial::RemoteDial(net::Loop& loop, net::HandshakePool& pool, HostTarget target, const Preface& preface, DialObserver& observer)
    : loop_(loop),
      target_(std::move(target)),
      preface_(encode_preface(preface)),
      observer_(&observer),
      status_timer_(loop, [this] { fail({ReasonCode::HostTimeout, "timed out waiting for the destination agent's status", {}}); }) {
  dial_ = std::make_unique<HostDial>(loop, pool, target_, [this](std::variant<SecuredHost, DialFailure> result) { secured(std::move(result)); });
}

RemoteDial::~RemoteDial() = default;

void RemoteDial::secured(std::variant<SecuredHost, DialFailure> result) {
  loop_.destroy_later(std::move(dial_));
  if (auto* failure = std::get_if<DialFailure>(&result)) return fail(std::move(*failure));
  auto& host = std::get<SecuredHost>(result);
  stream_ = std::move(host.stream);
  peer_ = std::move(host.peer);
  answer_time_ = host.connect_time;
  stream_->set_observer(this);
  const ByteView pieces[] = {preface_, observer_->early_bytes()};
  has_early_ = !pieces[1].empty();
  stream_->write(pieces);
  asked_at_ = loop_.now();
  status_timer_.start_at(has_early_ ? target_.deadline : attempt_deadline(target_, asked_at_));
  stream_->resume_reading();
}

void RemoteDial::write_early(ByteView data) {
  if (stream_ == nullptr) return;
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
  if (reason != ReasonCode::Connected) return fail({reason, status->text, status->rule});
  status_timer_.stop();
  answer_time_ += loop_.now() - asked_at_;
  stream_->pause_reading();
  std::exchange(observer_, nullptr)->on_dial_done(std::move(stream_), data);
}

void RemoteDial::on_end() { fail({ReasonCode::ProtocolError, "the destination agent closed the connection before sending a status", {}}); }

void RemoteDial::on_failed(const Error& error) { fail({ReasonCode::HostUnreachable, error.message, {}}); }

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
