// RegisteredFeed: which addresses transparent capture leads into the mesh, from the catalog. A core: no I/O, no clock. Belongs
// to the agent loop. It reads only the nodes that changed, and recomputes only the IP addresses that a change affects.
//
// An instance's address is the declared one, else its node's. Left out: loopback, other hosts' names, services without a mesh address,
// ports without a mesh port, and what is beyond kRegisteredMax. If two services claim one address, that on the node whose
// address it is has it, else the first by name: whoever registers somebody else's address does not get their callers.
//
// An address leads to its service's mesh address, or with DialedDirectly to proxy::direct_capture_address(). A secondary
// address always does the latter, and yields to every other claim. A UDP address does the latter too.
// For the addresses of peers, see imported_addresses.h.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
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
  [[nodiscard]] std::vector<RegisteredAddress> addresses() const;  // in order; linear
  [[nodiscard]] RangesByHost ranges() const;
  [[nodiscard]] std::size_t local_count() const { return local_count_; }
  // For the proxy. It also has the addresses beyond kRegisteredMax, which are never redirected.
  [[nodiscard]] const std::shared_ptr<const proxy::RegisteredTable>& shared() const { return table_; }

 private:
  struct Target {
    std::shared_ptr<const model::Name> name;  // null without a mesh address
    net::IpAddress mesh;
    bool direct = false;  // DialedDirectly
    std::vector<net::IpAddress> ips;  // one for each claim

    void resolve(const model::Catalog& catalog, const std::string& service);
  };
  using Targets = std::map<std::pair<std::string, std::string>, Target>;  // by service and port name
  struct Claim {
    net::Address address;
    bool foreign = false;  // the address is not that of the instance's node
    Targets::iterator target;
    bool secondary = false;
    bool balanced = true;  // unless a config entry has DialedDirectly
    std::uint16_t udp_mesh_port = 0;  // 0: TCP

    bool operator<(const Claim& other) const;  // by address, then precedence
  };

  void update_names(const model::Catalog& catalog);
  void update_settings(const model::Catalog& catalog);
  void update_claims(const model::Catalog& catalog);
  void update_ranges(const std::string& node_id, const model::NodeAddresses& node);
  [[nodiscard]] proxy::RangeTable range_table() const;
  void append_claims(const model::Catalog& catalog, const model::NodeAddresses& node, std::vector<Claim>& out);
  void add_claim(const Claim& claim);
  void remove_claim(const Claim& claim);
  [[nodiscard]] bool settle(const net::IpAddress& ip, proxy::RegisteredTable& table);

  model::Catalog previous_;
  ImportedAddresses imported_;
  Targets targets_;
  std::map<net::IpAddress, std::vector<Claim>> claims_;  // each list is sorted
  std::set<net::IpAddress> stale_;                       // during update(): their entries in table_ may be out of date
  std::size_t local_count_ = 0;
  std::map<std::string, proxy::RegisteredRanges> ranges_;  // by node; most have none
  bool ranges_changed_ = false;
  std::shared_ptr<const proxy::RegisteredTable> table_ = std::make_shared<const proxy::RegisteredTable>();
};

}  // namespace mesh::agent
