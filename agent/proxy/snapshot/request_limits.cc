#include "agent/proxy/snapshot/request_limits.h"

#include <fmt/format.h>

namespace mesh::proxy {
namespace {

RequestRate rate_of(std::uint32_t per_second, std::uint32_t burst) {
  return {static_cast<double>(per_second), burst == 0 ? per_second : burst};
}

}  // namespace

RequestLimits::RequestLimits(const model::RateLimitLevel& declared) : declared_(declared) {
  for (const model::RouteRateLimit& route : declared.routes) {
    const model::HttpMatch match = match_of(route);
    auto matcher = model::HttpMatcher::compile(match);  // checked when it was written
    if (matcher.ok())
      routes_.emplace_back(
          std::move(*matcher),
          Limit{model::describe(match), rate_of(route.requests_per_second, route.requests_max_burst),
                declared.per_caller});
  }
  if (declared.requests_per_second != 0)
    others_ =
        Limit{{}, rate_of(declared.requests_per_second, declared.requests_max_burst), declared.per_caller};
}

const RequestLimits::Limit* RequestLimits::find(std::string_view path) const {
  for (const auto& [matcher, limit] : routes_)
    if (matcher.selects({{}, path, {}})) return &limit;
  return others_ ? &*others_ : nullptr;
}

std::vector<const RequestLimits::Limit*> RequestLimits::all() const {
  std::vector<const Limit*> out;
  for (const auto& [matcher, limit] : routes_) out.push_back(&limit);
  if (others_) out.push_back(&*others_);
  return out;
}

std::string describe(const RequestLimits::Limit& limit) {
  return fmt::format("{} requests per second{}, burst {}{}{}", limit.rate.per_second,
                     limit.per_caller ? " from each caller" : "", limit.rate.burst,
                     limit.paths.empty() ? "" : ", for path ", limit.paths);
}

}  // namespace mesh::proxy
