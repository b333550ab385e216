#include "net/http2/session.h"

#include <linux/sockios.h>
#include <nghttp2/nghttp2.h>
#include <sys/ioctl.h>

#include <algorithm>

#include "base/prefetch.h"
#include "net/http2/core.h"
#include "net/http2/nv.h"
#include "net/loop/loop.h"

namespace mesh::net {

namespace {

constexpr Duration kDeclineDelay = seconds(2);          // for a client to read an error and stop its upload
constexpr std::uint32_t kHeadsPerNameRefresh = 32;        // the HPACK table holds about 60 headers
constexpr std::int32_t kUsableWindowBytes = 16 * 1024;

}  // namespace

void Http2SessionObserver::on_request(std::unique_ptr<Http2Stream> stream, Http2Headers, bool) { stream.reset(); }

// ---- the core: life ----

Http2Core::Http2Core(std::unique_ptr<ByteStream> over_stream, Http2Session::Role as, const Http2Options& with,
                     Http2SessionObserver& to)
    : loop(over_stream->loop()),
      stream(std::move(over_stream)),
      role(as),
      options(with),
      observer(&to),
      keepalive(loop.now()),
      timer(loop, [this] { on_timer(); }) {}

Http2Core::~Http2Core() { nghttp2_session_del(library); }

void Http2Core::start(Bytes early) {
  library = make_nghttp2(*this, static_cast<std::int32_t>(options.connection_window_bytes));
  stream->set_observer(this);
  if (early.empty()) {
    stream->resume_reading();
  } else {
    loop.defer([weak = weak_from_this(), early = std::move(early)] {
      const auto core = weak.lock();
      if (core == nullptr || core->over) return;
      core->on_data(early);
      if (!core->over) core->stream->resume_reading();
    });
  }
  schedule_flush();
  arm_timer();
}

// Moves new requests to another connection and lets open streams finish. A client sends its GOAWAY last, because
// nghttp2 may still have requests queued.
static void retire(Http2Core& core) {
  const bool client = core.role == Http2Session::Role::Client;
  if (client && core.drain.on_going_away() && core.observer != nullptr) core.observer->on_going_away();
  if (!core.drain.is_started() && (!client || core.states.empty())) core.shut_down(kNever);
}

// 0, or an error of nghttp2.
static ssize_t receive_frames(Http2Core& core, ByteView input) {
  while (!input.empty() && !core.over) {
    std::size_t bytes = core.fast_path.receive(input);
    if (bytes == 0) {
      bytes = core.fast_path.pass_over(input);
      const ssize_t taken = nghttp2_session_mem_recv(core.nghttp2(), reinterpret_cast<const std::uint8_t*>(input.data()), bytes);
      if (taken < 0) return taken;
    }
    input.remove_prefix(bytes);
  }
  return 0;
}

void Http2Core::on_data(ByteView data) {
  if (options.paced) keepalive.restart_interval(loop.turn_began());  // heartbeats extend the linger
  if (over || drain.is_lingering()) return;
  const auto keep = shared_from_this();
  const MonoTime now = loop.turn_began();
  // The timer is set for this ping's deadline, which may be much later than the next ping is due.
  const bool woke = idle.on_input();
  if (keepalive.on_input(now) || woke) arm_timer();
  options.received_bytes.add(data.size());
  if (options.relayed_window_bytes_max != 0) windows.on_relayed_input(data.size(), now);
  probes.on_input();
  const std::size_t streams_before = states.size();
  ++depth;
  const auto taken = receive_frames(*this, data);
  --depth;
  if (!over && stream->at_record_limit()) retire(*this);
  if (!over && (keepalive.end_silence() || woke) && observer != nullptr) observer->on_silence(false);
  if (over) return;
  if (headers_deadline() != kNever) arm_timer();
  if (options.paced) send_heartbeat_if_due(data.size(), streams_before);
  if (fast_path.is_active()) return;
  const bool piles_up = FloodLimit::piles_up(nghttp2_session_get_outbound_queue_size(nghttp2()), states.size());
  if (taken >= 0 && !piles_up) return schedule_flush_if_needed();
  if (piles_up || taken == NGHTTP2_ERR_FLOODED || taken == NGHTTP2_ERR_TOO_MANY_SETTINGS)
    return finish(error(Code::Overloaded, "{} is flooding the connection", stream->remote().to_string()));
  finish(error(Code::Corrupt, "{} does not speak HTTP/2: {}", stream->remote().to_string(),
               nghttp2_strerror(static_cast<int>(taken))));
}

void Http2Core::on_end() {
  if (over) return;
  const bool drained = states.empty() && drain.is_ending();
  if (drain.is_lingering() || drained || failure) return finish(end_of_drain());
  finish(error(Code::Unavailable, "{} closed the connection{}{}", stream->remote().to_string(),
               peer_reason.empty() ? "" : ": ", peer_reason));
}

void Http2Core::on_failed(const Error& why) { finish(drain.is_lingering() ? end_of_drain() : Status(why)); }

// How a session ended that has nothing left to do: in order, unless one side had a reason.
Status Http2Core::end_of_drain() const {
  if (failure) return *failure;
  if (peer_reason.empty()) return {};
  return error(Code::Unavailable, "{} closed the connection: {}", stream->remote().to_string(), peer_reason);
}

void Http2Core::finish(Status why) {
  if (std::exchange(over, true)) return;
  const auto keep = shared_from_this();
  unpark();
  timer.stop();
  charge_share(0);
  windows.refund(options);
  const Error reason = why.ok() ? error(Code::Unavailable, "the connection is closed") : why.error();
  last_found = nullptr;
  for (auto& [id, state] : std::exchange(states, {})) {
    state->core = nullptr;
    state->queue.clear();
    state->connection_lost = true;
    Http2StreamObserver* to = std::exchange(state->observer, nullptr);
    if (to != nullptr && !(state->remote_ended && state->local_ended)) to->on_reset(Http2Error::Cancel, reason);
  }
  probes.release_all();
  stream.reset();
  if (Http2SessionObserver* to = std::exchange(observer, nullptr); to != nullptr) to->on_closed(why);
}

// The user is gone: nothing is called. A last GOAWAY leaves if it can at once.
void Http2Core::abandon() {
  observer = nullptr;
  last_found = nullptr;
  for (auto& [id, state] : std::exchange(states, {})) {
    state->core = nullptr;
    state->observer = nullptr;
    state->queue.clear();
  }
  if (std::exchange(over, true)) return;
  unpark();
  timer.stop();
  charge_share(0);
  windows.refund(options);
  probes.release_all();
  if (depth == 0) {
    nghttp2_session_terminate_session(nghttp2(), NGHTTP2_NO_ERROR);
    nghttp2_session_send(nghttp2());
    batch.write_to(*stream);
  }
  stream.reset();
}

void Http2Core::close_later(Error why) {
  loop.defer([weak = weak_from_this(), why = std::move(why)] {
    if (const auto core = weak.lock(); core != nullptr) core->finish(why);
  });
}

void Http2Core::shut_down(MonoTime deadline) {
  if (over) return;
  idle.on_drain(options, keepalive.last_received(), loop.now());
  unpark();
  if (drain.start(deadline)) {
    if (role == Http2Session::Role::Server) {
      // What the client has sent before it hears of this is still served: its requests are counted a round trip later.
      // That may take long, behind what a slow client has not read yet.
      drain.on_notice_sent(loop.now() + options.keepalive_time_max);
      nghttp2_submit_shutdown_notice(nghttp2());
      nghttp2_submit_ping(nghttp2(), NGHTTP2_FLAG_NONE, nullptr);
    } else {
      nghttp2_submit_goaway(nghttp2(), NGHTTP2_FLAG_NONE, 0, NGHTTP2_NO_ERROR, nullptr, 0);
    }
    schedule_flush();
  }
  arm_timer();
}

void Http2Core::drain_further() {
  if (!drain.end_notice()) return;
  std::int32_t last = nghttp2_session_get_last_proc_stream_id(nghttp2());
  for (Http2StatePtr state = find(last); state != nullptr && state->refused; state = find(last)) last = std::max(last - 2, 0);
  nghttp2_submit_goaway(nghttp2(), NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR, nullptr, 0);
  for (const auto& [id, state] : states)
    if (state->refused && id <= last) nghttp2_submit_rst_stream(nghttp2(), NGHTTP2_FLAG_NONE, id, NGHTTP2_REFUSED_STREAM);
  schedule_flush();
}

// ---- streams ----

Http2StatePtr Http2Core::find(std::int32_t id) const {
  if (last_found == nullptr || last_found->id != id) {
    const auto found = states.find(id);
    last_found = found == states.end() ? nullptr : found->second.get();
  }
  return Http2StatePtr(last_found);
}

Http2StatePtr Http2Core::add(std::int32_t id) {
  auto state = make_local<Http2StreamState>();
  state->core = this;
  state->id = id;
  last_found = states.emplace(id, state).first->second.get();
  fast_path.on_stream_opened();
  if (idle.is_parked()) unpark();
  return state;
}

void Http2Core::remove(const Http2StatePtr& state, Http2Error code) {
  last_found = nullptr;
  states.erase(state->id);
  windows.on_stream_closed(state->window);
  fast_path.on_stream_closed(*state);
  probes.release(state->id);
  if (!held_pings.empty()) acknowledge_pings();
  if (heading == state) heading.reset();
  state->core = nullptr;
  queued_bytes -= state->queue.bytes();
  state->queue.clear();
  release_held(*state, state->held);
  if (states.empty()) {
    const MonoTime now = loop.now();
    idle.on_idle(now);
    heartbeats.on_idle();
    if (role == Http2Session::Role::Client && state->head_received) heartbeats.on_last_response(now);
    if (options.idle_time_max != Duration::zero()) arm_timer();
  }
  if (options.reset_limit != Http2ResetLimit::None) {
    if (code != Http2Error::NoError || state->resetting) resets.on_reset(loop.turn_began());
    if (states.empty() && (drain.is_going_away() || resets.is_spent(loop.turn_began()))) shut_down(loop.turn_began() + kLingerMax);
    else if (drain.is_going_away() && !over) resume_late_bodies();
  }
  Http2StreamObserver* to = std::exchange(state->observer, nullptr);
  if (to == nullptr) return;
  if (state->remote_ended && state->local_ended) return to->on_both_ended();
  if (state->failure) return to->on_reset(code, *state->failure);
  const bool by_peer = state->reset_by_peer || code == Http2Error::RefusedStream;
  to->on_reset(code, error(Code::Unavailable, "{}: {}", by_peer ? "the peer reset the stream" : "the stream was reset after an invalid frame from the peer", http2_error_name(code)));
}

void Http2Core::release_held(Http2StreamState& state, std::size_t bytes) {
  state.held -= bytes;
  const std::size_t credit = windows.release(options, bytes);
  if (credit != 0 && !over) nghttp2_session_consume_connection(nghttp2(), credit);
}

void Http2Core::consume(Http2StreamState& state, std::size_t bytes) {
  bytes = std::min(bytes, state.held);
  if (bytes == 0) return;
  release_held(state, bytes);
  if (!state.last_frame) {
    if (options.window_budget == nullptr) nghttp2_session_consume_stream(nghttp2(), state.id, bytes);
    else if (state.window.on_consumed(bytes, windows.initial_bytes())) refill_window(state);
  }
  schedule_flush_if_needed();
}

void Http2Core::resume(Http2StreamState& state) {
  if (std::exchange(state.deferred, false)) nghttp2_session_resume_data(nghttp2(), state.id);
  schedule_flush();
}

void Http2Core::submit_reset(Http2StreamState& state, Http2Error code) {
  if (std::exchange(state.resetting, true)) return;
  // gRPC's C core repeats a call only if a GOAWAY excludes its stream, not after RST_STREAM.
  if (code == Http2Error::RefusedStream && drain.defer_refusal()) {
    state.refused = true;
    return;
  }
  nghttp2_submit_rst_stream(nghttp2(), NGHTTP2_FLAG_NONE, state.id, static_cast<std::uint32_t>(code));
  schedule_flush();
}

// Frees the queue and tells the observer now, because the reset is not sent while the peer is not reading.
void Http2Core::fail_stream(const Http2StatePtr& state, Http2Error code, const Error& why) {
  submit_reset(*state, code);
  queued_bytes -= state->queue.bytes();
  state->queue.clear();
  charge_share(queued_bytes);
  if (Http2StreamObserver* to = std::exchange(state->observer, nullptr)) to->on_reset(code, why);
}

// The headers are not sent. The observer is told when the stream closes.
void Http2Core::reject_large_headers(Http2StreamState& state, std::size_t bytes, std::size_t limit) {
  state.failure = error(kHeadersTooLarge, "request headers of {} bytes exceed the application's limit of {}", bytes, limit);
  submit_reset(state, Http2Error::Cancel);
}

// The server has these headers already and may close the connection, so no other request must follow them.
void Http2Core::fail_large_heads(std::size_t limit) {
  std::vector<Http2StatePtr> large;
  for (const auto& [id, state] : states)
    if (state->head_bytes > limit && !state->head_received) large.push_back(state);
  if (!large.empty()) retire(*this);
  for (const Http2StatePtr& state : large)
    if (!over) fail_stream(state, Http2Error::Cancel, error(kHeadersTooLarge, "request headers of {} bytes are too large for the application", state->head_bytes));
}

void Http2Core::on_early_response(Http2StreamState& state) {
  state.late_body = true;
  retire(*this);
  if (!over) resume_late_bodies();
}

bool Http2Core::awaits_responses() const {
  return std::ranges::any_of(states, [](const auto& entry) { return !entry.second->late_body; });
}

void Http2Core::resume_late_bodies() {
  if (awaits_responses()) return;
  for (const auto& [id, state] : states) resume(*state);
}

void Http2Core::decline(Http2StreamState& state) {
  if (!state.delays_decline) return submit_reset(state, state.decline_code);
  state.decline_at = loop.now() + kDeclineDelay;
  next_decline = std::min(next_decline, state.decline_at);
  arm_timer();
}

void Http2Core::decline_overdue(MonoTime now) {
  next_decline = kNever;
  for (const auto& [id, state] : states) {
    if (state->decline_at <= now) submit_reset(*state, state->decline_code);
    else next_decline = std::min(next_decline, state->decline_at);
  }
}

// ---- output ----

void Http2Core::schedule_flush() {
  if (over || std::exchange(flush_scheduled, true)) return;
  loop.defer(recycled([weak = weak_from_this()] {
    const auto core = weak.lock();
    if (core == nullptr) return;
    core->flush_scheduled = false;
    core->flush();
  }));
}

// Most input needs no reply. The conditions are those under which flush() has anything to do.
void Http2Core::schedule_flush_if_needed() {
  if (nghttp2_session_want_write(nghttp2()) != 0 || nghttp2_session_want_read(nghttp2()) == 0 || options.relayed_window_bytes_max != 0 ||
      charged_bytes != 0 || pacer.in_round() || windows.needs_charge(options) || fast_path.is_due())
    schedule_flush();
}

// A header that is never indexed has its name Huffman-coded in every message, unless the table has that name.
bool Http2Core::refreshes_names() { return options.agent_extensions && heads_sent++ % kHeadsPerNameRefresh == 0; }

bool Http2Core::room() {
  if (batch.bytes() >= pacer.write_bytes()) batch.write_to(*stream);
  return !stream->above_high_mark();
}

void Http2Core::flush() {
  if (over || drain.is_lingering()) return;
  const auto keep = shared_from_this();
  if (fast_path.flush()) return;
  adjust_initial_window();
  if (options.relayed_window_bytes_max != 0) refill_connection_window();
  ++depth;
  int result = nghttp2_session_send(nghttp2());
  while (result == 0 && !over && start_round()) result = nghttp2_session_send(nghttp2());
  --depth;
  if (over) return;
  batch.write_to(*stream);
  if (result != 0) return finish(error(Code::Internal, "HTTP/2 to {}: {}", stream->remote().to_string(), nghttp2_strerror(result)));
  charge_share(queued_bytes);
  windows.charge(options);
  if (charged_bytes != 0) shed_if_overflowing();
  tell_writable();
  end_if_done();
  fast_path.enter_if_due();
}

void Http2Core::tell_writable() {
  for (const Http2StatePtr& state : std::exchange(writable, {}))
    if (state->core != nullptr && state->observer != nullptr) state->observer->on_writable();
}

void Http2Core::end_if_done() {
  if (over || nghttp2_session_want_read(nghttp2()) != 0 || nghttp2_session_want_write(nghttp2()) != 0) return;
  if (failure) return finish(*failure);
  stream->shutdown_write();
  drain.linger(loop.now());
  arm_timer();
}

// ---- time and floods ----

bool Http2Core::afford_frame() {
  if (flood.try_take()) return true;
  flood.advance(loop.now());
  return flood.try_take();
}

void Http2Core::on_timer() {
  const auto keep = shared_from_this();
  const MonoTime now = loop.now();
  if (drain.has_lingered(now) && !drain.is_overdue(now) && still_delivers(now)) drain.linger(now);
  if (drain.has_lingered(now)) return finish(end_of_drain());
  if (now >= settings_deadline()) return finish(error(Code::Timeout, "timed out waiting for HTTP/2 settings from {}", stream->remote().to_string()));
  if (now >= headers_deadline()) return finish(error(Code::Timeout, "timed out reading headers from {}", stream->remote().to_string()));
  if (now >= next_decline) decline_overdue(now);
  if (drain.is_notice_overdue(now)) drain_further();
  if (drain.is_overdue(now)) return finish(error(Code::Unavailable, "the connection's drain timeout expired"));
  if (now >= windows.idle_check_at()) forget_idle_windows(now);
  if (now >= probes.deadline()) expire_probes(now);
  if (!over && options.parking != nullptr) check_parking(now);
  if (!over) check_silence(now);
  if (over) return;
  if (!drain.is_lingering() && now >= idle_deadline()) return shut_down(now + kLingerMax);
  if (fast_path.is_due()) schedule_flush();
  arm_timer();
}

// What the kernel has not sent yet is lost, too, when the peer's next frame meets a closed socket.
bool Http2Core::still_delivers(MonoTime now) const {
  // The bytes may be waiting in a relay, so only the peer can tell.
  // A process that stops does not wait out a gap in the network if no response can be on its way.
  const Duration gap = drain.has_deadline() && idle.is_delivered() ? Duration::zero() : options.silence_timeout;
  if (options.paced) return now < keepalive.last_received() + std::max(gap, options.keepalive_interval + options.keepalive_time_max);
  int unsent = 0;
  ::ioctl(stream->descriptor(), SIOCOUTQ, &unsent);
  return (stream->queued_bytes() != 0 || unsent > 0) && now < keepalive.last_received() + options.keepalive_interval;
}

MonoTime Http2Core::settings_deadline() const { return peer.received() || role == Http2Session::Role::Client ? kNever : idle.since() + options.settings_time_max; }

MonoTime Http2Core::headers_deadline() const {
  return heading == nullptr || options.headers_time_max == Duration::zero() ? kNever : heading_since + options.headers_time_max;
}

void Http2Core::arm_timer() {
  if (over) return;
  MonoTime next = std::min({drain.next_deadline(), next_decline, settings_deadline(), headers_deadline()});
  if (drain.is_lingering()) return timer.start_at(next);
  next = std::min({next, silence_deadline(), probes.deadline(), windows.idle_check_at(), idle_deadline(), idle.deadline()});
  timer.start_at(next);
}

// ---- a stream's handle ----

Http2Stream::Http2Stream(Http2StatePtr state) : state_(std::move(state)) {}

Http2Stream::~Http2Stream() {
  state_->observer = nullptr;
  state_->handle_gone = true;
  Http2Core* core = state_->core;
  if (core == nullptr || (state_->local_ended && state_->remote_ended)) return;
  const bool finished = state_->ending && (core->role == Http2Session::Role::Server || state_->remote_ended);
  if (!finished) {
    core->submit_reset(*state_, Http2Error::Cancel);
    return;
  }
  core->consume(*state_, state_->held);
  if (state_->local_ended && !state_->remote_ended) core->decline(*state_);
}

void Http2Stream::set_observer(Http2StreamObserver* observer) {
  state_->observer = state_->resetting ? nullptr : observer;
}

void Http2Stream::inform(Http2HeaderList head) {
  Http2Core* core = state_->core;
  if (core == nullptr || state_->resetting) return;
  CHECK(core->role == Http2Session::Role::Server && !state_->head_sent, "an informational head behind the response's");
  const NameValues values(head);
  nghttp2_submit_headers(core->nghttp2(), NGHTTP2_FLAG_NONE, state_->id, nullptr, values.data(), values.size(), nullptr);
  core->schedule_flush();
}

void Http2Stream::respond(Http2HeaderList head, bool end) {
  prefetch(state_.get(), sizeof *state_);
  Http2Core* core = state_->core;
  if (core == nullptr || state_->resetting) return;
  CHECK(core->role == Http2Session::Role::Server && !state_->head_sent, "an HTTP/2 response with two heads");
  state_->head_sent = true;
  state_->ending = end;
  if (core->fast_path.hold_response(head, end)) return core->schedule_flush();
  const NameValues values(head, core->refreshes_names());
  const auto provider = body_provider();
  const int result = nghttp2_submit_response(core->nghttp2(), state_->id, values.data(), values.size(), end ? nullptr : &provider);
  if (result != 0) core->submit_reset(*state_, Http2Error::Internal);
  core->schedule_flush();
}

bool Http2Stream::send(SharedBytes bytes) {
  const std::size_t size = bytes->size();
  return queue(std::move(bytes), size);
}

bool Http2Stream::send_copy(ByteView bytes) { return queue(bytes, bytes.size()); }

template <class Piece>
bool Http2Stream::queue(Piece piece, std::size_t bytes) {
  Http2Core* core = state_->core;
  if (core == nullptr || state_->resetting) return true;
  CHECK(state_->head_sent && !state_->ending, "an HTTP/2 body outside its half");
  core->queued_bytes += bytes;
  state_->queue.push(std::move(piece));
  if (core->queued_bytes > core->options.queue_bytes_max) {
    state_->failure = error(Code::Overloaded, "{} bytes are queued on one HTTP/2 connection; the limit is {}",
                            core->queued_bytes, core->options.queue_bytes_max);
    core->submit_reset(*state_, Http2Error::EnhanceYourCalm);
    return true;
  }
  core->resume(*state_);
  const bool room = core->has_room(*state_);
  state_->wants_writable = state_->wants_writable || !room;
  return room;
}

void Http2Stream::end() { end_with({}); }

void Http2Stream::end(Http2HeaderList trailers) {
  HttpHeaders copy;
  for (const auto& [name, value] : trailers) copy.add(name, value);
  end_with(std::move(copy));
}

void Http2Stream::end_with(HttpHeaders trailers) {
  Http2Core* core = state_->core;
  if (core == nullptr || state_->resetting || std::exchange(state_->ending, true)) return;
  CHECK(state_->head_sent, "an HTTP/2 half that ends before its head");
  if (core->options.to_application && !trailers.fields().empty()) {
    std::size_t bytes = 0;
    for (const auto& [name, value] : trailers.fields()) bytes += name.size() + value.size() + kHeaderCostBytes;
    const std::size_t limit = core->peer.trailer_limit();
    if (bytes > limit) return core->reject_large_headers(*state_, bytes, limit);
  }
  state_->trailers = std::move(trailers);
  core->resume(*state_);
}

void Http2Stream::reset(Http2Error code) {
  state_->observer = nullptr;
  Http2Core* core = state_->core;
  if (core == nullptr) return;
  core->submit_reset(*state_, code);
  // Freed now, because the reset is not sent while the peer is not reading.
  core->queued_bytes -= state_->queue.bytes();
  state_->queue.clear();
}

bool Http2Stream::was_reset_by_peer() const { return state_->reset_by_peer; }

bool Http2Stream::has_lost_connection() const { return state_->connection_lost; }

void Http2Stream::check_head(std::size_t bytes) {
  Http2Core* core = state_->core;
  if (core == nullptr) return;
  if (core->peer.received() && bytes > core->peer.head_limit()) return core->reject_large_headers(*state_, bytes, core->peer.head_limit());
  state_->head_bytes = static_cast<std::uint32_t>(bytes);
}

void Http2Stream::set_decline_code(Http2Error code) { state_->decline_code = code; }

void Http2Stream::delay_decline() { state_->delays_decline = true; }

bool Http2Stream::has_agent_extensions() const { return state_->core != nullptr && state_->core->peer.has_extensions(); }

bool Http2Stream::half_close() {
  if (!has_agent_extensions()) return false;
  Http2Core* core = state_->core;
  if (!state_->local_ended) return true;  // it must not overtake the body; the caller repeats it
  nghttp2_submit_extension(core->nghttp2(), kHalfCloseFrame, NGHTTP2_FLAG_NONE, state_->id, nullptr);
  core->schedule_flush();
  return true;
}

void Http2Stream::consume(std::size_t bytes) {
  if (state_->core != nullptr) state_->core->consume(*state_, bytes);
}

void Http2Stream::probe(Http2Probe probe) {
  if (state_->core == nullptr || state_->resetting) return;
  // A slow reader would see the probe only after the data before it.
  const bool skipped = state_->core->role == Http2Session::Role::Client ? state_->remote_ended : state_->queue.bytes() != 0;
  if (!skipped) state_->core->send_probe(state_->id, std::move(probe));
}

std::size_t Http2Stream::queued_bytes() const { return state_->queue.bytes(); }

// ---- the session's handle ----

Http2Session::Http2Session(std::unique_ptr<ByteStream> stream, Role role, const Http2Options& options,
                           Http2SessionObserver& observer, Bytes early)
    : core_(std::make_shared<Http2Core>(std::move(stream), role, options, observer)) {
  core_->start(std::move(early));
}

Http2Session::~Http2Session() { core_->abandon(); }

static std::int32_t submit_request(Http2Core& core, Http2HeaderList head, bool end) {
  if (const std::int32_t id = core.fast_path.hold_request(head, end); id != 0) return id;
  nghttp2_session* const session = core.nghttp2();
  const NameValues values(head, core.refreshes_names());
  const auto provider = body_provider();
  return nghttp2_submit_request(session, nullptr, values.data(), values.size(), end ? nullptr : &provider, nullptr);
}

std::unique_ptr<Http2Stream> Http2Session::request(Http2HeaderList head, Http2StreamObserver& observer, bool end) {
  CHECK(core_->role == Role::Client && accepting());
  const std::int32_t id = submit_request(*core_, head, end);
  if (id < 0) {
    // Ids are used up after a thousand million streams: the connection goes, the stream fails as if it had gone first.
    auto state = make_local<Http2StreamState>();
    state->observer = &observer;
    core_->loop.defer([state] {
      if (state->observer == nullptr) return;
      std::exchange(state->observer, nullptr)->on_reset(Http2Error::RefusedStream, error(Code::Unavailable, "the connection accepts no more requests"));
    });
    core_->shut_down(kNever);
    return std::make_unique<Http2Stream>(std::move(state));
  }
  if (core_->states.empty()) core_->heartbeats.on_first_request(core_->loop.turn_began());
  auto state = core_->add(id);
  state->observer = &observer;
  state->head_sent = true;
  state->ending = end;
  if (core_->checks_responses()) state->response.set_method(head.front().value);
  if (core_->options.to_application) core_->resets.on_request();
  core_->schedule_flush();
  if (core_->keepalive.times_next_request(core_->options)) {
    core_->keepalive.on_request(core_->loop.now());
    core_->arm_timer();
  }
  return std::make_unique<Http2Stream>(std::move(state));
}

bool Http2Session::accepting() const {
  return !core_->over && !core_->drain.is_ending() && !core_->failure && !core_->drain.is_lingering();
}

std::size_t Http2Session::streams_allowed() const {
  return std::max<std::size_t>(1, core_->fast_path.peer_setting(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS));
}

std::size_t Http2Session::safe_head_bytes() const { return std::min(core_->peer.head_limit(), kHttp2UsualHeadBytes); }

bool Http2Session::has_settings() const { return core_->peer.received(); }
bool Http2Session::takes_extended_connect() const {
  return core_->fast_path.peer_setting(NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL) == 1;
}

void Http2Session::shut_down(MonoTime deadline) { core_->shut_down(deadline); }
void Http2Session::close(Error why) { core_->close_later(std::move(why)); }
void Http2Session::wake(Http2Wake how) { core_->wake(how); }
std::size_t Http2Session::peer_workers() const { return core_->peer.workers(); }

Http2Load Http2Session::load(bool has_bulk) const {
  if (core_->keepalive.is_silent()) return Http2Load::Silent;
  if (core_->idle.is_waking()) return Http2Load::Waking;
  if (core_->idle.is_parked()) return Http2Load::Parked;
  if (core_->states.empty()) return Http2Load::Clear;
  if (core_->heartbeats.is_backlogged() || core_->windows.holds_too_much(core_->options) ||
      (!core_->fast_path.is_active() && nghttp2_session_get_remote_window_size(core_->library) < kUsableWindowBytes))
    return Http2Load::Blocked;
  if (core_->options.reset_limit != Http2ResetLimit::None && !core_->resets.admits(core_->states.size(), core_->loop.turn_began()))
    return Http2Load::Fragile;
  if (!has_bulk) return Http2Load::Clear;
  return core_->heartbeats.is_path_slow(core_->loop.turn_began()) ? Http2Load::QueuedBulk : Http2Load::Bulk;
}

// Behind a relay, the losses are on another TCP connection and show only as a delay.
bool Http2Session::poll_congestion() {
  if (core_->states.size() < 2) return false;
  if (core_->options.relayed_window_bytes_max != 0 && core_->heartbeats.is_path_queued(core_->loop.turn_began())) return true;
  return poll_loss();
}

bool Http2Session::poll_loss() { return !core_->over && core_->packet_loss.poll(core_->stream->descriptor(), core_->loop.turn_began()); }

void Http2Session::set_keepalive_interval(Duration interval) {
  if (std::exchange(core_->options.keepalive_interval, interval) <= interval) return;
  core_->keepalive.restart_interval(core_->loop.now());
  core_->arm_timer();
}

void Http2Session::set_request_silence_max(Duration time) {
  if (std::exchange(core_->options.request_silence_max, time) > time) core_->keepalive.forget_request();
}

MonoTime Http2Session::last_received() const { return core_->keepalive.last_received(); }
std::size_t Http2Session::streams() const { return core_->states.size(); }
std::size_t Http2Session::incomplete_header_bytes() const { return core_->heading == nullptr ? 0 : core_->heading->incoming_bytes; }
std::size_t Http2Session::queued_bytes() const { return core_->queued_bytes; }
std::size_t Http2Session::unsent_bytes() const { return core_->stream == nullptr ? 0 : core_->stream->queued_bytes(); }

int Http2Session::descriptor() const { return core_->stream == nullptr ? -1 : core_->stream->descriptor(); }

}  // namespace mesh::net
