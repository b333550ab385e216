#include "net/http/document_fetch.h"

#include <utility>

#include "net/loop/loop.h"

namespace mesh::net {

DocumentFetch::DocumentFetch(Loop& loop, HandshakePool& pool, DocumentFetchOptions options, OnDone on_done)
    : loop_(loop),
      pool_(pool),
      options_(std::move(options)),
      on_done_(std::move(on_done)),
      deadline_(loop, [this] { finish(error(Code::Timeout, "no answer in time")); }),
      reach_(loop, HostPort{options_.url.host, options_.url.port}, options_.deadline,
             [this](Result<Endpoint> reached) {
               if (!reached.ok()) return finish(std::move(reached).error());
               connect(*reached);
             }) {
  deadline_.start_at(options_.deadline);
}

void DocumentFetch::connect(const Endpoint& to) {
  connect_ = std::make_unique<StreamConnect>(loop_, to, ConnectOptions{.deadline = options_.deadline}, [this](Result<std::unique_ptr<Stream>> result) {
    if (!result.ok()) return finish(std::move(result).error());
    if (options_.url.tls) return secure(std::move(*result));
    ask(std::move(*result));
  });
}

void DocumentFetch::secure(std::unique_ptr<Stream> stream) {
  if (options_.roots == nullptr) return finish(error(Code::Unauthenticated, "this host has no list of roots to know {} by (package ca-certificates)", options_.url.host));
  TlsClientOptions tls;
  tls.trust = options_.roots;
  tls.server_name = options_.url.host;
  tls.deadline = options_.deadline;
  handshake_ = std::make_unique<TlsHandshake>(pool_, std::move(stream), std::move(tls), [this](Result<std::unique_ptr<TlsStream>> secured) {
    if (!secured.ok()) return finish(std::move(secured).error());
    ask(std::move(*secured));
  });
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
