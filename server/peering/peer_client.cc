#include "server/peering/peer_client.h"

#include "base/telemetry/log.h"
#include "federation/tunnel_dial.h"
#include "model/peering/protocol.h"
#include "server/peering/peer_channels.h"

namespace mesh::server {

namespace {

// One peer's updates may take a quarter of the thread's time.
constexpr int kPeerReadShares = 4;

std::shared_ptr<void> dial_peer_control(PeeringContext& context, const std::string& alias, MonoTime deadline,
                                        PeerConnection::OnStream on_stream) {
  const model::Catalog& catalog = context.view.catalog;
  return std::make_shared<federation::TunnelDial>(
      context.loop, federation::route_to(catalog, *catalog.peering(alias)), federation::TunnelKind::Control,
      "", deadline, std::move(on_stream));
}

}  // namespace

PeerClient::PeerClient(PeeringContext& context, const federation::PeerTrustPtr& trust, PeerMetrics metrics)
    : context_(context),
      alias_(trust->alias()),
      metrics_(std::move(metrics)),
      connection_(context, trust, std::bind_front(dial_peer_control, std::ref(context), alias_), false),
      resume_(context.loop, [this] {
        if (stream_ != nullptr) stream_->resume();
      }) {}

void PeerClient::set_importer(Importer* importer) {
  if (std::exchange(importer_, importer) == importer) return;
  stream_.reset();
  barriers_.clear();
}

void PeerClient::step(const model::Peering& peering) {
  if (importer_ == nullptr) return;
  const MonoTime now = context_.loop.now();
  if (!importer_->check(peering, now).ok()) drop_stream();
  if (std::exchange(failed_, false)) connection_.close();
  if (!connecting_ && importer_->wants_stream(now)) {
    connecting_ = true;
    connection_.with_channel(std::bind_front(&PeerClient::open_stream, this));
  }
  if (const auto probe = importer_->next_probe(now); probe && stream_ != nullptr)
    stream_->send(net::share(encode(*probe)));
  finish_barriers(peering);
}

void PeerClient::open_stream(const Result<net::RpcChannel*>& channel) {
  connecting_ = false;
  if (importer_ == nullptr) return;
  if (!channel.ok()) return on_end(channel.error());
  const auto request = importer_->open(*context_.view.catalog.peering(alias_), context_.loop.now());
  stream_ = (*channel)->open({model::kPeerWatchPath}, encode(request), *this);
  context_.wake();
}

void PeerClient::on_message(ByteView message) {
  const MonoTime start = context_.loop.now();
  const Importer::Statistics& statistics = importer_->statistics();
  const std::uint64_t rejected_before = statistics.rejected_rows;
  metrics_.received_bytes.add(message.size());
  const Status status = importer_->receive(message, start);
  metrics_.rejected_rows.add(statistics.rejected_rows - rejected_before);
  if (statistics.rejected_rows != rejected_before && logging_.try_charge(start, minutes(1)))
    LOG_WARN("skipped an invalid row from a peer", {"peer", alias_}, {"error", statistics.last_rejection});
  if (!status.ok()) return drop_stream();
  context_.wake();

  const MonoTime now = context_.loop.now();
  reading_.charge(start, std::max<Duration>(kPeerReadShares * (now - start), milliseconds(1)));
  if (reading_.ready_at() <= now) return;
  stream_->pause();
  resume_.start_at(reading_.ready_at());
}

void PeerClient::on_end(Status status) {
  if (status.ok()) status = error(Code::Unavailable, "the peer closed the stream");
  importer_->closed(status.error(), context_.loop.now());
  drop_stream();
}

void PeerClient::drop_stream() {
  metrics_.stream_failures.add();
  failed_ = stream_ != nullptr;
  stream_.reset();
  context_.wake();
}

void PeerClient::call(std::string_view path, net::RpcRequest request, net::RpcReply reply) {
  const CallRelay::Id id = relay_.add(path, std::move(request), std::move(reply));
  connection_.with_channel([this, id](const Result<net::RpcChannel*>& channel) {
    if (channel.ok()) return relay_.send(id, **channel);
    relay_.finish(id, channel.error());
  });
}

void PeerClient::barrier(MonoTime deadline, net::RpcReply reply) {
  if (importer_ == nullptr) return reply.finish(error(Code::Unavailable, "this server is not the leader"));
  if (barriers_.size() >= kPeerRequestsPendingMax)
    return reply.finish(
        error(Code::Overloaded, "too many consistent reads from peer {}; retry later", alias_));
  deadline = std::min(deadline, context_.loop.now() + kPeerCallTimeout);
  barriers_.push_back({importer_->request_barrier(), deadline, std::move(reply)});
  context_.wake();
}

void PeerClient::finish_barriers(const model::Peering& peering) {
  for (; !barriers_.empty(); barriers_.pop_front()) {
    Barrier& first = barriers_.front();
    if (importer_->stored_probe() >= first.probe)
      first.reply.finish(encode(model::PeeringBarrierResponse{context_.view.catalog.index()}));
    else if (peering.status.state == model::PeeringState::Failing || context_.loop.now() >= first.deadline)
      first.reply.finish(error(Code::Unavailable, "peer {} did not confirm the read", alias_));
    else
      return;
  }
}

}  // namespace mesh::server
