#include "net/http2/parking.h"

#include <nghttp2/nghttp2.h>

#include "net/http2/core.h"
#include "net/loop/loop.h"

namespace mesh::net {

void Http2Core::check_parking(MonoTime now) {
  Http2Parking& parking = *options.parking;
  if (now >= wake_deadline) return on_wake_timeout(now);
  if (now >= trim_at) {
    trim_at = kNever;
    while (parking.parked.size() > parking.connections_max &&
           parking.parked.front()->parked_at + parking.grace <= now)
      parking.parked.front()->shut_down(kNever);  // a request that is on its way is still served
  }
  const bool settled = !draining && !going_away && ping_deadline == kNever && wake_deadline == kNever;
  if (parked || !peer_parks || !settled || !states.empty() || now < idle_since + parking.after ||
      observer == nullptr || !observer->may_park())
    return;
  parked = parking.parked.insert(parking.parked.end(), this);
  parked_at = now;
  trim_at = now + parking.grace;
}

void Http2Core::on_wake_timeout(MonoTime now) {
  if (!std::exchange(wake_overdue, true)) {  // this process may have been paused, so read once more
    wake_deadline = now + milliseconds(10);
    return;
  }
  const Error why =
      error(Code::Timeout, "{} did not respond on an idle connection", stream->remote().to_string());
  stream->reset();  // the kernel must not deliver a request that is about to be repeated
  finish(why);
}

void Http2Core::unpark() {
  if (!parked) return;
  options.parking->parked.erase(*std::exchange(parked, std::nullopt));
  trim_at = kNever;
  idle_since = last_received = loop.now();  // its silence was expected
  arm_timer();
}

void Http2Core::wake() {
  if (!parked) return;
  wake_deadline = loop.now() + options.parking->wake_timeout + 2 * round_trip;
  wake_overdue = false;
  unpark();
  nghttp2_submit_ping(nghttp2, NGHTTP2_FLAG_NONE, nullptr);
  schedule_flush();
}

MonoTime Http2Core::idle_deadline() const {
  if (options.idle_time_max == Duration::zero() || !states.empty() || draining) return kNever;
  return idle_since + std::max(options.idle_time_max, parked ? options.parking->idle_time_max : Duration());
}

}  // namespace mesh::net
