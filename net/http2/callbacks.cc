// What nghttp2 tells and asks while it reads and writes. Each function may end in a user's observer, who may destroy the
// stream or the session: after such a call only `core.over` is looked at, which a shared_ptr up the stack keeps alive.
#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/ascii.h"
#include "base/prefetch.h"
#include "base/telemetry/log.h"
#include "base/text/short_text.h"
#include "net/http1/message.h"
#include "net/http2/core.h"
#include "net/http2/nv.h"
#include "net/loop/loop.h"

namespace mesh::net {

namespace {

constexpr std::size_t kSentHeadBytesMax = 140 * 1024;  // fits in the CONTINUATION frames that agents accept
constexpr std::size_t kReasonBytesMax = 128;  // of a GOAWAY, for errors

Http2Core& core_of(void* user) { return *static_cast<Http2Core*>(user); }
ByteView view(const std::uint8_t* data, std::size_t size) { return {reinterpret_cast<const char*>(data), size}; }
int go_on(const Http2Core& core) { return core.over ? NGHTTP2_ERR_CALLBACK_FAILURE : 0; }

std::string printable(ByteView text) { return printable_text(text.substr(0, kReasonBytesMax)); }

// ---- reading ----

int on_begin_frame(nghttp2_session* session, const nghttp2_frame_hd* head, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  if (head->type == NGHTTP2_HEADERS) return 0;
  if (head->type == NGHTTP2_DATA && (head->flags & NGHTTP2_FLAG_END_STREAM) != 0) return 0;  // one for each stream
  if (head->type == NGHTTP2_DATA && head->length != 0) {
    core.flood.on_data_received(head->length);
    return 0;
  }
  if (core.afford_frame() || core.failure) return 0;
  core.failure = error(Code::Overloaded, "{} sent too many control or empty frames", core.stream->remote().to_string());
  return nghttp2_session_terminate_session(session, NGHTTP2_ENHANCE_YOUR_CALM);
}

int on_begin_headers(nghttp2_session*, const nghttp2_frame* frame, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  Http2StatePtr state = core.find(frame->hd.stream_id);
  if (state == nullptr && frame->headers.cat == NGHTTP2_HCAT_REQUEST) state = core.add(frame->hd.stream_id);
  if (core.heading != nullptr) core.heading->incoming = {};  // rejected; its reset may stay unsent for long
  core.heading = state;
  core.heading_since = core.keepalive.last_received();
  if (state == nullptr) return 0;
  prefetch(state.get(), sizeof *state);
  __builtin_prefetch(state->observer);
  state->incoming = {};
  state->incoming_bytes = 0;
  return 0;
}

int on_header(nghttp2_session* session, const nghttp2_frame*, const std::uint8_t* name, std::size_t name_size,
              const std::uint8_t* value, std::size_t value_size, std::uint8_t, void* user) {
  Http2Core& core = core_of(user);
  Http2StreamState* const state = core.heading.get();
  if (state == nullptr) return 0;
  state->incoming_bytes += name_size + value_size + kHeaderCostBytes;
  if (state->incoming_bytes > core.options.headers_bytes_max) {
    state->failure = error(Code::Overloaded, "the headers exceed the limit of {} bytes", core.options.headers_bytes_max);
    state->resetting = true;
    nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, state->id, NGHTTP2_ENHANCE_YOUR_CALM);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  }
  state->incoming.fields.add(view(name, name_size), view(value, value_size));
  return 0;
}

int reject_header(Http2Core& core, ByteView name) {
  Http2StreamState& state = *core.heading;
  state.failure = error(Code::Corrupt, "{} sent an invalid header '{}'", core.stream->remote().to_string(), printable(name));
  LOG_INFO("HTTP/2 message rejected", {"text", state.failure->message});
  core.submit_reset(state, Http2Error::Protocol);
  return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

// RFC 9113 forbids spaces around a value, but gRPC libraries send them. A status message keeps them, escaped.
int on_untidy_header(nghttp2_session* session, const nghttp2_frame* frame, const std::uint8_t* name, std::size_t name_size,
                     const std::uint8_t* value, std::size_t value_size, std::uint8_t flags, void* user) {
  // nghttp2 has not applied its rules for these to this field, and the next hop might frame or route by it.
  constexpr std::array<std::string_view, 8> kStrict = {"connection", "content-length", "host", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"};
  Http2Core& core = core_of(user);
  if (core.heading == nullptr) return 0;
  const ByteView field = view(name, name_size);
  const bool strict = !core.options.to_application && std::ranges::find(kStrict, field) != kStrict.end();
  if (strict || nghttp2_check_header_name(name, name_size) == 0 || nghttp2_check_header_value(value, value_size) == 0) return reject_header(core, field);
  const std::string tidy = field == "grpc-message" ? escape_outer_spaces(view(value, value_size)) : std::string(trim_spaces(view(value, value_size)));
  return on_header(session, frame, name, name_size, reinterpret_cast<const std::uint8_t*>(tidy.data()), tidy.size(), flags, user);
}

int on_remote_end(Http2Core& core, const Http2StatePtr& state) {
  state->remote_ended = true;
  core.heartbeats.on_message_end();
  if (state->observer != nullptr) state->observer->on_end();
  return go_on(core);
}

int on_headers(Http2Core& core, const nghttp2_frame& frame) {
  core.heading.reset();
  const Http2StatePtr state = core.find(frame.hd.stream_id);
  if (core.drain.is_refusing() && state != nullptr && frame.headers.cat == NGHTTP2_HCAT_REQUEST) core.submit_reset(*state, Http2Error::RefusedStream);
  if (state == nullptr || state->resetting) return 0;
  const bool ended = (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  Http2Headers headers = std::exchange(state->incoming, {});
  headers.ends = ended;
  if (frame.headers.cat == NGHTTP2_HCAT_REQUEST) {
    state->head_received = true;
    if (core.observer != nullptr)
      core.observer->on_request(std::make_unique<Http2Stream>(state), std::move(headers), ended);
  } else {
    auto kind = Http2StreamObserver::Headers::Trailers;
    if (!state->head_received) {
      const bool informational = headers.get(":status").value_or("").starts_with('1');
      kind = informational ? Http2StreamObserver::Headers::Informational : Http2StreamObserver::Headers::Head;
      state->head_received = !informational;
    }
    if (state->observer != nullptr) state->observer->on_headers(std::move(headers), kind);
  }
  if (core.over) return NGHTTP2_ERR_CALLBACK_FAILURE;
  return ended ? on_remote_end(core, state) : 0;
}

int on_goaway(Http2Core& core, const nghttp2_goaway& frame) {
  const auto code = static_cast<Http2Error>(frame.error_code);
  if (code != Http2Error::NoError)
    core.peer_reason = fmt::format("{} {}", http2_error_name(code), printable(view(frame.opaque_data, frame.opaque_data_len)));
  // Tomcat and nginx announce no limit, and close the connection when a request exceeds it.
  const bool blames_client = code != Http2Error::NoError && code != Http2Error::Internal;
  if (blames_client && core.peer.head_limit() == kNoHeadLimit && core.states.size() == 1) core.fail_large_heads(kHttp2UsualHeadBytes);
  if (core.drain.on_going_away() && core.observer != nullptr) core.observer->on_going_away();
  return go_on(core);
}

int on_half_close(Http2Core& core, std::int32_t id) {
  const Http2StatePtr state = core.find(id);
  if (state != nullptr && state->remote_ended && state->observer != nullptr) state->observer->on_half_close();
  return go_on(core);
}

int on_settings(Http2Core& core, const nghttp2_settings& settings) {
  for (const nghttp2_settings_entry& entry : std::span(settings.iv, settings.niv)) core.peer.apply(core.options, entry.settings_id, entry.value);
  const std::uint32_t limit = nghttp2_session_get_remote_settings(core.nghttp2(), NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE);
  if (core.peer.end_frame(limit)) core.fail_large_heads(limit);
  if (core.observer != nullptr) core.observer->on_settings();
  return go_on(core);
}

int on_ping(Http2Core& core, const nghttp2_ping& ping) {
  const PingPayload payload = std::to_array(ping.opaque_data);
  if ((ping.hd.flags & NGHTTP2_FLAG_ACK) == 0) {
    if (core.options.forwards_pings) core.on_ping(payload);
    else if (core.role == Http2Session::Role::Client && !core.options.agent_extensions) core.probe_clients();
  } else if (Heartbeats::is_heartbeat(payload)) {
    core.heartbeats.on_acknowledged(payload, core.keepalive.last_received());
  } else {
    core.drain_further();
  }
  return go_on(core);
}

int on_data_frame(Http2Core& core, const nghttp2_data& frame) {
  const bool ended = (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  const Http2StatePtr state = ended || frame.padlen != 0 ? core.find(frame.hd.stream_id) : nullptr;
  if (state == nullptr) return 0;
  if (ended) return on_remote_end(core, state);
  if (core.options.window_budget != nullptr && state->window.on_consumed(frame.padlen, core.windows.initial_bytes())) core.refill_window(*state);
  return 0;
}

int on_frame_recv(nghttp2_session*, const nghttp2_frame* frame, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  switch (frame->hd.type) {
    case NGHTTP2_HEADERS: return on_headers(core, *frame);
    case NGHTTP2_GOAWAY: return on_goaway(core, frame->goaway);
    case NGHTTP2_SETTINGS:
      if ((frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) return on_settings(core, frame->settings);
      core.on_settings_acknowledged();
      return 0;
    case NGHTTP2_RST_STREAM:
      if (const Http2StatePtr state = core.find(frame->hd.stream_id); state != nullptr) state->reset_by_peer = true;
      return 0;
    case kHalfCloseFrame: return on_half_close(core, frame->hd.stream_id);
    case kProbeFrame:
      core.on_probe_frame(frame->hd.stream_id, (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0);
      return go_on(core);
    case NGHTTP2_PING: return on_ping(core, frame->ping);
    case NGHTTP2_DATA: return on_data_frame(core, frame->data);
    default: return 0;
  }
}

int on_data_chunk(nghttp2_session* session, std::uint8_t flags, std::int32_t id, const std::uint8_t* data, std::size_t size,
                  void* user) {
  Http2Core& core = core_of(user);
  const Http2StatePtr state = core.find(id);
  if (state == nullptr) {
    nghttp2_session_consume(session, id, size);
    return 0;
  }
  state->held += size;
  if (core.windows.hold(core.options, size)) nghttp2_session_consume_connection(session, size);
  state->last_frame = (flags & NGHTTP2_FLAG_END_STREAM) != 0;
  if (state->observer == nullptr) core.consume(*state, size);
  else state->observer->on_data(view(data, size));
  return go_on(core);
}

int on_stream_close(nghttp2_session*, std::int32_t id, std::uint32_t code, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  if (const Http2StatePtr state = core.find(id); state != nullptr) core.remove(state, static_cast<Http2Error>(code));
  if (!core.over && core.observer != nullptr) core.observer->on_stream_closed();
  // abandon() cancels unsent requests, and nghttp2 before 1.55.1 leaks their headers if this fails.
  return core.stream != nullptr ? 0 : go_on(core);
}

// ---- reading the responses of an application or agent, which nghttp2 does not validate ----

// True for nearly all valid fields. It tests sixteen characters at a time, and nghttp2's functions only one.
bool is_plain_field(ByteView name, ByteView value) {
  const auto unusual = [](TextVector text) { return (text - 'a' >= 26) & (text != '-'); };
  return !name.empty() && !any_character(name, unusual) && !value.starts_with(' ') && !value.ends_with(' ') &&
         !any_character(value, [](TextVector text) { return control_characters(text); });
}

int on_response_header(nghttp2_session* session, const nghttp2_frame* frame, const std::uint8_t* name, std::size_t name_size,
                       const std::uint8_t* value, std::size_t value_size, std::uint8_t flags, void* user) {
  Http2Core& core = core_of(user);
  const Http2StreamState* const state = core.heading.get();
  if (state == nullptr) return 0;
  if (is_plain_field(view(name, name_size), view(value, value_size))) return on_header(session, frame, name, name_size, value, value_size, flags, user);
  const bool valid = name_size != 0 && name[0] == ':' ? state->incoming_bytes == 0 && !state->head_received : nghttp2_check_header_name(name, name_size) != 0;
  if (!valid) return reject_header(core, view(name, name_size));
  if (nghttp2_check_header_value_rfc9113(value, value_size) == 0) return on_untidy_header(session, frame, name, name_size, value, value_size, flags, user);
  return on_header(session, frame, name, name_size, value, value_size, flags, user);
}

void reject_response(Http2Core& core, const Http2StatePtr& state, std::string_view why) {
  core.fail_stream(state, Http2Error::Protocol, error(Code::Corrupt, "the response is not valid HTTP/2: {}", why));
}

int on_response_frame(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  const bool headers = frame->hd.type == NGHTTP2_HEADERS;
  const bool ends = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  if (const Http2StatePtr state = headers || (ends && frame->hd.type == NGHTTP2_DATA) ? core.find(frame->hd.stream_id) : nullptr; state != nullptr) {
    const Status valid = headers ? state->response.on_headers(state->incoming.fields, ends) : state->response.on_end();
    if (!valid.ok()) reject_response(core, state, valid.error().message);
    else if (ends && !state->local_ended && core.options.reset_limit == Http2ResetLimit::RateAndRatio && !state->incoming.fields.get("grpc-status"))
      core.on_early_response(*state);
  }
  return core.over ? go_on(core) : on_frame_recv(session, frame, user);
}

int on_response_data(nghttp2_session* session, std::uint8_t flags, std::int32_t id, const std::uint8_t* data, std::size_t size, void* user) {
  Http2Core& core = core_of(user);
  if (const Http2StatePtr state = core.find(id); state != nullptr && !state->response.on_data(size))
    reject_response(core, state, "its body is longer than its headers allow");
  return core.over ? go_on(core) : on_data_chunk(session, flags, id, data, size, user);
}

// ---- writing ----

ssize_t on_send(nghttp2_session*, const std::uint8_t* data, std::size_t size, int, void* user) {
  Http2Core& core = core_of(user);
  if (!core.room()) return NGHTTP2_ERR_WOULDBLOCK;
  core.batch.copy(view(data, size));
  core.options.sent_bytes.add(size);
  return static_cast<ssize_t>(size);
}

ssize_t read_body(nghttp2_session* session, std::int32_t id, std::uint8_t*, std::size_t size, std::uint32_t* flags,
                  nghttp2_data_source*, void* user) {
  Http2Core& core = core_of(user);
  const Http2StatePtr state = core.find(id);
  if (state == nullptr) return NGHTTP2_ERR_DEFERRED;
  state->deferred = state->resetting || (state->queue.bytes() == 0 && !state->ending) || (state->late_body && core.awaits_responses()) || !core.take_turn(state);
  if (state->deferred) return NGHTTP2_ERR_DEFERRED;
  const std::size_t bytes = std::min({size, state->queue.bytes(), core.pacer.write_bytes()});
  *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  if (!state->ending || bytes < state->queue.bytes()) return static_cast<ssize_t>(bytes);
  *flags |= NGHTTP2_DATA_FLAG_EOF;
  if (state->trailers.fields().empty()) return static_cast<ssize_t>(bytes);
  *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
  const NameValues values(state->trailers.fields());
  nghttp2_submit_trailer(session, id, values.data(), values.size());
  return static_cast<ssize_t>(bytes);
}

int send_data(nghttp2_session*, nghttp2_frame* frame, const std::uint8_t* head, std::size_t size, nghttp2_data_source*,
              void* user) {
  Http2Core& core = core_of(user);
  const Http2StatePtr state = core.find(frame->hd.stream_id);
  if (state == nullptr || state->queue.bytes() < size) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // given up while this frame waited
  if (!core.room()) return NGHTTP2_ERR_WOULDBLOCK;
  constexpr std::size_t kFrameHeadBytes = 9;
  core.batch.copy(view(head, kFrameHeadBytes));
  state->queue.move_to(core.batch, size);
  core.options.sent_bytes.add(kFrameHeadBytes + size);
  core.queued_bytes -= size;
  core.flood.on_data_sent(size, state->queue.bytes() == 0);
  if (state->wants_writable && state->queue.bytes() <= core.options.stream_low_mark_bytes) {
    state->wants_writable = false;
    core.writable.push_back(state);
  }
  return 0;
}

int on_frame_send(nghttp2_session*, const nghttp2_frame* frame, void* user) {
  Http2Core& core = core_of(user);
  if (core.fast_path.is_replaying()) return 0;
  if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR && !core.failure) {
    core.failure = error(Code::Corrupt, "{} violated the HTTP/2 protocol: {}", core.stream->remote().to_string(),
                         printable(view(frame->goaway.opaque_data, frame->goaway.opaque_data_len)));
    return 0;
  }
  if (frame->hd.type == NGHTTP2_HEADERS) core.flood.on_headers_sent();
  const bool body = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
  if (body) core.held_pings.on_output(core.loop.turn_began());
  if (body) core.heartbeats.on_output(core.loop.turn_began());
  if (body && core.options.forwards_pings) core.acknowledge_pings();
  if (!body || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
  const Http2StatePtr state = core.find(frame->hd.stream_id);
  if (state == nullptr) return 0;
  state->local_ended = true;
  if (state->handle_gone && !state->remote_ended) core.decline(*state);
  return 0;
}

// A request that could not begin: cancelled while it waited, or the peer is going away. Or an answer.
int on_frame_not_send(nghttp2_session*, const nghttp2_frame* frame, int, void* user) {
  Http2Core& core = core_of(user);
  if (frame->hd.type != NGHTTP2_HEADERS) return 0;
  const Http2StatePtr state = core.find(frame->hd.stream_id);
  if (state == nullptr) return 0;
  if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) core.remove(state, Http2Error::RefusedStream);
  else core.submit_reset(*state, Http2Error::Internal);  // a head that is too long to send
  return go_on(core);
}

ssize_t body_frame_bytes(nghttp2_session*, std::uint8_t, std::int32_t, std::int32_t, std::int32_t,
                         std::uint32_t remote_max, void* user) {
  return static_cast<ssize_t>(std::min(remote_max, core_of(user).options.frame_bytes_max));
}

struct Freed {
  void operator()(nghttp2_session_callbacks* callbacks) const { nghttp2_session_callbacks_del(callbacks); }
  void operator()(nghttp2_option* option) const { nghttp2_option_del(option); }
};

std::unique_ptr<nghttp2_session_callbacks, Freed> make_callbacks(bool checks_responses) {
  nghttp2_session_callbacks* c = nullptr;
  CHECK(nghttp2_session_callbacks_new(&c) == 0, "out of memory");
  nghttp2_session_callbacks_set_on_begin_frame_callback(c, on_begin_frame);
  nghttp2_session_callbacks_set_on_begin_headers_callback(c, on_begin_headers);
  nghttp2_session_callbacks_set_on_header_callback(c, checks_responses ? on_response_header : on_header);
  nghttp2_session_callbacks_set_on_invalid_header_callback(c, on_untidy_header);
  nghttp2_session_callbacks_set_on_frame_recv_callback(c, checks_responses ? on_response_frame : on_frame_recv);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(c, checks_responses ? on_response_data : on_data_chunk);
  nghttp2_session_callbacks_set_on_stream_close_callback(c, on_stream_close);
  nghttp2_session_callbacks_set_send_callback(c, on_send);
  nghttp2_session_callbacks_set_send_data_callback(c, send_data);
  nghttp2_session_callbacks_set_on_frame_send_callback(c, on_frame_send);
  nghttp2_session_callbacks_set_on_frame_not_send_callback(c, on_frame_not_send);
  nghttp2_session_callbacks_set_data_source_read_length_callback(c, body_frame_bytes);
  // The extension frames have no payload.
  nghttp2_session_callbacks_set_pack_extension_callback(c, [](nghttp2_session*, std::uint8_t*, std::size_t, const nghttp2_frame*, void*) { return ssize_t{0}; });
  nghttp2_session_callbacks_set_unpack_extension_callback(c, [](nghttp2_session*, void**, const nghttp2_frame_hd*, void*) { return 0; });
  return std::unique_ptr<nghttp2_session_callbacks, Freed>(c);
}

void submit_settings(nghttp2_session* session, const Http2Core& core, std::int32_t window_bytes) {
  const bool client = core.role == Http2Session::Role::Client;
  std::vector<nghttp2_settings_entry> entries = {
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, core.options.stream_window_bytes},
      {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, core.options.frame_bytes_max},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, static_cast<std::uint32_t>(core.options.headers_bytes_max)},
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
  };
  if (client) entries.push_back({NGHTTP2_SETTINGS_ENABLE_PUSH, 0});
  else entries.push_back({NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, core.options.streams_max});
  if (!client && core.options.extended_connect) entries.push_back({NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL, 1});
  if (core.options.agent_extensions) entries.push_back({kAgentExtensionsSetting, 1});
  if (core.options.agent_extensions && !client) entries.push_back({kProbeSetting, 1});
  if (core.options.parking != nullptr) entries.push_back({kParkingSetting, 1});
  if (core.options.workers > 1 && !client) entries.push_back({kWorkersSetting, core.options.workers});
  if (core.fast_path.is_enabled() && !client) entries.push_back({kFastPathSetting, 1});
  nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, entries.data(), entries.size());
  nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, window_bytes);
}

}  // namespace

nghttp2_data_provider body_provider() {
  nghttp2_data_provider provider{};
  provider.read_callback = read_body;
  return provider;
}

nghttp2_session* make_nghttp2(Http2Core& core, std::int32_t window_bytes) {
  nghttp2_option* raw = nullptr;
  CHECK(nghttp2_option_new(&raw) == 0, "out of memory");
  const std::unique_ptr<nghttp2_option, Freed> option(raw);
  nghttp2_option_set_no_auto_window_update(raw, 1);
  nghttp2_option_set_no_closed_streams(raw, 1);
  nghttp2_option_set_max_send_header_block_length(raw, kSentHeadBytesMax);
  nghttp2_option_set_stream_reset_rate_limit(raw, core.options.resets_burst, core.options.resets_per_second);
  // This is nghttp2's default. The call keeps the program from running with a library that has no such limit.
  constexpr std::size_t kContinuationFrames = 8;
  nghttp2_option_set_max_continuations(raw, kContinuationFrames);
  if (core.options.agent_extensions && core.role == Http2Session::Role::Server) nghttp2_option_set_user_recv_extension_type(raw, kHalfCloseFrame);
  if (core.options.agent_extensions) nghttp2_option_set_user_recv_extension_type(raw, kProbeFrame);
  nghttp2_option_set_no_auto_ping_ack(raw, core.options.forwards_pings);
  nghttp2_option_set_no_http_messaging(raw, core.options.any_authority || core.checks_responses());
  const auto callbacks = make_callbacks(core.checks_responses());
  nghttp2_mem memory{nullptr, [](std::size_t bytes, void*) { return allocate_block(bytes); },
                     [](void* block, void*) { free_block(block); },
                     [](std::size_t count, std::size_t bytes, void*) { return std::calloc(count, bytes); },
                     [](void* block, std::size_t bytes, void*) { return std::realloc(block, bytes); }};
  nghttp2_session* session = nullptr;
  const int result = core.role == Http2Session::Role::Client
                         ? nghttp2_session_client_new3(&session, callbacks.get(), &core, raw, &memory)
                         : nghttp2_session_server_new3(&session, callbacks.get(), &core, raw, &memory);
  CHECK(result == 0, "out of memory");
  submit_settings(session, core, window_bytes);
  return session;
}

std::string_view http2_error_name(Http2Error code) { return nghttp2_http2_strerror(static_cast<std::uint32_t>(code)); }

}  // namespace mesh::net
