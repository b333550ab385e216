#include "net/socket/stream_share.h"

namespace mesh::net {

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
