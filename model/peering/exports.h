// What a peer may see and reach, and which sites a sameness group stands for. Pure; any thread.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "model/names.h"

namespace mesh::model {

class Catalog;
struct ConfigEntry;
struct Peering;

inline constexpr std::size_t kExportedFilterBytesMax = 512;

// Depends on the peering's row and on the configuration entries.
class ExportPolicy {
 public:
  ExportPolicy() = default;  // exports nothing

  // Exports nothing unless the peering is_trusted().
  [[nodiscard]] static ExportPolicy of(const Catalog& catalog, const Peering& peering);

  // An imported service is never exported. A wildcard does not include the service "consul".
  [[nodiscard]] bool exports(std::string_view service) const;
  [[nodiscard]] bool is_sibling() const { return sibling_; }
  [[nodiscard]] bool exports_all_nodes() const { return sibling_; }
  [[nodiscard]] bool exports_all_services() const { return sibling_ || wildcard_; }
  [[nodiscard]] const std::set<std::string, NameLess>& listed_services() const { return services_; }

  friend bool operator==(const ExportPolicy&, const ExportPolicy&) = default;

 private:
  std::set<std::string, NameLess> services_;  // folded
  bool wildcard_ = false;
  bool sibling_ = false;
};

// Whether peers learn of a subset with this filter.
[[nodiscard]] bool is_exportable_filter(std::string_view filter);

// Whether a data tunnel may end at this node: it hosts an exported service, or a terminating gateway for
// one. The catalog must hold the node's instances.
[[nodiscard]] bool may_reach_node(const Catalog& catalog, const ExportPolicy& policy,
                                  std::string_view node_id);

// The group's peer names in failover order; an empty name is this cluster. None if there is no such group.
[[nodiscard]] std::vector<std::string> sameness_members(const Catalog& catalog, std::string_view name);

// The sameness group with DefaultForFailover, or null. While there is one, every service has a RouteChain.
[[nodiscard]] const ConfigEntry* default_failover_group(const Catalog& catalog);

}  // namespace mesh::model
