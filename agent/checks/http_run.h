// A HTTP check: one request, redirects followed unless the definition says otherwise. The status of the last answer
// decides: 2xx passing, 429 warning, anything else critical, as is no answer by the deadline. A body that is
// malformed, truncated or late does not change the result, but the output reports it.
//
// Redirects (RFC 9110 section 15.4): 301, 302 and 303 go on with GET (HEAD stays HEAD) and no body, 307 and 308 repeat
// the request. The definition's headers and the client certificate go to the host and port of its own URL only: a redirect cannot collect them.
//
// Limits: kCheckRedirectsMax; of a body kCheckOutputMax bytes are kept, the rest is read and dropped.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "agent/checks/check_tls.h"
#include "agent/checks/run.h"
#include "net/http/client.h"
#include "net/loop/timer.h"
#include "net/url.h"

namespace mesh::agent {

inline constexpr int kCheckRedirectsMax = 10;

class HttpRun final : public CheckRun {
 public:
  HttpRun(const RunParts& parts, OnDone on_done);

 private:
  void keep(ByteView piece);
  void answered(const Result<net::HttpResponse>& response);
  void finish(model::CheckStatus status, std::string_view what);

  const model::CheckDefinition definition_;
  OnDone on_done_;
  std::string output_;  // the start of the answer's body
  std::optional<net::HttpResponse> head_;  // of the final response, once it has arrived
  std::unique_ptr<net::Http1Call> call_;
};

}  // namespace mesh::agent
