// Whether the peer is alive and how far away it is: pings, heartbeats and probes.
#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <bit>

#include "net/http2/core.h"
#include "net/http2/parking.h"
#include "net/loop/loop.h"

namespace mesh::net {
namespace {

constexpr Duration kLateTimer = milliseconds(500);  // this process was paused, not the peer
constexpr Duration kRoundTripMax = seconds(1);
constexpr std::size_t kHeartbeatInputBytes = 1024;
constexpr std::size_t kHeldPingsMax = 16;
constexpr Duration kRecentOutput = milliseconds(500);  // gRPC pings after input to measure the path

// The payload of a ping. The peer returns it unchanged.
struct Heartbeat {
  std::uint8_t mark = Http2Core::kHeartbeatMark;
  std::uint8_t unloaded = 0;  // no enlarged window can have delayed the acknowledgment
  std::uint16_t unused = 0;
  std::uint32_t sent_us = 0;  // wraps around
};

std::uint32_t wrapped_micros(MonoTime time) {
  return static_cast<std::uint32_t>(duration_cast<microseconds>(time.time_since_epoch()).count());
}

// Calls `then` when its last copy is destroyed, if the session is still open.
template <class Then>
Http2Probe on_release(Http2Core& core, Then then) {
  return {&core, [weak = core.weak_from_this(), then](void*) {
            if (const auto open = weak.lock(); open != nullptr && !open->over) then(*open);
          }};
}

}  // namespace

// ---- silence ----

// When `times` the wait for a response to a request will have passed.
MonoTime Http2Core::silent_since_request(int times) const {
  return asked_at == kNever ? kNever : asked_at + options.request_silence_max * times;
}

MonoTime Http2Core::silence_deadline() const {
  if (parked) return kNever;
  if (ping_deadline != kNever) return std::min(ping_deadline, silent_since_request(2));
  // With many services, pings on idle connections would cost more than the requests.
  const bool parks = peer_parks && options.parking != nullptr && states.empty() && !draining;
  const MonoTime first_ping = parks ? idle_since + options.parking->after : MonoTime{};
  return std::min(std::max(last_received + options.keepalive_interval, first_ping), silent_since_request(1));
}

void Http2Core::check_silence(MonoTime now) {
  const MonoTime deadline = silence_deadline();
  if (linger_deadline != kNever || now < deadline) return;
  if (ping_deadline == kNever) {
    nghttp2_submit_ping(nghttp2, NGHTTP2_FLAG_NONE, nullptr);
    ping_deadline = now + options.keepalive_time_max;
    if (now > deadline + kLateTimer) asked_at = kNever;
    return schedule_flush();
  }
  asked_at = kNever;
  if (now > deadline + kLateTimer) {
    ping_deadline = now + kLateTimer;  // what has arrived meanwhile is read first
    return;
  }
  ping_deadline = last_received + options.silence_timeout;
  if (now >= ping_deadline)
    return finish(error(Code::Timeout, "{} has been silent for {} ms", stream->remote().to_string(),
                        to_millis(now - last_received)));
  report_silence();
}

void Http2Core::report_silence() {
  if (std::exchange(silent, true)) return;
  if (observer != nullptr) observer->on_silence(true);
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  for (const Http2StatePtr& state : open)
    if (!over && state->observer != nullptr && !std::exchange(state->knows_silence, true))
      state->observer->on_silence();
}

// ---- heartbeats ----

// The sender's own pings wait behind its data, so the receiver has to show that it is alive. Heartbeats
// also measure the backlog in both directions.
void Http2Core::send_heartbeat(std::size_t received) {
  const bool idle = received < kHeartbeatInputBytes && !sent_since_heartbeat && unanswered_heartbeats == 0;
  if (idle || last_received < next_heartbeat) return;
  sent_since_heartbeat = false;
  next_heartbeat = last_received + options.keepalive_interval / 2;
  const auto payload = std::bit_cast<PingPayload>(
      Heartbeat{.unloaded = lent_bytes == 0, .sent_us = wrapped_micros(last_received)});
  nghttp2_submit_ping(nghttp2, NGHTTP2_FLAG_NONE, payload.data());
  if (unanswered_heartbeats++ == 0) heartbeat_sent_at = last_received;
}

void Http2Core::on_heartbeat_acknowledged(const PingPayload& payload) {
  if (unanswered_heartbeats == 0) return;
  --unanswered_heartbeats;
  const auto heartbeat = std::bit_cast<Heartbeat>(payload);
  heartbeat_delay = microseconds(wrapped_micros(last_received) - heartbeat.sent_us);
  heartbeat_sent_at = last_received;
  on_round_trip(heartbeat_delay, heartbeat.unloaded != 0);
}

// A delay that a window has caused must not enlarge that window.
void Http2Core::on_round_trip(Duration sample, bool unloaded) {
  const Duration bounded = std::clamp<Duration>(sample, microseconds(1), kRoundTripMax);
  round_trip = unloaded ? bounded : std::min(round_trip, bounded);
  shortest_round_trip = std::min(shortest_round_trip, sample);
}

Duration Http2Core::delay() const {
  if (unanswered_heartbeats == 0) return heartbeat_delay;
  return std::max(heartbeat_delay, loop.turn_began() - heartbeat_sent_at);
}

// ---- probes: the receiving side ----

// A client pings to learn whether its server is alive, so the acknowledgment waits for the application of
// any of its streams. The client then applies its own timeout, as it would on a direct connection.
void Http2Core::on_ping(const PingPayload& payload) {
  held_pings.push_back(payload);
  if (states.empty() || held_pings.size() > kHeldPingsMax || last_received < last_sent + kRecentOutput)
    return acknowledge_pings();
  if (held_pings.size() > 1) return;
  last_sent = last_received;  // limits the rate of probes
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  const auto acknowledge = [number = ping_round](Http2Core& core) {
    if (core.ping_round == number) core.acknowledge_pings();
  };
  for (const Http2StatePtr& state : open) {
    if (over || held_pings.empty()) return;
    Http2Probe probe = on_release(*this, acknowledge);
    if (state->observer != nullptr) state->observer->on_probe(std::move(probe));
  }
}

void Http2Core::acknowledge_pings() {
  if (held_pings.empty()) return;
  for (const PingPayload& payload : held_pings)
    nghttp2_submit_ping(nghttp2, NGHTTP2_FLAG_ACK, payload.data());
  held_pings.clear();
  ++ping_round;
  schedule_flush();
}

// An application pings to learn whether its client is alive. Its clients share the connection, so the ping
// is acknowledged as usual and each of them is checked separately.
void Http2Core::probe_clients() {
  if (last_received < last_sent + kRecentOutput) return;
  last_sent = last_received;
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  for (const Http2StatePtr& state : open)
    if (!over && state->observer != nullptr) state->observer->on_probe(nullptr);
}

void Http2Core::on_probe_frame(std::int32_t id, bool acknowledgment) {
  const bool is_client = role == Http2Session::Role::Client;
  if (is_client && acknowledgment) {
    probes.erase(id);
    return;
  }
  const Http2StatePtr state = find(id);
  if (state == nullptr || state->observer == nullptr) return;
  if (is_client) return state->observer->on_probe(nullptr);
  state->observer->on_probe(on_release(*this, [id](Http2Core& core) {
    if (core.find(id) == nullptr) return;
    nghttp2_submit_extension(core.nghttp2, kProbeFrame, NGHTTP2_FLAG_ACK, id, nullptr);
    core.schedule_flush();
  }));
}

// ---- probes: the forwarding side ----

// An application or client gets empty SETTINGS, which it must acknowledge. gRPC servers close a connection
// that pings too often, and other callers share this one.
void Http2Core::send_probe(std::int32_t id, Http2Probe probe) {
  if (options.agent_extensions && role == Http2Session::Role::Server) {  // not acknowledged
    nghttp2_submit_extension(nghttp2, kProbeFrame, NGHTTP2_FLAG_NONE, id, nullptr);
    return schedule_flush();
  }
  if (options.agent_extensions && !peer_takes_probes) return;
  if (const auto found = probes.find(id); found != probes.end()) {
    found->second.probe = std::move(probe);
    return;
  }
  if (options.agent_extensions)
    nghttp2_submit_extension(nghttp2, kProbeFrame, NGHTTP2_FLAG_NONE, id, nullptr);
  else if (probes.empty() &&
           (loop.turn_began() < last_received + kRecentOutput || !resets.take_settings(states.size())))
    return;
  else if (probes.empty())
    nghttp2_submit_settings(nghttp2, NGHTTP2_FLAG_NONE, nullptr, 0);
  const MonoTime deadline = loop.now() + options.silence_timeout;
  probes.emplace(id, SentProbe{std::move(probe), options.agent_extensions ? kNever : deadline});
  if (!options.agent_extensions) probe_deadline = std::min(probe_deadline, deadline);
  schedule_flush();
  arm_timer();
}

// A client whose other streams are healthy gets its acknowledgments, and would otherwise wait forever.
void Http2Core::expire_probes(MonoTime now) {
  const bool late = now > probe_deadline + kLateTimer;
  probe_deadline = late ? now + kLateTimer : kNever;
  if (late) return;
  std::vector<std::int32_t> expired;
  for (const auto& [id, sent] : probes) {
    if (sent.deadline <= now)
      expired.push_back(id);
    else
      probe_deadline = std::min(probe_deadline, sent.deadline);
  }
  const Error why = error(Code::Timeout, "{} has been silent for {} ms", stream->remote().to_string(),
                          to_millis(now - last_received));
  for (const std::int32_t id : expired)
    if (const Http2StatePtr state = over ? nullptr : find(id); state != nullptr)
      fail_stream(state, Http2Error::Cancel, why);
}

}  // namespace mesh::net
