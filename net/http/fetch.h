// HttpFetch: one request to an http or https URL outside the mesh, on a connection of its own. It accepts any
// status and follows no redirect.
//
// One loop. on_done is called once, never from the constructor, and may destroy the object. Destroying
// cancels. Errors: those of resolving, connecting and TLS; Timeout; Overloaded if the response is too large.
#pragma once

#include <memory>
#include <optional>

#include "base/function.h"
#include "base/result.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"
#include "net/tls/dial.h"
#include "net/url.h"

namespace mesh::net {

struct FetchOptions {
  HttpUrl url;
  std::shared_ptr<const TrustBundle> roots{};  // required for https
  MonoTime deadline = kNever;                  // REQUIRES a real time
  std::size_t bytes_max = 0;                   // of the response body
};

class HttpFetch final : HttpStreamObserver, HttpClientObserver {
 public:
  using OnDone = UniqueFunction<void(Result<HttpResponse>)>;

  // Receives the body of a response with status 200 in pieces. An error ends the request.
  using OnBody = UniqueFunction<Status(ByteView)>;

  // Sets the request's target, Host, User-Agent and Content-Length. `pool` outlives this.
  HttpFetch(Loop& loop, HandshakePool& pool, const FetchOptions& options, HttpRequest request, OnDone on_done,
            OnBody on_body = {});
  HttpFetch(const HttpFetch&) = delete;
  HttpFetch& operator=(const HttpFetch&) = delete;

 private:
  void send_request(std::unique_ptr<ByteStream> stream);
  void on_answer(HttpResponse head, bool) override { response_ = std::move(head); }
  void on_data(ByteView data) override;
  void on_end(HttpHeaders) override { finish(std::move(response_)); }
  void on_reset(HttpReset reset) override { finish(std::move(reset.why)); }
  void on_closed(const Status&) override {}
  void finish(Result<HttpResponse> result);

  HttpRequest request_;
  HttpResponse response_;
  const std::size_t bytes_max_;
  OnDone on_done_;
  OnBody on_body_;
  Timer deadline_;
  std::optional<Dial> dial_;
  std::unique_ptr<HttpClientSession> session_;
  std::unique_ptr<HttpStream> stream_;
};

[[nodiscard]] HttpRequest post_request(std::string_view content_type, Bytes body);

}  // namespace mesh::net
