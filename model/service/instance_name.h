// The mesh name and address of a single instance. Every agent derives the address from the service's mesh
// address and its instances, unless the servers have stored one. See docs/internals/formats/state.md. Pure;
// any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "model/peering/service_key.h"
#include "model/service/name.h"

namespace mesh::model {

// Identifies an instance among those of its service.
using InstanceHash = std::uint64_t;
inline constexpr InstanceHash kAnyInstance = 0;

[[nodiscard]] InstanceHash instance_hash(std::string_view node_id, std::string_view instance_id);

// "ID.NODE.SERVICE.virtual", followed by ".PEER" for an imported service. The domain is not included.
[[nodiscard]] std::string instance_name(std::string_view instance_id, std::string_view node,
                                        const ServiceKey& service);

// Whether the labels in front of SERVICE.virtual are the instance's ID.NODE, NODE or ID. Characters of the ID
// that cannot appear in a host name are written as hyphens.
[[nodiscard]] bool selects_instance(std::string_view selector, std::string_view instance_id,
                                    std::string_view node);

// Whether the labels are the instance's ID.NODE. Such a match excludes the others, because a node name with
// dots can look like the ID.NODE of an instance on another node.
[[nodiscard]] bool selects_instance_in_full(std::string_view selector, std::string_view instance_id,
                                            std::string_view node);

// The range of mesh addresses that belongs to the instances of one service. An address therefore never leads
// to another service, and an agent with a partial catalog knows which service to load. Addresses are in host
// byte order.
class InstanceBlock {
 public:
  // Empty if the service's address is beyond those that have a block.
  [[nodiscard]] static std::optional<InstanceBlock> of_service(std::uint32_t service_address);
  [[nodiscard]] static std::optional<InstanceBlock> containing(std::uint32_t address);

  [[nodiscard]] std::uint32_t service_address() const { return service_address_; }
  [[nodiscard]] std::uint32_t address_at(std::uint64_t hash) const {
    return first_ + static_cast<std::uint32_t>(hash % size_);
  }
  [[nodiscard]] std::uint32_t first_choice(InstanceHash instance) const { return candidate(instance, 0); }

  // Each instance has a fixed sequence of candidate addresses. It gets the first one that no other instance
  // lists as early, so the order of `instances` does not matter. Empty if there is none.
  [[nodiscard]] std::optional<std::uint32_t> address_of(InstanceHash instance,
                                                        std::span<const InstanceHash> instances) const;
  [[nodiscard]] std::optional<InstanceHash> owner_of(std::uint32_t address,
                                                     std::span<const InstanceHash> instances) const;

 private:
  InstanceBlock() = default;
  [[nodiscard]] std::uint32_t candidate(InstanceHash instance, std::uint64_t rank) const;
  [[nodiscard]] std::optional<InstanceHash> first_claimant(std::uint32_t address,
                                                           std::span<const InstanceHash> instances) const;

  std::uint32_t service_address_ = 0;
  std::uint32_t first_ = 0;
  std::uint32_t size_ = 1;
};

// A range of 127.164.0.0/14 that the servers add to a service whose block has no address for an instance.
class AddressChunk {
 public:
  static constexpr std::uint32_t kSmallCount = 8192;          // these come first, and have 16 addresses
  static constexpr std::uint32_t kCount = kSmallCount + 512;  // the others have 256

  explicit AddressChunk(std::uint32_t number) : number_(number) {}
  [[nodiscard]] static std::optional<AddressChunk> containing(std::uint32_t address);

  [[nodiscard]] std::uint32_t number() const { return number_; }
  [[nodiscard]] std::uint32_t first() const;
  [[nodiscard]] std::uint32_t end() const { return AddressChunk(number_ + 1).first(); }

 private:
  std::uint32_t number_;
};

// The mesh address of the service whose block or chunk contains `address`.
[[nodiscard]] std::optional<std::uint32_t> service_address_for(std::uint32_t address,
                                                               const ChunkOwners& chunks);

inline constexpr std::uint32_t kDerivedAddress = 0;
inline constexpr std::uint32_t kNoAddressLeft = 1;

// Only instances with kDerivedAddress compete for the addresses of the block, and a stored address has
// precedence over a derived one.
struct AddressedInstance {
  InstanceHash hash = kAnyInstance;
  std::uint32_t stored = kDerivedAddress;  // ServiceInstance::mesh_address
};

// Whether the instance should have a mesh address.
[[nodiscard]] bool is_addressable(const ServiceInstance& instance);
[[nodiscard]] AddressedInstance addressed(const ServiceInstance& instance);

// In both, `all` are the addressable instances of one service. Empty if there is no such address or instance.
[[nodiscard]] std::optional<std::uint32_t> address_of_instance(std::uint32_t service_address,
                                                               const AddressedInstance& instance,
                                                               std::span<const AddressedInstance> all);
[[nodiscard]] std::optional<InstanceHash> instance_at_address(std::uint32_t address,
                                                              std::span<const AddressedInstance> all);

}  // namespace mesh::model
