#include "agent/capture/registered_feed.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <tuple>
#include <utility>

#include "agent/capture/address_claims.h"
#include "agent/proxy/balancing/instance_route.h"
#include "base/hash.h"
#include "model/routing/route_chain.h"

namespace mesh::agent {

bool RegisteredFeed::update(const model::Catalog& catalog) {
  if (catalog.is_partial() != previous_.is_partial()) {
    previous_ = {};
    for (const auto& [ip, claims] : claims_) stale_.insert(ip);
    claims_.clear();
    targets_.clear();
    ranges_changed_ = !std::exchange(ranges_, {}).empty();
  }
  update_names(catalog);
  update_settings(catalog);
  update_claims(catalog);
  previous_ = catalog;
  proxy::RegisteredTable table = *table_;
  bool changed = false;
  for (const net::IpAddress& ip : std::exchange(stale_, {})) changed = settle(ip, table) || changed;
  if (imported_.update(catalog)) {
    proxy::RegisteredAddresses imported;
    imported_.add_to(imported);
    changed = changed || imported != *table.imported;
    table.imported = std::make_shared<const proxy::RegisteredAddresses>(std::move(imported));
  }
  if (std::exchange(ranges_changed_, false)) {
    table.ranges = std::make_shared<const proxy::RangeTable>(range_table());
    changed = true;
  }
  if (changed) table_ = std::make_shared<const proxy::RegisteredTable>(std::move(table));
  return changed;
}

std::vector<RegisteredAddress> RegisteredFeed::addresses() const {
  proxy::RegisteredAddresses all;
  for (auto it = table_->local.begin(); it != table_->local.end() && all.size() < kRegisteredMax; ++it)
    all.insert(all.end(), it->second.begin(), it->second.end());
  all.resize(std::min(all.size(), kRegisteredMax));
  imported_.add_to(all);
  return all;
}

RangesByHost RegisteredFeed::ranges() const {
  RangesByHost out;
  for (const proxy::RegisteredRange& range : table_->ranges->all) out[range.ip].ports.push_back(range.ports);
  for (const auto& [number, ip] : table_->ranges->hosts)
    out[ip] = {number, model::merged(std::move(out[ip].ports))};
  return out;
}

// A host's number is a hash, so that it stays the same while meshd-steer has an older table.
proxy::RangeTable RegisteredFeed::range_table() const {
  proxy::RegisteredRanges all;
  for (const auto& [node, ranges] : ranges_) all.insert(all.end(), ranges.begin(), ranges.end());
  std::ranges::stable_sort(all, {}, &proxy::RegisteredRange::ip);
  proxy::RangeTable table;
  for (proxy::RegisteredRange& range : all) {
    const bool is_new_host = table.all.empty() || table.all.back().ip != range.ip;
    if (table.all.size() == kRegisteredMax || (is_new_host && table.hosts.size() == kRangeHostsMax)) break;
    if (is_new_host) {
      auto number = static_cast<std::uint16_t>(xxh3_64(range.ip.to_string()));
      while (!table.hosts.emplace(number, range.ip).second) ++number;
    }
    table.all.push_back(std::move(range));
  }
  return table;
}

void RegisteredFeed::update_ranges(const std::string& node_id, const model::NodeAddresses& node) {
  proxy::RegisteredRanges ranges;
  for (const model::InstanceAddress& range : node.ranges) {
    const auto ip = net::IpAddress::parse(range.address);
    if (ip.ok() && is_capturable(*ip) && range.port != 0 && range.port <= range.last_port &&
        model::is_mesh_name(range.service))
      ranges.push_back(
          {*ip, {range.port, range.last_port}, range.service, model::instance_hash(node_id, range.instance)});
  }
  const auto before = ranges_.extract(node_id);
  if (before.empty() ? !ranges.empty() : before.mapped() != ranges) ranges_changed_ = true;
  if (!ranges.empty()) ranges_.emplace(node_id, std::move(ranges));
}

void RegisteredFeed::Target::resolve(const model::Catalog& catalog, const std::string& service) {
  name.reset();
  direct = model::is_dialed_directly(catalog, service);
  const model::Name* row = catalog.mesh_name(service);
  if (row == nullptr) return;
  const auto ip = net::IpAddress::parse(row->address);
  if (!ip.ok()) return;
  name = catalog.name_rows().share(service);
  mesh = *ip;
}

bool RegisteredFeed::Claim::operator<(const Claim& other) const {
  const auto key = [](const Claim& claim) {
    return std::tuple_cat(std::tuple(claim.address, claim.udp_mesh_port != 0),
                          std::tie(claim.secondary, claim.foreign, claim.target->first, claim.balanced,
                                   claim.udp_mesh_port));
  };
  return key(*this) < key(other);
}

void RegisteredFeed::update_names(const model::Catalog& catalog) {
  for (const std::string& service : catalog.keys_changed_since(previous_, model::kTableNames)) {
    for (auto it = targets_.lower_bound({service, {}}); it != targets_.end() && it->first.first == service; ++it) {
      it->second.resolve(catalog, service);
      stale_.insert(it->second.ips.begin(), it->second.ips.end());
    }
  }
}

void RegisteredFeed::update_settings(const model::Catalog& catalog) {
  for (const Bytes& key : catalog.keys_changed_since(previous_, model::kTableConfig)) {
    const bool all = model::config_key_kind(key) == model::ConfigKind::ProxyDefaults;
    if (!all && model::config_key_kind(key) != model::ConfigKind::ServiceDefaults) continue;
    const std::string service = all ? std::string() : model::config_key_name(key);
    for (auto it = targets_.lower_bound({service, {}}); it != targets_.end() && (all || it->first.first == service); ++it) {
      Target& target = it->second;
      const bool direct = model::is_dialed_directly(catalog, it->first.first);
      if (std::exchange(target.direct, direct) != direct) stale_.insert(target.ips.begin(), target.ips.end());
    }
  }
}

void RegisteredFeed::update_claims(const model::Catalog& catalog) {
  for (const std::string& node : nodes_with_changed_rows(catalog, previous_)) {
    std::vector<Claim> before;
    std::vector<Claim> after;
    append_claims(catalog, model::addresses_on(previous_, node), before);
    const model::NodeAddresses addresses = model::addresses_on(catalog, node);
    append_claims(catalog, addresses, after);
    update_ranges(node, addresses);
    std::sort(before.begin(), before.end());
    std::sort(after.begin(), after.end());
    std::vector<Claim> added;
    std::vector<Claim> removed;
    std::set_difference(after.begin(), after.end(), before.begin(), before.end(), std::back_inserter(added));
    std::set_difference(before.begin(), before.end(), after.begin(), after.end(), std::back_inserter(removed));
    // Additions come first, because a target is erased with its last claim.
    for (const Claim& claim : added) add_claim(claim);
    for (const Claim& claim : removed) remove_claim(claim);
  }
}

void RegisteredFeed::add_claim(const Claim& claim) {
  std::vector<Claim>& claims = claims_[claim.address.ip];
  claims.insert(std::upper_bound(claims.begin(), claims.end(), claim), claim);
  claim.target->second.ips.push_back(claim.address.ip);
  stale_.insert(claim.address.ip);
}

void RegisteredFeed::remove_claim(const Claim& claim) {
  std::vector<Claim>& claims = claims_[claim.address.ip];
  const auto found = std::lower_bound(claims.begin(), claims.end(), claim);
  CHECK(found != claims.end() && !(claim < *found));
  claims.erase(found);
  if (claims.empty()) claims_.erase(claim.address.ip);
  std::vector<net::IpAddress>& ips = claim.target->second.ips;
  ips.erase(std::ranges::find(ips, claim.address.ip));
  if (ips.empty()) targets_.erase(claim.target);
  stale_.insert(claim.address.ip);
}

void RegisteredFeed::append_claims(const model::Catalog& catalog, const model::NodeAddresses& node, std::vector<Claim>& out) {
  const auto append = [&](const model::InstanceAddress& port, bool secondary) {
    const auto ip = net::IpAddress::parse(port.address.empty() ? node.address : port.address);
    if (!ip.ok() || !is_capturable(*ip)) return;
    const auto [target, is_new] = targets_.try_emplace({port.service, port.port_name});
    if (is_new) target->second.resolve(catalog, port.service);
    out.push_back({{*ip, port.port}, !port.address.empty(), target, secondary, !port.dialed_directly, port.mesh_port});
  };
  for (const model::InstanceAddress& port : node.ports) append(port, false);
  for (const model::InstanceAddress& port : node.secondary) append(port, true);
  for (const model::InstanceAddress& port : node.udp) append(port, false);
}

// Returns whether the table changed.
bool RegisteredFeed::settle(const net::IpAddress& ip, proxy::RegisteredTable& table) {
  proxy::RegisteredAddresses settled;
  const auto claims = claims_.find(ip);
  for (const Claim& claim : claims == claims_.end() ? std::span<const Claim>() : std::span<const Claim>(claims->second)) {
    const auto& [key, target] = *claim.target;
    const bool udp = claim.udp_mesh_port != 0;
    if (target.name == nullptr || (!settled.empty() && settled.back().address == claim.address && settled.back().udp == udp)) continue;
    // The kernel restores a reply's source from the mesh address, so two UDP addresses must not share one.
    if (target.direct || !claim.balanced || (udp && model::InstanceBlock::of_service(target.mesh.v4_value())))
      settled.push_back({claim.address, proxy::direct_capture_address(target.mesh, claim.address), claim.secondary, udp});
    else if (udp)
      settled.push_back({claim.address, {target.mesh, claim.udp_mesh_port}, false, true});
    else if (const std::uint16_t port = mesh_port_of(*target.name, key.second, claim.address.port); port != 0)
      settled.push_back({claim.address, {target.mesh, port}});
  }
  const proxy::RegisteredAddresses* present = table.local.find(ip);
  if (present == nullptr ? settled.empty() : *present == settled) return false;
  local_count_ += settled.size() - (present == nullptr ? 0 : present->size());
  if (settled.empty()) table.local.erase(ip);
  else table.local.set(ip, std::move(settled));
  return true;
}

}  // namespace mesh::agent
