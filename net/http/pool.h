// HttpClientPool: connections to one server, made when a request needs one and kept for the next. By HTTP/1.1 as many as there are
// requests at a time, by HTTP/2 one that carries them all; others when that is full, congested, blocked or silent, when a
// request could make the server close it (Http2Options::reset_limit), or to use more of the server's workers.
//
// A request may be made before there is a connection: its stream takes the first bytes and goes on when there is one. Streams may
// outlive the pool.
//
// Thread: one loop. To change how long connections are kept: HttpPoolOptions.
#pragma once

#include <deque>
#include <list>
#include <memory>

#include "base/function.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::net {

class KeepAliveServer;

struct HttpPoolOptions {
  enum class Version : std::uint8_t { Http1, Http2 } version = Version::Http1;
  Http1ClientOptions http1{};
  Http2Options http2 = http2_options_for_passing_on();  // its idle_time_max closes a connection without requests
  // HTTP/1.1: many servers close a silent connection after two to five seconds, and a request that meets that is lost.
  Duration idle_time_max = seconds(1);
  std::size_t idle_max = 256;
  std::size_t connections_max = 1024;  // more requests wait
  Duration wait_time_max = seconds(10);  // then they are reset: Overloaded, Again::Elsewhere
  Duration connect_time_max{};           // how much longer they wait while a connection is being opened
  Duration connect_silence{};            // of such a connection, after which they get on_silence(). Zero: never
  // HTTP/2: how many connections may be opened to avoid a congested, blocked or silent one. After a connection has
  // failed or closed, there are no such attempts for spread_pause: the server may want no more.
  std::size_t spread_max = 64;
  Duration spread_pause = minutes(1);
  // HTTP/2: a request on an older connection opens a replacement in the background. The old connection serves
  // until that is ready, finishes its streams and closes when idle.
  // HTTP/1.1: a request on an older connection is its last. Zero: no limit.
  Duration age_max{};
  // HTTP/2: a new connection takes one request until the server has announced its limit of streams, or until others
  // have waited for wait_time_max. Servers refuse streams above their limit, and lighttpd stops reading altogether.
  bool await_stream_limit = false;
  // HTTP/1.1: the pool's connections count towards this server's total (keep_alive.h). May be null.
  std::shared_ptr<KeepAliveServer> server{};
  bool keeps_idle = false;  // a connection may outlast idle_time_max if `server` allows it
};

class HttpClientPool {
 public:
  using OnConnected = UniqueFunction<void(Result<std::unique_ptr<ByteStream>>)>;
  // Starts to connect; the answer comes once and later. Destroying what it returns gives it up.
  using Connect = UniqueFunction<std::shared_ptr<void>(OnConnected)>;

  // on_closed: the server has closed a connection, or it has failed.
  HttpClientPool(Loop& loop, const HttpPoolOptions& options, Connect connect, UniqueFunction<void()> on_closed = nullptr);
  ~HttpClientPool();  // closes every connection; nobody is called any more
  HttpClientPool(const HttpClientPool&) = delete;
  HttpClientPool& operator=(const HttpClientPool&) = delete;

  // ends: no body follows. What cannot connect is reset with the error of Connect (Again::Elsewhere).
  [[nodiscard]] std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer);

  // Whether a request would go out at once, or as soon as a parked connection has responded.
  [[nodiscard]] bool ready() const;
  // It would not, and no other connection is made.
  [[nodiscard]] bool full() const;
  // Every connection that there is now; requests on them, and those that wait, are reset with this reason.
  void close(const Error& why);
  // No request follows. Closes each connection as soon as it is idle, and no longer calls on_closed.
  void retire();
  // Turns keeps_idle off, and closes the connections that it has kept.
  void stop_keeping();
  // No connection, none on its way, no request.
  [[nodiscard]] bool empty() const;
  [[nodiscard]] std::size_t connections() const;
  [[nodiscard]] std::size_t connections_opening() const;
  [[nodiscard]] std::vector<int> descriptors() const;  // of its HTTP/2 connections, except parked ones

 private:
  struct Core;
  std::shared_ptr<Core> core_;
};

}  // namespace mesh::net
