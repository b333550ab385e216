#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "agent/dns/resolve.h"

#include "base/ascii.h"

namespace mesh::dns {
namespace {

bool has_tag(const Instance& instance, std::string_view tag) {
  return std::any_of(instance.tags.begin(), instance.tags.end(),
                     [&](const std::string& own) { return same_text(own, tag); });
}

void prefer_zone(const Lookup& lookup, std::vector<Instance>& instances) {
  const auto is_far = [&lookup](const Instance& instance) { return instance.zone != lookup.settings.zone; };
  if (!lookup.settings.zone.empty() && !std::all_of(instances.begin(), instances.end(), is_far)) std::erase_if(instances, is_far);
}

// `silent` gets the instances in grace of the first site that has some.
void keep_usable(const Lookup& lookup, std::vector<Instance>& instances, std::vector<Instance>& silent) {
  const std::string& tag = lookup.location.tag;
  std::erase_if(instances, [&](const Instance& instance) {
    if (instance.health == Health::Critical) return true;
    if (lookup.settings.only_passing && instance.health != Health::Passing) return true;
    return !tag.empty() && !has_tag(instance, tag);
  });
  const auto is_silent = [](const Instance& instance) { return instance.silent; };
  if (silent.empty()) std::ranges::copy_if(instances, std::back_inserter(silent), is_silent);
  std::erase_if(instances, is_silent);
}

void fail_over(const Lookup& lookup, std::vector<Instance>& instances, std::vector<Instance>& silent) {
  const Location& location = lookup.location;
  if (location.names_site || location.listing != Listing::Service) return;
  for (const std::string& peer : lookup.zone.failover_peers()) {
    lookup.zone.instances({location.name, location.listing, location.port, peer}, instances);
    keep_usable(lookup, instances, silent);
    if (!instances.empty()) return;
  }
}

// Nearest first, equals in any order.
void order_instances(Lookup& lookup, std::vector<Instance>& instances) {
  lookup.rng.shuffle(std::span(instances));
  const auto nearer = [](const Instance& a, const Instance& b) { return a.distance < b.distance; };
  if (!std::is_sorted(instances.begin(), instances.end(), nearer)) std::stable_sort(instances.begin(), instances.end(), nearer);
}

std::string_view host_of(const Instance& instance) {
  return instance.address.empty() ? instance.node_address : instance.address;
}

// A place that SRV records point to: one name, one or more ports.
struct Target {
  Name name;
  std::string address;  // bytes; empty: the name lies outside and has its own records
  std::string other_address{};  // bytes; only a node's name can have both IP versions
};

std::optional<Target> target_of(const Lookup& lookup, const Instance& instance) {
  Target target{.name = {}, .address = ip_bytes(host_of(instance))};
  if (target.address.empty()) {
    const auto name = Name::from_text(host_of(instance));
    if (!name.ok() || name->label_count() == 0) return std::nullopt;
    target.name = *name;
    return target;
  }
  auto name = instance.address.empty() ? node_name(lookup, instance.node, instance.peer) : std::nullopt;
  if (name) target.other_address = ip_bytes(instance.node_other_address);
  if (!name) name = address_name(lookup, target.address);
  if (!name) return std::nullopt;
  target.name = *name;
  return target;
}

auto srv_key(const Instance& instance) {
  return std::make_tuple(instance.node, host_of(instance), instance.address.empty(), instance.port);
}

bool same_target(const Instance& a, const Instance& b) {
  return host_of(a) == host_of(b) && a.address.empty() == b.address.empty() && (!a.address.empty() || a.node == b.node);
}

// An SRV record that was written, and where its target's name stands (0: too far for a pointer).
struct Written {
  const Instance* instance;
  std::uint16_t target_place;
};

void add_target_addresses(Lookup& lookup, std::span<const Written> written, std::uint32_t ttl_s) {
  for (std::size_t i = 0; i < written.size(); ++i) {
    const auto same = [&](const Written& other) { return same_target(*other.instance, *written[i].instance); };
    constexpr std::size_t kLookBack = 16;  // enough for a few ports on a host; a repeated address does no harm
    const auto recent = written.subspan(i > kLookBack ? i - kLookBack : 0, std::min(i, kLookBack));
    if (std::any_of(recent.begin(), recent.end(), same)) continue;
    const auto target = target_of(lookup, *written[i].instance);
    if (!target || target->address.empty()) continue;
    const Owner owner = written[i].target_place != 0 ? Owner(written[i].target_place) : Owner(target->name);
    if (!lookup.writer.add_address(Section::Additional, owner, ttl_s, target->address)) return;
    if (!target->other_address.empty() && !lookup.writer.add_address(Section::Additional, owner, ttl_s, target->other_address)) return;
  }
}

std::vector<Written> add_srv_records(Lookup& lookup, std::vector<Instance>& instances, std::uint32_t ttl_s) {
  const auto less = [](const Instance& a, const Instance& b) { return srv_key(a) < srv_key(b); };
  const auto same = [](const Instance& a, const Instance& b) { return srv_key(a) == srv_key(b); };
  std::sort(instances.begin(), instances.end(), less);
  instances.erase(std::unique(instances.begin(), instances.end(), same), instances.end());
  order_instances(lookup, instances);
  std::vector<Written> written;
  for (const Instance& instance : instances) {
    const auto target = target_of(lookup, instance);
    if (!target) continue;
    const Srv srv{.priority = 1, .weight = instance.weight, .port = instance.port};
    const auto place = lookup.writer.add_srv(lookup.owner, ttl_s, srv, target->name);
    if (!place) break;
    written.push_back({&instance, *place});
  }
  return written;
}

Found add_node_meta(Lookup& lookup, const std::vector<Instance>& instances, std::uint32_t ttl_s) {
  std::vector<std::string_view> nodes;
  for (const Instance& instance : instances) nodes.push_back(instance.node);
  std::sort(nodes.begin(), nodes.end());
  nodes.erase(std::unique(nodes.begin(), nodes.end()), nodes.end());
  Found found = Found::NoData;
  const std::string_view peer = instances.front().peer;  // a response has the instances of one site
  for (std::string_view name : nodes) {
    const auto node = peer.empty() ? lookup.zone.node(name) : lookup.zone.peer_node(peer, name);
    if (node && add_meta(lookup, *node, ttl_s) == Found::Records) found = Found::Records;
    if (lookup.writer.truncated()) break;
  }
  return found;
}

}  // namespace

Found resolve_service(Lookup& lookup) {
  const Location& location = lookup.location;
  std::vector<Instance> instances;
  const std::optional<Duration> own_ttl = lookup.zone.instances({location.name, location.listing, location.port, location.peer}, instances);
  std::vector<Instance> silent;
  keep_usable(lookup, instances, silent);
  if (instances.empty()) fail_over(lookup, instances, silent);
  if (instances.empty()) instances = std::move(silent);
  if (instances.empty()) return Found::NoName;
  prefer_zone(lookup, instances);
  for (Instance& instance : instances)
    if (instance.udp_port != 0 && (location.udp || instance.port == 0)) instance.port = instance.udp_port;
  const std::uint32_t ttl_s = ttl_seconds(own_ttl ? *own_ttl : lookup.settings.ttl_of(location.name));
  if (lookup.question.type == static_cast<std::uint16_t>(Type::Txt)) return add_node_meta(lookup, instances, ttl_s);
  order_instances(lookup, instances);
  std::vector<std::string_view> hosts;
  hosts.reserve(instances.size());
  for (const Instance& instance : instances) {
    hosts.push_back(host_of(instance));
    if (!instance.other_address.empty()) hosts.push_back(instance.other_address);
  }
  Found found = Found::NoData;
  if (!lookup.wants(Type::Srv) || lookup.wants(Type::A)) found = add_hosts(lookup, hosts, ttl_s);
  if (found == Found::Alias) return found;
  if (lookup.wants(Type::Srv) && !lookup.writer.truncated()) {
    const auto written = add_srv_records(lookup, instances, ttl_s);
    if (!written.empty() || lookup.writer.truncated()) found = Found::Records;
    add_target_addresses(lookup, written, ttl_s);
  }
  return found;
}

}  // namespace mesh::dns
