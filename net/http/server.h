// HTTP/1.1 and HTTP/2 server on the sessions of stream.h, over TCP, TLS and unix sockets. Everything belongs to one loop.
//
// Glossary: exchange = one request and its response; parked = an exchange whose answer comes later (a blocking query).
// An HTTP/1 connection serves its requests one after the other; pipelined ones wait in a bounded buffer, so answers are in
// order. To add a check on incoming messages, start in parser.h; limits are in HttpServerLimits below.
//
// What is refused with 400 and the connection closed: see parser.h. Further: 414 (target too long), 431
// (headers too long or too many), 413 (body too large), 408 (head or body too slow), 417 (unknown Expect), 501
// (unknown transfer coding), 505 (not HTTP/1.x), 503 while stopping; 429 (the client holds too many connections or bytes:
// clients.h). Who holds too many bytes and reads none of the answers is cut off without one.
//
// Cost of a small request: one read, one writev, allocations for the request's strings and the handler's answer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/fair_quota.h"
#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/http/gzip.h"
#include "net/http/stream.h"
#include "net/http1/writer.h"
#include "net/loop/callback_scope.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"

namespace mesh::net {

class Loop;
class HttpServerConnection;
class HttpClients;
class HandshakePool;
class TlsHandshake;
struct TlsServerOptions;

struct HttpServerLimits {
  std::size_t target_bytes_max = 16 * 1024;
  std::size_t headers_bytes_max = 32 * 1024;  // names and values together
  std::size_t headers_count_max = 128;
  std::size_t body_bytes_max = 1024 * 1024;   // collected bodies, unless the handler says otherwise
  std::size_t connections_max = 1024;         // more wait in the kernel's queue
  std::size_t connections_per_client_max = 0; // and at most as many as are still free; 0: not counted by client
  std::size_t held_bytes_max = 128 * 1024 * 1024;  // of unanswered requests and unread answers, shared as clients.h says
  std::size_t read_bytes_min = 256 * 1024;    // of an answer, in each read_time_max, else the client is cut off
  Duration read_time_max = kWriteStallMax;
  std::size_t gzip_bytes_min = SIZE_MAX;      // a whole answer from this size on is compressed, for a client that accepts it
  bool nosniff = false;                       // add X-Content-Type-Options to every response
  Duration head_time_max = seconds(10);       // from the first byte of a request to the end of its headers
  Duration body_time_max = seconds(60);       // from there to the end of its body, and a second more for each
  std::size_t body_rate_min = 4096;           // so many bytes of body that have arrived; REQUIRES > 0
  Duration idle_time_max = seconds(75);       // between requests; a parked exchange is not idle
  Duration linger_time_max = seconds(2);      // reading on after an error, so that the peer sees the answer
};

// Where a streamed request body goes.
class HttpBodySink {
 public:
  virtual ~HttpBodySink() = default;
  virtual void on_body(ByteView piece) = 0;  // ends with the call
  virtual void on_body_end() = 0;            // all of it has arrived
};

// The server's end of one exchange, owned by whoever will answer. Loop thread only. It may outlive the connection and
// the server; calls then do nothing. Destroyed before it was complete: 500 if nothing was
// sent yet, else the connection is cut so that the peer notices.
class HttpExchange final : HttpStreamObserver {
 public:
  explicit HttpExchange(HttpServerConnection* connection);
  ~HttpExchange() override;
  HttpExchange(const HttpExchange&) = delete;
  HttpExchange& operator=(const HttpExchange&) = delete;

  // The whole answer; Content-Length is set here. HEAD, 204 and 304 send no body. REQUIRES not yet answered.
  void reply(HttpResponse response);

  // For answers that cost much to make: true if the client holds too much for a body of so many bytes, and has been told
  // so. REQUIRES not yet answered.
  bool refuse_if_full(std::size_t body_bytes);

  // Or in pieces: start, any number of writes, end. Chunked (to HTTP/1.0: until close).
  // response.body goes first. REQUIRES not yet answered; write and end only between start and end.
  void start(HttpResponse response);
  // False: the connection's output is above its high mark; wait for on_writable (the piece is still sent).
  bool write(ByteView piece);
  void end();
  void set_on_writable(UniqueFunction<void()> fn) { on_writable_ = std::make_shared<UniqueFunction<void()>>(std::move(fn)); }

  // Or accepts an upgrade: sends 101 and gives up the connection. Invalid, and still unanswered: it is HTTP/2, or the
  // client has not waited for the response. Unavailable: the client is gone. REQUIRES not yet answered, and no body.
  [[nodiscard]] Result<HandedStream> upgrade(std::string_view protocol);

  // fn is called at most once if the peer closes or breaks the connection (or it is forced by stop) before the answer
  // is complete. A parked request is dropped there; fn may destroy the exchange. A peer that only half-closed would
  // still read an answer.
  void set_on_closed(UniqueFunction<void()> fn);

  // fn sees the answer when it is given or begun, also if the peer is gone by then.
  void set_on_answer(UniqueFunction<void(const HttpResponse&)> fn) { on_answer_ = std::move(fn); }

  // The request body goes to the sink as it arrives (only if the handler chose Stream). The sink must outlive the
  // exchange. While paused, the client may send one more window.
  void set_body_sink(HttpBodySink* sink);
  void pause_body();
  void resume_body();

  [[nodiscard]] bool connected() const { return connection_ != nullptr; }

 private:
  friend class HttpServerConnection;
  struct Incoming;

  void attach(std::unique_ptr<HttpStream> stream, const HttpRequest& head);
  void receive(std::unique_ptr<HttpExchange> self, HttpRequest head, bool ends);
  void on_data(ByteView data) override;
  void on_end(HttpHeaders trailers) override;
  void on_writable() override;
  void on_reset(HttpReset) override { disconnect(); }
  [[nodiscard]] bool has_work() const;
  void advance_in_turn();
  void advance();
  [[nodiscard]] MonoTime body_deadline() const;
  void send_response(HttpResponse response);
  void send_headers(HttpResponse response, bool ends);
  void fail(int status, std::string_view message);
  void reject(int status, std::string_view message);
  void disconnect();
  void finish();
  void detach();
  void charge(std::size_t bytes);

  HttpServerConnection* connection_;  // null once the connection is gone or the answer is complete
  std::unique_ptr<HttpStream> stream_;
  std::unique_ptr<Incoming> incoming_;
  std::shared_ptr<UniqueFunction<void()>> on_writable_;
  UniqueFunction<void()> on_closed_;
  UniqueFunction<void(const HttpResponse&)> on_answer_;
  std::shared_ptr<FairShare> quota_;  // the client's bytes
  std::size_t charged_bytes_ = 0;
  bool omit_body_ = false;
  bool accepts_gzip_ = false;
  bool started_ = false;
};

// Who sent a request.
struct HttpPeer {
  Endpoint local;
  Endpoint remote;
  std::optional<PeerCredentials> credentials;  // unix sockets
  std::string client{};                        // for quotas: "uid 33", "10.0.0.7" (clients.h)
};

class HttpHandler {
 public:
  struct BodyPlan {
    enum class How { Collect, Stream };
    How how = How::Collect;
    std::uint64_t bytes_max = 0;  // 0: the server's limit
  };

  virtual ~HttpHandler() = default;
  // Asked when the headers are complete.
  virtual BodyPlan body_plan(const HttpRequest&) { return {}; }
  // With the body collected in request.body, or (Stream) before any of it. May answer at once or keep the exchange.
  virtual void handle(HttpRequest request, const HttpPeer& peer, std::unique_ptr<HttpExchange> exchange) = 0;
};

class HttpOriginServer {
 public:
  // The handler must outlive the server.
  HttpOriginServer(Loop& loop, HttpHandler& handler, const HttpServerLimits& limits = {});
  ~HttpOriginServer();  // forces; REQUIRES not called by its own handler
  HttpOriginServer(const HttpOriginServer&) = delete;
  HttpOriginServer& operator=(const HttpOriginServer&) = delete;

  // May be called for several endpoints. Errors as StreamListener::listen.
  Status listen(const Endpoint& where, const ListenOptions& options = {});
  // The same by TLS, with the options that `tls` gives for each client. The pool outlives the server. A handshake counts as a connection;
  // they are half of all at most, and one that fails counts as refused.
  Status listen(const Endpoint& where, HandshakePool& pool, std::function<TlsServerOptions()> tls);
  // Where it listens, with real ports, in the order of listen().
  [[nodiscard]] std::vector<Endpoint> endpoints() const;
  // Serves a connection, as the listeners have it do.
  void accepted(std::unique_ptr<ByteStream> stream, std::optional<PeerCredentials> credentials);

  // Graceful stop: listeners close, idle connections close, each running exchange may finish (with Connection: close)
  // until the deadline, then the rest is forced. on_stopped is called once, when no connection is left.
  void stop(MonoTime deadline, UniqueFunction<void()> on_stopped);

  [[nodiscard]] std::size_t connections() const { return connections_.size(); }
  [[nodiscard]] std::uint64_t refused_total() const { return refused_; }  // malformed or over a limit
  [[nodiscard]] std::size_t held_bytes() const;                           // see HttpServerLimits
  // Of clients that held too much: connections, requests.
  [[nodiscard]] std::uint64_t refused_connections_total() const { return refused_connections_; }
  [[nodiscard]] std::uint64_t refused_for_bytes_total() const { return refused_for_bytes_; }

 private:
  friend class HttpExchange;
  friend class HttpServerConnection;
  void secure(std::unique_ptr<Stream> stream, HandshakePool& pool, TlsServerOptions options);
  void removed(HttpServerConnection& connection);
  void close_all();
  void adjust_listeners();
  void maybe_stopped();

  Loop& loop_;
  HttpHandler& handler_;
  HttpServerLimits limits_;
  std::vector<std::unique_ptr<StreamListener>> listeners_;
  std::unique_ptr<HttpClients> clients_;
  std::list<std::shared_ptr<HttpServerConnection>> connections_;
  std::list<std::unique_ptr<TlsHandshake>> handshakes_;
  Gzip gzip_;
  std::unique_ptr<Timer> force_;
  UniqueFunction<void()> on_stopped_;
  CallbackScope callbacks_;
  bool stopping_ = false;
  bool paused_ = false;
  std::uint64_t refused_ = 0;
  std::uint64_t refused_connections_ = 0;
  std::uint64_t refused_for_bytes_ = 0;
};

}  // namespace mesh::net
