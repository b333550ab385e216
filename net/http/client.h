// The HTTP/1.1 client for every request that meshd or meshctl originates. Connections are pooled by origin, TLS
// credentials and proxy. Everything belongs to one loop.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <variant>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/http/pool.h"
#include "net/tls/dial.h"
#include "net/url.h"

namespace mesh::net {

class Loop;

// A URL's path and query replace the request's target.
using HttpDestination = std::variant<Endpoint, HttpUrl>;

// The fields are those of TlsClientOptions. Pooling compares certificates by pointer.
struct HttpTls {
  std::shared_ptr<const TrustBundle> trust{};  // required for https, unless `unchecked`
  std::shared_ptr<const TlsIdentity> identity{};
  std::string server_name{};  // empty: the URL's host
  bool unchecked = false;
  std::string party{};  // empty: the URL's host
  friend bool operator==(const HttpTls&, const HttpTls&) = default;
};

struct HttpCallOptions {
  HttpDestination to{};
  std::string host{};                              // the Host header; empty: made from `to`
  MonoTime deadline = kNever;                      // over everything; REQUIRES a real time
  std::size_t body_bytes_max = 16 * 1024 * 1024;   // larger answers: Overloaded
  bool keep_alive = true;                          // false: one connection for this call
  HttpTls tls{};
  std::shared_ptr<const ForwardProxy> proxy{};  // for the URLs that it serves
  HttpHeaders default_headers{};                // sent to every origin, unless the request overrides them

  // 0 returns a redirect as the response; more REQUIRES a URL.
  // Only the first origin gets `host`, the request's headers and the client certificate.
  // After 301, 302 and 303, the request has no body, and any method but HEAD becomes GET.
  int redirects_max = 0;
  bool insecure_redirects = false;   // also follow https to http, and http to http on another host
  bool may_enter_namespace = false;  // the host may be the alias of a network namespace
  bool lenient = false;              // accept bare LF and folded headers; disables keep_alive
  bool buffer_errors = false;        // on_body gets only the body of status 200

  // An error from a hook ends the call. Only an on_body that succeeds may destroy the call.
  // Precedes each request, the first from inside send(), and may change its TLS settings.
  std::function<Status(const HttpUrl&, HttpTls&)> on_request{};
  // Gets the peer's address before the request is sent. Disables keep_alive.
  std::function<Status(const Endpoint&)> on_connected{};
  // Gets the final response's status and headers before the body.
  std::function<void(const HttpResponse&)> on_head{};
  // If set, the body goes here piece by piece (body_bytes_max then bounds nothing, response.body stays empty).
  std::function<Status(ByteView)> on_body{};
  // Gets the connection if the server accepts the request's `upgrade`, and must set its observer. The call
  // then completes with status 101. Disables keep_alive.
  std::function<void(HttpConnection)> on_upgraded{};
};

// For an ACME CA or an identity provider. The call uses the configured forward proxy, and a dedicated connection:
// a single-use code or nonce could not be sent again if the server had just closed an idle one.
[[nodiscard]] HttpCallOptions provider_call(HttpUrl url, std::shared_ptr<const TrustBundle> roots, MonoTime deadline,
                                            std::size_t body_bytes_max);

[[nodiscard]] HttpRequest post_request(std::string_view content_type, Bytes body);

class Http1Client;

// One request. Destroying it cancels and closes its connection.
class Http1Call final : HttpStreamObserver, HttpClientObserver {
 public:
  using OnDone = UniqueFunction<void(Result<HttpResponse>)>;
  Http1Call(Http1Client& client, HttpRequest request, HttpCallOptions options, OnDone on_done);
  ~Http1Call() override = default;
  Http1Call(const Http1Call&) = delete;
  Http1Call& operator=(const Http1Call&) = delete;

  [[nodiscard]] const std::string& method() const { return request_.method_text; }  // a redirect may change it

 private:
  struct Redirect {
    int status;
    std::string location;
  };

  [[nodiscard]] Status start();
  void prepare_head(bool at_first_origin);
  void on_dialed(Result<std::unique_ptr<ByteStream>> connected);
  [[nodiscard]] Status follow(const Redirect& redirect);
  [[nodiscard]] std::string server() const;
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
  HttpUrl url_;       // of the current request
  HttpRequest head_;  // the current request, as it is sent
  std::string first_origin_;
  int redirects_ = 0;
  std::optional<Redirect> redirect_;  // set if the current response is a redirect to follow
  HttpResponse response_;
  std::optional<Result<HttpResponse>> result_;
  Timer timer_;
  std::optional<Dial> dial_;                    // without keep_alive, and for a retry
  std::unique_ptr<HttpClientSession> session_;  // on that connection
  std::unique_ptr<HttpStream> stream_;
};

class Http1Client {
 public:
  static constexpr std::size_t kIdlePerEndpointMax = 4;
  static constexpr Duration kIdleTimeMax = seconds(30);
  static constexpr Duration kAgeMax = minutes(1);  // so that a busy client follows a DNS change

  // REQUIRES its calls are destroyed first.
  explicit Http1Client(Loop& loop, Duration age_max = kAgeMax) : loop_(loop), age_max_(age_max) {}
  Http1Client(const Http1Client&) = delete;
  Http1Client& operator=(const Http1Client&) = delete;

  // on_done: the answer (any status), or Unavailable (not connected, closed early), Timeout, Overloaded (answer too
  // large), Corrupt (not HTTP), or an error of name resolution or TLS. It may destroy the call.
  // A kept connection that turns out closed before any byte of the answer is replaced once
  // for idempotent methods. Headers given as framing (Content-Length, Transfer-Encoding, Connection) are ours.
  [[nodiscard]] std::unique_ptr<Http1Call> send(HttpRequest request, HttpCallOptions options, Http1Call::OnDone on_done);

  [[nodiscard]] std::size_t pooled_connections() const;

 private:
  friend class Http1Call;
  struct Pool {
    std::string origin;
    HttpTls tls;
    std::shared_ptr<const ForwardProxy> proxy;
    Duration connect_time{};  // follows the latest call's timeout
    std::unique_ptr<HttpClientPool> connections{};
  };
  HttpClientPool& pool_for(const std::string& origin, const HttpTls& tls, const DialTarget& target);

  Loop& loop_;
  Duration age_max_;
  std::list<Pool> pools_;
};

}  // namespace mesh::net
