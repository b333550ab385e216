#include "agent/checks/http_run.h"

#include <fmt/core.h>

#include <algorithm>

#include "agent/checks/target.h"

namespace mesh::agent {

using model::CheckStatus;

namespace {

CheckStatus status_of(int http_status) {
  if (http_status >= 200 && http_status <= 299) return CheckStatus::Passing;
  return http_status == 429 ? CheckStatus::Warning : CheckStatus::Critical;
}

// http://user:password@host is sent as Basic (RFC 7617), and so stays out of the output.
model::CheckDefinition with_user_as_header(model::CheckDefinition check) {
  if (const std::string basic = net::take_basic_credentials(check.http); !basic.empty()) check.header.try_emplace("Authorization", model::TextList{{basic}});
  return check;
}

net::HttpRequest http_check_request(const model::CheckDefinition& check) {
  const std::string method = check.method.empty() ? "GET" : check.method;
  net::HttpRequest request{.method = net::method_of(method), .method_text = method, .body = check.body};
  for (const auto& [name, values] : check.header)
    for (const auto& value : values.values) request.headers.add(name, value);
  return request;
}

// Applies the address and TLS rules of all checks to one URL.
Status prepare_check_url(const net::HttpUrl& url, DialOptions options, net::HttpTls& tls) {
  if (!url.tls) options.tls = nullptr;
  MESH_TRY(target, dial_target(net::HostPort{url.host, url.port}, std::move(options)));
  if (const auto& chosen = target.tls) tls = {chosen->trust, chosen->identity, chosen->server_name, chosen->unchecked, chosen->party};
  return {};
}

}  // namespace

HttpRun::HttpRun(const RunParts& parts, OnDone on_done) : definition_(with_user_as_header(parts.check)), on_done_(std::move(on_done)) {
  const Result<net::HttpUrl> url = parse_check_url(definition_.http);
  net::HttpRequest request = http_check_request(definition_);
  net::HttpCallOptions options{.to = url.ok() ? *url : net::HttpUrl{},
                               .host = std::string(request.headers.get("Host").value_or("")),
                               .deadline = parts.deadline,
                               .keep_alive = false,
                               .redirects_max = definition_.disable_redirects ? 0 : kCheckRedirectsMax,
                               .insecure_redirects = true,
                               .may_enter_namespace = true,  // dial_target() admits only the instance's own
                               .lenient = true};
  options.default_headers.add("User-Agent", "meshd health check");
  options.default_headers.add("Accept", "text/plain, text/*, */*");
  const DialOptions dial{definition_, parts.deadline, &parts.tls, {}, parts.client_certificate, parts.own_namespace, parts.may_probe};
  options.on_request = [url, dial](const net::HttpUrl& next, net::HttpTls& tls) { return url.ok() ? prepare_check_url(next, dial, tls) : Status(url.error()); };
  options.on_connected = parts.peer_check();
  if (url.ok() && !definition_.socket_path.empty()) {
    options.to = net::Endpoint(net::UnixPath{definition_.socket_path});
    if (options.host.empty()) options.host = url->host_header();
    options.redirects_max = 0;
    request.target = url->target;
  }
  options.on_head = [this](const net::HttpResponse& head) { head_ = head; };
  options.on_body = [this](ByteView piece) {
    keep(piece);
    return Status();
  };
  call_ = parts.http.send(std::move(request), std::move(options), [this](const Result<net::HttpResponse>& response) { answered(response); });
}

void HttpRun::keep(ByteView piece) {
  output_.append(piece.substr(0, model::kCheckOutputMax - std::min(output_.size(), model::kCheckOutputMax)));
}

void HttpRun::answered(const Result<net::HttpResponse>& response) {
  if (!response.ok() && !head_) return finish(CheckStatus::Critical, response.error().message);
  const net::HttpResponse& head = response.ok() ? *response : *head_;
  const std::string broken = response.ok() ? "" : fmt::format(" (broken body: {})", response.error().message);
  finish(status_of(head.status),
         fmt::format("{} {}{} Output: {}", head.status, net::reason_phrase(head.status), broken, output_));
}

void HttpRun::finish(CheckStatus status, std::string_view what) {
  CheckResult result{status, fmt::format("HTTP {} {}: {}", call_->method(), definition_.http, what)};
  call_.reset();  // it has fired; a run that is done holds nothing of the client
  on_done_(std::move(result));
}

}  // namespace mesh::agent
