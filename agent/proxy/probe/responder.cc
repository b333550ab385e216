#include "agent/proxy/probe/responder.h"

#include <utility>

#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

ProbeResponder::ProbeResponder(WorkerContext& worker, std::unique_ptr<net::ByteStream> stream,
                               ApplicationCheck::Options options, OnDone on_done)
    : stream_(std::move(stream)),
      on_done_(std::move(on_done)),
      check_(worker, std::move(options), [this](PrefaceStatus status) { on_checked(std::move(status)); }),
      timeout_(worker.loop(), [this] { finish(); }) {
  stream_->set_observer(this);
  timeout_.start_after(kProbeTimeout);
}

void ProbeResponder::on_checked(PrefaceStatus status) {
  if (stream_ == nullptr) return;
  reason_ = model::reason_code_of(status.reason);
  status.probe_aware = true;
  stream_->write_owned(encode_status(std::move(status)));
  stream_->resume_reading();
}

void ProbeResponder::on_data(ByteView data) {
  if (reason_ != model::ReasonCode::Connected) return finish();
  if (data.empty()) return;
  received_ += data.size();
  if (received_ == kProbePayloadBytes) {
    stream_->write_owned(Bytes(1, '\0'));
  } else if (received_ == kProbePayloadBytes + 1) {
    stream_->write_owned(Bytes(kProbePayloadBytes, '\0'));
  } else if (received_ > kProbePayloadBytes) {
    reason_ = model::ReasonCode::ProtocolError;
    finish();
  }
}

void ProbeResponder::finish() {
  timeout_.stop();
  stream_.reset();
  std::exchange(on_done_, {})(model::ReasonCode{reason_});
}

}  // namespace mesh::proxy
