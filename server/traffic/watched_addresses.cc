#include "server/traffic/watched_addresses.h"

#include <algorithm>
#include <set>

#include "base/hash.h"
#include "model/catalog/address_index.h"
#include "model/names.h"
#include "model/policy/authorize.h"
#include "net/address.h"

namespace mesh::server {
namespace {

// The other tags with this prefix carry settings, not addresses of the application.
constexpr std::string_view kInternalTagPrefix = "meshd_";

void add_instance_addresses(const model::InstanceView& view, std::set<std::string>& out) {
  const model::ServiceInstance& instance = *view.instance;
  const auto add = [&out](std::string_view host, std::uint16_t port) {
    const auto ip = net::IpAddress::parse(host);
    if (ip.ok() && port != 0 && !ip->is_loopback() && !ip->is_any())
      out.insert(net::Address{*ip, port}.to_string());
  };
  const auto add_ports = [&](std::string_view host) {
    for (const model::ServicePort& port : instance.ports) add(host, port.port);
  };
  const std::string& address = model::reachable_address(*view.node, instance);
  add_ports(address);
  if (address == view.node->address)
    for (const auto& [tag, host] : view.node->tagged_addresses) add_ports(host);
  for (const auto& [tag, tagged] : instance.tagged_addresses) {
    if (tag.starts_with(kInternalTagPrefix) && !model::is_secondary_tag(tag)) continue;
    if (tagged.port == 0) add_ports(tagged.address);
    add(tagged.address, tagged.port);
  }
}

std::map<std::string, model::ProtectionStage> protection_stages(const model::Catalog& catalog) {
  std::map<std::string, model::ProtectionStage> stages;
  for (const model::Intention* rule : catalog.intentions())
    if (rule->protection && rule->protection->stage != model::ProtectionStage::Open &&
        rule->source == model::kAnyService)
      stages.emplace(model::fold_name(rule->destination), rule->protection->stage);
  return stages;
}

}  // namespace

void WatchedAddressList::update(const model::Catalog& catalog) {
  if (catalog_ && catalog_->index() == catalog.index()) return;
  std::set<std::string> stale;
  if (catalog_) {
    stale = catalog.services_changed_since(*catalog_);
  } else {
    for (const model::ServiceSummary& service : catalog.services())
      stale.insert(model::fold_name(service.name));
  }
  bool changed = false;
  if (!catalog_ || catalog_->intentions_index() != catalog.intentions_index()) {
    auto stages = protection_stages(catalog);
    changed = stages != stages_;
    for (const auto* some : {&stages, &stages_})
      for (const auto& [service, stage] : *some)
        if (stages.contains(service) != stages_.contains(service)) stale.insert(service);
    stages_ = std::move(stages);
  }
  for (const std::string& service : stale) changed = update_service(catalog, service) || changed;
  catalog_ = catalog;
  if (changed) flatten();
}

// Returns whether the service's addresses have changed.
bool WatchedAddressList::update_service(const model::Catalog& catalog, const std::string& service) {
  if (model::is_peer_key(service)) return false;
  const auto counts = [](const model::InstanceView& view) {
    return view.instance->exposure == model::Exposure::Count;
  };
  std::set<std::string> found;
  if (stages_.contains(service) ||
      std::ranges::any_of(catalog.unjoined_instances_of(service, catalog.instance_count(service)), counts)) {
    for (const model::InstanceView& view : catalog.instances_of(service))
      if (found.size() < kWatchedAddressesSentMax) add_instance_addresses(view, found);
  }
  if (found.empty()) return services_.erase(service) != 0;
  std::vector<std::string>& known = services_[service];
  if (std::ranges::equal(known, found)) return false;
  known.assign(found.begin(), found.end());
  return true;
}

void WatchedAddressList::flatten() {
  using model::ProtectionStage;
  addresses_.clear();
  hash_ = 0;
  for (const ProtectionStage turn :
       {ProtectionStage::Observed, ProtectionStage::Open, ProtectionStage::Protected}) {
    for (const auto& [service, addresses] : services_) {
      const auto stage = stages_.find(service);
      if ((stage == stages_.end() ? ProtectionStage::Open : stage->second) != turn) continue;
      for (const std::string& address : addresses) {
        if (addresses_.size() == kWatchedAddressesSentMax) return;
        addresses_.push_back({address, service});
        hash_ = xxh3_64(service, xxh3_64(address, hash_)) | 1U;
      }
    }
  }
}

}  // namespace mesh::server
