// Carries one small request at a time between two agents, without an nghttp2 session. On a host with many
// quiet connections, those sessions would use most of the memory, and would never be in the CPU's cache.
//
// The fast path handles only pings and the messages of whole_message.h. Everything else, such as a second
// request, a reset or a GOAWAY, calls Http2Core::nghttp2(). That leaves the fast path: it creates a session
// and replays the settings, the windows and the last stream into it. Each end leaves independently, because
// the frames are ordinary HTTP/2 either way. docs/internals/formats/http.md describes how they enter.
//
// A received body is not charged to the window budget. A connection has only one, of at most 16,000 bytes.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "net/http2/fast_path_policy.h"
#include "net/http2/heartbeats.h"
#include "net/http2/session.h"
#include "net/http2/stream_state.h"
#include "net/http2/whole_message.h"

namespace mesh::net {

class FastPath {
 public:
  // REQUIRES the core's role and options.
  explicit FastPath(Http2Core& core);

  [[nodiscard]] bool is_enabled() const { return enabled_; }
  [[nodiscard]] bool is_active() const { return active_; }
  // nghttp2's callbacks must ignore replayed frames.
  [[nodiscard]] bool is_replaying() const { return replaying_; }
  // Works on and off the fast path. REQUIRES a setting that a replay restores.
  [[nodiscard]] std::uint32_t peer_setting(std::int32_t id) const;

  // ---- entering and leaving ----

  void on_stream_opened();
  void on_stream_closed(const Http2StreamState& state);
  void on_settings_acknowledged() { awaits_acknowledgment_ = false; }
  // Whether to schedule a flush, which calls enter_if_due().
  [[nodiscard]] bool is_due() const;
  void enter_if_due();
  // REQUIRES is_active().
  void leave();

  // ---- input ----

  // Handles the next message or control frame. Returns its size, or 0 if nghttp2 must handle it.
  [[nodiscard]] std::size_t receive(ByteView input);
  // Returns how many bytes to give to nghttp2 before the next call of receive().
  [[nodiscard]] std::size_t pass_over(ByteView input);

  // ---- output: 0 or false means that nghttp2 must do it ----

  // Both store the headers until flush() knows whether the message is complete. Returns the stream ID.
  [[nodiscard]] std::int32_t hold_request(Http2HeaderList headers, bool ends);
  [[nodiscard]] bool hold_response(Http2HeaderList headers, bool ends);
  [[nodiscard]] bool flush();
  [[nodiscard]] bool send_ping(const PingPayload& payload, std::uint8_t flags);

 private:
  static constexpr std::size_t kReplayedSettings = 6;

  [[nodiscard]] bool is_client() const;
  [[nodiscard]] bool can_enter() const;
  void enter();
  void replay_connection();
  void replay_last_stream();
  void submit_held_headers();
  void hold(Http2HeaderList headers, bool ends);
  [[nodiscard]] bool send_held_message();
  [[nodiscard]] bool can_write() const;
  void write(ByteView frames);
  [[nodiscard]] std::size_t receive_entry();
  [[nodiscard]] std::size_t receive_control(ByteView input);
  [[nodiscard]] std::size_t receive_request(ByteView input);
  [[nodiscard]] std::size_t receive_response(ByteView input);
  void deliver_rest(const Http2StatePtr& state, WholeMessage& message);
  void close_stream(const Http2StatePtr& state);

  Http2Core& core_;
  const bool enabled_;
  bool active_ = false;
  bool replaying_ = false;
  bool awaits_acknowledgment_ = true;  // of the first SETTINGS frame, or of the entry frame
  FrameScanner scanner_;
  FastPathPolicy policy_;

  // While it is active:
  std::array<std::uint32_t, kReplayedSettings> peer_settings_{};
  std::int32_t send_window_ = 0;  // of the connection
  std::int32_t receive_window_ = 0;
  std::int32_t last_stream_ = 0;  // on the wire
  bool awaits_response_ = false;  // to that stream
  bool holds_headers_ = false;
  bool held_headers_end_ = false;
  HttpHeaders held_headers_;
};

}  // namespace mesh::net
