#include "model/plan/open_rules.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <span>

#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

// A rule of an http-route.
struct WrittenRule {
  const HttpMatch* match;
  std::string_view name;  // "rule 2 of shop"
  std::string_view route;
  bool open;
  bool guarded;  // weighted backends can be both
  bool changed;
  bool validated = false;
  std::set<std::string_view> services{};
};

std::vector<WrittenRule> written_rules(const RouteChain& site,
                                       const std::function<bool(std::string_view)>& is_changed) {
  std::vector<WrittenRule> rules;
  for (const RouteChain::Rule& rule : site.rules()) {
    const std::string_view told = rule.shares.front().way->told;
    if (!told.starts_with("rule ")) continue;  // the gateway's own
    const std::string_view name = told.substr(0, told.find(','));
    const std::string_view route = name.substr(name.rfind(' ') + 1);
    const bool redirects = rule.route->destination.request_redirect != RequestRedirect{};
    rules.push_back({&rule.route->match.http, name, route,
                     !redirects && !std::ranges::all_of(rule.shares, authenticates),
                     std::ranges::any_of(rule.shares, authenticates), is_changed(route)});
    for (const RouteChain::Share& share : rule.shares) {
      if (share.way->acts && share.way->acts->openapi) rules.back().validated = true;
      if (!redirects) rules.back().services.insert(share.way->targets.front().service);
    }
  }
  return rules;
}

// The text with which all matching paths start.
std::string_view literal_start(const HttpMatch& match) {
  if (match.path_regex.empty()) return match.path_exact.empty() ? match.path_prefix : match.path_exact;
  std::string_view regex = match.path_regex;
  if (regex.starts_with('^')) regex.remove_prefix(1);
  int depth = 0;
  for (const char c : regex) {
    if (c == '(') ++depth;
    if (c == ')') --depth;
    if (c == '|' && depth == 0) return {};
  }
  const std::size_t end = regex.find_first_of("\\.+*?()[{$");
  const bool last_is_optional =
      end != regex.npos && (regex[end] == '*' || regex[end] == '?' || regex[end] == '{');
  return regex.substr(0, last_is_optional ? end - 1 : end);
}

bool starts_like(const HttpMatch& match, const HttpMatch& wider) {
  const std::string_view prefix = literal_start(wider);
  const std::string_view start = literal_start(match).substr(0, prefix.size());
  return wider.case_insensitive ? same_name(start, prefix) : start == prefix;
}

bool covers_path(const HttpMatch& wider, const HttpMatch& match) {
  if (!wider.path_exact.empty())
    return match.path_exact.size() == wider.path_exact.size() && starts_like(match, wider);
  if (wider.path_regex.empty()) return wider.path_prefix == "/" || starts_like(match, wider);
  if (match.path_exact.empty()) return match.path_regex == wider.path_regex;
  if (!starts_like(match, wider)) return false;
  const auto regex = Regex::compile(wider.path_regex);
  return regex.ok() && regex->matches(match.path_exact);
}

// Whether `wider` certainly matches every request that `match` does.
bool covers_match(const HttpMatch& wider, const HttpMatch& match) {
  const auto implied = [](const auto& wanted, const auto& given) {
    return std::ranges::all_of(wanted, [&](const auto& one) { return std::ranges::count(given, one) != 0; });
  };
  return implied(wider.methods, match.methods) && implied(wider.header, match.header) &&
         implied(wider.query_param, match.query_param) && covers_path(wider, match);
}

// The requests that both may match. A regular expression is taken to match any path with its literal start.
std::optional<HttpMatch> common_match(const HttpMatch& a, const HttpMatch& b) {
  if (!a.methods.empty() && !b.methods.empty() && a.methods != b.methods) return std::nullopt;
  const bool b_is_wider = covers_path(b, a);
  const bool b_is_narrower = !b_is_wider && covers_path(a, b);
  const bool may_overlap =
      a.path_exact.empty() && b.path_exact.empty() && (starts_like(a, b) || starts_like(b, a));
  if (!b_is_wider && !b_is_narrower && !may_overlap) return std::nullopt;
  HttpMatch common = b_is_narrower ? b : a;
  const HttpMatch& other = b_is_narrower ? a : b;
  if (common.methods.empty()) common.methods = other.methods;
  common.header.insert(common.header.end(), other.header.begin(), other.header.end());
  common.query_param.insert(common.query_param.end(), other.query_param.begin(), other.query_param.end());
  return common;
}

// `before` take precedence over `open`. `fallbacks` would get its requests if it did not exist.
void warn_of_open_rule(std::string_view host, std::span<const WrittenRule> before, const WrittenRule& open,
                       std::span<const WrittenRule> fallbacks, std::set<std::string>& warnings) {
  for (std::size_t i = 0; i < fallbacks.size(); ++i) {
    const WrittenRule& other = fallbacks[i];
    if (!other.guarded || other.route == open.route || !(open.changed || other.changed)) continue;
    const std::optional<HttpMatch> common = common_match(*open.match, *other.match);
    const auto takes_it = [&common](const WrittenRule& rule) { return covers_match(*rule.match, *common); };
    if (!common || std::ranges::any_of(before, takes_it) || std::ranges::any_of(fallbacks.first(i), takes_it))
      continue;
    warnings.insert(fmt::format(
        "{} serves {} on {} without the Login or APIKey of {}, because it is more specific; unless that is "
        "intended, add the same filter to it",
        open.name, describe(*common), host.empty() ? "any host" : host, other.name));
    return;
  }
}

// A prefix is compared as text, so /health also takes /health-records from the first rule that covers it.
void warn_of_open_prefix(const WrittenRule& open, std::span<const WrittenRule> later,
                         std::set<std::string>& warnings) {
  const std::string& prefix = open.match->path_prefix;
  if (prefix.empty() || prefix.ends_with('/')) return;
  const auto next = std::ranges::find_if(later, [&](const WrittenRule& rule) {
    if (!rule.guarded) return rule.match->path_prefix != prefix && covers_match(*rule.match, *open.match);
    return rule.match->path_prefix != prefix && common_match(*open.match, *rule.match).has_value();
  });
  if (next == later.end() || !next->guarded || !(open.changed || next->changed)) return;
  warnings.insert(
      fmt::format("the prefix {0} of {1} also matches paths such as {0}-x, which then bypass the Login or "
                  "APIKey of {2}; match the exact path {0} and the prefix {0}/ instead",
                  prefix, open.name, next->name));
}

// Clients choose the Host header, so a service is only as protected as under its weakest host name.
void warn_of_other_hosts(std::string_view host, std::span<const WrittenRule> own, std::string_view wider_host,
                         std::span<const WrittenRule> wider, std::set<std::string>& warnings) {
  for (std::size_t i = 0; i < own.size(); ++i) {
    for (std::size_t j = 0; j < wider.size(); ++j) {
      const WrittenRule &rule = own[i], &other = wider[j];
      const bool opens = rule.guarded && other.open;
      if (!(rule.changed || other.changed) || (!opens && rule.validated == other.validated)) continue;
      const auto service = std::ranges::find_first_of(rule.services, other.services);
      const auto common =
          service == rule.services.end() ? std::nullopt : common_match(*rule.match, *other.match);
      const auto takes_it = [&common](const WrittenRule& one) { return covers_match(*one.match, *common); };
      if (!common || std::ranges::any_of(own.first(i), takes_it) ||
          std::ranges::any_of(wider.first(j), takes_it))
        continue;
      const auto warn = [&](const WrittenRule& weak, std::string_view at, std::string_view filter,
                            const WrittenRule& strong) {
        warnings.insert(fmt::format(
            "{} serves {} on {} without the {} of {}; unless that is intended, add the same filter to it",
            weak.name, *service, at.empty() ? "any other host" : at, filter, strong.name));
      };
      if (opens) warn(other, wider_host, "Login or APIKey", rule);
      if (rule.validated && !other.validated) warn(other, wider_host, "OpenAPI validation", rule);
      if (other.validated && !rule.validated) warn(rule, host, "OpenAPI validation", other);
    }
  }
}

}  // namespace

bool authenticates(const RouteChain::Share& share) {
  return share.way->acts && (share.way->acts->login || share.way->acts->api_key);
}

void warn_of_open_rules(const RouteChain& port, const std::function<bool(std::string_view)>& is_changed,
                        std::set<std::string>& warnings) {
  const std::vector<RouteChain::Site>& sites = port.sites();  // most specific host first
  std::vector<std::vector<WrittenRule>> rules_by_site;
  rules_by_site.reserve(sites.size());
  for (const RouteChain::Site& site : sites) rules_by_site.push_back(written_rules(*site.chain, is_changed));
  for (std::size_t at = 0; at < sites.size(); ++at) {
    const std::string& host = sites[at].host;
    std::size_t wider = at + 1;
    while (wider < sites.size() &&
           (rules_by_site[wider].empty() || !host_pattern_covers(sites[wider].host, host)))
      ++wider;
    const std::span<const WrittenRule> rules = rules_by_site[at];
    for (std::size_t other = wider; other < sites.size(); ++other)
      if (host_pattern_covers(sites[other].host, host))
        warn_of_other_hosts(host, rules, sites[other].host, rules_by_site[other], warnings);
    for (std::size_t i = 0; i < rules.size(); ++i) {
      if (!rules[i].open) continue;
      warn_of_open_prefix(rules[i], rules.subspan(i + 1), warnings);
      warn_of_open_rule(host, rules.first(i), rules[i], rules.subspan(i + 1), warnings);
      // An exception within a site that has its own protection is judged by that protection alone.
      const auto guards_it = [&](const WrittenRule& rule) {
        return rule.guarded && covers_match(*rule.match, *rules[i].match);
      };
      if (wider < sites.size() && std::ranges::none_of(rules.subspan(i + 1), guards_it))
        warn_of_open_rule(host, rules.first(i), rules[i], rules_by_site[wider], warnings);
    }
  }
}

void warn_of_base_paths(const ConfigEntry& route, const ConfigEntry& api, bool moved,
                        std::set<std::string>& warnings) {
  std::vector<ServiceRoute> uses = route.routes;
  for (const GatewayRule& rule : route.rules)
    for (const GatewayMatch& match : matches_of(rule))
      for (const GatewayBackend& backend : rule.services) uses.push_back(route_of(rule, match, backend));
  std::erase_if(uses, [&api](const ServiceRoute& use) {
    const auto& filter = use.destination.openapi;
    return !filter || !same_name(filter->name, api.name) || !filter->base_path.empty();
  });
  std::vector<std::string_view> missed;
  for (const std::string& base : api.contract->base_paths) {
    const HttpMatch below{.path_prefix = base.ends_with('/') ? base : base + '/'};
    const auto reaches = [&](const HttpMatch& match) {
      return moved ? covers_path(match, below) : common_match(match, below).has_value();
    };
    const auto serves = [&](const ServiceRoute& use) {
      const std::string& rewrite = use.destination.prefix_rewrite;
      return reaches(use.match.http) || (!rewrite.empty() && reaches({.path_prefix = rewrite}));
    };
    if (std::ranges::none_of(uses, serves)) missed.emplace_back(base);
  }
  // A route may publish just one of several base paths.
  if (uses.empty() || missed.empty() || (!moved && missed.size() < api.contract->base_paths.size())) return;
  warnings.insert(fmt::format(
      "{} does not match the base path {} of openapi/{}, so it does not validate requests there, and paths "
      "outside the document get 404; change its matches with 'meshctl config edit {} {}'",
      config_name(route.kind, route.name), fmt::join(missed, ", "), api.name, enum_text(route.kind),
      route.name));
}

}  // namespace mesh::model
