#include "federation/link_schedule.h"

#include <algorithm>

#include "model/catalog/catalog.h"

namespace mesh::federation {
namespace {

constexpr Duration kLinkStableAfter = seconds(5);

// Retries stay frequent for about as long as a host takes to reboot.
Duration link_retry_delay(unsigned failures) {
  constexpr unsigned kFrequentRetries = 120;
  if (failures > kFrequentRetries) return kLinkRetryMax;
  return milliseconds(25 << std::min(failures, 5U));
}

}  // namespace

std::vector<std::string> link_addresses(const model::Catalog& catalog, const model::Peering& peering,
                                        std::string_view node_id) {
  if (!peering.is_trusted()) return {};
  const model::MeshGateway* own = catalog.mesh_gateway(node_id);
  const bool standby = own != nullptr && !own->dedicated;
  if (standby && std::ranges::any_of(catalog.linked_gateways(peering.name), &model::MeshGateway::dedicated))
    return {};
  std::vector<std::string> addresses = peering.settings.remote_addresses;
  addresses.insert(addresses.end(), peering.remote->gateways.begin(), peering.remote->gateways.end());
  addresses.resize(std::min(addresses.size(), kLinkAddressesMax));
  return addresses;
}

std::size_t lanes_for(std::size_t tunnels) {
  constexpr std::size_t kFewLanes = 12;
  if (tunnels < 2) return 0;
  return tunnels < kFewLanes / 2 ? kFewLanes : kLinkLanesMax;
}

void LinkSchedule::set_addresses(const std::vector<std::string>& addresses) {
  addresses_ = addresses;
  set_lanes(lanes_, gateways_);
}

void LinkSchedule::set_lanes(std::size_t wanted, std::size_t gateways) {
  gateways_ = gateways;
  lanes_ = wanted;
  const std::size_t lanes = wanted / std::max({addresses_.size(), gateways, std::size_t{1}});
  std::erase_if(slots_, [&](const auto& entry) {
    return std::ranges::count(addresses_, entry.first.address) == 0 ||
           (entry.first.lane != 0 && entry.first.lane >= lanes);
  });
  for (const std::string& address : addresses_) {
    for (const bool reverse : {false, true}) {
      for (const bool data : {false, true}) slots_.emplace(LinkSlot{address, data, reverse}, State{});
      for (std::size_t lane = 1; lane < lanes; ++lane)
        slots_.emplace(LinkSlot{address, true, reverse, lane}, State{});
    }
  }
}

bool LinkSchedule::may_dial(const LinkSlot& slot) const {
  const LinkSlot first{.address = slot.address};
  return slot == first || slots_.at(first).up_since != kNever;
}

std::vector<LinkSlot> LinkSchedule::take_due(MonoTime now) {
  std::vector<LinkSlot> due;
  for (auto& [slot, state] : slots_) {
    if (state.due > now || !may_dial(slot)) continue;
    state.due = kNever;
    due.push_back(slot);
  }
  return due;
}

MonoTime LinkSchedule::next_due() const {
  MonoTime next = kNever;
  for (const auto& [slot, state] : slots_)
    if (state.due < next && may_dial(slot)) next = state.due;
  return next;
}

void LinkSchedule::on_up(const LinkSlot& slot, MonoTime now) {
  if (wants(slot)) slots_.at(slot).up_since = now;
}

void LinkSchedule::on_down(const LinkSlot& slot, MonoTime now) {
  if (!wants(slot)) return;
  State& state = slots_.at(slot);
  if (state.up_since <= now - kLinkStableAfter) state.failures = 0;
  state.up_since = kNever;
  const Duration delay = slot.lane == 0 ? link_retry_delay(state.failures++) : kLinkRetryMax;
  state.due = now + rng_.between(delay / 2, delay);
}

}  // namespace mesh::federation
