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
#include "model/catalog/discovery_sites.h"
#include "model/catalog/silence_grace.h"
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
  bool has_leader = false;  // see model::grace_at()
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
  [[nodiscard]] std::optional<std::string> instance_address(std::string_view peer, std::string_view service,
                                                            std::string_view selector) const override;
  void names_of(std::string_view address, std::vector<std::string>& out) const override;
  void use_node(std::string_view name) const override;
  [[nodiscard]] Miss take_miss() const override;
  [[nodiscard]] bool has_peers() const override { return catalog_.peering_rows().size() != 0; }
  [[nodiscard]] bool has_peer(std::string_view alias) const override;
  [[nodiscard]] std::span<const std::string> failover_peers() const override;
  [[nodiscard]] std::optional<Node> peer_node(std::string_view peer, std::string_view name) const override;
  [[nodiscard]] std::optional<std::string_view> peer_mesh_address(std::string_view peer,
                                                                  std::string_view service) const override;

 private:
  using Names = std::unordered_multimap<std::string, std::string>;
  std::optional<Duration> find_instances(const Asked& asked, std::vector<Instance>& out) const;
  [[nodiscard]] std::vector<model::InstanceView> listed_instances(const model::Site& site, const Asked& asked) const;
  void add_queried_instances(const model::PreparedQuery& query, const Asked& asked, model::Grace grace, std::vector<Instance>& out) const;
  void add_instances(const model::Site& site, std::span<const model::InstanceView> views, const Asked& asked,
                     std::string near, std::vector<Instance>& out) const;
  // Substitutes the WAN address if the site's addresses overlap with ours. Returns false if there is none.
  [[nodiscard]] static bool translate_address(const model::Site& site, const model::InstanceView& view, Instance& out);
  [[nodiscard]] const model::Rights& rights_at(const model::Site& site) const;
  // Subscribes to a service that exists, without waiting for it.
  void prefetch(const model::Site& site, const model::Rights& rights, std::string_view service) const;
  [[nodiscard]] Names reverse_names(const model::Catalog& rows) const;
  [[nodiscard]] std::vector<model::InstanceView> addressable_instances(const std::string& service) const;
  // Returns false if the address is not in the block of a service.
  bool add_instance_name(std::uint32_t address, std::vector<std::string>& out) const;
  void add_indexed_names(std::string_view address, std::vector<std::string>& out) const;
  // Both record a miss, after which the rows are incomplete.
  void require(const model::Topic& topic) const;
  [[nodiscard]] const model::Catalog& rows_for(const model::Site& site, model::LookupRequest request) const;

  [[nodiscard]] bool may_read(model::AclResource resource, std::string_view name) const { return viewpoint_.rights.allows(to_read(resource, name)); }
  [[nodiscard]] model::Grace grace_at(const model::Site& site) const { return model::grace_at(catalog_, site, viewpoint_.has_leader); }
  [[nodiscard]] const agent::Nearness& nearness(const std::string& near) const;

  model::Catalog catalog_;
  Viewpoint viewpoint_;
  Sources sources_;
  mutable Miss miss_ = Miss::None;
  mutable const model::Catalog* looked_up_ = nullptr;  // a server's rows for the current query
  mutable const model::Peering* looked_up_peer_ = nullptr;  // the site of those rows
  mutable std::unordered_map<const model::Peering*, model::Rights> peer_rights_;
  mutable std::optional<std::vector<std::string>> failover_peers_;
  mutable std::unordered_set<const void*> used_;      // the names and nodes whose use has been reported
  mutable std::optional<std::pair<std::string, agent::Nearness>> nearness_;  // the last one
  mutable std::optional<Names> reverse_names_;
  mutable std::unordered_map<std::string, std::vector<Instance>> services_;  // by folded ServiceKey
};

}  // namespace mesh::dns
