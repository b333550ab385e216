// HTTP/1.1 client for health checks, meshctl and exporters: deadlines, kept-alive connections, bounded answers, TCP and
// unix sockets. Everything belongs to one loop.
#pragma once

#include <cstddef>
#include <list>
#include <memory>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/socket/byte_stream.h"
#include "net/http1/message.h"

namespace mesh::net {

class Loop;

struct HttpCallOptions {
  Endpoint to{};
  std::string host{};                              // the Host header; empty: made from `to`
  MonoTime deadline = kNever;                      // over everything; REQUIRES a real time
  std::size_t headers_bytes_max = 64 * 1024;
  std::size_t body_bytes_max = 16 * 1024 * 1024;   // larger answers: Overloaded
  bool keep_alive = true;                          // false: one connection for this call
  // If set, the body goes here piece by piece (body_bytes_max then bounds nothing, response.body stays empty).
  UniqueFunction<void(ByteView)> on_body{};
  std::unique_ptr<ByteStream> connected{};  // to `to`, such as by TLS: used instead of one of its own. REQUIRES no keep_alive
};

class Http1Client;

// One request. Destroying it cancels and closes its connection.
class Http1Call {
 public:
  using OnDone = UniqueFunction<void(Result<HttpResponse>)>;
  ~Http1Call();
  Http1Call(const Http1Call&) = delete;
  Http1Call& operator=(const Http1Call&) = delete;

 private:
  friend class Http1Client;
  struct Operation;
  explicit Http1Call(std::shared_ptr<Operation> operation);
  std::shared_ptr<Operation> operation_;
};

class Http1Client {
 public:
  static constexpr std::size_t kIdlePerEndpointMax = 4;
  static constexpr std::size_t kIdleMax = 64;
  static constexpr Duration kIdleTimeMax = seconds(30);

  explicit Http1Client(Loop& loop);
  ~Http1Client();  // REQUIRES its calls are destroyed first
  Http1Client(const Http1Client&) = delete;
  Http1Client& operator=(const Http1Client&) = delete;

  // on_done: the answer (any status), or Unavailable (not connected, closed early), Timeout, Overloaded (answer too
  // large), Corrupt (not HTTP). A kept connection that turns out closed before any byte of the answer is replaced once
  // for idempotent methods. Headers given as framing (Content-Length, Transfer-Encoding, Connection) are ours.
  [[nodiscard]] std::unique_ptr<Http1Call> send(HttpRequest request, HttpCallOptions options, Http1Call::OnDone on_done);

  [[nodiscard]] std::size_t idle_connections() const;

 private:
  friend class Http1Call;
  struct Pool;
  Loop& loop_;
  std::unique_ptr<Pool> pool_;
};

}  // namespace mesh::net
