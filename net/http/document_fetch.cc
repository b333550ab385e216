#include "net/http/document_fetch.h"

#include <charconv>
#include <utility>

#include "base/ascii.h"
#include "net/http/redirect.h"
#include "net/loop/loop.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::net {
namespace {

Result<DialTarget> document_server(HandshakePool& pool, const DocumentFetchOptions& options) {
  const HttpUrl& url = options.url;
  if (const auto ip = IpAddress::parse(url.host); ip.ok() && is_namespace_alias(*ip))
    return error(Code::Denied, "{} is reserved for network namespaces", url.host);
  if (url.tls && options.roots == nullptr)
    return error(Code::Unauthenticated, "no CA certificates to verify {} with; install ca-certificates", url.host);
  return DialTarget{{url.host, url.port}, options.deadline, url.tls ? &pool : nullptr,
                    {.trust = options.roots, .server_name = url.host}};
}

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

DocumentFetch::DocumentFetch(Loop& loop, HandshakePool& pool, DocumentFetchOptions options, OnDone on_done)
    : loop_(loop),
      pool_(pool),
      options_(std::move(options)),
      on_done_(std::move(on_done)),
      deadline_(loop, [this] { finish(error(Code::Timeout, "timed out")); }) {
  deadline_.start_at(options_.deadline);
  connect();
}

void DocumentFetch::connect() {
  dial_.emplace(loop_, document_server(pool_, options_), [this](Result<std::unique_ptr<ByteStream>> stream) {
    stream.ok() ? ask(std::move(*stream)) : finish(std::move(stream).error());
  });
}

void DocumentFetch::follow(std::string_view location) {
  if (++redirects_ > kDocumentRedirectsMax) return finish(error(Code::Unavailable, "more than {} redirects", kDocumentRedirectsMax));
  auto next = redirect_target(options_.url, location);
  if (!next.ok()) return finish(std::move(next).error().context("redirected"));
  if (!next->tls && (options_.url.tls || !equals_ignore_case(next->host, options_.url.host)))
    return finish(error(Code::Unavailable, "the redirect to http://{} was not followed, because it does not use https", next->host_header()));
  options_.url = std::move(*next);
  stream_.reset();
  connect();
}

void DocumentFetch::ask(std::unique_ptr<ByteStream> stream) {
  session_ = ask_by_http1(std::move(stream), {}, *this);
  HttpRequest request;
  request.method = HttpMethod::Get;
  request.method_text = "GET";
  request.target = options_.url.target;
  request.headers.add("host", options_.url.host_header());
  request.headers.add("accept", "application/json");
  request.headers.add("user-agent", "meshd");
  stream_ = session_->request(std::move(request), true, *this);
}

void DocumentFetch::on_answer(HttpResponse head, bool) {
  if (const auto location = head.headers.get("location"); location && is_redirect(head.status)) return follow(*location);
  max_age_ = max_age_of(head.headers);
  if (head.status >= 200 && head.status != 200) finish(error(Code::Unavailable, "it answers with status {}", head.status));
}

void DocumentFetch::on_data(ByteView data) {
  if (body_.size() + data.size() > options_.bytes_max) return finish(error(Code::Overloaded, "the answer is over {} bytes", options_.bytes_max));
  body_.append(data);
  stream_->consume(data.size());
}

void DocumentFetch::on_end(HttpHeaders) { finish(std::move(body_)); }

void DocumentFetch::finish(Result<std::string> result) {
  deadline_.stop();
  if (!on_done_) return;
  OnDone done = std::move(on_done_);
  done(std::move(result));
}

}  // namespace mesh::net
