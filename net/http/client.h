// HTTP/1.1 client for health checks, meshctl and exporters: deadlines, kept-alive connections, bounded answers, TCP and
// unix sockets. Everything belongs to one loop.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/http/pool.h"

namespace mesh::net {

class Loop;

struct HttpCallOptions {
  Endpoint to{};
  std::string host{};                              // the Host header; empty: made from `to`
  MonoTime deadline = kNever;                      // over everything; REQUIRES a real time
  std::size_t body_bytes_max = 16 * 1024 * 1024;   // larger answers: Overloaded
  bool keep_alive = true;                          // false: one connection for this call
  // If set, the body goes here piece by piece (body_bytes_max then bounds nothing, response.body stays empty).
  UniqueFunction<void(ByteView)> on_body{};
  std::unique_ptr<ByteStream> connected{};  // to `to`, such as by TLS: used instead of one of its own. REQUIRES no keep_alive
  bool lenient = false;                     // accept bare LF and folded headers on `connected`
  // If set, it receives the final response's status and headers before the body. It must not destroy the call.
  UniqueFunction<void(const HttpResponse&)> on_head{};
};

class Http1Client;

// One request. Destroying it cancels and closes its connection.
class Http1Call final : HttpStreamObserver, HttpClientObserver {
 public:
  using OnDone = UniqueFunction<void(Result<HttpResponse>)>;
  Http1Call(Http1Client& client, HttpRequest request, HttpCallOptions options, OnDone on_done);
  ~Http1Call() override = default;
  Http1Call(const Http1Call&) = delete;
  Http1Call& operator=(const Http1Call&) = delete;

 private:
  void send_request();
  void on_connection() override;
  void on_answer(HttpResponse head, bool) override;
  void on_data(ByteView data) override;
  void on_end(HttpHeaders) override { finish(std::move(response_)); }
  void on_reset(HttpReset reset) override;
  void on_closed(const Status&) override {}
  void finish(Result<HttpResponse> result);
  void report();

  Http1Client& client_;
  HttpRequest request_;
  Bytes body_;
  std::shared_ptr<HttpCallOptions> options_;  // shared, because on_body may destroy the call
  OnDone on_done_;
  HttpResponse response_;
  std::optional<Result<HttpResponse>> result_;
  Timer timer_;
  std::unique_ptr<HttpClientSession> session_;  // on options_->connected
  std::unique_ptr<HttpClientPool> own_pool_;    // without keep_alive, and for a retry
  std::unique_ptr<HttpStream> stream_;
};

class Http1Client {
 public:
  static constexpr std::size_t kIdlePerEndpointMax = 4;
  static constexpr Duration kIdleTimeMax = seconds(30);

  // Replaces plain TCP, for example with TLS. Destroying the result cancels the attempt.
  using Connector = UniqueFunction<std::shared_ptr<void>(const Endpoint&, HttpClientPool::OnConnected)>;

  // REQUIRES its calls are destroyed first.
  explicit Http1Client(Loop& loop, Connector connector = {}) : loop_(loop), connector_(std::move(connector)) {}
  Http1Client(const Http1Client&) = delete;
  Http1Client& operator=(const Http1Client&) = delete;

  // on_done: the answer (any status), or Unavailable (not connected, closed early), Timeout, Overloaded (answer too
  // large), Corrupt (not HTTP). A kept connection that turns out closed before any byte of the answer is replaced once
  // for idempotent methods. Headers given as framing (Content-Length, Transfer-Encoding, Connection) are ours.
  [[nodiscard]] std::unique_ptr<Http1Call> send(HttpRequest request, HttpCallOptions options, Http1Call::OnDone on_done);

  [[nodiscard]] std::size_t pooled_connections() const;

 private:
  friend class Http1Call;
  HttpClientPool& pool_for(const Endpoint& to);
  std::unique_ptr<HttpClientPool> make_pool(const Endpoint& to, bool keep_alive);

  Loop& loop_;
  Connector connector_;
  std::map<std::string, std::unique_ptr<HttpClientPool>> pools_;  // by endpoint
};

}  // namespace mesh::net
