// The Zone over one version of the replicated catalog. Belongs to the loop that answers DNS: the instances of a service, the index for
// reverse names and distances are made by the first question that needs them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "agent/dns/zone.h"
#include "agent/membership/nearness.h"
#include "agent/state/demand.h"
#include "model/catalog/catalog.h"
#include "model/rpc/remote_read.h"
#include "model/acl/rights.h"

namespace mesh::dns {

class ReverseIndex;

// Who looks at the catalog.
struct Viewpoint {
  model::Rights rights{};
  agent::MembersPtr members = nullptr;  // for distances
  WallTime now{};
  bool near = false;  // instances have their distances from this host, not only where a query says so
};

struct LookupResult {
  const model::Catalog* rows = nullptr;  // valid for the current query; null on a miss
  Miss miss = Miss::Unavailable;
};

// Where the zone gets rows that its catalog lacks or cannot find quickly. Each may be null.
struct Sources {
  std::shared_ptr<agent::CatalogDemand> demand = nullptr;
  std::function<LookupResult(const model::LookupRequest&)> look_up{};
  ReverseIndex* addresses = nullptr;  // of the same catalog version
};

class CatalogZone final : public Zone {
 public:
  explicit CatalogZone(model::Catalog catalog, Viewpoint viewpoint = {}, Sources sources = {})
      : catalog_(std::move(catalog)), viewpoint_(std::move(viewpoint)), sources_(std::move(sources)) {}

  [[nodiscard]] std::uint32_t serial() const override;
  std::optional<Duration> instances(const Asked& asked, std::vector<Instance>& out) const override;
  [[nodiscard]] std::optional<Node> node(std::string_view name) const override;
  [[nodiscard]] std::optional<std::string_view> mesh_address(std::string_view service) const override;
  void names_of(std::string_view address, std::vector<std::string>& out) const override;
  void use_node(std::string_view name) const override;
  [[nodiscard]] Miss take_miss() const override;

 private:
  using Names = std::unordered_multimap<std::string_view, std::string>;
  std::optional<Duration> find_instances(const Asked& asked, std::vector<Instance>& out) const;
  [[nodiscard]] std::vector<model::InstanceView> listed_instances(const Asked& asked) const;
  [[nodiscard]] std::vector<model::InstanceView> queried_instances(const model::PreparedQuery& query) const;
  [[nodiscard]] Names reverse_names(const model::Catalog& rows) const;
  void add_indexed_names(std::string_view address, std::vector<std::string>& out) const;
  // Both record a miss, after which the rows are incomplete.
  void require(const model::Topic& topic) const;
  [[nodiscard]] const model::Catalog& rows_for(const model::LookupRequest& request) const;

  [[nodiscard]] bool may_read(model::AclResource resource, std::string_view name) const { return viewpoint_.rights.allows(to_read(resource, name)); }
  [[nodiscard]] const agent::Nearness& nearness(const std::string& near) const;

  model::Catalog catalog_;
  Viewpoint viewpoint_;
  Sources sources_;
  mutable Miss miss_ = Miss::None;
  mutable const model::Catalog* looked_up_ = nullptr;  // a server's rows for the current query
  mutable std::unordered_set<const void*> used_;      // the names and nodes whose use has been reported
  mutable std::optional<std::pair<std::string, agent::Nearness>> nearness_;  // the last one
  mutable std::optional<Names> reverse_names_;
  mutable std::unordered_map<std::string, std::vector<Instance>> services_;  // by folded name
};

}  // namespace mesh::dns
