// OidcFetch: an Http1Call for the requests of requests.h.
//
// RFC 6749 section 2.3.1 requires percent-encoded Basic credentials, but some providers do not decode them.
// If the provider rejects the client, and encoding changed the credentials, the request is sent once more in
// the other form. The method stays client_secret_basic, because a client may be registered for no other.
//
// One loop. on_done, errors and cancellation are those of Http1Call. Both attempts share the deadline.
#pragma once

#include "net/http/client.h"

namespace mesh::net {

class OidcFetch {
 public:
  // `unencoded` selects the form to try first, and is set to the form that the provider accepts. The caller
  // stores it per provider, since providers may ban an address that often fails. It outlives this.
  OidcFetch(Loop& loop, HttpCallOptions options, HttpRequest request, bool& unencoded,
            Http1Call::OnDone on_done);
  OidcFetch(const OidcFetch&) = delete;
  OidcFetch& operator=(const OidcFetch&) = delete;

 private:
  void send(bool unencoded);
  void on_response(Result<HttpResponse> response, bool unencoded);

  Http1Client client_;
  const HttpCallOptions options_;
  const HttpRequest request_;
  const std::string unencoded_header_;  // empty if there is only one form
  bool& prefers_unencoded_;
  Http1Call::OnDone on_done_;
  std::optional<HttpResponse> first_rejection_;
  std::unique_ptr<Http1Call> call_;
};

}  // namespace mesh::net
