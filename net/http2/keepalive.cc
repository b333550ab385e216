#include "net/http2/keepalive.h"

#include <algorithm>

namespace mesh::net {

MonoTime Keepalive::deadline(const Http2Options& options, MonoTime first_ping) const {
  if (awaits_ping()) return std::min(ping_deadline_, after_request(2 * options.request_silence_max));
  return std::min(std::max(last_received_ + options.keepalive_interval, first_ping),
                  after_request(options.request_silence_max));
}

Keepalive::Action Keepalive::on_timer(const Http2Options& options, MonoTime first_ping, MonoTime now) {
  const MonoTime due = deadline(options, first_ping);
  if (now < due) return Action::None;
  const bool late = now > due + kLateTimer;
  if (!awaits_ping()) {
    ping_deadline_ = now + options.keepalive_time_max;
    if (late) asked_at_ = kNever;
    return Action::SendPing;
  }
  asked_at_ = kNever;
  if (late) {
    ping_deadline_ = now + kLateTimer;  // what has arrived meanwhile is read first
    return Action::None;
  }
  ping_deadline_ = last_received_ + options.silence_timeout;
  if (now >= ping_deadline_) return Action::Close;
  return std::exchange(silent_, true) ? Action::None : Action::ReportSilence;
}

}  // namespace mesh::net
