// Inside of session.h: what lives as long as nghttp2 may still call back. For the .cc files of this folder.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "net/http2/drain_state.h"
#include "net/http2/fast_path.h"
#include "net/http2/flood_limit.h"
#include "net/http2/heartbeats.h"
#include "net/http2/held_pings.h"
#include "net/http2/idle_state.h"
#include "net/http2/input_windows.h"
#include "net/http2/keepalive.h"
#include "net/http2/output.h"
#include "net/http2/peer_settings.h"
#include "net/http2/reset_budget.h"
#include "net/http2/sent_probes.h"
#include "net/http2/session.h"
#include "net/http2/stream_state.h"
#include "net/http2/write_pacer.h"
#include "net/loop/sweep.h"
#include "net/socket/tcp_path.h"

struct nghttp2_session;

namespace mesh::net {

// For Http2Options::agent_extensions (docs/internals/formats/http.md).
inline constexpr std::uint8_t kHalfCloseFrame = 0xf6;
inline constexpr std::uint8_t kProbeFrame = 0xf7;

inline constexpr std::size_t kHeaderCostBytes = 32;  // as SETTINGS_MAX_HEADER_LIST_SIZE counts

struct Http2Core final : StreamObserver, std::enable_shared_from_this<Http2Core> {
  Http2Core(std::unique_ptr<ByteStream> over_stream, Http2Session::Role as, const Http2Options& with,
            Http2SessionObserver& to);
  ~Http2Core() override;
  void start(Bytes early);

  // Leaves the fast path, so that nghttp2 knows the connection and its streams.
  [[nodiscard]] nghttp2_session* nghttp2() {
    if (library == nullptr) fast_path.leave();
    return library;
  }

  // From the ByteStream.
  void on_data(ByteView data) override;
  void on_end() override;
  void on_writable() override { flush(); }
  void on_failed(const Error& why) override;

  // From the user.
  void submit_reset(Http2StreamState& state, Http2Error code);
  void fail_stream(const Http2StatePtr& state, Http2Error code, const Error& why);
  void reject_large_headers(Http2StreamState& state, std::size_t bytes, std::size_t limit);
  void fail_large_heads(std::size_t limit);  // of requests that have no response yet
  // Hypercorn stops reading a connection when DATA follows a complete response. So the connection takes no more
  // requests, and the rest of such a body waits until the other responses are complete.
  void on_early_response(Http2StreamState& state);
  [[nodiscard]] bool awaits_responses() const;
  void resume_late_bodies();
  void decline(Http2StreamState& state);  // the rest of a request, after its response
  void consume(Http2StreamState& state, std::size_t bytes);
  void resume(Http2StreamState& state);
  void shut_down(MonoTime deadline);
  void close_later(Error why);
  void abandon();  // the session's handle is gone
  void schedule_flush();
  void schedule_flush_if_needed();

  // The end, once: streams are reset, then on_closed.
  void finish(Status why);
  [[nodiscard]] Status end_of_drain() const;

  // For the callbacks.
  [[nodiscard]] bool checks_responses() const { return options.to_application || (options.agent_extensions && role == Http2Session::Role::Client); }
  [[nodiscard]] Http2StatePtr find(std::int32_t id) const;
  Http2StatePtr add(std::int32_t id);
  void remove(const Http2StatePtr& state, Http2Error code);
  void release_held(Http2StreamState& state, std::size_t bytes);
  // False: the peer sends more frames that carry nothing than we take.
  [[nodiscard]] bool afford_frame();
  void drain_further();
  // Room for more output; what has been gathered is written when it is much.
  [[nodiscard]] bool room();

  // Counts a head that is about to be sent. True if it should put even its changing headers into the HPACK table.
  [[nodiscard]] bool refreshes_names();
  void flush();
  [[nodiscard]] bool still_delivers(MonoTime now) const;
  [[nodiscard]] MonoTime settings_deadline() const;
  [[nodiscard]] MonoTime headers_deadline() const;
  void tell_writable();
  void end_if_done();
  void on_timer();
  void decline_overdue(MonoTime now);
  void arm_timer();

  // flow_control.cc
  void refill_connection_window();
  void refill_window(Http2StreamState& state);
  void forget_idle_windows(MonoTime now);
  void adjust_initial_window();
  void on_settings_acknowledged();
  [[nodiscard]] bool has_room(const Http2StreamState& state) const;
  void charge_share(std::size_t bytes);
  void shed_if_overflowing();
  void resize_writes();
  [[nodiscard]] bool take_turn(const Http2StatePtr& state);
  [[nodiscard]] bool start_round();  // true if a stream was waiting for it

  // liveness.cc
  [[nodiscard]] MonoTime first_ping() const;
  [[nodiscard]] MonoTime silence_deadline() const;
  void check_silence(MonoTime now);
  [[nodiscard]] Error silence_error(MonoTime now) const;
  void report_silence();
  void send_ping(const PingPayload& payload);
  void send_heartbeat_if_due(std::size_t input_bytes, std::size_t streams_before);
  void check_parking(MonoTime now);
  void unpark();
  void wake(Http2Wake how);
  [[nodiscard]] MonoTime idle_deadline() const;
  void on_ping(const PingPayload& payload);
  void acknowledge_pings();
  void probe_clients();
  void on_probe_frame(std::int32_t id, bool acknowledgment);
  void send_probe(std::int32_t id, Http2Probe probe);
  void expire_probes(MonoTime now);

  Loop& loop;
  std::unique_ptr<ByteStream> stream;  // null: over
  const Http2Session::Role role;
  Http2Options options;  // only keepalive_interval changes
  Http2SessionObserver* observer;      // null: over or abandoned
  nghttp2_session* library = nullptr;  // null on the fast path. Otherwise it lives as long as this: its callbacks may be on the stack
  std::unordered_map<std::int32_t, Http2StatePtr, std::hash<std::int32_t>, std::equal_to<>,
                     RecyclingAllocator<std::pair<const std::int32_t, Http2StatePtr>>> states;
  mutable Http2StreamState* last_found = nullptr;  // in `states`; consecutive callbacks mostly concern one stream
  Http2StatePtr heading;  // whose headers are arriving; nobody's come between
  MonoTime heading_since;

  WriteBatch batch;
  std::size_t queued_bytes = 0;  // of all streams
  std::size_t charged_bytes = 0; // of these, to options.share
  std::vector<Http2StatePtr> writable;  // fell to the low mark in this flush
  std::uint32_t heads_sent = 0;
  int depth = 0;  // of calls into nghttp2 that call back
  bool flush_scheduled = false;
  bool over = false;

  PeerSettings peer;
  Keepalive keepalive;
  Heartbeats heartbeats{keepalive.last_received()};
  IdleState idle{keepalive.last_received()};
  FloodLimit flood{keepalive.last_received()};
  InputWindows windows{options};
  WritePacer pacer;
  DrainState drain;
  HeldPings held_pings;
  SentProbes probes;
  ResetBudget resets{options.reset_limit};
  PacketLoss packet_loss;
  FastPath fast_path{*this};

  SweptTimer timer;
  MonoTime next_decline = kNever;    // not after any stream's decline_at
  std::optional<Error> failure;      // why nghttp2 is ending the session
  std::string peer_reason;           // of its GOAWAY
};

// Makes the nghttp2 session with its callbacks (callbacks.cc).
[[nodiscard]] nghttp2_session* make_nghttp2(Http2Core& core, std::int32_t window_bytes);

}  // namespace mesh::net
