#include "net/loop/send_batch.h"

#include <liburing.h>
#include <sys/socket.h>

#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/telemetry/log.h"
#include "net/socket/sockets.h"
#include "net/socket/tcp.h"

namespace mesh::net {

namespace {

constexpr int kSendFlags = MSG_NOSIGNAL | MSG_DONTWAIT;

bool can_send(io_uring& ring) {
  io_uring_probe* const probe = io_uring_get_probe_ring(&ring);
  const bool can = probe != nullptr && io_uring_opcode_supported(probe, IORING_OP_SEND) != 0;
  io_uring_free_probe(probe);
  return can;
}

int send_alone(int socket, ByteView bytes) {
  const ssize_t sent = send(socket, bytes.data(), bytes.size(), kSendFlags);
  return sent < 0 ? -errno : static_cast<int>(sent);
}

}  // namespace

void SendBatch::Send::append(std::span<const ByteView> pieces) {
  for (const ByteView& piece : pieces) {
    CHECK(size_ + piece.size() <= kSendBytesMax);
    size_ += piece.copy(bytes_ + size_, piece.size());
  }
}

Result<std::unique_ptr<SendBatch>> SendBatch::open() {
  auto ring = std::make_unique<io_uring>();
  if (const int code = io_uring_queue_init(kSendsMax, ring.get(), 0); code != 0) return socket_error("set up io_uring", -code);
  std::unique_ptr<SendBatch> batch(new SendBatch(std::move(ring)));
  if (!can_send(*batch->ring_)) return error(Code::Unavailable, "this kernel's io_uring does not support send");
  return batch;
}

SendBatch::SendBatch(std::unique_ptr<io_uring> ring) : ring_(std::move(ring)), sends_(std::make_unique_for_overwrite<Send[]>(kSendsMax)) {}

SendBatch::~SendBatch() { close_ring(); }

void SendBatch::close_ring() {
  if (ring_ != nullptr) io_uring_queue_exit(std::exchange(ring_, nullptr).get());
}

SendBatch::Send& SendBatch::begin(Stream& stream) {
  if (count_ == kSendsMax) flush();
  Send& send = sends_[count_++];
  send.stream_ = &stream;
  send.size_ = 0;
  return send;
}

void SendBatch::flush() {
  Results results;
  const std::size_t together = count_ > 1 && ring_ != nullptr ? send_together(results) : 0;
  for (std::size_t n = 0, count = std::exchange(count_, 0); n < count; ++n) {
    const Send& send = sends_[n];
    send.stream_->on_batch_sent(n < together ? results[n] : send_alone(send.stream_->descriptor(), send.bytes()));
  }
}

// Returns how many of the first have their result.
std::size_t SendBatch::send_together(Results& results) {
  for (std::size_t n = 0; n < count_; ++n) {
    io_uring_sqe* const request = io_uring_get_sqe(ring_.get());
    io_uring_prep_send(request, sends_[n].stream_->descriptor(), sends_[n].bytes_, sends_[n].size_, kSendFlags);
    io_uring_sqe_set_data64(request, n);
  }
  const int code = io_uring_submit(ring_.get());
  const auto taken = static_cast<std::size_t>(std::max(code, 0));
  for (std::size_t left = taken; left != 0;) {
    io_uring_cqe* done = nullptr;
    const int waited = io_uring_wait_cqe(ring_.get(), &done);
    if (waited == -EINTR) continue;
    CHECK(waited == 0, "io_uring has lost the result of a send: {}", std::strerror(-waited));
    results[done->user_data] = done->res;
    io_uring_cqe_seen(ring_.get(), done);
    --left;
  }
  if (taken == count_) return taken;
  // The others are still in the ring, and the next call would send them again.
  LOG_WARN("io_uring rejected a batch; this thread falls back to individual sends", {"offered", count_}, {"result", code});
  close_ring();
  return taken;
}

}  // namespace mesh::net
