#include "federation/receive_window.h"

#include <algorithm>
#include <utility>

namespace mesh::federation {

std::size_t WindowBudget::share(MonoTime now, std::int64_t& counted_in) {
  const std::int64_t second = now.time_since_epoch() / seconds(1);
  if (second != second_) {
    previous_ = second == second_ + 1 ? current_ : 0;
    current_ = 0;
    second_ = second;
  }
  if (std::exchange(counted_in, second) != second) ++current_;
  // Idle tunnels keep their windows, so only a quarter of the free space is offered.
  const std::size_t offered = (bytes_ - std::min(bytes_, buffered_)) / 4;
  return std::min(offered / std::max(current_, previous_), kTunnelWindowBytesMax);
}

std::size_t ReceiveWindow::take_credit(std::size_t buffered, MonoTime now) {
  if (unacknowledged_ < buffered + size_ / 4) return 0;
  const std::size_t delivered = unacknowledged_ - buffered;
  const bool fast = now - updated_at_ < seconds(1) && buffered < size_ / 4;
  const std::size_t wanted = std::min(fast ? size_ * 4 : 0, budget_.share(now, counted_in_));
  // Credit cannot be taken back, so a window shrinks by at most what was delivered.
  const std::size_t promised = size_ - std::min(size_, delivered);
  size_ = std::max({wanted, promised, kTunnelWindowBytesMin});
  unacknowledged_ = buffered;
  updated_at_ = now;
  return size_ - promised;
}

}  // namespace mesh::federation
