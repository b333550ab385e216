// One HTTP/2 connection (RFC 9113) over a ByteStream, either end of it; nghttp2 stays behind this wall. RPC
// (rpc_http2.h) is written on it, and so is net/http/stream.h.
//
// Glossary: session = the connection; stream = one request and its response; half = one direction of a stream; head =
// the headers that begin a half, trailers = those that end it; window = what the peer may still send before we consume.
// Thread: everything belongs to the ByteStream's loop. Completions: net/loop/loop.h; every observer call may destroy the
// stream, the session or both.
//
// Flow control: bytes of a stream's body count against its window until consume(); the window of the connection is
// opened at once, so that one slow stream does not hold the others, until held_bytes_max bytes wait in all streams.
// Output waits in its stream's queue, shared and not copied, and is taken from there only while the ByteStream is below
// its high mark. Streams take turns. With Http2Options::window_budget, each window follows its reader and the path.
//
// What ends a session (on_closed with the reason): the peer breaks the protocol (Corrupt), floods us with frames that
// carry nothing or whose answers it does not read (Overloaded), stays silent for too long (Timeout), closes or resets (Unavailable), a limit of the
// ByteStream. Frames that nghttp2 itself bounds: continuations, settings, acknowledgements that wait, resets.
//
// Cost: output of a turn of the loop leaves in one gathered write; received bodies are views of the read buffer. Per
// stream about 1 KiB.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/fair_quota.h"
#include "base/local_ptr.h"
#include "base/recycling.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/time.h"
#include "net/http1/header_list.h"
#include "net/socket/byte_stream.h"
#include "net/shared_bytes.h"

namespace mesh::net {

struct Http2Core;
struct Http2Parking;
struct Http2StreamState;

// A header to send: pseudo-headers first; nghttp2 lowercases the name. Borrowed until the call returns.
struct Http2Header {
  std::string_view name;
  std::string_view value;
};
using Http2HeaderList = std::span<const Http2Header>;

// Headers received, in order; names lower case, grammar checked by nghttp2.
struct Http2Headers {
  HttpHeaders fields;
  bool ends = false;  // nothing follows them in their half
  // The first value of that name.
  [[nodiscard]] std::optional<std::string_view> get(std::string_view name) const { return fields.get(name); }
};

// RFC 9113 section 7; any other number may arrive.
enum class Http2Error : std::uint32_t {
  NoError = 0x0,
  Protocol = 0x1,
  Internal = 0x2,
  FlowControl = 0x3,
  StreamClosed = 0x5,
  FrameSize = 0x6,
  RefusedStream = 0x7,
  Cancel = 0x8,
  Connect = 0xa,
  EnhanceYourCalm = 0xb,
  InadequateSecurity = 0xc,
};

[[nodiscard]] std::string_view http2_error_name(Http2Error code);

// What common servers accept as headers or trailers without closing the connection, unless they announce a limit.
inline constexpr std::size_t kHttp2UsualHeadBytes = 8 * 1024;
// The code of a stream's error if its headers or trailers are too large for the server.
inline constexpr Code kHeadersTooLarge = Code::Invalid;

// How a server limits the resets of a connection; see reset_budget.h.
enum class Http2ResetLimit : std::uint8_t { None, Rate, RateAndRatio };

// A client's question whether its server is alive. Destroying it answers yes, so only a stream that can find out keeps it.
using Http2Probe = std::shared_ptr<void>;

class Http2StreamObserver {
 public:
  enum class Headers : std::uint8_t { Informational, Head, Trailers };
  virtual ~Http2StreamObserver() = default;
  // A client's stream: the response's heads (1xx are Informational), then perhaps trailers. A server's: trailers only.
  virtual void on_headers(Http2Headers headers, Headers kind) = 0;
  // The view ends with the call; consume() as many bytes, now or later.
  virtual void on_data(ByteView data) = 0;
  // The peer's half is complete.
  virtual void on_end() = 0;
  // Our half is complete too, and nothing of it is queued. No other call follows.
  virtual void on_both_ended() {}
  // The queue has fallen to the low mark after send() had said false.
  virtual void on_writable() {}
  // With Http2Options::agent_extensions: the client has called half_close().
  virtual void on_half_close() {}
  // At most once, with Http2Options::silence_timeout: the peer has missed a ping. The stream continues.
  virtual void on_silence() {}
  // Server, with Http2Options::forwards_pings or agent_extensions.
  virtual void on_probe(Http2Probe /*probe*/) {}
  // The stream broke before both halves were complete: reset by the peer with this code, refused, or the connection is
  // gone (code Cancel). Nothing follows.
  virtual void on_reset(Http2Error code, const Error& why) = 0;
};

// The handle of one stream. Owned by whoever answers or asks. It may outlive the session; calls then do nothing.
// Destroying it: what a server has finished with end() is still sent, and the rest of the request ignored. So is the finished request
// of a client that has the whole response. A stream that is not complete is otherwise reset with Cancel.
class Http2Stream : public Recycled {
 public:
  explicit Http2Stream(LocalPtr<Http2StreamState> state);
  ~Http2Stream();
  Http2Stream(const Http2Stream&) = delete;
  Http2Stream& operator=(const Http2Stream&) = delete;

  // The observer must outlive the stream or be replaced; nullptr drops events (and consumes).
  void set_observer(Http2StreamObserver* observer);

  // Server: an informational head (1xx), before the response's own.
  void inform(Http2HeaderList head);
  // Server: the response's head, once. Client: given with request().
  void respond(Http2HeaderList head, bool end);
  // False: the queue is above the high mark, wait for on_writable() (the bytes are still sent). REQUIRES a head, no end.
  bool send(SharedBytes bytes);
  bool send(Bytes bytes) { return send(share(std::move(bytes))); }
  bool send_copy(ByteView bytes);
  // Ends our half behind what is queued.
  void end();
  void end(Http2HeaderList trailers);
  void end_with(HttpHeaders trailers);
  // Breaks both halves; what is queued is dropped. No callback follows.
  void reset(Http2Error code);
  // In on_reset(): the code is the peer's, from RST_STREAM.
  [[nodiscard]] bool was_reset_by_peer() const;
  // In on_reset(): the connection has ended.
  [[nodiscard]] bool has_lost_connection() const;
  // Client, right after request(): the size of its head, if that may exceed Http2Session::safe_head_bytes(). The stream fails
  // with kHeadersTooLarge if the server has announced a lower limit, or later shows that it has one.
  void check_head(std::size_t bytes);
  // Server: declines the rest of the request with this code instead of NoError, once the handle is destroyed.
  void set_decline_code(Http2Error code);
  // Server: discards the rest of the request for a moment first. Some clients, such as curl 7, drop a response that arrives together with a reset.
  void delay_decline();
  // Both sides have set Http2Options::agent_extensions.
  [[nodiscard]] bool has_agent_extensions() const;
  // Client: reports that the request's sender has closed its side of its connection. False: the peer cannot be told.
  bool half_close();
  // So many bytes of on_data are dealt with: the peer may send as many more.
  void consume(std::size_t bytes);
  // Keeps the probe until the peer responds. An application or client that stays silent for silence_timeout loses the stream.
  void probe(Http2Probe probe);

  [[nodiscard]] std::size_t queued_bytes() const;

 private:
  template <class Piece>
  bool queue(Piece piece, std::size_t bytes);

  LocalPtr<Http2StreamState> state_;
};

class Http2SessionObserver {
 public:
  virtual ~Http2SessionObserver() = default;
  // Server: the head of a request has arrived. `ended`: no body follows (on_end is still called). Set the stream's
  // observer before returning, or drop the stream, which resets it.
  virtual void on_request(std::unique_ptr<Http2Stream> stream, Http2Headers head, bool ended);
  // The peer takes no new streams (GOAWAY); running ones go on, and those it has not seen are reset with RefusedStream.
  virtual void on_going_away() {}
  // The peer has said what it can do, or something new.
  virtual void on_settings() {}
  // With Http2Options::silence_timeout: the peer has missed a ping, or has been heard again. The latter also follows wake().
  virtual void on_silence(bool /*silent*/) {}
  // With Http2Options::parking: whether the idle connection is worth keeping.
  [[nodiscard]] virtual bool may_park() const { return true; }
  // One less is open.
  virtual void on_stream_closed() {}
  // Once, when the connection is gone; streams have been reset before. Ok: drained after shut_down() or GOAWAY.
  virtual void on_closed(const Status& why) = 0;
};

struct Http2Options {
  std::uint32_t streams_max = 128;                         // that the peer may have open
  std::uint32_t stream_window_bytes = 512 * 1024;
  std::uint32_t connection_window_bytes = 4 * 1024 * 1024;
  std::uint32_t frame_bytes_max = 64 * 1024;               // larger ones end the session; we send no larger ones either
  std::size_t headers_bytes_max = 32 * 1024;               // of one head or trailers, 32 more per header; else reset
  std::size_t held_bytes_max = 32 * 1024 * 1024;           // received and not consumed; then the peer has to wait
  std::size_t queue_bytes_max = 128 * 1024 * 1024;         // output of all streams; more: the stream is reset
  std::size_t stream_high_mark_bytes = 256 * 1024;
  std::size_t stream_low_mark_bytes = 64 * 1024;
  std::uint32_t resets_burst = 1024;                       // streams that the peer resets; then the session ends
  std::uint32_t resets_per_second = 100;
  bool extended_connect = false;                           // server: clients may ask for other protocols (RFC 8441)
  bool header_case = false;                                // the peer is an agent: see net/http/header_case.h
  bool agent_extensions = false;                           // the peer is an agent: offer half-closes and the case of trailers
  bool paced = false;                                      // the peer is an agent or gateway: small writes and heartbeats
  bool forwards_pings = false;                             // server: a ping becomes a probe of each stream
  bool any_authority = false;                              // server: requests are not validated, not even their header names and values
  bool to_application = false;                             // client: see response_check.h and Http2Stream::check_head()
  Http2ResetLimit reset_limit = Http2ResetLimit::None;     // client
  Duration keepalive_interval = seconds(2);                // nothing received for so long: a ping
  Duration keepalive_time_max = seconds(3);                // and nothing after it: the peer is silent
  Duration request_silence_max = Duration::zero();         // client: nothing for so long after a request: a ping, and after as long again the peer is silent. Zero: as above
  Duration silence_timeout = Duration::zero();             // a silent peer keeps its connection until so long after its last input
  Duration idle_time_max = Duration::zero();               // without a stream; then shut_down(). Zero: no limit
  Duration settings_time_max = seconds(60);                // server: until the client's first SETTINGS
  // Stream windows grow from stream_window_bytes within this, and shrink when unconsumed input fills it. Null: they are fixed.
  std::shared_ptr<FairBudget> window_budget{};
  // For a path through relays. If not 0, the connection window follows the rate of input, from connection_window_bytes up to this.
  std::uint32_t relayed_window_bytes_max = 0;
  Duration headers_time_max = Duration::zero();            // from the start of a header block to its end. Zero: no limit
  std::shared_ptr<StreamShare> share{};                    // counts what waits in streams; while it is full, they take little
  std::shared_ptr<Http2Parking> parking{};                 // used if the peer has one too; see parking.h
  std::uint32_t workers = 1;                               // server: the threads among which connections are distributed
  Counter received_bytes{};                                // of connections, framing included; default: not counted
  Counter sent_bytes{};
};

// How well a connection would serve another request, from best to worst.
enum class Http2Load : std::uint8_t {
  Clear,
  Bulk,        // it shares the connection with a transfer
  QueuedBulk,  // and the path is slow
  Fragile,     // the server might close the connection because of one of its requests
  Blocked,     // it would wait for seconds, or for other streams to be read
  Silent,
  Waking,  // the peer has not responded to wake() yet
  Parked,
};

// How a parked connection is checked.
enum class Http2Wake : std::uint8_t {
  Ping,
  Request,  // one follows immediately; the ping is sent only if its response is slow
};

class Http2Session {
 public:
  enum class Role : std::uint8_t { Client, Server };

  // Takes over a connected ByteStream (its observer included); nothing happens before the next turn of the loop.
  // early: what was read from it already. REQUIRES observer outlives the session.
  Http2Session(std::unique_ptr<ByteStream> stream, Role role, const Http2Options& options,
               Http2SessionObserver& observer, Bytes early = {});
  // Closes at once. No observer, of the session or a stream, is called any more.
  ~Http2Session();
  Http2Session(const Http2Session&) = delete;
  Http2Session& operator=(const Http2Session&) = delete;

  // Client: opens a stream; it waits inside while the peer's limit of streams is reached. REQUIRES accepting().
  [[nodiscard]] std::unique_ptr<Http2Stream> request(Http2HeaderList head, Http2StreamObserver& observer, bool end);
  // False: closed, or no new streams after shut_down() or GOAWAY.
  [[nodiscard]] bool accepting() const;

  // At a time, by the peer; at least one.
  [[nodiscard]] std::size_t streams_allowed() const;

  // Client: heads up to this size need no check.
  [[nodiscard]] std::size_t safe_head_bytes() const;

  // Whether the peer's settings are here, and allow extended_connect.
  [[nodiscard]] bool has_settings() const;
  [[nodiscard]] bool takes_extended_connect() const;

  // No new streams; on_closed follows when the last one is complete. Forced at the deadline.
  void shut_down(MonoTime deadline);
  // Now: every stream is reset with this reason, then on_closed, both from the loop's next turn.
  void close(Error why);

  // Client: checks a parked connection, which closes unless the peer responds promptly. Ping also hastens a check by Request.
  void wake(Http2Wake how);
  // Replaces Http2Options::keepalive_interval. A shorter one is measured from now.
  void set_keepalive_interval(Duration interval);
  // Replaces Http2Options::request_silence_max. A shorter one applies to later requests.
  void set_request_silence_max(Duration time);
  // The server's Http2Options::workers.
  [[nodiscard]] std::size_t peer_workers() const;

  // `has_bulk`: an open stream is a transfer.
  [[nodiscard]] Http2Load load(bool has_bulk) const;
  // Whether the streams are competing for one congestion window, and would be faster on separate connections.
  [[nodiscard]] bool poll_congestion();
  // See PacketLoss::poll().
  [[nodiscard]] bool poll_loss();
  [[nodiscard]] MonoTime last_received() const;
  [[nodiscard]] std::size_t streams() const;
  [[nodiscard]] std::size_t queued_bytes() const;  // output of all streams
  [[nodiscard]] std::size_t incomplete_header_bytes() const;
  [[nodiscard]] std::size_t unsent_bytes() const;  // in the queue of the ByteStream
  [[nodiscard]] int descriptor() const;            // of the ByteStream; -1 once it is closed

 private:
  std::shared_ptr<Http2Core> core_;
};

}  // namespace mesh::net
