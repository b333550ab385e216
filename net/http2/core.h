// Inside of session.h: what lives as long as nghttp2 may still call back. For the .cc files of this folder.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/token_bucket.h"
#include "net/http2/output.h"
#include "net/http2/receive_window.h"
#include "net/http2/reset_budget.h"
#include "net/http2/response_check.h"
#include "net/http2/session.h"
#include "net/loop/timer.h"
#include "net/socket/tcp_path.h"

struct nghttp2_session;

namespace mesh::net {

// For Http2Options::agent_extensions (docs/internals/formats/http.md).
inline constexpr std::uint8_t kHalfCloseFrame = 0xf6;
inline constexpr std::int32_t kAgentExtensionsSetting = 0xf6d0;
inline constexpr std::uint8_t kProbeFrame = 0xf7;
inline constexpr std::int32_t kProbeSetting = 0xf6d1;
inline constexpr std::int32_t kParkingSetting = 0xf6d2;
inline constexpr std::int32_t kWorkersSetting = 0xf6d3;

inline constexpr std::size_t kHeaderCostBytes = 32;  // as SETTINGS_MAX_HEADER_LIST_SIZE counts
inline constexpr std::size_t kNoHeadLimit = UINT32_MAX;

// One stream. Shared by the core (until the stream is closed) and the user's handle.
struct Http2StreamState : Recycled {
  std::size_t references = 0;
  Http2Core* core = nullptr;  // null once the session is gone or the stream is closed
  std::int32_t id = 0;
  Http2StreamObserver* observer = nullptr;
  SendQueue queue;
  Http2Headers incoming;             // being received
  std::size_t incoming_bytes = 0;
  std::size_t held = 0;              // given to the observer, not consumed
  ReceiveWindow window;              // only with Http2Options::window_budget
  HttpHeaders trailers;
  ResponseCheck response;            // only if Http2Core::checks_responses()
  std::optional<Error> failure;      // why we reset it, if the observer shall hear
  std::uint32_t head_bytes = 0;      // from Http2Stream::check_head()
  Http2Error decline_code = Http2Error::NoError;  // for the rest of a request, after its response
  MonoTime decline_at = kNever;      // set while the rest of the request is discarded
  bool delays_decline = false;
  bool head_received = false;        // further headers are trailers
  bool head_sent = false;
  bool ending = false;               // our half ends behind the queue
  bool last_frame = false;           // the peer's final DATA frame has begun, so it needs no more window
  bool remote_ended = false;
  bool late_body = false;            // see on_early_response
  bool local_ended = false;          // END_STREAM has left
  bool resetting = false;
  bool reset_by_peer = false;
  bool connection_lost = false;
  bool refused = false;              // it waits for the final GOAWAY
  bool handle_gone = false;
  bool deferred = false;             // nghttp2 found the queue empty and waits for resume()
  bool wants_writable = false;
  bool knows_silence = false;
  bool had_turn = false;             // it is in Http2Core::round
};
using Http2StatePtr = LocalPtr<Http2StreamState>;

// Counts the bytes of the last quarter to half second.
class RecentBytes {
 public:
  void add(std::size_t bytes, MonoTime now);
  [[nodiscard]] std::size_t total() const { return current_ + previous_; }

 private:
  MonoTime period_end_{};
  std::size_t current_ = 0;
  std::size_t previous_ = 0;
};

struct Http2Core final : StreamObserver, std::enable_shared_from_this<Http2Core> {
  Http2Core(std::unique_ptr<ByteStream> over_stream, Http2Session::Role as, const Http2Options& with,
            Http2SessionObserver& to);
  ~Http2Core() override;
  void start(Bytes early);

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
  void earn_frames(double count);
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
  [[nodiscard]] bool holds_too_much() const { return held_bytes > lent_bytes && held_bytes - lent_bytes > options.held_bytes_max; }
  void refill_connection_window();
  void refill_window(Http2StreamState& state);
  [[nodiscard]] std::size_t window_bytes() const { return std::max(held_bytes, lent_bytes); }
  void forget_idle_windows(MonoTime now);
  void charge_windows(std::size_t bytes);
  void adjust_initial_window();
  void on_settings_acknowledged();
  [[nodiscard]] bool has_room(const Http2StreamState& state) const;
  void charge_share(std::size_t bytes);
  void shed_if_overflowing();

  // liveness.cc
  using PingPayload = std::array<std::uint8_t, 8>;
  static constexpr std::uint8_t kHeartbeatMark = 1;  // the first byte of the ping's payload
  [[nodiscard]] MonoTime silent_since_request(int times) const;
  [[nodiscard]] MonoTime silence_deadline() const;
  void check_silence(MonoTime now);
  void report_silence();
  void send_heartbeat(std::size_t received);
  void on_heartbeat_acknowledged(const PingPayload& payload);
  void on_round_trip(Duration sample, bool unloaded);
  [[nodiscard]] Duration delay() const;  // of a new request, as the heartbeats show it
  void on_ping(const PingPayload& payload);
  void acknowledge_pings();
  void probe_clients();
  void on_probe_frame(std::int32_t id, bool acknowledgment);
  void send_probe(std::int32_t id, Http2Probe probe);
  void expire_probes(MonoTime now);

  // parking.cc
  void check_parking(MonoTime now);
  void on_wake_timeout(MonoTime now);
  void unpark();
  void wake();
  [[nodiscard]] MonoTime idle_deadline() const;

  // pacing.cc
  void resize_writes();
  [[nodiscard]] bool take_turn(const Http2StatePtr& state);
  [[nodiscard]] bool start_round();  // true if a stream was waiting for it

  Loop& loop;
  std::unique_ptr<ByteStream> stream;  // null: over
  const Http2Session::Role role;
  const Http2Options options;
  Http2SessionObserver* observer;      // null: over or abandoned
  nghttp2_session* nghttp2 = nullptr;  // lives as long as this: its callbacks may be on the stack
  std::unordered_map<std::int32_t, Http2StatePtr, std::hash<std::int32_t>, std::equal_to<>,
                     RecyclingAllocator<std::pair<const std::int32_t, Http2StatePtr>>> states;
  mutable Http2StreamState* last_found = nullptr;  // in `states`; consecutive callbacks mostly concern one stream
  Http2StatePtr heading;  // whose headers are arriving; nobody's come between
  MonoTime heading_since;

  WriteBatch batch;
  std::size_t write_bytes = 128 * 1024;  // gathered before a write
  std::vector<Http2StatePtr> round;      // the streams that have sent a frame in this round
  MonoTime next_resize{};
  MonoTime next_heartbeat{};
  MonoTime heartbeat_sent_at{};  // of the oldest unanswered one, or later
  Duration heartbeat_delay{};
  std::size_t unanswered_heartbeats = 0;
  bool sent_since_heartbeat = false;
  RecentBytes recent_input;
  std::size_t queued_bytes = 0;  // of all streams
  std::size_t charged_bytes = 0; // of these, to options.share
  std::size_t held_bytes = 0;    // of all streams
  std::size_t owed_bytes = 0;    // of the connection's window, not given back yet
  std::size_t lent_bytes = 0;    // by which stream windows exceed initial_window
  std::size_t window_charge = 0; // to options.window_budget
  std::uint32_t initial_window = options.stream_window_bytes;  // that the peer has acknowledged
  std::uint32_t requested_window = initial_window;
  MonoTime idle_windows_at = kNever;
  Duration round_trip{};         // that windows must cover
  Duration shortest_round_trip = hours(1);
  PacketLoss packet_loss;
  std::vector<Http2StatePtr> writable;  // fell to the low mark in this flush
  ResetBudget resets{options.reset_limit};
  std::size_t peer_head_limit = 0;      // 0 until its settings arrive
  std::uint32_t heads_sent = 0;
  bool refusing = false;  // a stream waits for the final GOAWAY, so later ones must too
  bool flush_scheduled = false;
  int depth = 0;  // of calls into nghttp2 that call back
  bool over = false;

  Timer timer;
  MonoTime last_received;
  const MonoTime opened_at = last_received;
  MonoTime postpone_at{};            // the timer is not postponed again before this
  MonoTime last_sent{};              // a head or body
  MonoTime ping_deadline = kNever;   // a ping is out
  MonoTime asked_at = kNever;        // the first request since anything was received
  MonoTime idle_since;
  MonoTime drain_deadline = kNever;
  MonoTime next_decline = kNever;    // not after any stream's decline_at
  MonoTime notice_deadline = kNever; // the first GOAWAY is out, the second follows the ping, or this
  MonoTime linger_deadline = kNever; // our end is sent, the peer's is awaited
  bool draining = false;             // by us
  bool going_away = false;           // the peer
  bool has_settings = false;         // of the peer
  bool peer_has_extensions = false;
  bool peer_takes_probes = false;
  bool peer_parks = false;
  bool wake_overdue = false;
  std::uint32_t peer_workers = 1;
  std::optional<std::list<Http2Core*>::iterator> parked;  // in options.parking
  MonoTime parked_at{};
  MonoTime trim_at = kNever;        // when it starts to count against the budget
  MonoTime wake_deadline = kNever;  // the ping of wake() is out
  bool silent = false;
  std::optional<Error> failure;      // why nghttp2 is ending the session
  std::string peer_reason;           // of its GOAWAY
  TokenBucket tokens;                // for frames that carry nothing
  MonoTime tokens_at;                // advances only when the tokens run out, which saves clock reads

  struct SentProbe {
    Http2Probe probe;
    MonoTime deadline;
  };
  std::map<std::int32_t, SentProbe> probes;  // by stream
  MonoTime probe_deadline = kNever;          // not after any probe's
  std::vector<PingPayload> held_pings;
  std::uint64_t ping_round = 0;              // a probe of an earlier round answers nothing
};

// Makes the nghttp2 session with its callbacks (callbacks.cc).
[[nodiscard]] nghttp2_session* make_nghttp2(Http2Core& core);

}  // namespace mesh::net
