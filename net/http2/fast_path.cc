#include "net/http2/fast_path.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "base/os/uninitialized.h"
#include "net/http2/core.h"
#include "net/http2/nv.h"
#include "net/loop/loop.h"

namespace mesh::net {
namespace {

using std::string_view_literals::operator""sv;

// SETTINGS_HEADER_TABLE_SIZE 0 and then 4096, which empties the server's HPACK encoder, and kFastPathSetting.
constexpr ByteView kEntryFrame =
    "\0\0\x12\x04\0\0\0\0\0"
    "\0\x01\0\0\0\0"
    "\0\x01\0\0\x10\0"
    "\xf6\xd4\0\0\0\x01"sv;
constexpr ByteView kSettingsAcknowledgment = "\0\0\0\x04\x01\0\0\0\0"sv;

constexpr std::array<std::int32_t, 6> kReplayedSettingIds = {
    NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,  NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
    NGHTTP2_SETTINGS_MAX_FRAME_SIZE,          NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE,
    NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL, NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES};

// The fast path sends no WINDOW_UPDATE, so it ends before a connection window falls below this.
constexpr std::int32_t kFastPathWindowBytesMin = 1024 * 1024;
constexpr std::int32_t kFastPathStreamIdMax = 1 << 30;

// Between sites, header compression matters more, and the connection's window is small.
bool suits_fast_path(const Http2Options& options) {
  return options.agent_extensions && options.relayed_window_bytes_max == 0 && !options.forwards_pings &&
         options.stream_window_bytes >= kWholeMessageBytesMax &&
         options.headers_bytes_max >= kWholeMessageBytesMax + kHeaderCostBytes * kWholeMessageFieldsMax;
}

bool take_window(std::int32_t& window, std::size_t bytes) {
  if (std::cmp_less(window - kFastPathWindowBytesMin, bytes)) return false;
  window -= static_cast<std::int32_t>(bytes);
  return true;
}

// After an error, the session wants no more input, which closes the connection.
void replay_input(nghttp2_session* session, ByteView input) {
  const auto* const bytes = reinterpret_cast<const std::uint8_t*>(input.data());
  if (nghttp2_session_mem_recv(session, bytes, input.size()) < 0)
    nghttp2_session_terminate_session(session, NGHTTP2_INTERNAL_ERROR);
}

void replay_frame(nghttp2_session* session, std::uint8_t type, std::uint8_t flags, std::int32_t stream,
                  ByteView payload) {
  Bytes frame(kFrameHeaderBytes, '\0');
  FrameHeader{payload.size(), type, flags, static_cast<std::uint32_t>(stream)}.write(frame.data());
  replay_input(session, frame.append(payload));
}

void discard_output(nghttp2_session* session) {
  const std::uint8_t* output = nullptr;
  while (nghttp2_session_mem_send(session, &output) > 0) continue;
}

}  // namespace

FastPath::FastPath(Http2Core& core)
    : core_(core),
      enabled_(suits_fast_path(core.options)),
      scanner_(is_client() ? 0 : NGHTTP2_CLIENT_MAGIC_LEN) {}

bool FastPath::is_client() const { return core_.role == Http2Session::Role::Client; }

std::uint32_t FastPath::peer_setting(std::int32_t id) const {
  static_assert(kReplayedSettingIds.size() == kReplayedSettings);
  if (!active_)
    return nghttp2_session_get_remote_settings(core_.library, static_cast<nghttp2_settings_id>(id));
  return peer_settings_.at(std::ranges::find(kReplayedSettingIds, id) - kReplayedSettingIds.begin());
}

// ---- entering ----

void FastPath::on_stream_opened() {
  if (enabled_) policy_.on_stream_opened(core_.states.size(), core_.loop.turn_began());
}

void FastPath::on_stream_closed(const Http2StreamState& state) {
  policy_.on_stream_closed(state.local_ended && state.remote_ended);
  if (!enabled_ || !state.reset_by_peer) return;
  const Duration cost = Duration(seconds(1)) / std::max(core_.options.resets_per_second, 1U);
  policy_.on_reset_by_peer(core_.loop.turn_began(), cost);
}

bool FastPath::is_due() const {
  return enabled_ && !active_ && core_.states.empty() && is_client() && core_.peer.has_fast_path() &&
         policy_.is_due(core_.loop.turn_began());
}

// The session must hold nothing that a replay could not restore.
bool FastPath::can_enter() const {
  nghttp2_session* const session = core_.library;
  const bool idle = can_write() && core_.states.empty() && !core_.drain.is_ending() && !core_.failure &&
                    !awaits_acknowledgment_ && scanner_.is_between_frames() && core_.batch.bytes() == 0 &&
                    core_.charged_bytes == 0 && !core_.pacer.in_round() &&
                    core_.windows.is_at_rest(core_.options);
  return idle && nghttp2_session_want_read(session) != 0 && nghttp2_session_want_write(session) == 0 &&
         nghttp2_session_get_remote_window_size(session) > kFastPathWindowBytesMin &&
         nghttp2_session_get_local_window_size(session) > kFastPathWindowBytesMin &&
         nghttp2_session_get_next_stream_id(session) < kFastPathStreamIdMax &&
         peer_setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) >= kWholeMessageBytesMax &&
         peer_setting(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS) != 0;
}

void FastPath::enter_if_due() {
  if (!is_due() || core_.depth != 0 || !can_enter()) return;
  enter();
  awaits_acknowledgment_ = true;
  write(kEntryFrame);
}

// A server that cannot follow gives the frame to nghttp2, and keeps its session.
std::size_t FastPath::receive_entry() {
  const bool follows = active_ ? core_.states.empty() && can_write()
                               : policy_.may_follow(core_.loop.turn_began()) && can_enter();
  if (!follows || !core_.afford_frame()) return 0;
  if (!active_) enter();
  write(kSettingsAcknowledgment);
  return kEntryFrame.size();
}

void FastPath::enter() {
  nghttp2_session* const session = core_.library;
  for (std::size_t n = 0; n < kReplayedSettings; ++n)
    peer_settings_[n] = peer_setting(kReplayedSettingIds[n]);
  send_window_ = nghttp2_session_get_remote_window_size(session);
  receive_window_ = nghttp2_session_get_local_window_size(session);
  last_stream_ = is_client() ? static_cast<std::int32_t>(nghttp2_session_get_next_stream_id(session)) - 2
                             : nghttp2_session_get_last_proc_stream_id(session);
  awaits_response_ = false;
  nghttp2_session_del(std::exchange(core_.library, nullptr));
  core_.batch.release_memory();
  active_ = true;
  policy_.on_entered(core_.loop.turn_began());
}

// ---- leaving ----

void FastPath::leave() {
  CHECK(active_);
  active_ = false;
  policy_.on_left(core_.loop.turn_began());
  replaying_ = true;
  core_.library = make_nghttp2(core_, receive_window_);
  replay_connection();
  if (last_stream_ > 0) replay_last_stream();
  if (awaits_acknowledgment_) nghttp2_submit_settings(core_.library, NGHTTP2_FLAG_NONE, nullptr, 0);
  discard_output(core_.library);
  replaying_ = false;

  nghttp2_session_set_local_window_size(core_.library, NGHTTP2_FLAG_NONE, 0,
                                        static_cast<std::int32_t>(core_.options.connection_window_bytes));
  core_.heads_sent = 0;
  if (std::exchange(holds_headers_, false)) submit_held_headers();
  core_.schedule_flush();
}

void FastPath::replay_connection() {
  nghttp2_session* const session = core_.library;
  discard_output(session);
  if (!is_client()) replay_input(session, NGHTTP2_CLIENT_MAGIC);
  Bytes settings;
  for (std::size_t n = 0; n < kReplayedSettings; ++n) {
    settings.append({'\0', static_cast<char>(kReplayedSettingIds[n])});
    append_be32(settings, peer_settings_[n]);
  }
  replay_frame(session, NGHTTP2_SETTINGS, NGHTTP2_FLAG_NONE, 0, settings);
  replay_input(session, kSettingsAcknowledgment);
  Bytes credit;
  append_be32(credit, static_cast<std::uint32_t>(send_window_ - NGHTTP2_INITIAL_CONNECTION_WINDOW_SIZE));
  replay_frame(session, NGHTTP2_WINDOW_UPDATE, NGHTTP2_FLAG_NONE, 0, credit);
}

// Even a closed stream is replayed, so that GOAWAY names it and late frames for it are no error. The
// substitute request leaves HPACK's table empty.
void FastPath::replay_last_stream() {
  nghttp2_session* const session = core_.library;
  if (is_client()) {
    static constexpr std::array<Http2Header, 1> kRequest = {{{":method", "GET"}}};
    const NameValues values{Http2HeaderList(kRequest)};
    nghttp2_session_set_next_stream_id(session, last_stream_);
    nghttp2_submit_request(session, nullptr, values.data(), values.size(), nullptr, nullptr);
    discard_output(session);
  } else {
    constexpr ByteView kRequest = "\x82\x86\x84\x01\x01x";  // GET http://x/
    replay_frame(session, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM, last_stream_,
                 kRequest);
  }
  if (awaits_response_ && !MESH_MUTANT(ProxyFastPathForgetsRequest)) return;
  replay_frame(session, NGHTTP2_RST_STREAM, NGHTTP2_FLAG_NONE, last_stream_, "\0\0\0\0"sv);
}

void FastPath::submit_held_headers() {
  const HttpHeaders headers = std::move(held_headers_);
  const NameValues values(headers.fields(), core_.refreshes_names());
  const nghttp2_data_provider provider = body_provider();
  const nghttp2_data_provider* const body = held_headers_end_ ? nullptr : &provider;
  const bool submitted =
      is_client()
          ? nghttp2_submit_request(core_.library, nullptr, values.data(), values.size(), body, nullptr) ==
                last_stream_ + 2
          : nghttp2_submit_response(core_.library, last_stream_, values.data(), values.size(), body) == 0;
  if (!submitted) core_.close_later(error(Code::Internal, "the HTTP/2 session could not be restored"));
}

// ---- input ----

std::size_t FastPath::pass_over(ByteView input) {
  return enabled_ ? scanner_.advance(input, kEntryFrame) : input.size();
}

std::size_t FastPath::receive(ByteView input) {
  if (!enabled_ || input.size() < kFrameHeaderBytes) return 0;
  if (!is_client() && input.starts_with(kEntryFrame)) return receive_entry();
  if (!active_) return 0;
  if (FrameHeader::read(input).type != NGHTTP2_HEADERS) return receive_control(input);
  return is_client() ? receive_response(input) : receive_request(input);
}

std::size_t FastPath::receive_control(ByteView input) {
  if (awaits_acknowledgment_ && input.starts_with(kSettingsAcknowledgment)) {
    awaits_acknowledgment_ = false;
    return kSettingsAcknowledgment.size();
  }
  PingPayload payload{};
  const FrameHeader header = FrameHeader::read(input);
  const std::size_t bytes = kFrameHeaderBytes + payload.size();
  if (header.type != NGHTTP2_PING || header.length != payload.size() || header.stream != 0 ||
      input.size() < bytes || !core_.afford_frame())
    return 0;
  std::ranges::copy(input.substr(kFrameHeaderBytes, payload.size()), payload.begin());
  if ((header.flags & NGHTTP2_FLAG_ACK) == 0) return send_ping(payload, NGHTTP2_FLAG_ACK) ? bytes : 0;
  if (Heartbeats::is_heartbeat(payload))
    core_.heartbeats.on_acknowledged(payload, core_.keepalive.last_received());
  return bytes;
}

std::size_t FastPath::receive_request(ByteView input) {
  auto message = core_.states.empty() ? read_whole_request(input) : std::nullopt;
  if (!message || message->stream <= last_stream_ || !take_window(receive_window_, message->body.size()))
    return 0;
  last_stream_ = message->stream;
  awaits_response_ = true;
  const Http2StatePtr state = core_.add(last_stream_);
  state->head_received = state->last_frame = true;
  const bool ends = message->headers_end;
  core_.observer->on_request(std::make_unique<Http2Stream>(state), {std::move(message->headers), ends}, ends);
  if (!core_.over) deliver_rest(state, *message);
  return message->frame_bytes;
}

std::size_t FastPath::receive_response(ByteView input) {
  const Http2StatePtr state = awaits_response_ ? core_.find(last_stream_) : nullptr;
  auto message = state == nullptr ? std::nullopt : read_whole_response(input, state->response);
  if (!message || message->stream != last_stream_ || !take_window(receive_window_, message->body.size()))
    return 0;
  awaits_response_ = false;  // before the observer can cause a replay
  state->head_received = state->last_frame = true;
  if (state->observer != nullptr)
    state->observer->on_headers({std::move(message->headers), message->headers_end},
                                Http2StreamObserver::Headers::Head);
  deliver_rest(state, *message);
  if (!core_.over) close_stream(state);
  return message->frame_bytes;
}

// Each call may destroy the stream or the session, which both clear the observer.
void FastPath::deliver_rest(const Http2StatePtr& state, WholeMessage& message) {
  if (state->observer != nullptr && !message.body.empty()) state->observer->on_data(message.body);
  if (state->observer != nullptr && !message.trailers.fields().empty() &&
      !MESH_MUTANT(ProxyFastPathLosesTrailers))
    state->observer->on_headers({std::move(message.trailers), true}, Http2StreamObserver::Headers::Trailers);
  state->remote_ended = true;
  core_.heartbeats.on_message_end();
  if (state->observer != nullptr) state->observer->on_end();
}

void FastPath::close_stream(const Http2StatePtr& state) {
  core_.remove(state, Http2Error::NoError);
  if (!core_.over) core_.observer->on_stream_closed();
}

// ---- output ----

void FastPath::hold(Http2HeaderList headers, bool ends) {
  for (const auto& [name, value] : headers) held_headers_.add(name, value);
  holds_headers_ = true;
  held_headers_end_ = ends;
}

std::int32_t FastPath::hold_request(Http2HeaderList headers, bool ends) {
  if (!active_ || !core_.states.empty() || last_stream_ >= kFastPathStreamIdMax) return 0;
  hold(headers, ends);
  return last_stream_ + 2;
}

bool FastPath::hold_response(Http2HeaderList headers, bool ends) {
  if (active_) hold(headers, ends);
  return active_;
}

bool FastPath::flush() { return active_ && (!holds_headers_ || send_held_message()); }

// Not inlined, so that other flushes do not pay for its large stack frame.
[[gnu::noinline]] bool FastPath::send_held_message() {
  const Http2StatePtr state = core_.find(is_client() ? last_stream_ + 2 : last_stream_);
  const bool whole = state->ending || MESH_MUTANT(ProxyFastPathEndsEarly);
  if (!whole || !can_write() || (is_client() && !state->trailers.fields().empty())) return false;
  MESH_UNINITIALIZED MessageBuffer buffer;
  const ByteView frames = write_whole_message(
      {state->id, held_headers_, held_headers_end_ ? nullptr : &state->queue, state->trailers}, buffer);
  if (frames.empty() || frames.size() > core_.pacer.write_bytes() ||
      !take_window(send_window_, state->queue.bytes()))
    return false;
  write(frames);
  holds_headers_ = false;
  held_headers_.clear();
  core_.queued_bytes -= state->queue.bytes();
  state->queue.clear();
  state->local_ended = true;
  core_.heartbeats.on_output(core_.loop.turn_began());
  last_stream_ = state->id;
  awaits_response_ = is_client();
  if (!is_client())
    close_stream(state);
  else if (std::exchange(state->wants_writable, false) && state->observer != nullptr)
    state->observer->on_writable();
  return true;
}

bool FastPath::send_ping(const PingPayload& payload, std::uint8_t flags) {
  if (!active_ || !can_write()) return false;
  std::array<char, kFrameHeaderBytes + sizeof payload> frame{};
  std::ranges::copy(payload, FrameHeader{payload.size(), NGHTTP2_PING, flags, 0}.write(frame.data()));
  write({frame.data(), frame.size()});
  return true;
}

// nghttp2 limits what waits for a peer that is not reading.
bool FastPath::can_write() const { return !core_.over && !core_.stream->above_high_mark(); }

void FastPath::write(ByteView frames) {
  core_.options.sent_bytes.add(frames.size());
  (void)core_.stream->write(frames);
}

}  // namespace mesh::net
