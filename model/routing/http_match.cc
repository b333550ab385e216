#include "model/routing/http_match.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "base/text/uri.h"
#include "model/routing/filters/cors.h"
#include "model/routing/header_changes.h"
#include "model/names.h"

namespace mesh::model {

namespace {

// Of pchar (RFC 3986 section 3.3) all but ';', which separates parameters.
bool may_stand(char c) {
  static constexpr auto kTable = [] {
    constexpr std::string_view kMarks = "-._~!$&'()*+,=:@";
    std::array<bool, 256> table{};
    for (char one = 1; one < 127; ++one) table[static_cast<std::size_t>(one)] = is_letter(one) || is_digit(one) || kMarks.find(one) != kMarks.npos;
    return table;
  }();
  return kTable[static_cast<unsigned char>(c)];
}

Status check_escapes(std::string_view path) {
  for (std::size_t at = 0; at < path.size(); ++at) {
    if (path[at] == '\\' || path[at] == '#') return error(Code::Invalid, "'{}' in the path", path[at]);
    if (path[at] == '\0') return error(Code::Invalid, "a NUL in the path");
    if (path[at] != '%') continue;
    const auto c = escaped_byte(path, at);
    if (!c) return error(Code::Invalid, "invalid percent-encoding in the path");
    if (*c == '\0' || *c == '/' || *c == '\\') return error(Code::Invalid, "an encoded slash, backslash or NUL in the path");
  }
  return {};
}

constexpr char as_read(char c) { return is_letter(c) || is_digit(c) ? to_lower(c) : '-'; }

bool equal(std::string_view a, std::string_view b, bool ignore_case) {
  return ignore_case ? same_name(a, b) : a == b;
}

Result<std::optional<Regex>> optional_regex(const std::string& pattern) {
  if (pattern.empty()) return std::optional<Regex>();
  MESH_TRY(regex, Regex::compile(pattern));
  return std::optional(std::move(regex));
}

bool value_matches(const HeaderMatch& want, const std::optional<Regex>& regex, std::string_view value) {
  const auto has = [&](std::string_view part, std::size_t at) { return value.size() >= at + part.size() && equal(value.substr(at, part.size()), part, want.ignore_case); };
  if (want.present) return true;
  if (!want.exact.empty()) return equal(value, want.exact, want.ignore_case);
  if (!want.prefix.empty()) return has(want.prefix, 0);
  if (!want.suffix.empty()) return value.size() >= want.suffix.size() && has(want.suffix, value.size() - want.suffix.size());
  if (!want.contains.empty()) {
    for (std::size_t at = 0; at + want.contains.size() <= value.size(); ++at)
      if (has(want.contains, at)) return true;
    return false;
  }
  return regex && regex->matches(value);
}

}  // namespace

std::string_view host_of(HeaderSpan headers) {
  for (const auto [name, value] : headers)
    if (same_name(name, "host")) return value;
  return {};
}

Result<std::pair<std::string, std::string>> parse_header(std::string_view text) {
  const std::size_t colon = text.find(':');
  if (colon == std::string_view::npos) return error(Code::Invalid, "header: \"{}\" is not NAME:VALUE", text);
  return std::pair<std::string, std::string>(text.substr(0, colon), text.substr(std::min(text.find_first_not_of(' ', colon + 1), text.size())));
}

std::string_view without_port(std::string_view host) {
  const std::size_t address_ends = host.rfind(']');
  return host.substr(0, host.find(':', address_ends == host.npos ? 0 : address_ends));
}

std::string_view host_name(std::string_view host) {
  host = without_port(host);
  return host.substr(0, host.size() - (host.ends_with('.') ? 1 : 0));
}

std::string_view target_path(std::string_view target) { return target.substr(0, target.find('?')); }

std::string_view target_query(std::string_view target) { return target.substr(std::min(target_path(target).size() + 1, target.size())); }

bool is_host_pattern(std::string_view pattern) { return is_dns_name(pattern.substr(pattern.starts_with("*.") ? 2 : 0)); }

bool host_matches(std::string_view pattern, std::string_view host) {
  if (pattern.empty()) return true;
  host = host_name(host);
  if (pattern.front() != '*' && pattern.back() != '*') return same_name(pattern, host);
  const std::size_t fixed = pattern.size() - 1;
  const auto in_name = [](char c) { return is_letter(c) || is_digit(c) || c == '-' || c == '_' || c == '.'; };
  if (host.size() <= fixed) return false;
  const bool same = pattern.front() == '*' ? same_name(pattern.substr(1), host.substr(host.size() - fixed)) : same_name(pattern.substr(0, fixed), host.substr(0, fixed));
  return same && std::all_of(host.begin(), host.end(), in_name);
}

std::string decode_form(std::string_view text) { return percent_decoded(text, ' '); }

bool is_plain_path(std::string_view path) {
  char previous = 0;
  for (const char c : path) {
    const bool plain = c == '/' || c == '.' ? previous != '/' : is_letter(c) || is_digit(c) || c == '-' || c == '_';
    if (!plain) return false;
    previous = c;
  }
  return path.starts_with('/');
}

std::string normalize_escapes(std::string_view path) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string out;
  out.reserve(path.size());
  for (std::size_t at = 0; at < path.size(); ++at) {
    const auto escaped = escaped_byte(path, at);
    const char c = escaped.value_or(path[at]);
    const auto byte = static_cast<unsigned char>(c);
    if (may_stand(c) || (!escaped && (c == '/' || c == ';'))) out += c;
    else out.append({'%', kDigits[byte >> 4], kDigits[byte & 15]});
    if (escaped) at += 2;
  }
  return out;
}

Result<std::string> normal_path(std::string_view path) {
  if (!path.starts_with('/')) return error(Code::Invalid, "the path does not begin with a slash");
  MESH_TRY_STATUS(check_escapes(path));
  const std::string decoded = normalize_escapes(path);
  std::vector<std::string_view> segments;
  bool folder = false;  // it ends with a slash
  for (std::size_t at = 1; at <= decoded.size();) {
    const std::size_t slash = std::min(decoded.find('/', at), decoded.size());
    const std::string_view segment = std::string_view(decoded).substr(at, slash - at);
    at = slash + 1;
    folder = segment.empty() || segment == "." || segment == "..";
    if (segment == ".." && !segments.empty()) segments.pop_back();
    if (folder) continue;
    const std::string_view name = segment.substr(0, segment.find(';'));
    if (name.empty() || name == "." || name == "..") return error(Code::Invalid, "a dot segment with a parameter in the path");
    segments.push_back(segment);
  }
  std::string out;
  out.reserve(decoded.size());
  for (const std::string_view segment : segments) (out += '/').append(segment);
  if (folder || out.empty()) out += '/';
  return out;
}

std::optional<std::string> with_plain_slashes(std::string_view path) {
  std::string plain;
  for (std::size_t at = 0; at < path.size(); ++at) {
    const bool slash = same_text(path.substr(at, 3), "%2f");
    plain += slash ? '/' : path[at];
    if (slash) at += 2;
  }
  const auto normal = normal_path(plain);
  return normal.ok() && same_text(*normal, plain) ? std::optional(*normal) : std::nullopt;
}

std::string without_parameters(std::string_view path) {
  std::string out;
  bool kept = true;
  for (const char c : path) {
    if (c == '/' || c == ';') kept = c == '/';
    if (kept) out += c;
  }
  return out;
}

std::string as_programs_read(std::string_view header) {
  std::string out(header);
  std::transform(out.begin(), out.end(), out.begin(), as_read);
  return out;
}

bool same_to_programs(std::string_view a, std::string_view b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](char x, char y) { return as_read(x) == as_read(y); });
}

Status check_http_match(const HttpMatch& match) {
  const auto given = [](auto... tests) { return (0 + ... + (tests ? 1 : 0)); };
  if (given(!match.path_exact.empty(), !match.path_prefix.empty(), !match.path_regex.empty()) > 1)
    return error(Code::Invalid, "PathExact, PathPrefix and PathRegex are mutually exclusive");
  for (const std::string& path : {match.path_exact, match.path_prefix}) {
    if (path.empty()) continue;
    MESH_TRY(normal, normal_path(path).context("the path '{}'", path));
    if (normal != path) return error(Code::Invalid, "the path '{}' is not normalized; write it as '{}'", path, normal);
  }
  if (match.header.size() + match.query_param.size() > kHttpTestsMax)
    return error(Code::Invalid, "more than {} header and query parameter matchers", kHttpTestsMax);
  for (const std::string& method : match.methods)
    if (std::any_of(method.begin(), method.end(), [](char c) { return is_letter(c) && !is_upper(c); })) return error(Code::Invalid, "the method '{}' must be uppercase", method);
  for (const HeaderMatch& header : match.header) {
    if (!header.name.empty() && !is_header_name(header.name)) return error(Code::Invalid, "'{}' is not a valid header name; use Host for :authority", header.name);
    const int tests = given(header.present, !header.exact.empty(), !header.prefix.empty(), !header.suffix.empty(), !header.contains.empty(), !header.regex.empty());
    if (header.name.empty() || tests != 1) return error(Code::Invalid, "Header '{}' needs a Name and one of Present, Exact, Prefix, Suffix, Contains and Regex", header.name);
  }
  for (const QueryMatch& parameter : match.query_param)
    if (parameter.name.empty() || given(parameter.present, !parameter.exact.empty(), !parameter.regex.empty()) != 1)
      return error(Code::Invalid, "QueryParam '{}' needs a Name and one of Present, Exact and Regex", parameter.name);
  const auto matcher = HttpMatcher::compile(match);
  return matcher.ok() ? Status() : Status(matcher.error());
}

std::string describe(const HttpMatch& match) {
  std::vector<std::string> tests;
  for (const HeaderMatch& header : match.header) tests.push_back(header.name);
  for (const QueryMatch& parameter : match.query_param) tests.push_back('?' + parameter.name);
  const std::string path = !match.path_exact.empty() ? match.path_exact : !match.path_regex.empty() ? '~' + match.path_regex : match.path_prefix + '*';
  return fmt::format("{}{}{}{}{}", fmt::join(match.methods, ", "), match.methods.empty() ? "" : " ", path, tests.empty() ? "" : " with ", fmt::join(tests, ", "));
}

Result<HttpMatcher> HttpMatcher::compile(const HttpMatch& match) {
  HttpMatcher out;
  out.match_ = match;
  MESH_TRY(path, optional_regex(match.path_regex).context("PathRegex"));
  out.path_ = std::move(path);
  for (const HeaderMatch& header : match.header) {
    MESH_TRY(regex, optional_regex(header.regex).context("Header {}", header.name));
    out.headers_.push_back({header, std::move(regex)});
  }
  for (const QueryMatch& parameter : match.query_param) {
    MESH_TRY(regex, optional_regex(parameter.regex).context("QueryParam {}", parameter.name));
    out.parameters_.push_back({parameter, std::move(regex)});
  }
  return out;
}

bool HttpMatcher::matches(const Header& header, const HttpFacts& request, IntentionAction action) {
  if (request.announced_by != nullptr && request.announced_by->may_add(header.match.name)) return true;
  if (header.regex && !header.regex->is_valid()) return action == IntentionAction::Deny;
  std::size_t all = 0, matching = 0;
  const auto test = [&](std::string_view value) {
    const auto fits = [&](std::string_view text) { return value_matches(header.match, header.regex, text); };
    ++all;
    matching += fits(value) || (same_name(header.match.name, "host") && fits(fold_name(host_name(value)))) ? 1 : 0;
  };
  for (const auto& [name, value] : request.headers)
    if (same_name(name, header.match.name)) test(value);
  if (!request.upgrade.empty() && same_name(header.match.name, "upgrade")) test(request.upgrade);
  const bool allows = action != IntentionAction::Deny;
  const bool holds = matching != 0 && (matching == all || allows == header.match.invert);
  return holds != header.match.invert;
}

// The first of that name, as programs read it that expect one.
bool HttpMatcher::matches(const Parameter& parameter, std::string_view query) {
  for (std::size_t at = 0; at < query.size();) {
    const std::string_view pair = query.substr(at, query.find('&', at) - at);
    at += pair.size() + 1;
    const std::size_t equals = std::min(pair.find('='), pair.size());
    if (decode_form(pair.substr(0, equals)) != parameter.match.name) continue;
    const std::string value = decode_form(pair.substr(std::min(equals + 1, pair.size())));
    return parameter.match.present || (parameter.regex ? parameter.regex->matches(value) : value == parameter.match.exact);
  }
  return false;
}

bool HttpMatcher::is_compiled() const {
  const auto ready = [](const auto& test) { return !test.regex || test.regex->is_compiled(); };
  return (!path_ || path_->is_compiled()) && std::ranges::all_of(headers_, ready) && std::ranges::all_of(parameters_, ready);
}

bool HttpMatcher::selects(const HttpFacts& request) const {
  const auto has_parameters = [](std::string_view text) { return text.find(';') != text.npos; };
  if (!has_parameters(request.path) || has_parameters(match_.path_exact) || has_parameters(match_.path_prefix) || has_parameters(match_.path_regex)) return matches(request, IntentionAction::Allow);
  const std::string path = without_parameters(request.path);
  HttpFacts plain = request;
  plain.path = path;
  return matches(plain, IntentionAction::Allow);
}

bool HttpMatcher::matches(const HttpFacts& request, IntentionAction action) const {
  const HttpMatch& want = match_;
  if (!want.path_exact.empty() && !equal(request.path, want.path_exact, want.case_insensitive)) return false;
  if (!want.path_prefix.empty() && !equal(request.path.substr(0, want.path_prefix.size()), want.path_prefix, want.case_insensitive)) return false;
  if (path_ && !path_->matches(request.path)) return action == IntentionAction::Deny && !path_->is_valid();
  if (!want.methods.empty() && std::find(want.methods.begin(), want.methods.end(), request.method) == want.methods.end()) return false;
  return std::all_of(headers_.begin(), headers_.end(), [&](const Header& header) { return matches(header, request, action); }) &&
         std::all_of(parameters_.begin(), parameters_.end(), [&](const Parameter& parameter) { return matches(parameter, request.query); });
}

}  // namespace mesh::model
