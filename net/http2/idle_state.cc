#include "net/http2/idle_state.h"

namespace mesh::net {
namespace {

constexpr Duration kLastWakeWait = milliseconds(10);
constexpr int kWakePingDivisor = 5;  // the rest of the timeout lets a lost ping be retransmitted

}  // namespace

bool IdleState::can_park(const Http2Parking& parking, MonoTime now) const {
  return !parked_ && !is_waking() && now >= parks_at(parking);
}

void IdleState::park(Http2Parking& parking, Http2Core* connection, MonoTime now) {
  position_ = parking.parked.insert(parking.parked.end(), connection);
  parked_ = true;
  grace_ends_ = trim_at_ = sweep_time(now, parking.grace);
}

void IdleState::unpark(Http2Parking& parking, MonoTime now) {
  parking.parked.erase(std::exchange(position_, {}));
  parked_ = false;
  trim_at_ = kNever;
  since_ = now;
}

bool IdleState::is_surplus(const Http2Parking& parking, MonoTime now) const {
  return parking.parked.size() > parking.connections_max && grace_ends_ <= now;
}

void IdleState::on_wake(const Http2Parking& parking, Duration round_trip, MonoTime now) {
  ping_at_ = now + parking.wake_timeout / kWakePingDivisor;
  wake_deadline_ = now + parking.wake_timeout + 2 * round_trip;
  wake_overdue_ = false;
}

bool IdleState::take_wake_ping(MonoTime now) {
  const MonoTime due = std::exchange(ping_at_, kNever);
  if (due == kNever) return false;
  if (now > due) wake_deadline_ += now - due;  // a pause of this process is not the peer's fault
  return true;
}

IdleState::Action IdleState::on_timer(MonoTime now) {
  if (now >= ping_at_) return Action::SendPing;
  if (now >= wake_deadline_) {
    if (std::exchange(wake_overdue_, true)) return Action::Close;
    wake_deadline_ = now + kLastWakeWait;  // this process may have been paused, so read once more
    return Action::None;
  }
  if (now < trim_at_) return Action::None;
  trim_at_ = kNever;
  return Action::Trim;
}

}  // namespace mesh::net
