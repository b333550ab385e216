// Rejects a request whose service's chain the gateway does not follow (model/acl/chain_guard.h).
#include "agent/proxy/http/filters/filter.h"
#include "model/acl/chain_guard.h"

namespace mesh::proxy {
namespace {

// The client is outside the mesh, so the text names no service.
Verdict reject_withheld_chain(FilterContext& context) {
  if (context.way == nullptr || !context.way->denied) return std::nullopt;
  return EndReport{model::ReasonCode::CallerNotAllowed,
                   "this route may not reach its backend's target; run 'meshctl doctor' on the gateway",
                   {}};
}

std::optional<model::Finding> explain_withheld_chain(const model::RouteWay& way, const std::string&) {
  if (way.withheld.empty()) return std::nullopt;
  return model::Finding{way.denied ? model::FindingLevel::Error : model::FindingLevel::Warning,
                        "routes",
                        {},
                        "blocked by the gateway: " + way.withheld,
                        std::string(model::kWithheldChainFix)};
}

}  // namespace

extern const HttpFilter kWithheldChainFilter{FilterPhase::Route, reject_withheld_chain,
                                             explain_withheld_chain};

}  // namespace mesh::proxy
