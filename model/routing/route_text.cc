#include "model/routing/route_text.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace mesh::model {

namespace {

std::string own_answer(const RouteDestination& to) {
  const RequestRedirect& redirect = to.request_redirect;
  if (redirect == RequestRedirect{}) return fmt::format("gets a direct {} response from the route", to.direct_response.status);
  const auto or_same = [](const std::string& given) { return given.empty() ? std::string_view("unchanged") : std::string_view(given); };
  return fmt::format("is redirected by the route: scheme {}, host {}, path {}", or_same(redirect.scheme), or_same(redirect.host),
                     redirect.path.empty() && !redirect.prefix_rewrite.empty() ? fmt::format("from {}", redirect.prefix_rewrite) : std::string(or_same(redirect.path)));
}

}  // namespace

std::span<const RouteChain::Rule> listed_rules(const RouteChain& chain) {
  const std::span<const RouteChain::Rule> all = chain.rules(), earlier = all.first(all.size() - 1);
  const auto matches_all = [](const RouteChain::Rule& rule) {
    const RouteMatch& match = rule.route->match;
    HttpMatch http = match.http;
    http.case_insensitive = false;
    if (http.path_prefix == "/") http.path_prefix.clear();
    return match.hosts.empty() && match.sources.empty() && http == HttpMatch{};
  };
  return answers_itself(all.back().route->destination) && std::ranges::any_of(earlier, matches_all) ? earlier : all;
}

std::string describe_match(const RouteChain::Rule& rule) {
  const RouteMatch& match = rule.route->match;
  std::string out = rule.matcher ? describe(match.http) : "/*";
  if (!match.hosts.empty()) out += fmt::format(" at {}", fmt::join(match.hosts, ", "));
  if (!match.sources.empty()) out += fmt::format(" from {}", fmt::join(match.sources, ", "));
  return out;
}

std::string describe_ways(const RouteChain::Rule& rule) {
  if (answers_itself(rule.route->destination)) return own_answer(rule.route->destination);
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < rule.shares.size(); ++i)
    parts.push_back(fmt::format("{}to {}", rule.shares.size() > 1 ? fmt::format("{:.4g} % ", rule.percent(i)) : "", describe(rule.shares[i].way->targets)));
  const RouteWay& way = *rule.shares.front().way;
  if (!way.prefix_rewrite.empty()) parts.push_back(fmt::format("{} becomes {}", way.prefix, way.prefix_rewrite));
  std::vector<std::pair<std::string, std::string>> headers;
  change(headers, way.request_headers);
  if (const std::string_view host = host_of(headers); !host.empty()) parts.push_back(fmt::format("its host becomes {}", host));
  if (way.priority != Priority::Normal) parts.push_back(fmt::format("with {} priority", enum_text(way.priority)));
  return fmt::format("{}", fmt::join(parts, "; "));
}

std::vector<std::string> describe_filters(const RouteChain::Rule& rule) {
  std::vector<std::string> out;
  const auto add = [&out](std::string text) {
    if (std::ranges::count(out, text) == 0) out.push_back(std::move(text));
  };
  for (const RouteChain::Share& share : rule.shares) {
    if (!share.way->withheld.empty()) add("blocked by the gateway: " + share.way->withheld);
    const RouteDestination* to = share.way->acts.get();
    if (to == nullptr) continue;
    if (to->cors) add(describe(*to->cors));
    if (to->max_request_bytes != 0) add(fmt::format("request bodies up to {} bytes", to->max_request_bytes));
    if (to->compression) add(describe(*to->compression));
    if (to->login) add("login with " + to->login->provider);
    if (to->api_key) add("API key of " + to->api_key->provider);
    if (to->openapi) add("contract " + to->openapi->name + (to->openapi->mode == ContractMode::Audit ? " (audit only)" : ""));
  }
  return out;
}

std::string describe(const std::vector<RouteTarget>& targets) {
  std::vector<std::string> names;
  for (const RouteTarget& target : targets) names.push_back(target.text());
  return fmt::format("{}", fmt::join(names, ", failing over to "));
}

}  // namespace mesh::model
