#include "agent/proxy/http/filters/filter.h"

#include <cmath>

namespace mesh::proxy {

// Every filter, in the order in which those of a phase run.
#define MESH_HTTP_FILTERS(F) \
  F(kHeaderChangesFilter)    \
  F(kMessageSizeFilter)      \
  F(kHeaderSizeFilter)       \
  F(kDirectResponseFilter)   \
  F(kFaultFilter)            \
  F(kMirrorFilter)           \
  F(kNormalizationFilter)

#define MESH_DECLARE_FILTER(name) extern const HttpFilter name;
#define MESH_FILTER_ADDRESS(name) &name,
MESH_HTTP_FILTERS(MESH_DECLARE_FILTER)
constexpr const HttpFilter* kHttpFilters[] = {MESH_HTTP_FILTERS(MESH_FILTER_ADDRESS)};

Verdict run_filters(FilterPhase phase, FilterContext context) {
  for (const HttpFilter* filter : kHttpFilters)
    if (filter->phase == phase)
      if (Verdict verdict = filter->on_request_headers(context)) return verdict;
  return std::nullopt;
}

std::vector<model::Finding> explain_filters(const model::RouteWay& way, const std::string& service) {
  std::vector<model::Finding> findings;
  for (const HttpFilter* filter : kHttpFilters)
    if (auto finding = filter->explain != nullptr ? filter->explain(way, service) : std::nullopt)
      findings.push_back(std::move(*finding));
  return findings;
}

bool in_sample(const std::optional<double>& percentage, Rng& rng) {
  return !percentage || rng.chance_ppm(static_cast<std::uint32_t>(std::llround(*percentage * 10'000)));
}

std::string describe_sample(const std::optional<double>& percentage) {
  return percentage ? fmt::format("{:.4g}% of requests", *percentage) : "all requests";
}

}  // namespace mesh::proxy
