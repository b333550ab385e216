#include "server/fsm/instance_addresses.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "model/names.h"
#include "model/service/instance_name.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

constexpr std::size_t kSmallChunksPerService = 4;  // further ones are large
constexpr std::size_t kExtraHoldsPruned = 16;  // by one command, in addition to one per instance that left
constexpr std::size_t kHoldsSampled = 32;      // for one to end early

// The changes of one service's addressable instances.
struct InstanceTurnover {
  std::map<model::InstanceHash, model::AddressedInstance> left;
  std::vector<Bytes> arrived;  // row keys
};

// ModifyIndex stays, because the settings of the instance that was modified last have precedence.
void store_instance_address(Transaction& tx, const Bytes& key, std::uint32_t address) {
  const model::ServiceInstance& present = *tx.catalog().instance_rows().find(key);
  if (present.mesh_address == address) return;
  model::ServiceInstance row = present;
  row.mesh_address = address;
  tx.put(model::kTableInstances, key, encode(row));
}

std::optional<std::uint32_t> free_chunk_number(const model::Catalog& catalog, bool prefer_large) {
  for (const std::uint32_t first : {prefer_large ? model::AddressChunk::kSmallCount : 0U, 0U})
    if (const std::uint64_t number = catalog.lowest_free_chunk(first); number < model::AddressChunk::kCount)
      return static_cast<std::uint32_t>(number);
  return std::nullopt;
}

// False if the chunk has an owner, or the service is at its limit.
bool add_address_chunk(Transaction& tx, const std::string& service, std::uint32_t number) {
  const auto name = tx.catalog().name_rows().share(service);
  if (name->chunks.size() >= kServiceChunksMax || tx.catalog().chunk_owners().contains(number)) return false;
  model::Name grown = *name;
  grown.chunks.push_back(number);
  return tx.upsert(model::kTableNames, service, std::move(grown), name.get());
}

// A present instance needs an address more than one that has left. Ends the oldest of the holds that follow
// `instance` in the order of hashes, which is a random sample.
std::uint32_t end_hold_early(Transaction& tx, const std::string& service, model::InstanceHash instance) {
  const auto& holds = tx.state().address_holds().rows();
  const AddressHold* oldest = nullptr;
  for (const model::InstanceHash from : {instance, model::InstanceHash{0}}) {
    auto next = holds.lower_bound(address_hold_key(service, from));
    for (std::size_t i = 0; i < kHoldsSampled && next != holds.end(); ++i, ++next) {
      const AddressHold& hold = *next->second.value;
      if (hold.service != service) break;
      const bool is_older =
          hold.released_at < (oldest != nullptr ? oldest->released_at : tx.time() - kInstanceQuarantineMin);
      if (is_older && model::AddressChunk::containing(hold.address)) oldest = &hold;
    }
  }
  if (oldest == nullptr) return model::kNoAddressLeft;
  const std::uint32_t address = oldest->address;
  tx.erase(model::kTableAddressHolds, address_hold_key(service, oldest->instance));
  const auto owner = model::service_address_for(address, tx.catalog().chunk_owners());
  const bool is_own = owner == model::mesh_address_value(tx.catalog().name_rows().find(service)->address);
  return is_own && !tx.state().stored_addresses().contains(address) ? address : model::kNoAddressLeft;
}

// Adds a chunk to the service if its chunks are full.
std::uint32_t free_chunk_address(Transaction& tx, const std::string& service, model::InstanceHash instance) {
  while (true) {
    const auto name = tx.catalog().name_rows().share(service);
    for (const std::uint32_t number : name->chunks) {
      const model::AddressChunk chunk(number);
      const std::uint64_t address = tx.state().stored_addresses().lowest_free(chunk.first());
      if (address < chunk.end()) return static_cast<std::uint32_t>(address);
    }
    const auto number = free_chunk_number(tx.catalog(), name->chunks.size() >= kSmallChunksPerService);
    if (!number || !add_address_chunk(tx, service, *number)) return end_hold_early(tx, service, instance);
  }
}

void release_chunk_if_unused(Transaction& tx, std::uint32_t address) {
  const auto chunk = model::AddressChunk::containing(address);
  const auto* owner = chunk ? tx.catalog().chunk_owners().find(chunk->number()) : nullptr;
  if (!chunk || owner == nullptr || tx.state().stored_addresses().has_any_in(*chunk)) return;
  const auto name = *owner;
  model::Name shrunk = *name;
  std::erase(shrunk.chunks, chunk->number());
  tx.upsert(model::kTableNames, name->service, std::move(shrunk), name.get());
}

void prune_address_holds(Transaction& tx, std::size_t count_max) {
  for (std::size_t i = 0; i < count_max; ++i) {
    auto key = tx.state().expiries().oldest_until(model::kTableAddressHolds, tx.time() - kInstanceQuarantine);
    if (!key) return;
    const std::uint32_t address = tx.state().address_holds().find(*key)->address;
    tx.erase(model::kTableAddressHolds, std::move(*key));
    release_chunk_if_unused(tx, address);
  }
}

// Applies the turnover of one service.
class AddressAssigner {
 public:
  AddressAssigner(Transaction& tx, const model::Catalog& before, const model::Name& name)
      : tx_(tx),
        service_(name.service),
        service_address_(model::mesh_address_value(name.address).value_or(0)),
        block_(model::InstanceBlock::of_service(service_address_)),
        assigns_(hosts_below(tx.state(), model::kStoredAddressesLevel).empty()),
        inspects_(before.instance_count(service_) <= kInspectedInstancesMax),
        stores_all_(assigns_ &&
                    (!inspects_ || tx.catalog().instance_count(service_) > kInspectedInstancesMax)) {
    if (!inspects_) return;
    for (const model::InstanceView& view : before.unjoined_instances_of(service_, kInspectedInstancesMax)) {
      if (!model::is_addressable(*view.instance)) continue;
      rows_.push_back(view.instance);
      previous_.push_back(model::addressed(*view.instance));
      claims_.push_back(claim_of(previous_.back()));
    }
    std::ranges::sort(claims_);
  }

  void hold_all(const InstanceTurnover& turnover) {
    for (const auto& [hash, instance] : turnover.left) hold(instance);
  }

  void apply(const InstanceTurnover& turnover) {
    hold_all(turnover);
    const auto has_hold = [this](const Bytes& key) {
      const model::InstanceHash instance = model::addressed(*tx_.catalog().instance_rows().find(key)).hash;
      return tx_.state().address_holds().find(address_hold_key(service_, instance)) != nullptr;
    };
    if (!assigns_ && std::ranges::none_of(turnover.arrived, has_hold)) return;
    used_.reserve(previous_.size() + turnover.arrived.size());
    for (std::size_t i = 0; i < previous_.size(); ++i)
      if (!turnover.left.contains(previous_[i].hash)) retain(*rows_[i], previous_[i]);
    for (const Bytes& key : turnover.arrived) admit(key);
  }

 private:
  // Its address, unless another instance has the same claim.
  [[nodiscard]] std::uint32_t claim_of(const model::AddressedInstance& instance) const {
    if (instance.stored != model::kDerivedAddress) return instance.stored;
    return block_ ? block_->first_choice(instance.hash) : model::kNoAddressLeft;
  }

  [[nodiscard]] bool is_contested(std::uint32_t claim) const {
    return std::ranges::upper_bound(claims_, claim) - std::ranges::lower_bound(claims_, claim) > 1;
  }

  [[nodiscard]] std::uint32_t previous_address(const model::AddressedInstance& instance) const {
    const std::uint32_t claim = claim_of(instance);
    if (!is_contested(claim)) return claim;
    return model::address_of_instance(service_address_, instance, previous_).value_or(model::kNoAddressLeft);
  }

  [[nodiscard]] bool is_used(std::uint32_t address) const {
    return std::ranges::find(used_, address) != used_.end();
  }

  void hold(const model::AddressedInstance& instance) {
    // Without inspecting the others, it is unknown whether a derived address was really this instance's.
    if ((!assigns_ || !inspects_) && instance.stored == model::kDerivedAddress) return;
    const std::uint32_t address = previous_address(instance);
    if (address == model::kNoAddressLeft) return;
    tx_.put(model::kTableAddressHolds, address_hold_key(service_, instance.hash),
            encode(AddressHold{service_, instance.hash, address, tx_.time()}));
  }

  // A derived address other than the first choice would move when a competitor leaves, so it is stored.
  void retain(const model::ServiceInstance& row, const model::AddressedInstance& instance) {
    const std::uint32_t address = previous_address(instance);
    used_.push_back(address);
    if (!assigns_ || (!stores_all_ && address == claim_of(instance) && address != model::kNoAddressLeft))
      return;
    store_instance_address(
        tx_, model::key_on_node(row.node_id, row.id),
        address == model::kNoAddressLeft ? free_chunk_address(tx_, service_, instance.hash) : address);
  }

  // Ends the instance's hold. Empty if it has none, or the address is no longer available to it.
  std::optional<std::uint32_t> reclaim(model::InstanceHash instance) {
    Bytes key = address_hold_key(service_, instance);
    const AddressHold* held = tx_.state().address_holds().find(key);
    if (held == nullptr) return std::nullopt;
    const std::uint32_t address = held->address;
    tx_.erase(model::kTableAddressHolds, std::move(key));
    // A restore can bring back an earlier owner of the address, or take its chunk from the service.
    if (is_used(address) || tx_.state().stored_addresses().contains(address)) return std::nullopt;
    if (model::service_address_for(address, tx_.catalog().chunk_owners()) == service_address_) return address;
    const auto chunk = model::AddressChunk::containing(address);
    return chunk && add_address_chunk(tx_, service_, chunk->number()) ? std::optional(address) : std::nullopt;
  }

  std::uint32_t new_address(model::InstanceHash instance, std::uint32_t first_choice) {
    const bool is_free = inspects_ && block_ && !is_used(first_choice) &&
                         !tx_.state().stored_addresses().contains(first_choice);
    return is_free || !assigns_ ? first_choice : free_chunk_address(tx_, service_, instance);
  }

  void admit(const Bytes& key) {
    const model::AddressedInstance instance = model::addressed(*tx_.catalog().instance_rows().find(key));
    const std::uint32_t first_choice = claim_of(instance);
    const auto reclaimed = reclaim(instance.hash);
    const std::uint32_t address = reclaimed ? *reclaimed : new_address(instance.hash, first_choice);
    used_.push_back(address);
    if (address != first_choice || stores_all_ || (assigns_ && !block_))
      store_instance_address(tx_, key, address);
  }

  Transaction& tx_;
  std::string service_;
  std::uint32_t service_address_;
  std::optional<model::InstanceBlock> block_;
  bool assigns_;     // every agent knows stored addresses
  bool inspects_;    // the next three have the instances before the command; otherwise they are empty
  bool stores_all_;  // later commands will not inspect the instances
  std::vector<const model::ServiceInstance*> rows_;
  std::vector<model::AddressedInstance> previous_;  // in the order of rows_
  std::vector<std::uint32_t> claims_;               // sorted
  std::vector<std::uint32_t> used_;                 // by the instances that have been retained or admitted
};

bool retains_address(const model::ServiceInstance& old, const model::ServiceInstance& now) {
  return old.id == now.id && model::same_name(old.name, now.name) && old.mesh_address == now.mesh_address &&
         old.mesh_address != model::kNoAddressLeft;
}

struct CommandTurnover {
  std::map<std::string, InstanceTurnover> services;  // by folded name
  std::vector<Bytes> outdated;                       // rows whose stored address no longer applies
};

CommandTurnover turnover_since(const Transaction& tx, const model::Catalog& before) {
  CommandTurnover out;
  if (!cluster_supports(tx.state(), model::kStoredAddressesLevel)) return out;
  for (const model::RowChange& change : tx.changes()) {
    if (change.table_id != model::kTableInstances) continue;
    const model::ServiceInstance* old = before.instance_rows().find(change.key);
    const model::ServiceInstance* now = tx.catalog().instance_rows().find(change.key);
    const bool had = old != nullptr && model::is_addressable(*old);
    const bool has = now != nullptr && model::is_addressable(*now);
    if (had && has && retains_address(*old, *now)) continue;
    if (had) {
      const model::AddressedInstance instance = model::addressed(*old);
      out.services[model::fold_name(old->name)].left.emplace(instance.hash, instance);
    }
    if (has) out.services[model::fold_name(now->name)].arrived.push_back(change.key);
    if (now != nullptr) out.outdated.push_back(change.key);
  }
  return out;
}

}  // namespace

void update_instance_addresses(Transaction& tx, const model::Catalog& before) {
  const auto [services, outdated] = turnover_since(tx, before);
  for (const Bytes& key : outdated) store_instance_address(tx, key, model::kDerivedAddress);
  std::size_t left = 0;
  for (const auto& [service, turnover] : services) {
    if (const model::Name* name = tx.catalog().name_rows().find(service))
      AddressAssigner(tx, before, *name).apply(turnover);
    left += turnover.left.size();
  }
  if (!services.empty()) prune_address_holds(tx, left + kExtraHoldsPruned);
}

void hold_replaced_addresses(Transaction& tx, const model::Catalog& before) {
  const CommandTurnover all = turnover_since(tx, before);
  for (const auto& [service, turnover] : all.services)
    if (const model::Name* name = before.name_rows().find(service))
      AddressAssigner(tx, before, *name).hold_all(turnover);
}

}  // namespace mesh::server
