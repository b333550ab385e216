// Applies the decisions of Keepalive, Heartbeats, IdleState, HeldPings and SentProbes.
#include <nghttp2/nghttp2.h>

#include <algorithm>

#include "net/http2/core.h"
#include "net/loop/loop.h"

namespace mesh::net {
namespace {

// Calls `then` when its last copy is destroyed, if the session is still open.
template <class Then>
Http2Probe on_release(Http2Core& core, Then then) {
  return {&core, [weak = core.weak_from_this(), then](void*) {
            if (const auto open = weak.lock(); open != nullptr && !open->over) then(*open);
          }};
}

}  // namespace

// ---- silence ----

// With many services, pings on idle connections would cost more than the requests.
MonoTime Http2Core::first_ping() const {
  const bool parks = peer.parks() && options.parking != nullptr && states.empty() && !drain.is_started();
  return parks ? idle.parks_at(*options.parking) : MonoTime{};
}

MonoTime Http2Core::silence_deadline() const {
  return idle.is_parked() ? kNever : keepalive.deadline(options, first_ping());
}

void Http2Core::check_silence(MonoTime now) {
  if (idle.is_parked() || drain.is_lingering()) return;
  switch (keepalive.on_timer(options, first_ping(), now)) {
    case Keepalive::Action::None:
      return;
    case Keepalive::Action::SendPing:
      return send_ping({});
    case Keepalive::Action::ReportSilence:
      return report_silence();
    case Keepalive::Action::Close:
      return finish(silence_error(now));
  }
}

void Http2Core::send_ping(const PingPayload& payload) {
  if (fast_path.send_ping(payload, NGHTTP2_FLAG_NONE)) return;
  nghttp2_submit_ping(nghttp2(), NGHTTP2_FLAG_NONE, payload.data());
  schedule_flush();
}

Error Http2Core::silence_error(MonoTime now) const {
  return error(Code::Timeout, "{} has been silent for {} ms", stream->remote().to_string(),
               to_millis(now - keepalive.last_received()));
}

void Http2Core::report_silence() {
  if (observer != nullptr) observer->on_silence(true);
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  for (const Http2StatePtr& state : open)
    if (!over && state->observer != nullptr && !std::exchange(state->knows_silence, true))
      state->observer->on_silence();
}

void Http2Core::send_heartbeat_if_due(std::size_t input_bytes, std::size_t streams_before) {
  const Heartbeats::Input input{.bytes = input_bytes, .streams = std::max(streams_before, states.size())};
  const MonoTime now = keepalive.last_received();
  const Duration interval = options.keepalive_interval / 2;
  if (!heartbeats.on_input(input, now, interval)) return;
  send_ping(heartbeats.start(now, interval, !windows.has_enlarged_windows()));
}

// ---- idle connections ----

void Http2Core::check_parking(MonoTime now) {
  Http2Parking& parking = *options.parking;
  switch (idle.on_timer(now)) {
    case IdleState::Action::None:
      break;
    case IdleState::Action::SendPing:
      wake(Http2Wake::Ping);
      break;
    case IdleState::Action::Trim:
      while (!parking.parked.empty() && parking.parked.front()->idle.is_surplus(parking, now))
        parking.parked.front()->shut_down(kNever);  // a request that is on its way is still served
      break;
    case IdleState::Action::Close: {
      const Error why =
          error(Code::Timeout, "{} did not respond on an idle connection", stream->remote().to_string());
      stream->reset();  // the kernel must not deliver a request that is about to be repeated
      return finish(why);
    }
  }
  const bool settled = states.empty() && !drain.is_ending() && !keepalive.awaits_ping();
  if (settled && peer.parks() && idle.can_park(parking, now) && observer != nullptr && observer->may_park())
    idle.park(parking, this, now);
}

void Http2Core::unpark() {
  if (!idle.is_parked()) return;
  const MonoTime now = loop.now();
  idle.unpark(*options.parking, now);
  keepalive.restart_interval(now);  // its silence was expected
  arm_timer();
}

void Http2Core::wake(Http2Wake how) {
  if (idle.is_parked()) {
    idle.on_wake(*options.parking, heartbeats.round_trip(), loop.now());
    unpark();
  }
  if (how == Http2Wake::Request || !idle.take_wake_ping(loop.now())) return;
  send_ping({});
  arm_timer();
}

MonoTime Http2Core::idle_deadline() const {
  return states.empty() && !drain.is_started() ? idle.expires_at(options) : kNever;
}

// ---- probes: the receiving side ----

void Http2Core::on_ping(const PingPayload& payload) {
  const HeldPings::Action action = held_pings.hold(payload, !states.empty(), keepalive.last_received());
  if (action == HeldPings::Action::Acknowledge) return acknowledge_pings();
  if (action == HeldPings::Action::Wait) return;
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  const auto acknowledge = [number = held_pings.round()](Http2Core& core) {
    if (core.held_pings.round() == number) core.acknowledge_pings();
  };
  for (const Http2StatePtr& state : open) {
    if (over || held_pings.empty()) return;
    Http2Probe probe = on_release(*this, acknowledge);
    if (state->observer != nullptr) state->observer->on_probe(std::move(probe));
  }
}

void Http2Core::acknowledge_pings() {
  if (held_pings.empty()) return;
  for (const PingPayload& payload : held_pings.pings())
    nghttp2_submit_ping(nghttp2(), NGHTTP2_FLAG_ACK, payload.data());
  held_pings.end_round();
  schedule_flush();
}

// An application pings to learn whether its client is alive. Its clients share the connection, so the ping
// is acknowledged as usual and each of them is checked separately.
void Http2Core::probe_clients() {
  if (!held_pings.try_probe(keepalive.last_received())) return;
  std::vector<Http2StatePtr> open;
  for (const auto& [id, state] : states) open.push_back(state);
  for (const Http2StatePtr& state : open)
    if (!over && state->observer != nullptr) state->observer->on_probe(nullptr);
}

void Http2Core::on_probe_frame(std::int32_t id, bool acknowledgment) {
  const bool is_client = role == Http2Session::Role::Client;
  if (is_client && acknowledgment) return probes.release(id);
  const Http2StatePtr state = find(id);
  if (state == nullptr || state->observer == nullptr) return;
  if (is_client) return state->observer->on_probe(nullptr);
  state->observer->on_probe(on_release(*this, [id](Http2Core& core) {
    if (core.find(id) == nullptr) return;
    nghttp2_submit_extension(core.nghttp2(), kProbeFrame, NGHTTP2_FLAG_ACK, id, nullptr);
    core.schedule_flush();
  }));
}

// ---- probes: the forwarding side ----

// An application or client gets empty SETTINGS, which it must acknowledge. gRPC servers close a connection
// that pings too often, and other callers share this one.
void Http2Core::send_probe(std::int32_t id, Http2Probe probe) {
  if (options.agent_extensions && role == Http2Session::Role::Server) {  // not acknowledged
    nghttp2_submit_extension(nghttp2(), kProbeFrame, NGHTTP2_FLAG_NONE, id, nullptr);
    return schedule_flush();
  }
  if (options.agent_extensions && !peer.takes_probes()) return;
  if (probes.contains(id)) return probes.replace(id, std::move(probe));
  if (options.agent_extensions)
    nghttp2_submit_extension(nghttp2(), kProbeFrame, NGHTTP2_FLAG_NONE, id, nullptr);
  else if (probes.empty() && (loop.turn_began() < keepalive.last_received() + kRecentTraffic ||
                              !resets.take_settings(states.size())))
    return;
  else if (probes.empty())
    nghttp2_submit_settings(nghttp2(), NGHTTP2_FLAG_NONE, nullptr, 0);
  probes.add(id, std::move(probe), options.agent_extensions ? kNever : loop.now() + options.silence_timeout);
  schedule_flush();
  arm_timer();
}

// A client whose other streams are healthy gets its acknowledgments, and would otherwise wait forever.
void Http2Core::expire_probes(MonoTime now) {
  const Error why = silence_error(now);
  for (const std::int32_t id : probes.expire(now))
    if (const Http2StatePtr state = over ? nullptr : find(id); state != nullptr)
      fail_stream(state, Http2Error::Cancel, why);
}

}  // namespace mesh::net
