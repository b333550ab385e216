// A connected UDP socket that has no buffer or queue, so that a process can have thousands. It sends and
// receives in batches, and reports every datagram that it knows to be lost. Loop thread only.
#pragma once

#include <atomic>
#include <memory>
#include <span>
#include <vector>

#include "base/bytes.h"
#include "net/loop/readable.h"

namespace mesh::net {

inline constexpr std::size_t kFlowSendBatchMax = 64;

class FlowSocket {
 public:
  enum class Loss : std::uint8_t { Refused, Unreachable, TooLarge, Overflow };

  // No call may destroy the socket.
  class Observer {
   public:
    virtual ~Observer() = default;
    // False leaves the datagrams to another reader, and stops reading until resume().
    [[nodiscard]] virtual bool wants_datagrams() { return true; }
    virtual void on_datagrams(std::span<const ByteView> datagrams) = 0;
    virtual void on_lost(Loss loss, std::uint32_t count) = 0;
  };

  FlowSocket(Loop& loop, Observer& observer) : loop_(loop), observer_(observer) {}

  // Uses a connected, non-blocking socket. All its readers share `overflowed`, the overflows that they have
  // reported. Both must outlive this object.
  [[nodiscard]] Status open(int socket, std::atomic<std::uint32_t>& overflowed);
  // REQUIRES open(), and at most kFlowSendBatchMax datagrams.
  void send(std::span<const ByteView> datagrams);
  // REQUIRES open().
  void resume();

 private:
  [[nodiscard]] Status watch();
  void receive();

  Loop& loop_;
  Observer& observer_;
  int socket_ = -1;
  std::unique_ptr<Readable> readable_;
  std::atomic<std::uint32_t>* overflowed_ = nullptr;
};

// The remaining functions are for sockets that no loop watches. Any thread.

// The positions of those that have a datagram or an error.
[[nodiscard]] std::vector<std::size_t> readable_sockets(std::span<const int> sockets);
// Returns how many it has discarded, including new overflows. A flood is left for the next call.
[[nodiscard]] std::uint64_t discard_datagrams(int socket, std::atomic<std::uint32_t>& overflowed);
// The datagrams that did not fit the receive buffer since `overflowed` was updated.
[[nodiscard]] std::uint32_t new_overflows(int socket, std::atomic<std::uint32_t>& overflowed);

}  // namespace mesh::net
