// What permissions and routes ask of an HTTP request. Pure, immutable; any thread.
//
// A path is compared in its normal form. path_readings.h decides whether it must also be forwarded in that form. Names in headers are compared without case.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/text/regex.h"
#include "base/result.h"
#include "model/policy/intention.h"
#include "model/routing/header_span.h"

namespace mesh::model {

class TokenFacts;  // authorize.h
struct Preflight;  // cors.h

// Borrowed for the call.
struct HttpFacts {
  std::string_view method;
  std::string_view path;  // as normal_path() gives it, or as sent if it has no normal form; without the query
  HeaderSpan headers;
  std::string_view query = {};  // without the '?'
  TokenFacts* tokens = nullptr;  // null: nobody can look at them here
  std::string_view source = {};  // for routes: the caller's proven name
  std::string_view upgrade = {};  // what its header Upgrade said, which concerns one connection and so is not among the others
  std::string_view original_path = {};  // before it was normalized; empty: `path` is what the application gets
  const Preflight* announced_by = nullptr;  // for routes: the request is yet to come, and a header that it may have matches

  [[nodiscard]] std::string_view sent_path() const { return original_path.empty() ? path : original_path; }
};

// Empty: they name none.
[[nodiscard]] std::string_view host_of(HeaderSpan headers);
// "NAME:VALUE", as people give one. Error Invalid.
[[nodiscard]] Result<std::pair<std::string, std::string>> parse_header(std::string_view text);

// Of a Host.
[[nodiscard]] std::string_view without_port(std::string_view host);
[[nodiscard]] std::string_view host_name(std::string_view host);  // nor the last dot

// Of a request's target.
[[nodiscard]] std::string_view target_path(std::string_view target);
[[nodiscard]] std::string_view target_query(std::string_view target);  // without the '?'

// A name of DNS, or "*." and one.
[[nodiscard]] bool is_host_pattern(std::string_view pattern);
// Whatever case, port and last dot the host has. A '*' at either end of the pattern stands for one label or more; an empty pattern for any host.
[[nodiscard]] bool host_matches(std::string_view pattern, std::string_view host);

// The one form of a path (RFC 3986 sections 5.2.4 and 6.2.2): dot segments are resolved, several slashes are one, what may stand in a
// path as it is is not encoded, all else is, with upper-case digits. Errors Invalid: it does not begin with a slash; a broken
// encoding; and what programs understand in different ways: an encoded NUL, slash or backslash, a backslash, '#', a dot segment
// with a parameter ("..;").
[[nodiscard]] Result<std::string> normal_path(std::string_view path);
// The part of normal_path() that concerns escapes. It accepts any path, and takes a '%' that begins no escape for a literal one.
[[nodiscard]] std::string normalize_escapes(std::string_view path);
// A fast test for the usual case. If true, the path is normal and has no other reading.
[[nodiscard]] bool is_plain_path(std::string_view path);

// Of a path whose only fault is encoded slashes: as those programs read it that take them for slashes. Nothing: it has another one.
[[nodiscard]] std::optional<std::string> with_plain_slashes(std::string_view path);
// As servlet containers read a path: /a;jsessionid=1/b is /a/b (RFC 3986 section 3.3).
[[nodiscard]] std::string without_parameters(std::string_view path);

// CGI and its heirs make one variable of X-Real-IP, X_Real_IP and X.Real.IP (RFC 3875 section 4.1.18): x-real-ip.
[[nodiscard]] std::string as_programs_read(std::string_view header);
[[nodiscard]] bool same_to_programs(std::string_view a, std::string_view b);

// A name or value of a query, as forms write it. What is no encoding stands for itself.
[[nodiscard]] std::string decode_form(std::string_view text);

// What is wrong with a match by itself; Invalid.
[[nodiscard]] Status check_http_match(const HttpMatch& match);

// "GET, HEAD /admin* with X-Debug", for people.
[[nodiscard]] std::string describe(const HttpMatch& match);

class HttpMatcher {
 public:
  // Error Invalid: names the field.
  [[nodiscard]] static Result<HttpMatcher> compile(const HttpMatch& match);
  // For an action that depends on it. A header that comes several times must match each time to be allowed, and once to be denied:
  // programs differ in which of them they read.
  [[nodiscard]] bool matches(const HttpFacts& request, IntentionAction action) const;

  // As routes and limits have it: parameters of the path count only for a match that names some.
  [[nodiscard]] bool selects(const HttpFacts& request) const;
  [[nodiscard]] bool is_compiled() const;  // see Regex

 private:
  struct Header {
    HeaderMatch match;
    std::optional<Regex> regex{};
  };
  struct Parameter {
    QueryMatch match;
    std::optional<Regex> regex{};
  };
  [[nodiscard]] static bool matches(const Header& header, const HttpFacts& request, IntentionAction action);
  [[nodiscard]] static bool matches(const Parameter& parameter, std::string_view query);

  HttpMatch match_;
  std::optional<Regex> path_;
  std::vector<Header> headers_;
  std::vector<Parameter> parameters_;
};

}  // namespace mesh::model
