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

// Expanded to direct calls, so that a filter that is off costs only its own test.
Verdict run_filters(FilterPhase phase, FilterContext context) {
#define MESH_RUN_FILTER(name) \
  if (name.phase == phase)    \
    if (Verdict verdict = name.on_request_headers(context)) return verdict;
  MESH_HTTP_FILTERS(MESH_RUN_FILTER)
  return std::nullopt;
}

std::vector<model::Finding> explain_filters(const model::RouteWay& way, const std::string& service) {
  std::vector<model::Finding> findings;
  for (const HttpFilter* filter : kHttpFilters)
    if (auto finding = filter->explain != nullptr ? filter->explain(way, service) : std::nullopt)
      findings.push_back(std::move(*finding));
  return findings;
}

Verdict FilterChain::on_response_body(ByteView& data) const {
  Verdict first;
  for (auto at = end(); at != begin();)
    if (Verdict verdict = (*--at)->on_response_body(data); !first) first = std::move(verdict);
  return first;
}

bool in_sample(const std::optional<double>& percentage, Rng& rng) {
  return !percentage || rng.chance_ppm(static_cast<std::uint32_t>(std::llround(*percentage * 10'000)));
}

std::string describe_sample(const std::optional<double>& percentage) {
  return percentage ? fmt::format("{:.4g}% of requests", *percentage) : "all requests";
}

}  // namespace mesh::proxy
