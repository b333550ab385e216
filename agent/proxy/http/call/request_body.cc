#include "agent/proxy/http/call/request_body.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/text/time_text.h"
#include "net/http/headers.h"
#include "net/loop/loop.h"

namespace mesh::proxy {
namespace {

// A body must arrive within this time, plus one second for each kUploadBytesPerSecondMin received.
constexpr Duration kUploadGraceTime = seconds(30);
constexpr std::size_t kUploadBytesPerSecondMin = std::size_t{16} * 1024;
constexpr std::size_t kBodyChargeBytes = std::size_t{16} * 1024;  // the unit in which the quota is charged

// Adds charges until they cover `bytes`. False if the quota has no room.
bool charge_body(std::vector<FairQuota::Slot>& charges, std::size_t bytes, ByteQuota& quota,
                 const std::string& holder) {
  while (charges.size() * kBodyChargeBytes < bytes) {
    if (!quota.has_room(holder, kBodyChargeBytes)) return false;
    charges.push_back(quota.charge(holder, kBodyChargeBytes));
  }
  return true;
}

}  // namespace

void RequestBody::hold(net::Loop& loop, Reader& reader) {
  if (!held_) held_ = std::make_unique<Held>(*this, loop, reader);
  holding_ = held_->paused = true;
  held_->timer.stop();
}

void RequestBody::store(ByteView data) {
  held_->pending.append(data);
  if (held_->collection) collect_pending();
}

void RequestBody::store_end(net::HttpHeaders trailers) {
  held_->trailers = std::move(trailers);
  held_->has_end = true;
  if (held_->collection) collect_pending();
}

void RequestBody::decode_held() {
  net::HttpStreamObserver* const decoder = std::exchange(held_->decoder, nullptr);
  if (decoder == nullptr) return;
  if (!held_->pending.empty()) decoder->on_data(std::exchange(held_->pending, {}));
  if (holding_ && held_->has_end) decoder->on_end(std::exchange(held_->trailers, {}));
}

void RequestBody::collect(Collection collection) {
  on_server_writable();  // an earlier attempt must not keep the window closed
  held_->collected.erase(0, std::exchange(held_->offset, 0));
  held_->collection = std::make_unique<Collection>(std::move(collection));
  held_->began = held_->loop.now();
  held_->timer.start_after(kUploadGraceTime);
  collect_pending();
}

void RequestBody::collect_pending() {
  Held& held = *held_;
  net::HttpHeaders& headers = held.collection->headers;
  const std::size_t bytes_max = held.collection->bytes_max;
  const std::size_t received = replay_.size() + held.collected.size() + held.pending.size();
  const bool complete = ended_ || held.has_end;
  if (received > bytes_max || net::content_length_of(headers).value_or(0) > bytes_max)
    return conclude(error(Code::Invalid, "the request body exceeds {} bytes", bytes_max));
  // Only for the bytes that have arrived, so that a Content-Length alone reserves nothing.
  if (!charge_body(held.charges, received, held.collection->quota, held.collection->holder))
    return conclude(error(Code::Overloaded, "too many request bodies are being buffered; retry later"));
  if (headers.has_token("expect", "100-continue")) {  // RFC 9110 section 10.1.1
    headers.remove("expect");
    if (!complete) client_->answer({.status = 100, .headers = {}, .body = {}}, false);
  }
  held.collected.append(held.pending);
  client_->consume(std::exchange(held.pending, {}).size());
  if (!complete) return;
  held.complete_bytes = received;
  if (replay_.empty()) return conclude(ByteView(held.collected));
  const Bytes joined = Bytes(replayed()) + held.collected;
  conclude(ByteView(joined));
}

void RequestBody::conclude(const Result<ByteView>& body) {
  held_->timer.stop();
  std::exchange(held_->collection, nullptr)->on_done(body);
}

void RequestBody::on_timer() {
  if (!held_->collection) return release();
  const auto earned = static_cast<std::int64_t>(held_->collected.size() / kUploadBytesPerSecondMin);
  const Duration allowed = kUploadGraceTime + seconds(earned);
  if (held_->loop.now() < held_->began + allowed) return held_->timer.start_at(held_->began + allowed);
  conclude(error(Code::Timeout, "the request body was not complete after {}", format_duration(allowed)));
}

void RequestBody::release() {
  Held& held = *held_;
  held.paused = false;
  if (held.offset < held.collected.size()) {
    const Bytes piece = held.collected.substr(held.offset, held.paced ? kReplayBytesMax : Bytes::npos);
    held.offset += piece.size();
    held.unconsumed += piece.size();
    held.reader.on_released(piece);
    if (held.offset < held.collected.size()) return;
  }
  drop_collected();
  while (!held.pending.empty()) held.reader.on_released(std::exchange(held.pending, {}));
  holding_ = false;
  if (std::exchange(held.has_end, false)) held.reader.on_released_end(std::exchange(held.trailers, {}));
}

void RequestBody::retain(std::size_t bytes, ByteQuota& quota, const std::string& holder) {
  if (!retained_) retained_ = std::make_unique<std::vector<FairQuota::Slot>>();
  const std::size_t total = replay_.size() + bytes;
  if (total > kRetainedBytesMax || !charge_body(*retained_, total, quota, holder)) forbid_replay();
}

void RequestBody::forward(ByteView data, net::HttpStream& server) {
  forwarded_bytes_ += data.size();
  if (MESH_MUTANT(ProxyReplayOnlyLastPiece)) replay_.clear();
  if (replayable_) replay_.append(data);
  if (server.send(data))
    consume(data.size());
  else
    owed_ += data.size();
}

void RequestBody::consume(std::size_t bytes) {
  if (held_ && held_->unconsumed != 0) {
    const std::size_t collected = std::min(bytes, held_->unconsumed);
    held_->unconsumed -= collected;
    bytes -= collected;
    if (held_->unconsumed == 0 && is_draining()) held_->timer.start_after({});
  }
  client_->consume(bytes);
}

// A client that has sent everything may leave after an early response. Its body must still arrive.
void RequestBody::stop_pacing() {
  held_->charges.clear();
  held_->paced = false;
  if (is_draining()) held_->timer.start_after({});
}

// A large body stays charged for its replay.
void RequestBody::drop_collected() {
  Bytes().swap(held_->collected);
  held_->offset = 0;
  if (held_->complete_bytes <= kReplayBytesMax) held_->charges.clear();
  held_->timer.stop();
}

void RequestBody::discard_held() {
  holding_ = false;
  held_->collection.reset();
  held_->complete_bytes = 0;
  drop_collected();
  if (std::exchange(held_->has_end, false)) ended_ = true;
  const std::size_t bytes = std::exchange(held_->pending, {}).size();
  if (client_) client_->consume(bytes);
}

}  // namespace mesh::proxy
