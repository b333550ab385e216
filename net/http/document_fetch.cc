#include "net/http/document_fetch.h"

#include <utility>

#include "net/loop/loop.h"

namespace mesh::net {
namespace {

Result<DialTarget> document_server(HandshakePool& pool, const DocumentFetchOptions& options) {
  const HttpUrl& url = options.url;
  if (url.tls && options.roots == nullptr)
    return error(Code::Unauthenticated, "no CA certificates to verify {} with; install ca-certificates", url.host);
  return DialTarget{{url.host, url.port}, options.deadline, url.tls ? &pool : nullptr,
                    {.trust = options.roots, .server_name = url.host}};
}

}  // namespace

DocumentFetch::DocumentFetch(Loop& loop, HandshakePool& pool, DocumentFetchOptions options, OnDone on_done)
    : options_(std::move(options)),
      on_done_(std::move(on_done)),
      deadline_(loop, [this] { finish(error(Code::Timeout, "timed out")); }),
      dial_(loop, document_server(pool, options_), [this](Result<std::unique_ptr<ByteStream>> stream) {
        stream.ok() ? ask(std::move(*stream)) : finish(std::move(stream).error());
      }) {
  deadline_.start_at(options_.deadline);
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
