// SendBatch: the small writes of one turn of a loop, given to the kernel by one call of io_uring. A send wakes its reader, which
// as a rule takes the CPU from the sender at once: one call for many spares the loop that many system calls and thread switches.
//
// No send waits in the kernel (MSG_DONTWAIT): flush() has all results when it returns, and nothing is ever in flight. A batch
// of one is an ordinary send(2). Cost: one copy of each write; kSendsMax x kSendBytesMax of memory, resident as far as it was used.
//
// If the kernel ever refuses a batch, the ring is closed, and from then on its sends leave one by one.
//
// Inside of Stream and Loop. Belongs to one loop.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <span>

#include "base/bytes.h"
#include "base/result.h"

extern "C" {
struct io_uring;
}

namespace mesh::net {

class Stream;

class SendBatch {
 public:
  static constexpr std::size_t kSendsMax = 64;
  static constexpr std::size_t kSendBytesMax = 4096;

  // What one stream has written since the last flush.
  class Send {
   public:
    [[nodiscard]] ByteView bytes() const { return {bytes_, size_}; }
    void append(std::span<const ByteView> pieces);  // REQUIRES at most kSendBytesMax in all

   private:
    friend class SendBatch;
    Stream* stream_;
    std::size_t size_;
    char bytes_[kSendBytesMax];
  };

  // Error: the kernel has no io_uring that sends (before Linux 5.6), or forbids it.
  [[nodiscard]] static Result<std::unique_ptr<SendBatch>> open();
  ~SendBatch();
  SendBatch(const SendBatch&) = delete;
  SendBatch& operator=(const SendBatch&) = delete;

  // An empty one, valid until the next flush; a full batch is flushed first. REQUIRES the stream to flush before it closes its socket.
  [[nodiscard]] Send& begin(Stream& stream);
  // Sends all, in the order in which they were begun, and tells each stream what the kernel took. Calls no observer.
  void flush();

 private:
  using Results = std::array<int, kSendsMax>;  // bytes taken, or -errno

  explicit SendBatch(std::unique_ptr<io_uring> ring);
  [[nodiscard]] std::size_t send_together(Results& results);
  void close_ring();

  std::unique_ptr<io_uring> ring_;  // null: it has failed
  std::size_t count_ = 0;
  std::unique_ptr<Send[]> sends_;
};

}  // namespace mesh::net
