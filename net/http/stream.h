// One request and its answer, whichever version of HTTP carries them (RFC 9110), for who passes them on: a proxy has one stream on
// which it was asked and one on which it asks. Sessions are the connections they travel on.
//
// An upgrade is a request with `upgrade` set (RFC 9110 section 7.8; by HTTP/2 the extended CONNECT of RFC 8441). If it has no body,
// on_end does not follow its head. Only HTTP/1.1 carries an upgrade with a body. An answer with status 101 accepts it; what both sides send from there on is the other protocol's, until
// each has ended its half. Where the connection is the stream's own it can be taken out of HTTP instead: take_connection(). Any other
// answer is one as always. Both heads look as HTTP/1.1 has them.
//
// The two halves are independent: a request body continues after an early response for as long as the stream lives.
//
// Heads and trailers hold what concerns the message. What is said about one connection alone (RFC 9110 section 7.6.1) and how a body
// is framed is dropped on reading and written anew, so it never passes. A Content-Length stays in the head: it is exact, or the
// stream breaks.
//
// Thread: the loop of the connection. Each call of an observer may destroy the stream, the session, or both. Completions:
// net/loop/loop.h. To add a version: implement both sessions; http1_server.cc is the one to read first.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/recycling.h"
#include "base/result.h"
#include "base/time.h"
#include "net/socket/byte_stream.h"
#include "net/http1/message.h"
#include "net/http2/session.h"

namespace mesh::net {

struct HttpReset {
  Error why;
  // Whether the request may be sent again, since no server has begun with it or it does no harm (RFC 9110 section 9.2.2).
  // Here: the connection was at its end, the same server may be asked. Elsewhere: this server cannot be reached.
  enum class Again : std::uint8_t { No, Here, Elsewhere } again = Again::No;
  bool orderly = false;  // the server has responded and declines the rest of the request (RFC 9113 section 8.1)
  std::optional<Http2Error> code{};  // set if the server has reset or refused only this stream. From an agent: see HttpStream::reset()
  bool connection_lost = false;      // HTTP/2: the connection has ended, not only this stream
};

class HttpStreamObserver {
 public:
  virtual ~HttpStreamObserver() = default;
  // Of a stream on which we asked: heads of informational answers (1xx), then that of the answer. ends: nothing follows it (on_end
  // is still called).
  virtual void on_answer(HttpResponse head, bool ends);
  // The view ends with the call; consume() as many bytes, now or later.
  virtual void on_data(ByteView data) = 0;
  // The other side's half is complete.
  virtual void on_end(HttpHeaders trailers) = 0;
  // A request that had to wait for a connection has one, and goes out now.
  virtual void on_connection() {}
  // Client: the server has been silent for a few seconds, on this stream's connection or on the one being opened
  // for it. The stream continues until the pool's timeouts end it. If waits() is true, no server has seen it.
  virtual void on_silence() {}
  // HTTP/2: the peer is asking whether the other end of the call is alive. Pass it to HttpStream::probe(), or drop it.
  virtual void on_probe(Http2Probe /*probe*/) {}
  // After send() had said false: more may be sent.
  virtual void on_writable() {}
  // After its request, the client has closed its side of the connection: it has left, or has half-closed and waits. Repeats
  // while nothing is sent to it. `silence` is how long that has been so, if it is known.
  virtual void on_half_close(Duration /*silence*/) {}
  // HTTP/1.1: the moment of that close, which on_half_close() follows later. It must not destroy the stream.
  virtual void on_client_closed() {}
  // Broken before both halves were complete. Nothing follows.
  virtual void on_reset(HttpReset reset) = 0;
};

// A connection taken out of HTTP, and what was read of it already.
struct HttpConnection {
  std::unique_ptr<ByteStream> stream;
  Bytes early;
  bool ended = false;  // the other side's end was read, too
};

// Destroying one whose halves are not both complete breaks it for the other side. If the response is complete, the rest of the
// request is declined or discarded instead.
class HttpStream : public Recycled {
 public:
  HttpStream() = default;
  virtual ~HttpStream() = default;
  HttpStream(const HttpStream&) = delete;
  HttpStream& operator=(const HttpStream&) = delete;

  // The observer must outlive the stream or be replaced; null drops what comes.
  virtual void set_observer(HttpStreamObserver* observer) = 0;
  // Of a stream on which we were asked: any number of informational heads, then one other. ends: no body follows.
  virtual void answer(HttpResponse head, bool ends) = 0;
  // False: wait for on_writable(); what was given is still sent. REQUIRES a head that has not ended.
  virtual bool send(ByteView data) = 0;
  // Like send(), but a large buffer is queued without a copy.
  virtual bool send_owned(Bytes&& data) { return send(data); }
  virtual void end(HttpHeaders trailers) = 0;
  // So many bytes of on_data are dealt with: the other side may send as many more.
  virtual void consume(std::size_t bytes) = 0;
  // Client: passes on_half_close() on to the server, and may be repeated. False: this connection cannot express it.
  virtual bool half_close() { return false; }
  // See Http2Stream::probe().
  virtual void probe(Http2Probe /*probe*/) {}
  // Client: a connection that is the stream's own takes these options until the request is complete. Later calls have no effect.
  virtual void set_options(const StreamOptions& /*options*/) {}
  // Server: the response is complete, but the rest of the request is lost. Destroying the stream then makes the upload fail.
  virtual void fail_upload() {}
  // Server: breaks the stream with this code, which an agent can tell from the failure of a stream that is just destroyed. What is
  // queued is dropped. False: this connection cannot express it, and nothing has happened.
  virtual bool reset(Http2Error /*code*/) { return false; }
  // There is no connection yet: nobody has seen the request.
  [[nodiscard]] virtual bool waits() const { return false; }
  // No other stream travels on its connection (HTTP/1.1).
  [[nodiscard]] virtual bool has_own_connection() const { return false; }
  // Right behind a head with status 101, given by answer() or received in on_answer(): the connection, on which another protocol is
  // spoken from here on. The stream is over. Nothing: it is not the stream's own, or gone.
  [[nodiscard]] virtual std::optional<HttpConnection> take_connection() { return std::nullopt; }
};

// Head, body and end at once. bodiless: to a HEAD.
void answer_whole(HttpStream& stream, HttpResponse answer, bool bodiless = false);

class HttpServerObserver {
 public:
  virtual ~HttpServerObserver() = default;
  // ends: no body follows (on_end is still called). Set the stream's observer before returning, or drop the stream.
  virtual void on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool ends) = 0;
  // The session itself responded with an error, for example to a malformed request.
  virtual void on_rejected() {}
  // HTTP/1: precedes on_rejected() with the input that could not be parsed. It must not destroy the session.
  virtual void on_malformed(ByteView /*input*/) {}
  // Once, when the connection is gone; streams have been reset before. Ok: in order.
  virtual void on_closed(const Status& why) = 0;
};

// What a server session holds.
struct HttpSessionUsage {
  std::size_t streams = 0;
  std::size_t header_bytes = 0;  // of incomplete headers
  std::size_t input_bytes = 0;   // not parsed yet
  std::size_t output_bytes = 0;  // waiting for flow control
  std::size_t unsent_bytes = 0;  // in the socket's output queue
};

// A connection on which we are asked. Destroying it closes it at once; nobody is called any more.
class HttpServerSession {
 public:
  HttpServerSession() = default;
  virtual ~HttpServerSession() = default;
  HttpServerSession(const HttpServerSession&) = delete;
  HttpServerSession& operator=(const HttpServerSession&) = delete;

  // No new requests; on_closed follows the last answer. Forced at the deadline.
  virtual void shut_down(MonoTime deadline) = 0;
  // So that the connection can go on elsewhere, without the client noticing: no new requests, what comes waits. Where the version
  // of HTTP does not allow it: shut_down().
  virtual void hold(MonoTime deadline) = 0;
  // While no request is under way, which hold() leads to: the connection, for another observer or process at once, and what was read of it
  // already. Nobody is called any more. Nothing: not now, or never.
  [[nodiscard]] virtual std::optional<HttpConnection> release() { return std::nullopt; }
  [[nodiscard]] virtual bool releasable() const { return false; }
  // Releasable, and no byte waits in either direction.
  [[nodiscard]] virtual bool silent() const { return false; }
  [[nodiscard]] virtual HttpSessionUsage usage() const = 0;
  // Closes the connection. HTTP/1 sends this error first, unless a response has begun.
  virtual void reject(int status, std::string_view message) = 0;
};

class HttpClientObserver {
 public:
  virtual ~HttpClientObserver() = default;
  // A request can be made again that could not before, or an upgrade.
  virtual void on_free() {}
  // HTTP/1.1: the headers of a response, including hop-by-hop ones. It must not destroy the session.
  virtual void on_response(const HttpHeaders& /*headers*/) {}
  // The server has missed a ping. on_free() follows if it responds again.
  virtual void on_silence() {}
  [[nodiscard]] virtual bool may_park() const { return true; }  // as in Http2SessionObserver
  // Once, when the connection is gone; streams have been reset before.
  virtual void on_closed(const Status& why) = 0;
};

// An open stream that has moved more is a transfer.
inline constexpr std::size_t kHttpBulkBytes = 128 * 1024;

// A connection on which we ask. Destroying it closes it at once; nobody is called any more.
class HttpClientSession {
 public:
  HttpClientSession() = default;
  virtual ~HttpClientSession() = default;
  HttpClientSession(const HttpClientSession&) = delete;
  HttpClientSession& operator=(const HttpClientSession&) = delete;

  // REQUIRES free(). ends: no body follows.
  [[nodiscard]] virtual std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) = 0;
  [[nodiscard]] virtual bool free() const = 0;
  // The server has said whether it takes upgrades. One that comes before, or that it does not take, is a request like any other.
  [[nodiscard]] virtual bool knows_upgrades() const { return true; }
  [[nodiscard]] virtual std::size_t streams() const = 0;
  // As Http2Session has them.
  [[nodiscard]] virtual Http2Load load() const { return Http2Load::Clear; }
  [[nodiscard]] virtual bool poll_congestion() { return false; }
  virtual void wake(Http2Wake /*how*/) {}
  [[nodiscard]] virtual std::size_t peer_workers() const { return 1; }
  [[nodiscard]] virtual int descriptor() const { return -1; }  // HTTP/2: its socket, if it is open
  // Streams are reset with this reason, then on_closed, both from the loop's next turn.
  virtual void close(Error why) = 0;
};

// Of one head, so that it passes by either version: HTTP/2 counts 32 bytes more for each.
inline constexpr std::size_t kHttpHeadersBytesMax = 96 * 1024;
inline constexpr std::size_t kHttpHeadersMax = 256;
// For heads of that size, and so that slow readers leave room for others.
[[nodiscard]] Http2Options http2_options_for_passing_on();

struct Http1ServerOptions {
  std::size_t first_line_bytes_max = 16 * 1024;
  std::size_t headers_bytes_max = kHttpHeadersBytesMax;  // names and values together
  std::size_t headers_count_max = kHttpHeadersMax;
  std::size_t window_bytes = 128 * 1024;      // received and not consumed: then the client has to wait
  Duration head_time_max = seconds(60);       // from the first byte of a head to its last
  Duration idle_time_max = hours(1);          // between requests
  Duration linger_time_max = seconds(2);      // reading on after the last answer, so that a reset does not destroy it
  Duration discard_time_max = seconds(30);    // for the rest of a request whose stream was destroyed after the response
  // Requests are served here, not forwarded: targets and headers arrive unchanged, upgrades are ignored,
  // responses get a Date, an early one closes the connection, and on_half_close() is not called.
  bool origin_server = false;
};

struct Http1ClientOptions {
  std::size_t headers_bytes_max = kHttpHeadersBytesMax;
  std::size_t headers_count_max = kHttpHeadersMax;
  std::size_t window_bytes = 128 * 1024;
  bool keep_alive = true;  // false: requests carry Connection: close
  bool lenient = false;    // Http1ResponseParser::set_lenient
  // A server that responds early may take the body for the next request, so by default such a connection is closed.
  bool reuse_after_early_response = false;
  // Servers such as uvicorn close the connection after some errors without announcing it, and the next request is lost.
  bool reuse_after_error = true;
  // The server may send close_notify while it still reads an upload, so do not close before one of them has arrived.
  bool await_close_notify = false;
};

inline constexpr std::string_view kHttp2Begins = "PRI ";  // no method of HTTP/1.1

struct HttpServerOptions {
  Http1ServerOptions http1{};
  Http2Options http2 = http2_options_for_passing_on();
};

// Each takes over a connected ByteStream, its observer included; nothing is called before the loop's next turn. REQUIRES that the
// observer outlives the session. early: what was read from the connection already.
[[nodiscard]] std::unique_ptr<HttpServerSession> serve_http1(std::unique_ptr<ByteStream> stream, const Http1ServerOptions& options,
                                                             HttpServerObserver& observer, Bytes early = {});
[[nodiscard]] std::unique_ptr<HttpServerSession> serve_http2(std::unique_ptr<ByteStream> stream, const Http2Options& options,
                                                             HttpServerObserver& observer, Bytes early = {});
// By the version that the client's first bytes are of (RFC 9113 section 3.3).
[[nodiscard]] std::unique_ptr<HttpServerSession> serve_http(std::unique_ptr<ByteStream> stream, const HttpServerOptions& options,
                                                            HttpServerObserver& observer, Bytes early = {});
[[nodiscard]] std::unique_ptr<HttpClientSession> ask_by_http1(std::unique_ptr<ByteStream> stream, const Http1ClientOptions& options,
                                                              HttpClientObserver& observer);
[[nodiscard]] std::unique_ptr<HttpClientSession> ask_by_http2(std::unique_ptr<ByteStream> stream, const Http2Options& options,
                                                              HttpClientObserver& observer);

}  // namespace mesh::net
