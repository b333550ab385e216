#include "cli/migrate/consul_client.h"

#include <charconv>

#include "base/text/utf8.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "net/loop/loop.h"

namespace mesh::cli {
namespace {

std::string consul_variable(const char* name) { return environment_setting(name).value; }

}  // namespace

bool failed_with(const Result<ConsulResponse>& response, std::string_view text) {
  return !response.ok() && response.error().message.find(text) != std::string::npos;
}

Status ConsulClient::configure(std::string address, std::string token_file) {
  address_ = address.empty() ? consul_variable("CONSUL_HTTP_ADDR") : std::move(address);
  if (address_.empty())
    return error(Code::Invalid, "specify Consul's address with --consul or CONSUL_HTTP_ADDR");
  if (token_file.empty()) token_file = consul_variable("CONSUL_HTTP_TOKEN_FILE");
  MESH_TRY(token, token_file.empty() ? consul_variable("CONSUL_HTTP_TOKEN")
                                     : read_token_file(token_file, "--consul-token-file"));
  if (token != printable(token))
    return error(Code::Invalid, "CONSUL_HTTP_TOKEN contains a control character");
  token_ = std::move(token);
  if (constexpr std::string_view kUnix = "unix://"; address_.starts_with(kUnix)) {
    MESH_TRY(socket, net::Endpoint::parse("unix:" + address_.substr(kUnix.size())));
    socket_ = socket;
    return {};
  }
  const std::string ssl = consul_variable("CONSUL_HTTP_SSL");
  const bool plain = ssl.empty() || ssl == "0" || net::equals_ignore_case(ssl, "false");
  if (address_.find("://") == std::string::npos) address_.insert(0, plain ? "http://" : "https://");
  MESH_TRY(url,
           net::HttpUrl::parse(address_, net::HttpUrl::Schemes::HttpAndHttps).context("in Consul's address"));
  url_ = std::move(url);
  if (!url_.target.ends_with('/')) url_.target += '/';
  if (!url_.tls) return {};
  MESH_TRY(tls,
           load_https_settings(
               {environment_setting("CONSUL_CACERT"), environment_setting("CONSUL_CLIENT_CERT"),
                environment_setting("CONSUL_CLIENT_KEY"), environment_setting("CONSUL_TLS_SERVER_NAME")}));
  tls_ = std::move(tls);
  return {};
}

Result<net::HttpResponse> ConsulClient::send(net::HttpMethod method, std::string_view path, Bytes body) {
  net::HttpRequest request{.method = method,
                           .method_text = std::string(net::method_name(method)),
                           .target = fmt::format("{}v1/{}", url_.target, path),
                           .body = std::move(body)};
  if (!token_.empty()) request.headers.add("X-Consul-Token", token_);
  net::HttpCallOptions options{.to = net::HttpUrl{url_.host, url_.port, request.target, url_.tls},
                               .deadline = loop_.now() + timeout_,
                               .body_bytes_max = kConsulResponseBytesMax,
                               .tls = tls_};
  if (socket_) options.to = *socket_;
  std::optional<Result<net::HttpResponse>> result;
  const auto call =
      http_.send(std::move(request), std::move(options), [&result](auto done) { result = std::move(done); });
  loop_.run_until([&result] { return result.has_value(); }, timeout_);
  if (!result) return error(Code::Timeout, "no response; try a longer --timeout");
  MESH_TRY(response, std::move(*result));
  // Only Consul's own 404 has an index. One from a proxy in between must not read as "no keys".
  if (response.status == 200 || (response.status == 404 && response.headers.get("X-Consul-Index")))
    return response;
  constexpr std::size_t kShownBytes = 200;
  const bool denied = response.status == 401 || response.status == 403;
  // Consul redirects a path that is not canonical, and rejects one with unprintable characters.
  const bool unusable = response.status == 301 || response.status == 307 || response.status == 400;
  return error(denied                   ? Code::Denied
               : response.status == 404 ? Code::NotFound
                                        : Code::Unavailable,
               "status {} for /v1/{}: {}", response.status, path.substr(0, path.find('?')),
               printable(cut_text(response.body, kShownBytes)))
      .because(unusable ? ErrorCause::UnusablePath : ErrorCause::None);
}

Result<ConsulResponse> ConsulClient::get(std::string_view path) {
  const std::string target = fmt::format("{}{}consistent", path, path.find('?') == path.npos ? '?' : '&');
  MESH_TRY(response, send(net::HttpMethod::Get, target, {}).context("Consul at {}", address_));
  if (response.headers.get("X-Consul-Results-Filtered-By-ACLs") == "true")
    return error(Code::Denied, "Consul hid part of /v1/{}; use a management token", path);
  ConsulResponse out;
  const std::string_view index = response.headers.get("X-Consul-Index").value_or("0");
  std::from_chars(index.data(), index.data() + index.size(), out.index);
  if (response.status == 404) return out;
  MESH_TRY(body, parse_json(response.body, {.size_max = kConsulResponseBytesMax})
                     .context("Consul's response to /v1/{}", path));
  out.body = std::move(body);
  return out;
}

Status ConsulClient::put(std::string_view path, Bytes body) {
  MESH_TRY_STATUS(send(net::HttpMethod::Put, path, std::move(body)).context("Consul at {}", address_));
  return {};
}

}  // namespace mesh::cli
