// RegisteredFeed: which addresses transparent capture leads into the mesh, from the catalog. A core: no I/O, no clock. Belongs
// to the agent loop. It reads only the nodes that changed, and writes the list again only if an address did.
//
// An instance's address is the declared one, else its node's. Left out: loopback, host names, services without a mesh address,
// ports without a mesh port, and what is beyond kRegisteredMax. If two services claim one address, that on the node whose
// address it is has it, else the first by name: whoever registers somebody else's address does not get their callers.
//
// An address leads to its service's mesh address, or with DialedDirectly to proxy::direct_capture_address().
// For the addresses of peers, see imported_addresses.h.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "agent/capture/imported_addresses.h"
#include "agent/capture/registered.h"
#include "model/catalog/address_index.h"

namespace mesh::agent {

class RegisteredFeed {
 public:
  // Whether addresses() changed. A partial catalog must hold Topic::addresses().
  bool update(const model::Catalog& catalog);
  [[nodiscard]] const std::vector<RegisteredAddress>& addresses() const { return *addresses_; }  // in order
  [[nodiscard]] const std::shared_ptr<const proxy::RegisteredAddresses>& shared() const { return addresses_; }

 private:
  struct Target {
    std::shared_ptr<const model::Name> name;  // null without a mesh address
    net::IpAddress mesh;
    bool direct = false;  // DialedDirectly
    std::size_t claims = 0;

    void resolve(const model::Catalog& catalog, const std::string& service);
  };
  using Targets = std::map<std::pair<std::string, std::string>, Target>;  // by service and port name
  struct Claim {
    net::Address address;
    bool foreign = false;  // the address is not that of the instance's node
    Targets::iterator target;

    bool operator<(const Claim& other) const;  // by address, then precedence
  };

  void update_names(const model::Catalog& catalog);
  void update_settings(const model::Catalog& catalog);
  void update_claims(const model::Catalog& catalog);
  void append_claims(const model::Catalog& catalog, const model::NodeAddresses& node, std::vector<Claim>& out);
  [[nodiscard]] proxy::RegisteredAddresses settle() const;

  model::Catalog previous_;
  ImportedAddresses imported_;
  Targets targets_;
  std::vector<Claim> claims_;  // sorted; a tree would take more than twice the memory
  bool stale_ = false;         // addresses_ may be out of date
  std::shared_ptr<const proxy::RegisteredAddresses> addresses_ = std::make_shared<const proxy::RegisteredAddresses>();
};

}  // namespace mesh::agent
