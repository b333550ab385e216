#include "server/peering/export_stream.h"

namespace mesh::server {

ExportStream::ExportStream(PeeringContext& context, net::RpcChannel& raft,
                           const model::PeerWatchRequest& request,
                           std::unique_ptr<net::RpcServerStream> stream)
    : context_(context), raft_(raft), exporter_(request), stream_(std::move(stream)) {
  stream_->set_observer(this);
}

void ExportStream::step(const Projection& projection) {
  start_read();
  while (writable_ && !closed()) {
    const auto update = exporter_.next(projection);
    if (!update) return;
    writable_ = stream_->send(net::share(encode(*update)));
  }
}

void ExportStream::on_message(ByteView message) {
  const auto probe = decode<model::PeerProbe>(message, {.size_max = 1024});
  if (!probe.ok() || probe->id == 0 || probe_ != 0) return fail(error(Code::Invalid, "unexpected probe"));
  probe_ = probe->id;
  start_read();
}

void ExportStream::on_writable() {
  writable_ = true;
  context_.wake();
}

void ExportStream::start_read() {
  const MonoTime now = context_.loop.now();
  if (probe_ == 0 || read_ != nullptr ||
      !reads_.try_charge(now, TokenBucket::cost(1, kPeerProbesPerSecondMax)))
    return;
  read_ = raft_.call({kPeeringReadPath}, {}, now + kPeerCallTimeout, [this](const Result<Bytes>& read) {
    const auto finished = std::move(read_);
    if (!read.ok()) return fail(error(Code::Unavailable, "the peer's server cannot reach a leader"));
    exporter_.confirm(std::exchange(probe_, 0));
    context_.wake();
  });
}

void ExportStream::fail(const Error& why) {
  if (const auto stream = std::move(stream_)) stream->end(why);
}

}  // namespace mesh::server
