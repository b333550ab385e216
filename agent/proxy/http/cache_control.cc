#include "agent/proxy/http/cache_control.h"

#include <fmt/format.h>

namespace mesh::proxy {
namespace {

constexpr std::string_view kCacheControlHeader = "cache-control";

// Empty for one with an unterminated quote, which would swallow the directives after it.
std::string_view take_cache_directive(std::string_view& list) {
  bool quoted = false;
  std::size_t end = 0;
  for (; end < list.size() && (quoted || list[end] != ','); ++end) {
    if (list[end] == '"') quoted = !quoted;
    if (quoted && list[end] == '\\') ++end;
  }
  const std::string_view directive = net::trim_spaces(list.substr(0, quoted ? 0 : end));
  list.remove_prefix(std::min(end + 1, list.size()));
  return directive;
}

}  // namespace

void replace_cache_control(net::HttpHeaders& headers, std::string_view value) {
  headers.remove_if([](const auto& field) {
    const std::string_view name = field.first;
    const std::string_view end = name.substr(name.size() - std::min(name.size(), kCacheControlHeader.size()));
    return net::equals_ignore_case(end, kCacheControlHeader) ||
           net::equals_ignore_case(name, "surrogate-control") ||
           net::equals_ignore_case(name, "edge-control") || net::equals_ignore_case(name, "x-accel-expires");
  });
  headers.add(kCacheControlHeader, value);
}

void make_private(net::HttpResponse& response) {
  // The header would replace the directives that the browser has stored.
  if (response.status == 304 && !response.headers.get(kCacheControlHeader)) return;
  fmt::memory_buffer kept;
  const auto keep = [&kept](std::string_view directive) {
    if (kept.size() != 0) kept.append(std::string_view(", "));
    kept.append(directive);
  };
  bool restricted = false;
  for (auto [field, list] : response.headers.fields()) {
    while (!list.empty() && net::equals_ignore_case(field, kCacheControlHeader)) {
      const std::string_view directive = take_cache_directive(list);
      const std::string_view name = directive.substr(0, directive.find_first_of("= \t"));
      if (net::equals_ignore_case(directive, "public")) return;
      const bool restricts =
          net::equals_ignore_case(directive, "private") || net::equals_ignore_case(directive, "no-store");
      // With an argument, `private` covers only the headers that it names.
      const bool shares =
          net::equals_ignore_case(name, "s-maxage") || net::equals_ignore_case(name, "private");
      if (restricts || (!shares && !name.empty())) keep(directive);
      restricted = restricted || restricts;
    }
  }
  if (!restricted) keep("private");
  replace_cache_control(response.headers, {kept.data(), kept.size()});
}

}  // namespace mesh::proxy
