#include "model/service/instance_name.h"

#include <algorithm>
#include <array>
#include <vector>

#include "base/hash.h"
#include "model/catalog/catalog.h"
#include "model/names.h"

namespace mesh::model {
namespace {

// Consecutive services whose blocks have the same size. Services get the lowest free address, so most sites
// use only the first tier. Changing this table or a hash below changes addresses that applications store.
struct BlockTier {
  std::uint32_t first_service;
  std::uint32_t services;
  std::uint32_t first_address;
  std::uint32_t block_size;
};

constexpr std::array<BlockTier, 4> kBlockTiers{{
    {0x7f800000, 512, 0x7f900000, 2048},  // 127.144.0.0/12
    {0x7f800200, 4096, 0x7fb00000, 256},  // 127.176.0.0/12
    {0x7f801200, 16384, 0x7f880000, 32},  // 127.136.0.0/13
    {0x7fa00000, 2048, 0x7fa80000, 256},  // 127.168.0.0/13, for imported services
}};

constexpr std::uint64_t kCandidateAddresses = 16;  // per instance

constexpr std::uint32_t kSmallChunksFirst = 0x7fa40000;  // 127.164.0.0/15
constexpr std::uint32_t kLargeChunksFirst = 0x7fa60000;  // 127.166.0.0/15
constexpr std::uint32_t kSmallChunkSize = 16;
constexpr std::uint32_t kLargeChunkSize = 256;

std::vector<InstanceHash> with_derived_addresses(std::span<const AddressedInstance> all) {
  std::vector<InstanceHash> hashes;
  hashes.reserve(all.size());
  for (const AddressedInstance& instance : all)
    if (instance.stored == kDerivedAddress) hashes.push_back(instance.hash);
  return hashes;
}

std::string id_label(std::string_view instance_id) {
  std::string label = fold_name(instance_id);
  const auto is_other = [](char c) { return (c < 'a' || c > 'z') && (c < '0' || c > '9'); };
  std::ranges::replace_if(label, is_other, '-');
  return label;
}

}  // namespace

InstanceHash instance_hash(std::string_view node_id, std::string_view instance_id) {
  return xxh3_64(instance_id, xxh3_64(node_id));
}

std::string instance_name(std::string_view instance_id, std::string_view node, const ServiceKey& service) {
  std::string label = id_label(instance_id);
  std::string name = is_dns_label(label) ? std::move(label) + '.' : std::string();
  name += fold_name(node) + '.' + service.name + ".virtual";
  return service.is_local() ? name : name + '.' + service.peer;
}

bool selects_instance(std::string_view selector, std::string_view instance_id, std::string_view node) {
  if (same_name(selector, node) || selects_instance_in_full(selector, instance_id, node)) return true;
  return selector.find('.') == std::string_view::npos && id_label(selector) == id_label(instance_id);
}

bool selects_instance_in_full(std::string_view selector, std::string_view instance_id,
                              std::string_view node) {
  const std::size_t dot = selector.find('.');
  return dot != std::string_view::npos && same_name(selector.substr(dot + 1), node) &&
         id_label(selector.substr(0, dot)) == id_label(instance_id);
}

std::optional<InstanceBlock> InstanceBlock::of_service(std::uint32_t service_address) {
  for (const BlockTier& tier : kBlockTiers) {
    const std::uint32_t index = service_address - tier.first_service;
    if (index >= tier.services) continue;
    InstanceBlock block;
    block.service_address_ = service_address;
    block.first_ = tier.first_address + (index * tier.block_size);
    block.size_ = tier.block_size;
    return block;
  }
  return std::nullopt;
}

std::optional<InstanceBlock> InstanceBlock::containing(std::uint32_t address) {
  for (const BlockTier& tier : kBlockTiers) {
    const std::uint32_t index = (address - tier.first_address) / tier.block_size;
    if (index < tier.services) return of_service(tier.first_service + index);
  }
  return std::nullopt;
}

std::uint32_t InstanceBlock::candidate(InstanceHash instance, std::uint64_t rank) const {
  return address_at(xxh3_64({}, instance + rank));
}

std::optional<std::uint32_t> InstanceBlock::address_of(InstanceHash instance,
                                                       std::span<const InstanceHash> instances) const {
  for (std::uint64_t rank = 0; rank < kCandidateAddresses; ++rank) {
    const std::uint32_t address = candidate(instance, rank);
    if (first_claimant(address, instances) == instance) return address;
  }
  return std::nullopt;
}

std::optional<InstanceHash> InstanceBlock::owner_of(std::uint32_t address,
                                                    std::span<const InstanceHash> instances) const {
  // An unused candidate must not be accepted: it may be the address of an instance that has just left.
  const auto claimant = first_claimant(address, instances);
  return claimant && address_of(*claimant, instances) == address ? claimant : std::nullopt;
}

std::optional<InstanceHash> InstanceBlock::first_claimant(std::uint32_t address,
                                                          std::span<const InstanceHash> instances) const {
  for (std::uint64_t rank = 0; rank < kCandidateAddresses; ++rank) {
    std::optional<InstanceHash> owner;
    for (const InstanceHash instance : instances) {
      if (candidate(instance, rank) != address) continue;
      if (owner) return std::nullopt;
      owner = instance;
    }
    if (owner) return owner;
  }
  return std::nullopt;
}

std::optional<AddressChunk> AddressChunk::containing(std::uint32_t address) {
  if (address < kSmallChunksFirst || address >= AddressChunk(kCount).first()) return std::nullopt;
  if (address < kLargeChunksFirst) return AddressChunk((address - kSmallChunksFirst) / kSmallChunkSize);
  return AddressChunk(kSmallCount + ((address - kLargeChunksFirst) / kLargeChunkSize));
}

std::uint32_t AddressChunk::first() const {
  return number_ < kSmallCount ? kSmallChunksFirst + (number_ * kSmallChunkSize)
                               : kLargeChunksFirst + ((number_ - kSmallCount) * kLargeChunkSize);
}

std::optional<std::uint32_t> service_address_for(std::uint32_t address, const ChunkOwners& chunks) {
  if (const auto block = InstanceBlock::containing(address)) return block->service_address();
  const auto chunk = AddressChunk::containing(address);
  const auto* owner = chunk ? chunks.find(chunk->number()) : nullptr;
  return owner == nullptr ? std::nullopt : mesh_address_value((*owner)->address);
}

bool is_addressable(const ServiceInstance& instance) {
  return instance.owner == Owner::Agent && !instance.ports.empty();
}

AddressedInstance addressed(const ServiceInstance& instance) {
  return {instance_hash(instance.node_id.text(), instance.id), instance.mesh_address};
}

std::optional<std::uint32_t> address_of_instance(std::uint32_t service_address,
                                                 const AddressedInstance& instance,
                                                 std::span<const AddressedInstance> all) {
  if (instance.stored == kNoAddressLeft) return std::nullopt;
  if (instance.stored != kDerivedAddress) return instance.stored;
  const auto block = InstanceBlock::of_service(service_address);
  const auto address = block ? block->address_of(instance.hash, with_derived_addresses(all)) : std::nullopt;
  if (!address || std::ranges::find(all, *address, &AddressedInstance::stored) != all.end())
    return std::nullopt;
  return address;
}

std::optional<InstanceHash> instance_at_address(std::uint32_t address,
                                                std::span<const AddressedInstance> all) {
  const auto owner = std::ranges::find(all, address, &AddressedInstance::stored);
  if (owner != all.end()) return owner->hash;
  const auto block = InstanceBlock::containing(address);
  return block ? block->owner_of(address, with_derived_addresses(all)) : std::nullopt;
}

}  // namespace mesh::model
