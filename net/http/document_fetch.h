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
#include "net/http/client.h"

namespace mesh::net {

inline constexpr int kDocumentRedirectsMax = 5;

class DocumentFetch {
 public:
  using OnDone = UniqueFunction<void(Result<std::string>)>;

  DocumentFetch(Loop& loop, HttpCallOptions options, OnDone on_done);
  DocumentFetch(const DocumentFetch&) = delete;
  DocumentFetch& operator=(const DocumentFetch&) = delete;

  // The response's Cache-Control max-age, or zero.
  [[nodiscard]] Duration max_age() const { return max_age_; }

 private:
  [[nodiscard]] Result<std::string> document_of(Result<HttpResponse> response);

  Duration max_age_{};
  Http1Client client_;
  std::unique_ptr<Http1Call> call_;
};

}  // namespace mesh::net
