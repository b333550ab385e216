#include "net/http/document_fetch.h"

#include <charconv>
#include <utility>

#include "base/ascii.h"

namespace mesh::net {
namespace {

Duration max_age_of(const HttpHeaders& headers) {
  constexpr std::string_view kDirective = "max-age=";
  std::string text(headers.get("cache-control").value_or(""));
  for (char& c : text) c = mesh::to_lower(c);
  std::uint32_t age_s = 0;
  if (const std::size_t at = text.find(kDirective); at != std::string::npos)
    std::from_chars(text.data() + at + kDirective.size(), text.data() + text.size(), age_s);
  return seconds(age_s);
}

}  // namespace

DocumentFetch::DocumentFetch(Loop& loop, HttpCallOptions options, OnDone on_done) : client_(loop) {
  options.default_headers.add("accept", "application/json, application/jwk-set+json");
  options.redirects_max = kDocumentRedirectsMax;
  call_ = client_.send({}, std::move(options),
                       [this, done = std::move(on_done)](Result<HttpResponse> response) mutable { done(document_of(std::move(response))); });
}

Result<std::string> DocumentFetch::document_of(Result<HttpResponse> response) {
  if (!response.ok()) return std::move(response).error();
  max_age_ = max_age_of(response->headers);
  if (response->status != 200) return error(Code::Unavailable, "it answers with status {}", response->status);
  return std::move(response->body);
}

}  // namespace mesh::net
