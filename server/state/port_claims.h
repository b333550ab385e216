// PortClaims: the mesh ports that instances declare, ordered so that a service's ports can be listed without
// visiting its instances. Derived from the rows. Copies are versions, with the costs and thread rules of
// PersistentSet.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/persistent_set.h"
#include "model/catalog/catalog.h"

namespace mesh::server {

// In order of precedence. A claim of kind Tls has port 0, and only marks its instance.
enum class PortClaimKind : std::uint8_t { Tls, Declared, HttpAlias };

struct PortClaimOrder {
  model::FoldedView service;
  std::uint16_t mesh_port = 0;
  PortClaimKind kind = PortClaimKind::Tls;
  std::string_view node_id{};
  model::FoldedView id{};
  std::size_t position = 0;  // in the instance's ports

  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
  friend std::weak_ordering operator<=>(const PortClaimOrder&, const PortClaimOrder&) = default;
};

class PortClaims {
 public:
  using InstancePtr = std::shared_ptr<const model::ServiceInstance>;

  // Either row may be null.
  void replace(const InstancePtr& before, const InstancePtr& after);

  // Like Catalog::instances_of(), the queries omit instances whose node has no row in `catalog`.

  // Equal to mesh_ports_of(catalog.instances_of(service)), for one lookup per port of the result.
  [[nodiscard]] std::vector<model::NamePort> ports_of(const model::Catalog& catalog,
                                                      std::string_view service) const;
  // Whether an instance is Connect-native or dialed directly.
  [[nodiscard]] bool takes_tls(const model::Catalog& catalog, std::string_view service) const;

 private:
  struct Claim : PersistentItem {
    Claim(InstancePtr instance, const PortClaimOrder& order)
        : mesh_port(order.mesh_port), kind(order.kind), position(order.position), row(std::move(instance)) {}
    [[nodiscard]] PortClaimOrder key() const {
      return {{row->name}, mesh_port, kind, row->node_id, {row->id}, position};
    }

    std::uint16_t mesh_port;
    PortClaimKind kind;
    std::size_t position;
    InstancePtr row;
  };

  [[nodiscard]] const Claim* first_claim(const model::Catalog& catalog, const PortClaimOrder& from) const;

  PersistentSet<Claim, &Claim::key> claims_;
};

}  // namespace mesh::server
