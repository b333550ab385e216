// A connected UDP socket that has no buffer or queue, so that a process can have thousands. It sends and
// receives in batches, and reports every datagram that it knows to be lost. Loop thread only.
#pragma once

#include <memory>
#include <span>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "net/address.h"
#include "net/loop/readable.h"

namespace mesh::net {

inline constexpr std::size_t kFlowSendBatchMax = 64;

class FlowSocket {
 public:
  enum class Loss : std::uint8_t { Refused, Unreachable, TooLarge, Overflow };

  // Neither call may destroy the socket.
  class Observer {
   public:
    virtual ~Observer() = default;
    virtual void on_datagrams(std::span<const ByteView> datagrams) = 0;
    virtual void on_lost(Loss loss, std::uint32_t count) = 0;
  };

  FlowSocket(Loop& loop, Observer& observer) : loop_(loop), observer_(observer) {}

  // Takes a connected, non-blocking socket.
  [[nodiscard]] Status open(UniqueFd socket);
  // REQUIRES open(), and at most kFlowSendBatchMax datagrams.
  void send(std::span<const ByteView> datagrams);
  [[nodiscard]] Address local() const;

 private:
  [[nodiscard]] Status watch();
  void receive();
  void count_overflow();

  Loop& loop_;
  Observer& observer_;
  UniqueFd socket_;
  std::unique_ptr<Readable> readable_;
  std::uint32_t overflowed_ = 0;
};

}  // namespace mesh::net
