#include "net/socket/stream_share.h"

#include <algorithm>

namespace mesh::net {

void StreamShare::hold(std::size_t bytes) {
  const std::size_t charge = std::min(bytes, budget_.charge_max.load());
  const std::size_t overflow_before = held_ - charged_.held();
  if (bytes - charge != overflow_before) budget_.overflow.fetch_add(bytes - charge - overflow_before, std::memory_order_relaxed);
  charged_.update(charged_.held(), charge);
  held_ = bytes;
}

bool StreamShare::may_read(Turn& last, std::uint64_t turn) {
  if (turn_ != turn) {
    turn_ = turn;
    left_ = kTurnBytes;
    if (!std::exchange(short_, false)) {
      ++round_;
      began_ = turn;
    }
  }
  if (last.round == 0) last.round = began_ == turn ? round_ - 1 : round_;  // who comes during a round has its part in the next one
  if (left_ <= 0) {
    short_ = short_ || last.round != round_;
    return false;
  }
  if (last.round == round_ && last.turn != turn) return false;  // had its part; others have not
  last = {round_, turn};
  return true;
}

}  // namespace mesh::net
