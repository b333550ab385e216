#include "net/http/client.h"

#include "net/http1/writer.h"
#include "net/loop/loop.h"
#include "net/socket/tcp.h"

namespace mesh::net {
namespace {

constexpr std::size_t kResponseHeadersBytesMax = 64 * 1024;
constexpr Duration kConnectTimeMax = seconds(30);  // an attempt may outlive the call that started it

}  // namespace

std::unique_ptr<HttpClientPool> Http1Client::make_pool(const Endpoint& to, bool keep_alive) {
  const HttpPoolOptions options{
      .http1 = {.headers_bytes_max = kResponseHeadersBytesMax, .keep_alive = keep_alive},
      .idle_time_max = Http1Client::kIdleTimeMax,
      .idle_max = Http1Client::kIdlePerEndpointMax,
      .wait_time_max = 2 * kConnectTimeMax};
  return std::make_unique<HttpClientPool>(
      loop_, options, [this, to](HttpClientPool::OnConnected done) -> std::shared_ptr<void> {
        if (connector_) return connector_(to, std::move(done));
        auto forward = [done = std::move(done)](Result<std::unique_ptr<Stream>> result) mutable {
          result.ok() ? done(std::unique_ptr<ByteStream>(std::move(*result)))
                      : done(std::move(result).error());
        };
        return std::make_shared<StreamConnect>(
            loop_, to, ConnectOptions{.deadline = loop_.now() + kConnectTimeMax}, std::move(forward));
      });
}

Http1Call::Http1Call(Http1Client& client, HttpRequest request, HttpCallOptions options, OnDone on_done)
    : client_(client),
      request_(std::move(request)),
      body_(std::exchange(request_.body, {})),
      options_(std::make_shared<HttpCallOptions>(std::move(options))),
      on_done_(std::move(on_done)),
      timer_(client.loop_, [this] { report(); }) {
  std::string& host = options_->host;
  if (host.empty()) host = options_->to.is_unix() ? "localhost" : options_->to.to_string();
  if (!valid_request_target(request_.target) || !valid_header_name(request_.method_text) ||
      !valid_header_value(host)) {
    finish(error(Code::Invalid, "the request target, method or host contains a space or control character"));
    return;
  }
  request_.headers.set("Host", host);
  request_.headers.remove("Content-Length");
  if (!body_.empty()) request_.headers.add("Content-Length", std::to_string(body_.size()));
  timer_.start_at(options_->deadline);
  send_request();
}

void Http1Call::send_request() {
  if (options_->connected != nullptr) {
    session_ = ask_by_http1(
        std::move(options_->connected),
        {.headers_bytes_max = kResponseHeadersBytesMax, .keep_alive = false, .lenient = options_->lenient},
        *this);
    stream_ = session_->request(HttpRequest(request_), body_.empty(), *this);
  } else {
    if (!options_->keep_alive) own_pool_ = client_.make_pool(options_->to, false);
    HttpClientPool& pool = own_pool_ != nullptr ? *own_pool_ : client_.pool_for(options_->to);
    stream_ = pool.request(HttpRequest(request_), body_.empty(), *this);
  }
  if (!stream_->waits()) on_connection();
}

void Http1Call::on_connection() {
  if (body_.empty()) return;
  stream_->send(body_);
  stream_->end({});
}

void Http1Call::on_answer(HttpResponse head, bool) {
  response_ = std::move(head);
  if (options_->on_head && response_.status >= 200) options_->on_head(response_);
}

void Http1Call::on_data(ByteView data) {
  stream_->consume(data.size());
  if (const auto options = options_; options->on_body) return options->on_body(data);
  if (response_.body.size() + data.size() > options_->body_bytes_max)
    return finish(error(Code::Overloaded, "the response from {} is larger than {} bytes",
                        options_->to.to_string(), options_->body_bytes_max));
  response_.body.append(data);
}

void Http1Call::on_reset(HttpReset reset) {
  if (reset.again != HttpReset::Again::Here) return finish(std::move(reset.why));
  options_->keep_alive = false;  // a new connection, so there is only one retry
  send_request();
}

// Reports from the timer, so that the session first returns to its pool or closes cleanly.
void Http1Call::finish(Result<HttpResponse> result) {
  result_ = std::move(result);
  stream_.reset();
  timer_.start_after({});
}

void Http1Call::report() {
  if (!result_)
    result_ =
        error(Code::Timeout, "request to {} for {} timed out", options_->to.to_string(), request_.target);
  stream_.reset();
  session_.reset();
  own_pool_.reset();
  std::exchange(on_done_, nullptr)(std::move(*result_));
}

std::unique_ptr<Http1Call> Http1Client::send(HttpRequest request, HttpCallOptions options,
                                             Http1Call::OnDone on_done) {
  CHECK(options.deadline != kNever, "an HTTP call needs a deadline");
  return std::make_unique<Http1Call>(*this, std::move(request), std::move(options), std::move(on_done));
}

HttpClientPool& Http1Client::pool_for(const Endpoint& to) {
  std::erase_if(pools_, [](const auto& entry) { return entry.second->empty(); });
  auto& pool = pools_[to.to_string()];
  if (pool == nullptr) pool = make_pool(to, true);
  return *pool;
}

std::size_t Http1Client::pooled_connections() const {
  std::size_t count = 0;
  for (const auto& [endpoint, pool] : pools_) count += pool->connections();
  return count;
}

}  // namespace mesh::net
