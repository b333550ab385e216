// RegisteredFeed: which addresses transparent capture leads into the mesh, from the catalog. A core: no I/O, no clock. Belongs
// to the agent loop. Services whose instances did not change cost one comparison.
//
// An instance's address is the declared one, else its node's. Left out: loopback, host names, services without a mesh address,
// ports without a mesh port, and what is beyond kRegisteredMax. If two services claim one address, that on the node whose
// address it is has it, else the first by name: whoever registers somebody else's address does not get their callers.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "agent/capture/registered.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

class RegisteredFeed {
 public:
  // Whether addresses() changed.
  bool update(const model::Catalog& catalog);
  [[nodiscard]] const std::vector<RegisteredAddress>& addresses() const { return *addresses_; }  // in order
  [[nodiscard]] const std::shared_ptr<const proxy::RegisteredAddresses>& shared() const { return addresses_; }

 private:
  struct Claim {
    RegisteredAddress pair;
    bool of_node = false;  // the address is that of the instance's own node
  };
  struct Service {
    std::uint64_t index = 0;
    std::uint64_t names_index = 0;
    std::vector<Claim> claims;
  };
  static std::vector<Claim> claims_of(const model::Catalog& catalog, const model::Name& name);
  [[nodiscard]] proxy::RegisteredAddresses settle(const model::Catalog& catalog);

  std::optional<std::uint64_t> index_;  // of the last node, instance or mesh name change
  std::unordered_map<std::string, Service> services_;
  std::shared_ptr<const proxy::RegisteredAddresses> addresses_ = std::make_shared<const proxy::RegisteredAddresses>();
};

}  // namespace mesh::agent
