#include "tests/sim/proxy/body.h"

#include <cstring>

#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

constexpr std::size_t kContentsMax = 1024;
// More than the windows, queues and socket buffers between a client and an application on a fast network.
constexpr std::size_t kBufferedBytesMax = 3'500'000;
constexpr std::size_t kUnreadWindowBytes = 64 * 1024;

Bytes make_messages() {
  constexpr std::size_t kPayloadBytes = kMessageBytes - 5;
  constexpr char kPrefix[] = {0, 0, 0, kPayloadBytes >> 8, static_cast<char>(kPayloadBytes & 0xff)};
  Bytes all(kBodyBytesMax + kContentsMax * kMessageBytes, 0);
  Rng rng(1);
  for (std::size_t at = 0; at < all.size(); at += sizeof(std::uint64_t)) {
    const std::uint64_t word = rng.next();
    std::memcpy(all.data() + at, &word, sizeof word);
    if (at % kMessageBytes == 0) std::memcpy(all.data() + at, kPrefix, sizeof kPrefix);
  }
  return all;
}

}  // namespace

ByteView Content::bytes(std::size_t offset, std::size_t size) const {
  static const Bytes messages = make_messages();
  return ByteView(messages).substr(number_ % kContentsMax * kMessageBytes + offset, size);
}

Fields Content::trailers(const Body& body) const {
  return body.has_trailers ? Fields{{"x-content", std::to_string(number_)}} : Fields{};
}

bool Content::matches(const Body& body, const Fields& trailers) const {
  return field(trailers, "x-content") == (body.has_trailers ? std::to_string(number_) : "");
}

BodySender::BodySender(Clock& clock, Exchange& exchange, Transfer& transfer, Job job)
    : clock_(clock), exchange_(exchange), transfer_(transfer), job_(std::move(job)) {
  transfer_.exchange = &exchange_;
}

void BodySender::proceed() {
  if (stopped_) return;
  const auto& pieces = job_.body.pieces;
  clock_.after(next_ < pieces.size() ? pieces[next_].delay : job_.body.end_delay, [this] { send_next(); });
}

void BodySender::send_next() {
  if (stopped_) return;
  const auto& pieces = job_.body.pieces;
  if (next_ < pieces.size()) {
    const std::size_t bytes = pieces[next_++].bytes;
    exchange_.send(job_.content.bytes(transfer_.offered, bytes));
    transfer_.offered += bytes;
    if (next_ < pieces.size() || job_.body.end_delay != Duration{} || !job_.joins_end) return;
  }
  stopped_ = true;
  job_.finish();
}

void check_backpressure(const Call& call, const Transfer& transfer, std::size_t received) {
  if (received <= kUnreadWindowBytes && transfer.sent() > kBufferedBytesMax)
    broken(Invariant::Backpressure, call, "the agents took {} bytes of a body, but its receiver has read {}",
           transfer.sent(), received);
}

}  // namespace mesh::proxy_sim
