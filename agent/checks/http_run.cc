#include "agent/checks/http_run.h"

#include <fmt/core.h>

#include <algorithm>

#include "agent/checks/target.h"
#include "base/text/base64.h"
#include "net/http/redirect.h"

namespace mesh::agent {

using model::CheckStatus;

namespace {

CheckStatus status_of(int http_status) {
  if (http_status >= 200 && http_status <= 299) return CheckStatus::Passing;
  return http_status == 429 ? CheckStatus::Warning : CheckStatus::Critical;
}

// http://user:password@host is sent as Basic (RFC 7617), and so stays out of the output.
model::CheckDefinition with_user_as_header(model::CheckDefinition check) {
  const std::size_t begin = check.http.find("://") + 3;
  const std::size_t at = check.http.substr(0, check.http.find_first_of("/?#", begin)).rfind('@');
  if (at == std::string::npos || at < begin) return check;
  const std::string written = check.http.substr(begin, at - begin);
  const auto user = net::percent_decode(written.find(':') == written.npos ? written + ':' : written);
  check.header.try_emplace("Authorization", model::TextList{{"Basic " + base64_encode(user.ok() ? *user : written)}});
  check.http.erase(begin, at + 1 - begin);
  return check;
}

}  // namespace

HttpRun::HttpRun(const RunParts& parts, OnDone on_done)
    : loop_(parts.loop),
      client_(parts.http),
      tls_(parts.tls),
      definition_(with_user_as_header(parts.check)),
      deadline_(parts.deadline),
      client_certificate_(parts.client_certificate),
      own_namespace_(parts.own_namespace),
      may_probe_(parts.may_probe),
      on_done_(std::move(on_done)),
      method_(definition_.method.empty() ? "GET" : definition_.method),
      body_(definition_.body) {
  visit(parse_check_url(definition_.http));
}

void HttpRun::visit(Result<net::HttpUrl> url) {
  if (url.ok()) url_ = *url;
  if (redirects_ == 0) own_ = url_;
  output_.clear();
  head_.reset();
  dial_ = std::make_unique<net::Dial>(loop_, dial_target(url.ok() ? Result<net::HostPort>(net::HostPort{url_.host, url_.port}) : url.error(), DialOptions{definition_, deadline_, url_.tls ? &tls_ : nullptr, {}, client_certificate_ && at_own_host(), own_namespace_}),
                                 [this](Result<std::unique_ptr<net::ByteStream>> connected) { send(std::move(connected)); });
}

void HttpRun::send(Result<std::unique_ptr<net::ByteStream>> connected) {
  if (!connected.ok()) return fail(connected.error());
  if (const Status allowed = may_probe_ ? may_probe_(definition_.check_id, (*connected)->remote().address()) : Status(); !allowed.ok())
    return fail(allowed.error());
  net::HttpCallOptions options{.to = (*connected)->remote(), .host = host(), .deadline = deadline_, .keep_alive = false};
  options.connected = std::move(*connected);
  options.lenient = true;
  options.on_head = [this](const net::HttpResponse& head) { head_ = head; };
  options.on_body = [this](ByteView piece) { keep(piece); };
  call_ = client_.send(request(), std::move(options),
                       [this](Result<net::HttpResponse> response) { answered(std::move(response)); });
}

bool HttpRun::at_own_host() const { return url_.tls == own_.tls && url_.port == own_.port && net::equals_ignore_case(url_.host, own_.host); }

std::string HttpRun::host() const {
  for (const auto& [name, values] : definition_.header)
    if (at_own_host() && net::equals_ignore_case(name, "Host") && !values.values.empty()) return values.values.front();
  return url_.host_header();
}

net::HttpRequest HttpRun::request() const {
  net::HttpRequest request;
  request.method = net::method_of(method_);
  request.method_text = method_;
  request.target = url_.target;
  request.body = body_;
  for (const auto& [name, values] : definition_.header)
    for (const auto& value : values.values)
      if (at_own_host()) request.headers.add(name, value);
  if (!request.headers.get("User-Agent")) request.headers.add("User-Agent", "meshd health check");
  if (!request.headers.get("Accept")) request.headers.add("Accept", "text/plain, text/*, */*");
  return request;
}

void HttpRun::keep(ByteView piece) {
  output_.append(piece.substr(0, model::kCheckOutputMax - std::min(output_.size(), model::kCheckOutputMax)));
}

void HttpRun::answered(Result<net::HttpResponse> response) {
  call_.reset();  // it has fired; a run that is done holds nothing of the client
  if (!response.ok() && !head_) return fail(response.error());
  const net::HttpResponse head = std::move(response.ok() ? *response : *head_);
  const auto location = head.headers.get("Location");
  if (net::is_redirect(head.status) && location && !definition_.disable_redirects)
    return redirected(head.status, *location);
  const std::string broken = response.ok() ? "" : fmt::format(" (broken body: {})", response.error().message);
  finish(status_of(head.status),
         fmt::format("{} {}{} Output: {}", head.status, net::reason_phrase(head.status), broken, output_));
}

void HttpRun::redirected(int status, std::string_view location) {
  if (++redirects_ > kCheckRedirectsMax)
    return fail(error(Code::Unavailable, "more than {} redirects, the last to {}", kCheckRedirectsMax, location));
  auto next = net::redirect_target(url_, location);
  if (!next.ok()) return fail(std::move(next).error().context("redirected"));
  if (status <= 303) {
    if (method_ != "HEAD") method_ = "GET";
    body_.clear();
  }
  visit(std::move(*next));
}

void HttpRun::fail(const Error& why) { finish(CheckStatus::Critical, why.message); }

void HttpRun::finish(CheckStatus status, std::string_view what) {
  on_done_({status, fmt::format("HTTP {} {}: {}", method_, definition_.http, what)});
}

}  // namespace mesh::agent
