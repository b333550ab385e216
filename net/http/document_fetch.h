// DocumentFetch: a small document by http or https, such as a key set. The answer must have status 200. By
// https the host's certificate must be for its name and vouched for by the given roots.
// Redirects are followed to any https URL, and from http to http on the same host.
//
// One loop. on_done is called once, never from inside the constructor, and may destroy the object. Destroying cancels.
// Errors: those of resolving, connecting and TLS; Timeout; Overloaded: it is too large; Unavailable: another status.
#pragma once

#include <memory>
#include <string>

#include "base/function.h"
#include "base/result.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"
#include "net/tls/dial.h"
#include "net/url.h"

namespace mesh::net {

inline constexpr int kDocumentRedirectsMax = 5;

struct DocumentFetchOptions {
  HttpUrl url;
  std::shared_ptr<const TrustBundle> roots{};  // for https; null: an error
  MonoTime deadline = kNever;                       // REQUIRES a real time
  std::size_t bytes_max = 0;
};

class DocumentFetch final : HttpStreamObserver, HttpClientObserver {
 public:
  using OnDone = UniqueFunction<void(Result<std::string>)>;

  // pool outlives this.
  DocumentFetch(Loop& loop, HandshakePool& pool, DocumentFetchOptions options, OnDone on_done);
  ~DocumentFetch() override = default;
  DocumentFetch(const DocumentFetch&) = delete;
  DocumentFetch& operator=(const DocumentFetch&) = delete;

  // The response's Cache-Control max-age, or zero.
  [[nodiscard]] Duration max_age() const { return max_age_; }

 private:
  void connect();
  void follow(std::string_view location);
  void ask(std::unique_ptr<ByteStream> stream);
  void on_answer(HttpResponse head, bool ends) override;
  void on_data(ByteView data) override;
  void on_end(HttpHeaders trailers) override;
  void on_reset(HttpReset reset) override { finish(std::move(reset.why)); }
  void on_closed(const Status&) override {}
  void finish(Result<std::string> result);

  Loop& loop_;
  HandshakePool& pool_;
  DocumentFetchOptions options_;
  OnDone on_done_;
  std::string body_;
  Duration max_age_{};
  int redirects_ = 0;
  Timer deadline_;
  std::optional<Dial> dial_;
  std::unique_ptr<HttpClientSession> session_;
  std::unique_ptr<HttpStream> stream_;
};

}  // namespace mesh::net
