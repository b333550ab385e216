// What DNS answers need to know of the catalog, as an interface over one immutable version of it.
//
// All text in the results is borrowed from that version and lives as long as it. Names are compared without regard to
// case. Nodes and instances that the token of DNS may not read are not there; mesh addresses are, since intentions guard them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"

namespace mesh::dns {

enum class Health : std::uint8_t { Passing, Warning, Critical };

// One instance of a service. Health is the worst of its own checks and its node's.
struct Instance {
  std::string_view node;
  std::string_view node_address;
  std::string_view address;  // the instance's own; empty: the node's. IP text or a host name
  std::uint16_t port = 0;
  std::uint16_t weight = 1;  // for its health
  Health health = Health::Passing;
  std::span<const std::string> tags;
  std::string_view zone{};  // of its node
  Duration distance{};      // nearer ones come first; equal if that is not wanted
  std::string_view peer{};  // empty for a local instance
  std::uint16_t udp_port = 0;
  bool silent = false;  // `health` ignores that its host has just fallen silent; for answers that would otherwise be empty
  std::string_view other_address{};       // of the IP version that its address lacks; may be empty
  std::string_view node_other_address{};  // likewise
};

// Which instances a name stands for: a service's own, those that speak Consul's Connect for it, those of the ingress gateways before it, or
// those of a prepared query.
enum class Listing : std::uint8_t { Service, Connect, Ingress, Query };

struct Asked {
  std::string_view name;
  Listing listing = Listing::Service;
  std::string_view port{};  // only instances with a port of this name, and with that port; empty: the main one
  std::string_view peer{};  // empty for this cluster
};

struct Node {
  std::string_view name;     // as registered, which may differ in case from the question
  std::string_view address;
  const std::map<std::string, std::string>* meta = nullptr;  // never null
  std::string_view other_address{};  // of the IP version that `address` lacks; may be empty
};

// Whether a result is incomplete because a partial catalog lacks rows.
enum class Miss : std::uint8_t { None, Loading, Unavailable };

class Zone {
 public:
  virtual ~Zone() = default;

  // Grows with every change of the catalog; the SOA's serial.
  [[nodiscard]] virtual std::uint32_t serial() const = 0;
  // Appends all instances, healthy or not, in any order; those that a query has selected pass. The TTL, if a query has its own.
  virtual std::optional<Duration> instances(const Asked& asked, std::vector<Instance>& out) const = 0;
  [[nodiscard]] virtual std::optional<Node> node(std::string_view name) const = 0;
  // IP text; it exists as long as the service does, healthy or not.
  [[nodiscard]] virtual std::optional<std::string_view> mesh_address(std::string_view service) const = 0;
  // The mesh address of the instance that `selector` names (model::selects_instance). An empty string if the name
  // exists but has no address, such as a node with several instances.
  [[nodiscard]] virtual std::optional<std::string> instance_address(std::string_view /*peer*/, std::string_view /*service*/,
                                                                    std::string_view /*selector*/) const {
    return std::nullopt;
  }
  // Appends the names that an address stands for, each relative to the domain ("a.node.dc1", "web.service", "web").
  // `address` is in the usual text form (RFC 5952 for IPv6).
  virtual void names_of(std::string_view address, std::vector<std::string>& out) const = 0;

  [[nodiscard]] virtual bool has_peers() const { return false; }
  [[nodiscard]] virtual bool has_peer(std::string_view /*alias*/) const { return false; }
  // The peers to try, in order, for a service name without a datacenter that has no usable local instance.
  [[nodiscard]] virtual std::span<const std::string> failover_peers() const { return {}; }
  [[nodiscard]] virtual std::optional<Node> peer_node(std::string_view /*peer*/, std::string_view /*name*/) const {
    return std::nullopt;
  }
  [[nodiscard]] virtual std::optional<std::string_view> peer_mesh_address(std::string_view /*peer*/,
                                                                          std::string_view /*service*/) const {
    return std::nullopt;
  }

  // Comes before node() if the question is about that node.
  virtual void use_node(std::string_view /*name*/) const {}
  // The worst miss of the calls since the previous take_miss().
  [[nodiscard]] virtual Miss take_miss() const { return Miss::None; }
};

}  // namespace mesh::dns
