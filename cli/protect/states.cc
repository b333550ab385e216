#include "cli/protect/states.h"

#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {

ProtectionStates::ProtectionStates(Invocation& run) {
  if (run.has("dc")) return;
  const auto json = run.get_json("/v1/mesh/protection");
  const auto list = json.ok() ? read_response<model::ProtectionList>(*json) : json.error();
  if (!list.ok()) return;
  services_.emplace();
  for (const model::ServiceProtection& row : list->services) services_->emplace(row.service, row);
}

std::string ProtectionStates::state(const std::string& service) const {
  if (!services_) return "unknown";
  const auto found = services_->find(service);
  if (found == services_->end()) return {};
  return std::string(found->second.is_public ? "public" : enum_text(found->second.state));
}

std::string ProtectionStates::line(const std::string& service) const {
  if (!services_ || !services_->contains(service)) return {};
  const std::string& detail = services_->at(service).detail;
  return printable(
             fmt::format("Protection: {}{}", state(service), detail.empty() ? "" : " (" + detail + ")")) +
         "\n";
}

}  // namespace mesh::cli
