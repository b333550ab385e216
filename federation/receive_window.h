// Sizes a tunnel's flow-control window by the speed of its reader. It does no I/O.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace mesh::federation {

inline constexpr std::size_t kTunnelWindowBytesMin = 256 * 1024;
inline constexpr std::size_t kTunnelWindowBytesMax = 16 * 1024 * 1024;

// Divides a budget among the tunnels that have carried bulk data in the last two seconds.
class WindowBudget {
 public:
  // `buffered` is the current backlog of all tunnels. It reduces the budget, and must outlive this object.
  WindowBudget(std::size_t bytes, const std::size_t& buffered) : bytes_(bytes), buffered_(buffered) {}
  // `counted_in` is the caller's record of the second in which it was last counted.
  [[nodiscard]] std::size_t share(MonoTime now, std::int64_t& counted_in);

 private:
  std::size_t bytes_;
  const std::size_t& buffered_;
  std::int64_t second_ = 0;
  std::size_t current_ = 0;
  std::size_t previous_ = 0;
};

class ReceiveWindow {
 public:
  ReceiveWindow(WindowBudget& budget, MonoTime now) : budget_(budget), updated_at_(now) {}

  void on_received(std::size_t bytes) { unacknowledged_ += bytes; }
  // The credit to send now, usually none. `buffered` bytes have not been passed to the reader yet.
  [[nodiscard]] std::size_t take_credit(std::size_t buffered, MonoTime now);
  [[nodiscard]] std::size_t size() const { return size_; }

 private:
  WindowBudget& budget_;
  MonoTime updated_at_;
  std::int64_t counted_in_ = -1;
  std::size_t size_ = kTunnelWindowBytesMin;
  std::size_t unacknowledged_ = 0;
};

}  // namespace mesh::federation
