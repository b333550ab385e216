#include "net/http/headers.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/clock.h"
#include "net/http/grpc_web.h"
#include "net/http1/writer.h"

namespace mesh::net {

namespace {

constexpr std::string_view kTrailers = "trailers";

// By length first: most fields of a message are told apart by that alone.
bool is_of_connection(std::string_view name, std::string_view value) {
  switch (name.size()) {
    case 2: return equals_ignore_case(name, "te") && !equals_ignore_case(value, kTrailers);
    case 7: return equals_ignore_case(name, "upgrade");
    case 10: return equals_ignore_case(name, "connection") || equals_ignore_case(name, "keep-alive");
    case 14: return equals_ignore_case(name, "http2-settings");
    case 16: return equals_ignore_case(name, "proxy-connection");
    case 17: return equals_ignore_case(name, "transfer-encoding");
    default: return false;
  }
}

// Must list every name of is_of_connection().
bool may_have_connection_headers(const HttpHeaders& headers) {
  return headers.may_have("te") || headers.may_have("upgrade") || headers.may_have("connection") || headers.may_have("keep-alive") ||
         headers.may_have("http2-settings") || headers.may_have("proxy-connection") || headers.may_have("transfer-encoding");
}

// Fields that Connection names; those of the end of a connection name none.
std::vector<std::string> named_by_connection(const HttpHeaders& headers) {
  std::vector<std::string> names;
  if (!headers.may_have("connection")) return names;
  for (const auto& [name, value] : headers.fields()) {
    if (name.size() != 10 || !equals_ignore_case(name, "connection")) continue;
    for (std::string_view list = value; !list.empty();) {
      const std::string_view token = take_member(list);
      if (!token.empty() && !equals_ignore_case(token, "close") && !equals_ignore_case(token, "keep-alive")) names.emplace_back(token);
    }
  }
  return names;
}

bool is_one_of(std::string_view name, const auto& names) {
  return std::any_of(names.begin(), names.end(), [name](std::string_view one) { return equals_ignore_case(one, name); });
}

void to_lower(std::string& name) {
  for (char& c : name) c = mesh::to_lower(c);
}

}  // namespace

std::vector<std::string> drop_connection_headers(HttpHeaders& headers) {
  std::vector<std::string> named = named_by_connection(headers);
  if (may_have_connection_headers(headers))
    headers.remove_if([](const HttpHeaders::Field& field) { return is_of_connection(field.first, field.second); });
  if (named.empty()) return named;
  headers.remove_if([&](const HttpHeaders::Field& field) {
    // A client may not take out what frames or addresses the message.
    if (equals_ignore_case(field.first, "host") || equals_ignore_case(field.first, "content-length") || equals_ignore_case(field.first, "te")) return false;
    return is_one_of(field.first, named);
  });
  return named;
}

void drop_from_trailers(HttpHeaders& trailers, std::span<const std::string> named_by_connection) {
  constexpr std::array<std::string_view, 8> kHeadOnly = {"content-length", "host", "authorization", "content-encoding", "content-type",
                                                         "content-range", "trailer", "set-cookie"};
  if (trailers.fields().empty()) return;
  drop_connection_headers(trailers);
  trailers.remove_if([&](const HttpHeaders::Field& field) { return is_one_of(field.first, kHeadOnly) || is_one_of(field.first, named_by_connection); });
}

bool valid_own_target(const HttpRequest& request) {
  if (request.target == "*") return request.method == HttpMethod::Options;
  return request.target.starts_with('/') && request.target.find('#') == std::string::npos && valid_request_target(request.target);
}

bool use_absolute_target(HttpRequest& request) {
  if (valid_own_target(request)) return true;
  const std::size_t scheme = request.target.find("://");
  const std::string_view name = std::string_view(request.target).substr(0, scheme);
  if (scheme == std::string::npos || !(equals_ignore_case(name, "http") || equals_ignore_case(name, "https"))) return false;
  const std::size_t begin = scheme + 3;
  const std::size_t path = std::min(request.target.find_first_of("/?#", begin), request.target.size());
  std::string host = request.target.substr(begin, path - begin);
  if (host.empty() || !valid_host(host)) return false;
  request.headers.set("Host", host);
  request.target.erase(0, path);
  // RFC 9112 section 3.2.4: who asks for the options of a whole server has no path.
  if (request.target.empty() && request.method == HttpMethod::Options) request.target = "*";
  else if (!request.target.starts_with('/')) request.target.insert(0, "/");
  return valid_own_target(request);
}

std::optional<HttpResponse> count_forward(HttpRequest& request) {
  if (request.method != HttpMethod::Options && request.method != HttpMethod::Trace) return std::nullopt;
  const std::string_view text = request.headers.get("max-forwards").value_or("");
  std::uint32_t left = 0;
  if (text.empty() || std::from_chars(text.data(), text.data() + text.size(), left).ec != std::errc{}) return std::nullopt;
  if (left != 0) {
    request.headers.set("max-forwards", std::to_string(left - 1));
    return std::nullopt;
  }
  HttpResponse answer;
  answer.status = request.method == HttpMethod::Options ? 200 : 501;  // no request is sent back: it may hold secrets
  answer.headers.add("content-length", "0");
  return answer;
}

std::string_view current_http_date() {
  thread_local HttpDate date;
  return date.at(wall_now());
}

std::optional<std::uint64_t> content_length_of(const HttpHeaders& headers) {
  const auto text = headers.get("content-length");
  std::uint64_t length = 0;
  if (!text || std::from_chars(text->data(), text->data() + text->size(), length).ec != std::errc{}) return std::nullopt;
  return length;
}

// ---- to HTTP/2 ----

RecycledVector<Http2Header> http2_request_head(HttpRequest& head) {
  constexpr std::size_t kPseudoHeaders = 5;
  RecycledVector<Http2Header> out(head.headers.fields().size() + kPseudoHeaders);
  auto next = out.begin();
  to_lower(head.upgrade);
  *next++ = {":method", head.upgrade.empty() ? std::string_view(head.method_text) : "CONNECT"};
  if (!head.upgrade.empty()) *next++ = {":protocol", head.upgrade};
  *next++ = {":scheme", "http"};
  *next++ = {":path", head.target};
  const auto fields = head.headers.fields();
  const auto host = std::ranges::find_if(fields, [](const auto& field) { return equals_ignore_case(field.first, "host"); });
  if (host != fields.end() && !host->second.empty()) *next++ = {":authority", host->second};
  for (auto field = fields.begin(); field != fields.end(); ++field)
    if (field != host) *next++ = {field->first, field->second};
  out.erase(next, out.end());
  return out;
}

std::optional<std::size_t> http2_head_bytes_over(HttpRequest& head, std::size_t limit) {
  constexpr std::size_t kFieldCostBytes = 32;
  constexpr std::size_t kPseudoHeadersBytesMax = 256;  // apart from the values below
  const std::size_t values = head.headers.text_bytes_bound() + head.target.size() + head.method_text.size() + head.upgrade.size();
  if (values + kFieldCostBytes * head.headers.fields().size() + kPseudoHeadersBytesMax <= limit) return std::nullopt;
  std::size_t bytes = 0;
  for (const auto& [name, value] : http2_request_head(head)) bytes += name.size() + value.size() + kFieldCostBytes;
  return bytes > limit ? std::optional(bytes) : std::nullopt;
}

RecycledVector<Http2Header> http2_answer_head(const HttpResponse& head, std::string_view status) {
  RecycledVector<Http2Header> out(head.headers.fields().size() + 1);
  auto next = out.begin();
  *next++ = {":status", status};
  for (const auto& [name, value] : head.headers.fields()) *next++ = {name, value};
  return out;
}

// ---- from HTTP/2: nghttp2 or ResponseCheck has checked the grammar and that the pseudo-headers are there ----

void join_cookies(HttpHeaders& headers) {
  if (headers.count("cookie") < 2 || is_grpc(headers)) return;  // in gRPC, each is a metadata value
  std::string all;
  for (const auto& [name, value] : headers.fields())
    if (name == "cookie" && !value.empty()) all.append(all.empty() ? "" : "; ").append(value);
  headers.set("cookie", all);
}

namespace {

// RFC 9113 section 8.3.1: :authority is the host; a Host beside it says the same.
bool use_authority(HttpHeaders& headers, std::string_view authority, std::string_view default_port) {
  const auto name_of = [default_port](std::string_view host) { return host.ends_with(default_port) ? host.substr(0, host.size() - default_port.size()) : host; };
  const auto host = headers.get("host");
  if (headers.count("host") > 1 || !valid_host(authority) || (host && !valid_host(*host))) return false;
  if (authority.empty()) return true;
  if (host && !equals_ignore_case(name_of(*host), name_of(authority))) return false;
  headers.set("host", authority);
  return true;
}

}  // namespace

Result<HttpRequest> request_from(Http2Headers headers) {
  HttpRequest request;
  request.headers = std::move(headers.fields);
  std::string_view authority;
  std::string_view default_port = ":80";
  const auto fields = request.headers.fields();
  std::size_t pseudo = 0;
  for (; pseudo < fields.size() && fields[pseudo].first.starts_with(':'); ++pseudo) {
    const auto& [name, value] = fields[pseudo];
    if (name == ":method") request.method_text = value;
    else if (name == ":path") assign_recycled(request.target, value);
    else if (name == ":authority") authority = value;
    else if (name == ":scheme" && value == "https") default_port = ":443";
    else if (name == ":protocol") request.upgrade = value;
  }
  request.headers.erase(0, pseudo);
  if (!request.upgrade.empty()) {
    request.method_text = "GET";  // nghttp2 lets it stand beside CONNECT alone
    request.headers.remove("content-length");  // what follows is no body
  }
  request.method = method_of(request.method_text);
  if (!request.upgrade.empty() && !valid_header_name(request.upgrade)) return error(Code::Invalid, "malformed protocol");
  if (request.method == HttpMethod::Connect) return error(Code::Unsupported, "CONNECT is not supported");
  if (!valid_header_name(request.method_text)) return error(Code::Invalid, "malformed method");
  if (std::any_of(request.method_text.begin(), request.method_text.end(), [](char c) { return c >= 'a' && c <= 'z'; }))
    return error(Code::Unsupported, "the method must be uppercase");
  if (!valid_own_target(request) && !(escape_utf8_target(request.target) && valid_own_target(request))) return error(Code::Invalid, "malformed path");
  if (!use_authority(request.headers, authority, default_port)) return error(Code::Invalid, ":authority is malformed or differs from Host");
  drop_connection_headers(request.headers);
  return request;
}

HttpResponse answer_from(Http2Headers headers) {
  HttpResponse response;
  response.headers = std::move(headers.fields);
  const auto fields = response.headers.fields();
  if (!fields.empty() && fields.front().first == ":status") {
    const std::string_view text = fields.front().second;
    std::from_chars(text.data(), text.data() + text.size(), response.status);
    response.headers.erase(0);
  }
  drop_connection_headers(response.headers);
  return response;
}

}  // namespace mesh::net
