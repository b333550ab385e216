#include "net/http/fetch.h"

#include <utility>

#include "net/loop/loop.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::net {
namespace {

Result<DialTarget> fetch_target(HandshakePool& pool, const FetchOptions& options) {
  const HttpUrl& url = options.url;
  if (const auto ip = IpAddress::parse(url.host); ip.ok() && is_namespace_alias(*ip))
    return error(Code::Denied, "{} is reserved for network namespaces", url.host);
  if (url.tls && options.roots == nullptr)
    return error(Code::Unauthenticated, "no CA certificates to verify {} with; install ca-certificates",
                 url.host);
  return DialTarget{{url.host, url.port},
                    options.deadline,
                    url.tls ? &pool : nullptr,
                    {.trust = options.roots, .server_name = url.host}};
}

}  // namespace

HttpFetch::HttpFetch(Loop& loop, HandshakePool& pool, const FetchOptions& options, HttpRequest request,
                     OnDone on_done, OnBody on_body)
    : request_(std::move(request)),
      bytes_max_(options.bytes_max),
      on_done_(std::move(on_done)),
      on_body_(std::move(on_body)),
      deadline_(loop, [this] { finish(error(Code::Timeout, "timed out")); }) {
  request_.target = options.url.target;
  request_.headers.set("host", options.url.host_header());
  request_.headers.set("user-agent", "meshd");
  if (request_.method == HttpMethod::Post)
    request_.headers.set("content-length", std::to_string(request_.body.size()));
  deadline_.start_at(options.deadline);
  dial_.emplace(loop, fetch_target(pool, options), [this](Result<std::unique_ptr<ByteStream>> stream) {
    stream.ok() ? send_request(std::move(*stream)) : finish(std::move(stream).error());
  });
}

void HttpFetch::send_request(std::unique_ptr<ByteStream> stream) {
  if (!on_done_) return;
  session_ = ask_by_http1(std::move(stream), {}, *this);
  const Bytes body = std::exchange(request_.body, {});
  stream_ = session_->request(std::move(request_), body.empty(), *this);
  if (body.empty()) return;
  stream_->send(body);
  stream_->end({});
}

void HttpFetch::on_data(ByteView data) {
  if (!on_done_) return;
  if (on_body_ && response_.status == 200) {
    if (const Status taken = on_body_(data); !taken.ok()) return finish(taken.error());
  } else if (response_.body.size() + data.size() > bytes_max_) {
    return finish(error(Code::Overloaded, "the answer is over {} bytes", bytes_max_));
  } else {
    response_.body.append(data);
  }
  stream_->consume(data.size());
}

void HttpFetch::finish(Result<HttpResponse> result) {
  deadline_.stop();
  if (!on_done_) return;
  OnDone done = std::move(on_done_);
  done(std::move(result));
}

HttpRequest post_request(std::string_view content_type, Bytes body) {
  HttpRequest request{.method = HttpMethod::Post, .method_text = "POST", .body = std::move(body)};
  request.headers.add("content-type", content_type);
  return request;
}

}  // namespace mesh::net
