#include "agent/capture/registered_feed.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "agent/capture/address_claims.h"
#include "agent/proxy/balancing/instance_route.h"
#include "model/routing/route_chain.h"

namespace mesh::agent {

namespace {

// These two search once per changed element and move each run between them once.
template <class T>
void erase_sorted(std::vector<T>& all, const std::vector<T>& removed) {
  auto read = all.begin();
  auto write = read;
  for (const T& element : removed) {
    const auto found = std::lower_bound(read, all.end(), element);
    CHECK(found != all.end() && !(element < *found));
    write = write == read ? found : std::move(read, found, write);
    read = found + 1;
  }
  all.erase(write, read);
}

template <class T>
void insert_sorted(std::vector<T>& all, const std::vector<T>& added) {
  auto read = all.insert(all.end(), added.begin(), added.end());
  auto write = all.end();
  for (auto element = added.rbegin(); element != added.rend(); ++element) {
    const auto found = std::upper_bound(all.begin(), read, *element);
    write = std::move_backward(found, read, write);
    *--write = *element;
    read = found;
  }
}

}  // namespace

bool RegisteredFeed::update(const model::Catalog& catalog) {
  if (catalog.is_partial() != previous_.is_partial()) {
    previous_ = {};
    claims_.clear();
    targets_.clear();
    stale_ = true;
  }
  update_names(catalog);
  update_settings(catalog);
  update_claims(catalog);
  stale_ = imported_.update(catalog) || stale_;
  previous_ = catalog;
  if (!std::exchange(stale_, false)) return false;
  proxy::RegisteredAddresses settled = settle();
  if (settled == *addresses_) return false;
  addresses_ = std::make_shared<const proxy::RegisteredAddresses>(std::move(settled));
  return true;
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
  return std::tie(address, foreign, target->first) < std::tie(other.address, other.foreign, other.target->first);
}

void RegisteredFeed::update_names(const model::Catalog& catalog) {
  for (const std::string& service : catalog.keys_changed_since(previous_, model::kTableNames)) {
    for (auto it = targets_.lower_bound({service, {}}); it != targets_.end() && it->first.first == service; ++it) {
      it->second.resolve(catalog, service);
      stale_ = true;
    }
  }
}

void RegisteredFeed::update_settings(const model::Catalog& catalog) {
  const auto is_same = [&](model::TableId table) { return catalog.table_hash(table) == previous_.table_hash(table); };
  if (is_same(model::kTableConfig) && is_same(model::kTableExtendedConfig)) return;
  for (auto& [key, target] : targets_) {
    const bool direct = model::is_dialed_directly(catalog, key.first);
    stale_ = std::exchange(target.direct, direct) != direct || stale_;
  }
}

void RegisteredFeed::update_claims(const model::Catalog& catalog) {
  std::vector<Claim> removed;
  std::vector<Claim> added;
  for (const std::string& node : nodes_with_changed_rows(catalog, previous_)) {
    const model::NodeAddresses before = model::addresses_on(previous_, node);
    const model::NodeAddresses after = model::addresses_on(catalog, node);
    if (before == after) continue;
    append_claims(catalog, before, removed);
    append_claims(catalog, after, added);
  }
  if (removed.empty() && added.empty()) return;
  stale_ = true;
  std::sort(removed.begin(), removed.end());
  std::sort(added.begin(), added.end());
  erase_sorted(claims_, removed);
  insert_sorted(claims_, added);
  for (const Claim& claim : added) ++claim.target->second.claims;
  for (const Claim& claim : removed)
    if (--claim.target->second.claims == 0) targets_.erase(claim.target);
}

void RegisteredFeed::append_claims(const model::Catalog& catalog, const model::NodeAddresses& node, std::vector<Claim>& out) {
  for (const model::InstanceAddress& port : node.ports) {
    const auto ip = net::IpAddress::parse(port.address.empty() ? node.address : port.address);
    if (!ip.ok() || !is_capturable(*ip)) continue;
    const auto [target, is_new] = targets_.try_emplace({port.service, port.port_name});
    if (is_new) target->second.resolve(catalog, port.service);
    out.push_back({{*ip, port.port}, !port.address.empty(), target});
  }
}

proxy::RegisteredAddresses RegisteredFeed::settle() const {
  proxy::RegisteredAddresses settled;
  settled.reserve(std::min(claims_.size(), kRegisteredMax));
  for (const Claim& claim : claims_) {
    if (settled.size() == kRegisteredMax) break;
    const auto& [key, target] = *claim.target;
    if (target.name == nullptr || (!settled.empty() && settled.back().address == claim.address)) continue;
    if (target.direct)
      settled.push_back({claim.address, proxy::direct_capture_address(target.mesh, claim.address)});
    else if (const std::uint16_t port = mesh_port_of(*target.name, key.second, claim.address.port); port != 0)
      settled.push_back({claim.address, {target.mesh, port}});
  }
  imported_.add_to(settled);
  return settled;
}

}  // namespace mesh::agent
