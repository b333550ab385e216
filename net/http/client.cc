#include "net/http/client.h"

#include <algorithm>

#include "net/http/forward_proxy.h"
#include "net/http/redirect.h"
#include "net/http1/writer.h"
#include "net/loop/loop.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::net {
namespace {

constexpr Duration kConnectTimeMax = seconds(30);  // an attempt may outlive the call that started it

HttpUrl destination_url(const HttpDestination& to, const std::string& target) {
  const auto* endpoint = std::get_if<Endpoint>(&to);
  if (endpoint == nullptr) return std::get<HttpUrl>(to);
  if (endpoint->is_unix()) return {.host = "localhost", .target = target};
  return {endpoint->address().ip.to_string(), endpoint->address().port, target};
}

Result<DialTarget> call_dial_target(const HttpUrl& url, const HttpTls& tls, const HttpCallOptions& options) {
  if (const auto ip = IpAddress::parse(url.host);
      ip.ok() && is_namespace_alias(*ip) && !options.may_enter_namespace)
    return error(Code::Denied, "{} is reserved for network namespaces", url.host);
  DialTarget target{{url.host, url.port}, options.deadline};
  if (const auto* endpoint = std::get_if<Endpoint>(&options.to))
    target.endpoint = *endpoint;
  else if (options.proxy != nullptr && options.proxy->serves(url.host))
    target.proxy = options.proxy;
  if (!url.tls) return target;
  if (tls.trust == nullptr && !tls.unchecked)
    return error(Code::Unauthenticated, "no CA certificates to verify {} with; install ca-certificates",
                 url.host);
  target.tls = TlsClientOptions{.identity = tls.identity,
                                .trust = tls.trust,
                                .unchecked = tls.unchecked,
                                .server_name = tls.server_name.empty() ? url.host : tls.server_name,
                                .party = tls.party.empty() ? url.host : tls.party};
  return target;
}

}  // namespace

HttpCallOptions provider_call(HttpUrl url, std::shared_ptr<const TrustBundle> roots, MonoTime deadline,
                              std::size_t body_bytes_max) {
  HttpCallOptions options{.to = std::move(url),
                          .deadline = deadline,
                          .body_bytes_max = body_bytes_max,
                          .keep_alive = false,
                          .tls = {.trust = std::move(roots)},
                          .proxy = configured_proxy()};
  options.default_headers.add("user-agent", "meshd");
  return options;
}

HttpRequest post_request(std::string_view content_type, Bytes body) {
  HttpRequest request{.method = HttpMethod::Post, .method_text = "POST", .body = std::move(body)};
  request.headers.add("content-type", content_type);
  return request;
}

Http1Call::Http1Call(Http1Client& client, HttpRequest request, HttpCallOptions options, OnDone on_done)
    : client_(client),
      request_(std::move(request)),
      body_(std::exchange(request_.body, {})),
      options_(std::make_shared<HttpCallOptions>(std::move(options))),
      on_done_(std::move(on_done)),
      url_(destination_url(options_->to, request_.target)),
      first_origin_(url_.origin()),
      timer_(client.loop_, [this] { report(); }) {
  if (options_->lenient || options_->on_connected || options_->on_upgraded) options_->keep_alive = false;
  if (const Status started = start(); !started.ok()) finish(started.error());
}

std::string Http1Call::server() const {
  const auto* endpoint = std::get_if<Endpoint>(&options_->to);
  return endpoint != nullptr ? endpoint->to_string() : url_.authority();
}

Status Http1Call::start() {
  HttpTls tls = options_->tls;
  if (options_->on_request) MESH_TRY_STATUS(options_->on_request(url_, tls));
  if (!valid_request_target(url_.target) || !valid_header_name(request_.method_text) ||
      !valid_header_value(options_->host))
    return error(Code::Invalid, "the request target, method or host contains a space or control character");
  const bool at_first_origin = url_.origin() == first_origin_;
  if (!at_first_origin) tls.identity = nullptr;
  MESH_TRY(target, call_dial_target(url_, tls, *options_));
  prepare_head(at_first_origin);
  if (target.proxy != nullptr && !url_.tls) {  // RFC 9112 section 3.2.2
    head_.target = fmt::format("http://{}{}", url_.host_header(), url_.target);
    if (!target.proxy->authorization.empty())
      head_.headers.set("Proxy-Authorization", target.proxy->authorization);
  }
  if (!options_->keep_alive) {
    timer_.stop();  // the dial has the same deadline, and its error names the step that was late
    dial_.emplace(client_.loop_, std::move(target),
                  [this](Result<std::unique_ptr<ByteStream>> connected) { on_dialed(std::move(connected)); });
    return {};
  }
  timer_.start_at(options_->deadline);
  HttpClientPool& pool = client_.pool_for(target.endpoint ? server() : url_.origin(), tls, target);
  stream_ = pool.request(std::move(head_), body_.empty(), *this);
  if (!stream_->waits()) on_connection();
  return {};
}

void Http1Call::prepare_head(bool at_first_origin) {
  head_ = request_;
  head_.target = url_.target;
  if (!at_first_origin) head_.headers.clear();
  for (const auto& [name, value] : options_->default_headers.fields())
    if (!head_.headers.get(name)) head_.headers.add(name, value);
  head_.headers.set("Host", at_first_origin && !options_->host.empty() ? options_->host : url_.host_header());
  head_.headers.remove("Content-Length");
  if (!body_.empty()) head_.headers.add("Content-Length", std::to_string(body_.size()));
}

void Http1Call::on_dialed(Result<std::unique_ptr<ByteStream>> connected) {
  if (!connected.ok()) return finish(std::move(connected).error());
  const Status allowed = options_->on_connected ? options_->on_connected((*connected)->remote()) : Status();
  if (!allowed.ok()) return finish(allowed.error());
  timer_.start_at(options_->deadline);
  session_ = ask_by_http1(std::move(*connected), {.keep_alive = false, .lenient = options_->lenient}, *this);
  stream_ = session_->request(std::move(head_), body_.empty(), *this);
  on_connection();
}

void Http1Call::on_connection() {
  if (body_.empty()) return;
  stream_->send(body_);
  stream_->end({});
}

void Http1Call::on_answer(HttpResponse head, bool) {
  response_ = std::move(head);
  if (response_.status == 101 && options_->on_upgraded) {
    auto connection = stream_->take_connection();
    if (!connection) return finish(error(Code::Unavailable, "{} closed the upgraded connection", server()));
    options_->on_upgraded(std::move(*connection));
    return finish(std::move(response_));
  }
  const auto location = response_.headers.get("Location");
  if (options_->redirects_max != 0 && location && is_redirect(response_.status))
    redirect_ = Redirect{response_.status, std::string(*location)};
  else if (options_->on_head && response_.status >= 200)
    options_->on_head(response_);
}

void Http1Call::on_data(ByteView data) {
  stream_->consume(data.size());
  if (redirect_) return;
  if (const auto options = options_;
      options->on_body && (response_.status == 200 || !options->buffer_errors)) {
    if (const Status taken = options->on_body(data); !taken.ok()) finish(taken.error());
    return;
  }
  if (response_.body.size() + data.size() > options_->body_bytes_max)
    return finish(error(Code::Overloaded, "the response from {} is larger than {} bytes", server(),
                        options_->body_bytes_max));
  response_.body.append(data);
}

void Http1Call::on_reset(HttpReset reset) {
  if (reset.again != HttpReset::Again::Here) return finish(std::move(reset.why));
  options_->keep_alive = false;  // a new connection, so there is only one retry
  stream_.reset();
  if (const Status started = start(); !started.ok()) finish(started.error());
}

// Reports from the timer, so that the session first returns to its pool or closes cleanly.
void Http1Call::finish(Result<HttpResponse> result) {
  result_ = std::move(result);
  stream_.reset();
  timer_.start_after({});
}

void Http1Call::report() {
  stream_.reset();
  session_.reset();
  dial_.reset();
  if (!result_) {  // the query may hold a secret
    result_ = error(Code::Timeout, "request to {} for {} timed out", server(),
                    url_.target.substr(0, url_.target.find('?')));
  } else if (redirect_) {  // even if its body was broken
    result_.reset();
    const Status followed = follow(*std::exchange(redirect_, std::nullopt));
    if (followed.ok()) return;
    result_ = followed.error();
  }
  std::exchange(on_done_, nullptr)(std::move(*result_));
}

Status Http1Call::follow(const Redirect& redirect) {
  const std::string& location = redirect.location;
  if (++redirects_ > options_->redirects_max)
    return error(Code::Unavailable, "more than {} redirects, the last to {}", options_->redirects_max,
                 location.substr(0, location.find('?')));
  MESH_TRY(next, redirect_target(url_, location).context("redirected"));
  if (!options_->insecure_redirects && !next.tls && (url_.tls || !equals_ignore_case(next.host, url_.host)))
    return error(Code::Unavailable,
                 "the redirect to http://{} was not followed, because it does not use https",
                 next.host_header());
  if (redirect.status <= 303) {
    if (request_.method != HttpMethod::Head) request_.method = HttpMethod::Get;
    request_.method_text = method_name(request_.method);
    body_.clear();
  }
  url_ = std::move(next);
  return start();
}

std::unique_ptr<Http1Call> Http1Client::send(HttpRequest request, HttpCallOptions options,
                                             Http1Call::OnDone on_done) {
  CHECK(options.deadline != kNever, "an HTTP call needs a deadline");
  CHECK(options.redirects_max == 0 || std::holds_alternative<HttpUrl>(options.to), "redirects need a URL");
  return std::make_unique<Http1Call>(*this, std::move(request), std::move(options), std::move(on_done));
}

HttpClientPool& Http1Client::pool_for(const std::string& origin, const HttpTls& tls,
                                      const DialTarget& target) {
  std::erase_if(pools_, [](const Pool& one) { return one.connections->empty(); });
  const auto found = std::ranges::find_if(pools_, [&](const Pool& one) {
    return one.origin == origin && one.tls == tls && one.proxy == target.proxy;
  });
  Pool& pool = found != pools_.end() ? *found : pools_.emplace_back(Pool{origin, tls, target.proxy});
  pool.connect_time = std::clamp<Duration>(target.deadline - loop_.now(), seconds(1), kConnectTimeMax);
  if (pool.connections != nullptr) return *pool.connections;
  const HttpPoolOptions options{.idle_time_max = kIdleTimeMax,
                                .idle_max = kIdlePerEndpointMax,
                                .wait_time_max = 2 * kConnectTimeMax,
                                .age_max = age_max_};
  auto dial = [this, &pool,
               next = target](HttpClientPool::OnConnected done) mutable -> std::shared_ptr<void> {
    next.deadline = loop_.now() + pool.connect_time;
    return std::make_shared<Dial>(loop_, next, std::move(done));
  };
  pool.connections = std::make_unique<HttpClientPool>(loop_, options, std::move(dial));
  return *pool.connections;
}

std::size_t Http1Client::pooled_connections() const {
  std::size_t count = 0;
  for (const Pool& pool : pools_) count += pool.connections->connections();
  return count;
}

}  // namespace mesh::net
