#include "model/routing/routed_path.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/routing/path_readings.h"

namespace mesh::model {
namespace {

bool takes_one_route(const RouteChain& chain, HttpFacts request) {
  const auto by_path = [](const RouteChain::Rule& rule) { return tests_path(rule.route->match.http); };
  const std::string_view sent = request.sent_path();
  if (is_plain_path(sent) || std::ranges::none_of(chain.rules(), by_path)) return true;
  const RouteChain::Rule* const rule = &chain.rule_for(request);
  return every_reading(sent, [&](std::string_view reading) {
    request.path = reading;
    return &chain.rule_for(request) == rule;
  });
}

// Replaces the prefix and keeps the rest byte for byte, unless that could leave the new prefix.
std::optional<std::string> replace_prefix(const RouteWay& way, std::string_view path) {
  for (const char c : way.prefix) {
    // Routes ignore the parameters within their prefix.
    if (c == '/' && path.starts_with(';')) path.remove_prefix(std::min(path.find('/'), path.size()));
    if (path.empty() || to_lower(path.front()) != to_lower(c)) return std::nullopt;
    path.remove_prefix(1);
  }
  if (way.prefix_rewrite.ends_with('/') && !way.prefix.ends_with('/') && path.starts_with('/'))
    path.remove_prefix(1);
  std::string result = way.prefix_rewrite + std::string(path);
  const auto stays_inside = [](std::string_view reading) {
    return reading.find("/../") == std::string_view::npos && !reading.ends_with("/..");
  };
  if (result.starts_with("//") || result.starts_with("/\\")) return std::nullopt;  // would name a host
  return every_reading(result, stays_inside) ? std::optional(std::move(result)) : std::nullopt;
}

}  // namespace

Result<std::optional<std::string>> routed_path(const RouteChain& chain, const RouteWay& way,
                                               const HttpFacts& request) {
  const std::string_view sent = request.sent_path();
  if (sent == "*") return std::optional<std::string>();
  if (takes_one_route(chain, request)) {
    if (way.prefix_rewrite.empty()) return std::optional<std::string>();
    if (auto rewritten = replace_prefix(way, sent)) return rewritten;
  }
  MESH_TRY(normal, normal_path(sent).context("applications could read this path in different ways"));
  auto rewritten = way.rewritten(normal);
  if (!rewritten.ok()) return Error(Code::NotFound, rewritten.error().message);
  return std::optional(std::move(*rewritten));
}

}  // namespace mesh::model
