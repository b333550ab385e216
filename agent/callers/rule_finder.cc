#include "agent/callers/rule_finder.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/text/integer.h"
#include "base/text/unit_name.h"
#include "model/service/shared_unit.h"
#include "net/host/own_address.h"

namespace mesh::agent {

namespace {

// path: of the cgroup below the root; empty: none is named. A template ranks between an instance and its slice.
std::uint32_t rank_of(std::string_view path, bool user, bool written, bool is_template = false) {
  const auto depth = path.empty() ? 0 : 1 + std::count(path.begin(), path.end(), '/');
  return static_cast<std::uint32_t>(depth) * 8 + (is_template ? 0U : 4U) + (user ? 2U : 0U) + (written ? 1U : 0U);
}

// Also ranks the rule, by its shallowest instance. Returns whether an instance is running.
bool name_template(const net::CgroupTree& tree, const std::string& unit, proxy::ProcessRule& rule) {
  const auto rank_at = [&rule](std::string_view path) { return rank_of(path, rule.uid.has_value(), true, true); };
  rule.folder = tree.template_folder(unit);
  rule.rank = rank_at(default_cgroup_of(unit));
  for (const net::Cgroup* instance : tree.find_units(unit)) {
    rule.rank = rule.cgroups.empty() ? rank_at(instance->path) : std::min(rule.rank, rank_at(instance->path));
    std::ranges::copy(tree.ids_of(*instance), std::back_inserter(rule.cgroups));
  }
  std::ranges::sort(rule.cgroups);
  return !rule.cgroups.empty();
}

void name_folder(const net::CgroupTree& tree, std::string_view path, proxy::ProcessRule& rule) {
  rule.folder = tree.root() + "/" + std::string(path);
  if (const net::Cgroup* folder = tree.find_path(path); folder != nullptr) rule.cgroups = tree.ids_of(*folder);
}

bool has_rule(const ServiceProcess& service) { return service.rule != model::ProcessMatch{}; }

std::string why_idle(const model::ProcessMatch& match) {
  if (!match.units.empty()) return fmt::format("none of the units {} is running", fmt::join(match.units, ", "));
  if (is_template_unit(match.unit)) return fmt::format("no instance of {} is running", match.unit);
  return match.unit.empty() ? fmt::format("there is no cgroup {}", match.cgroup) : fmt::format("the unit {} is not running", match.unit);
}

bool matches(const proxy::ProcessRule& rule, const net::SocketFacts& socket) {
  if (rule.uid && rule.uid != socket.uid) return false;
  if (rule.folder.empty()) return rule.uid.has_value();
  return socket.cgroup_id && std::ranges::binary_search(rule.cgroups, *socket.cgroup_id);
}

Result<uid_t> uid_of(HostView& host, const std::string& user) {
  if (const auto number = parse_integer<id_t>(user)) return *number;
  return host.uid_of(user);
}

Result<gid_t> gid_of(HostView& host, const std::string& group) {
  if (const auto number = parse_integer<id_t>(group)) return *number;
  return host.gid_of(group);
}

void find_accounts(HostView& host, const ServiceProcess& service, FoundRules& found) {
  const auto keep = [&](auto& known, const std::string& name, const Result<id_t>& id) {
    if (id.ok()) known.emplace(name, *id);
    else found.account_failures.insert(fmt::format("service {}: {}", service.service, id.error().message));
  };
  for (const model::UpstreamSocket& socket : service.sockets) {
    if (!socket.user.empty()) keep(found.accounts.users, socket.user, uid_of(host, socket.user));
    if (!socket.group.empty()) keep(found.accounts.groups, socket.group, gid_of(host, socket.group));
  }
}

// The other service in the set; empty: there is none.
std::string other_than(const std::set<std::string>& services, const std::string& one) {
  for (const std::string& service : services)
    if (service != one) return service;
  return {};
}

}  // namespace

// One look at the host.
struct RuleFinder::Round {
  explicit Round(HostView& view) : host(view) {}

  // Read when first needed: many hosts need none of it.
  const net::CgroupTree& cgroups() {
    if (!tree) tree = host.cgroups();
    return *tree;
  }
  bool has_cgroup(std::uint64_t id) {
    if (cgroup_ids.empty()) cgroup_ids = cgroups().ids();
    return cgroups().find(id) != nullptr || (!cgroup_ids.empty() && id == cgroup_ids.front());  // the root is first
  }
  // Several rules, and several services, can depend on one address.
  const Result<net::SocketFacts>& listener_at(const net::Address& where) {
    const auto known = listeners.find(where);
    if (known != listeners.end()) return known->second;
    return listeners.emplace(where, host.listener_at(where)).first->second;
  }
  void note(const ServiceProcess& service, bool to_fix, std::string text) {
    notes.emplace(service.id, CallerNote{service.service, std::move(text), to_fix});
  }
  // Call this before inferred rules are added.
  void drop_later_rules() {
    std::map<std::pair<std::optional<uid_t>, std::string>, WallTime> first;
    for (std::size_t i = 0; i < rules.size(); ++i) {
      WallTime& earliest = first.try_emplace({rules[i].uid, rules[i].folder}, since[i]).first->second;
      earliest = std::min(earliest, since[i]);
    }
    std::size_t next = 0;
    for (proxy::ProcessRule& rule : std::exchange(rules, {})) {
      std::erase_if(rule.except_uids, [this](uid_t uid) { return !services_of_user.contains(uid); });
      if (since[next++] == first[{rule.uid, rule.folder}]) rules.push_back(std::move(rule));
    }
  }

  HostView& host;
  std::optional<net::CgroupTree> tree;
  std::vector<std::uint64_t> cgroup_ids;
  std::optional<std::vector<net::AssignedAddress>> addresses;
  std::optional<Result<std::vector<net::SocketEntry>>> udp_sockets;
  std::map<net::Address, Result<net::SocketFacts>> listeners;
  std::map<std::string, std::set<std::string>> services_of_unit;
  std::map<uid_t, std::set<std::string>> services_of_user;
  std::vector<proxy::ProcessRule> rules;
  std::vector<WallTime> since;  // of the written rules
  std::vector<std::string> guarded;
  proxy::InstancePorts on_ipv6_loopback;
  std::map<std::string, CallerNote> notes;
  std::map<std::string, proxy::ProcessRule> written;  // by instance ID
};

FoundRules RuleFinder::find(const std::vector<ServiceProcess>& services) {
  Round round(*host_);
  std::set<std::string> ids;
  for (const bool management : {false, true})
    for (const ServiceProcess& service : services) {
      if (service.is_management != management) continue;
      ids.insert(service.id);
      const bool is_part = management && belongs_to_application(round, service, services);
      if (is_part) management_.insert(service.id);
      else management_.erase(service.id);
      if (has_rule(service)) {
        find_written(round, service);
        continue;
      }
      find_ipv6_by_history(round, service);
      if (service.infer && !is_part) look_at_listener(round, service);
    }
  std::erase_if(management_, [&](const std::string& id) { return !ids.contains(id); });
  round.drop_later_rules();
  std::erase_if(loopback_, [&](const auto& known) { return !ids.contains(known.first); });
  std::erase_if(listeners_, [&](const auto& known) { return !ids.contains(known.first); });
  std::map<std::string, std::string> displaced;
  for (const ServiceProcess& service : services)
    if (std::string owner = listening_owner(round, service); !owner.empty()) {
      // An inferred rule could give the owner's processes this service's identity.
      if (listeners_.erase(service.id) != 0) round.note(service, false, fmt::format("{} listens on its port", owner));
      displaced.emplace(service.id, std::move(owner));
    }
  for (const ServiceProcess& service : services)
    if (!has_rule(service) && service.infer && !management_.contains(service.id)) find_default(round, service);
  std::erase_if(units_, [&](const auto& known) { return !round.services_of_unit.contains(known.first); });
  auto origins = find_origins(round, services);
  find_runs(round, services);
  FoundRules found{std::make_shared<const proxy::ProcessRules>(std::move(round.rules), std::move(round.guarded),
                                                               round.tree ? round.tree->ids() : std::vector<std::uint64_t>(),
                                                               std::move(round.on_ipv6_loopback)),
                   std::move(round.notes)};
  found.origins = std::move(origins);
  for (const ServiceProcess& service : services) find_accounts(*host_, service, found);
  for (const ServiceProcess& service : services)
    if (service.addresses) found.addresses[service.id] = addresses_of(round, service, *found.rules);
  find_ranges(round, services, found.addresses);
  addresses_ = found.addresses;
  find_own_ports(round, services, found.addresses);
  for (auto& [id, owner] : displaced) found.addresses[id].displaced_by = std::move(owner);
  return found;
}

// Path of the rule's cgroup below the root.
std::string_view RuleFinder::below_root(Round& round, const proxy::ProcessRule& rule) {
  if (rule.folder.empty()) return {};
  return std::string_view(rule.folder).substr(round.cgroups().root().size() + 1);
}

bool RuleFinder::name_unit(Round& round, const std::string& unit, proxy::ProcessRule& rule) {
  const net::Cgroup* folder = round.cgroups().find_unit(unit);
  if (folder != nullptr) units_.insert_or_assign(unit, folder->path);
  const auto known = units_.emplace(unit, default_cgroup_of(unit)).first;
  name_folder(round.cgroups(), known->second, rule);
  return folder != nullptr;
}

// ---- what the definition says ----

void RuleFinder::find_written(Round& round, const ServiceProcess& service) {
  const model::ProcessMatch& match = service.rule;
  round.guarded.push_back(service.service);
  proxy::ProcessRule rule;
  rule.service = service.service;
  rule.library_mode = service.library_mode;
  rule.except_uids = service.except_uids;
  if (!match.user.empty()) {
    const auto uid = uid_of(round.host, match.user);
    if (!uid.ok()) return round.note(service, true, uid.error().message);
    rule.uid = *uid;
    round.services_of_user[*uid].insert(service.service);
  }
  std::optional<proxy::ProcessRule> any;  // matches the listeners of all its units
  bool is_running = false;
  for (const model::ProcessMatch& one : match.alternatives()) {
    proxy::ProcessRule own = rule;
    is_running = name_place(round, service, one, own) || is_running;
    if (any) std::ranges::copy(own.cgroups, std::back_inserter(any->cgroups));
    else any = own;
    any->rank = std::min(any->rank, own.rank);
    if (management_.contains(service.id)) continue;  // an equal rule would make the application's ambiguous
    round.rules.push_back(std::move(own));
    round.since.push_back(service.since);
  }
  if (!is_running) round.note(service, false, why_idle(match));
  std::ranges::sort(any->cgroups);
  find_ipv6_by_rule(round, service, *any);
  round.written[service.id] = std::move(*any);
}

// Adds the unit or cgroup to the rule, and ranks it. Returns false if that does not exist now.
bool RuleFinder::name_place(Round& round, const ServiceProcess& service, const model::ProcessMatch& match, proxy::ProcessRule& rule) {
  if (is_template_unit(match.unit)) {
    for (const net::Cgroup* instance : round.cgroups().find_units(match.unit)) round.services_of_unit[instance->unit].insert(service.service);
    return name_template(round.cgroups(), match.unit, rule);
  }
  if (!match.unit.empty()) {
    round.services_of_unit[match.unit].insert(service.service);
    name_unit(round, match.unit, rule);
  } else if (!match.cgroup.empty()) {
    name_folder(round.cgroups(), std::string_view(match.cgroup).substr(match.cgroup.starts_with('/') ? 1 : 0), rule);
  }
  rule.rank = rank_of(below_root(round, rule), rule.uid.has_value(), true);
  return rule.folder.empty() || !rule.cgroups.empty();
}

// ---- meshctl run ----

// Call this before find_runs().
std::map<std::string, model::RunOrigin> RuleFinder::find_origins(Round& round, const std::vector<ServiceProcess>& services) {
  std::map<std::string, std::vector<const proxy::ProcessRule*>> rules;
  std::map<std::string, RunOrigins::Service> all;
  for (const proxy::ProcessRule& rule : round.rules) {
    rules[rule.service].push_back(&rule);
    all[rule.service].rules.push_back({.service = {}, .uid = rule.uid, .folder = rule.folder});
  }
  for (const ServiceProcess& service : services) {
    std::optional<net::SocketFacts>& listener = all[service.service].listener;
    for (const net::Address& at : listening_addresses(round, service))
      for (const proxy::ProcessRule* rule : rules[service.service])
        if (!listener && round.listener_at(at).ok() && matches(*rule, *round.listener_at(at))) listener = *round.listener_at(at);
  }
  return origins_.find(all, [&round]() -> const net::CgroupTree& { return round.cgroups(); });
}

void RuleFinder::find_runs(Round& round, const std::vector<ServiceProcess>& services) {
  for (const net::RunScope& scope : round.host.run_scopes()) {
    const auto origin = decode<model::RunOrigin>(scope.mark);
    const auto service = origin.ok() ? std::ranges::find(services, origin->service, &ServiceProcess::service) : services.end();
    if (service == services.end()) continue;
    proxy::ProcessRule rule{.service = service->service, .rank = UINT32_MAX, .library_mode = service->library_mode, .one_off = true};
    name_folder(round.cgroups(), scope.path, rule);
    round.rules.push_back(std::move(rule));
  }
}

// ---- listeners on ::1 ----

// While nothing listens, the last verdict stands, so that a restarted application does not wait for the next look.
void RuleFinder::find_ipv6_by_rule(Round& round, const ServiceProcess& service, const proxy::ProcessRule& rule) {
  for (const std::uint16_t port : service.ipv6_ports) {
    bool& accepted = loopback_[service.id].accepted[port];
    if (round.listener_at({net::IpAddress::loopback(), port}).ok())
      accepted = false;
    else if (const auto socket = round.listener_at({net::ipv6_loopback(), port}); socket.ok())
      accepted = matches(rule, *socket);
    if (accepted) round.on_ipv6_loopback.emplace(service.id, port);
  }
}

void RuleFinder::find_ipv6_by_history(Round& round, const ServiceProcess& service) {
  if (service.ipv6_needs_rule || service.ipv6_ports.empty()) return;
  LoopbackHistory& history = loopback_[service.id];
  std::map<std::uint16_t, Result<net::SocketFacts>> without_ipv4;
  for (const std::uint16_t port : service.ipv6_ports) {
    auto ipv6 = round.listener_at({net::ipv6_loopback(), port});
    if (const auto ipv4 = round.listener_at({net::IpAddress::loopback(), port}); ipv4.ok()) {
      history.ipv4 = listener_of(round, *ipv4);
      history.accepted[port] = false;
      if (ipv6.ok()) history.bystanders[port] = ipv6->inode;
    } else {
      without_ipv4.emplace(port, std::move(ipv6));
    }
  }
  for (const auto& [port, socket] : without_ipv4) {
    bool& accepted = history.accepted[port];
    if (history.ipv4 && socket.ok())
      accepted = socket->inode != history.bystanders[port] && listener_of(round, *socket) == *history.ipv4;
    if (accepted || !history.ipv4) round.on_ipv6_loopback.emplace(service.id, port);
  }
}

// ---- the host's other addresses ----

// As for TCP, a wildcard socket, or one that may be the service's, never opens an address.
std::set<net::Address> RuleFinder::foreign_udp_addresses(Round& round, const ServiceProcess& service) {
  const DeclaredAddresses& declared = *service.addresses;
  const auto rule = round.written.find(service.id);
  if (!declared.is_guarded || declared.udp_ports.empty() || rule == round.written.end()) return {};
  if (!round.udp_sockets) round.udp_sockets.emplace(round.host.udp_sockets());
  if (!round.udp_sockets->ok()) return {};
  std::set<net::Address> foreign;
  std::set<net::Address> own;
  for (const net::SocketEntry& socket : **round.udp_sockets) {
    const net::IpAddress& ip = socket.local.ip;
    if (!socket.listening || !declared.udp_ports.contains(socket.local.port) || ip.is_any() || ip.is_loopback() || ip.is_multicast()) continue;
    const bool is_new = !rule->second.folder.empty() && !round.has_cgroup(socket.facts.cgroup_id.value_or(0));
    const bool may_be_own = is_new || matches(rule->second, socket.facts) || ip == declared.registered || declared.tagged.contains(ip);
    (may_be_own ? own : foreign).insert(socket.local);
  }
  std::erase_if(foreign, [&own](const net::Address& at) { return own.contains(at); });
  return foreign;
}

FoundAddresses RuleFinder::addresses_of(Round& round, const ServiceProcess& service, const proxy::ProcessRules& rules) {
  FoundAddresses found{.foreign_udp = foreign_udp_addresses(round, service)};
  if (service.listens.empty() || (!service.addresses->has_secondary && !service.addresses->is_guarded)) return found;
  const auto rule = round.written.find(service.id);
  for (const std::uint16_t port : service.addresses->ports) {
    if (!round.addresses) round.addresses = round.host.addresses();
    PortListeners listeners{.port = port, .all = round.host.listeners_on(port, *round.addresses), .has_rule = rule != round.written.end()};
    const net::IpAddress dialed = rules.accepts_ipv6_loopback(service.id, port) ? net::ipv6_loopback() : service.listens.front().ip;
    if (const auto& socket = round.listener_at({service.listens.front().ip, port}); socket.ok()) listeners.own = *socket;
    for (const auto& [address, socket] : listeners.all) {
      if (!socket) continue;
      if (!listeners.own && address.ip == dialed) listeners.own = socket;
      // The rule's control groups were read first, so it cannot exclude one that is newer.
      const bool is_new = listeners.has_rule && !rule->second.folder.empty() && !round.has_cgroup(socket->cgroup_id.value_or(0));
      if (listeners.has_rule && !is_new && !matches(rule->second, *socket)) listeners.unmatched.insert(address.ip);
    }
    find_addresses(*service.addresses, listeners, addresses_[service.id], found);
  }
  return found;
}

// A registered port stays closed while nothing listens there, so that a restart of the application does not open it.
void RuleFinder::find_own_ports(Round& round, const std::vector<ServiceProcess>& services, AddressesByInstance& found) {
  auto before = std::exchange(own_ports_, {});
  for (const ServiceProcess& service : services) {
    const auto rule = round.written.find(service.id);
    if (!service.closes_own_ports || rule == round.written.end()) continue;
    for (const net::Address& at : listening_addresses(round, service)) {
      const std::pair key(service.id, at.port);
      const auto& socket = round.listener_at(at);
      // The rule's control groups were read first, so it cannot exclude one that is newer.
      const bool undecided = !socket.ok() || (!rule->second.folder.empty() && !round.has_cgroup(socket->cgroup_id.value_or(0)));
      if (socket.ok() && matches(rule->second, *socket))
        own_ports_.insert_or_assign(key, OwnPort{service.service, at, socket->inode});
      else if (undecided)
        own_ports_.insert(before.extract(key));
    }
  }
  for (const auto& [key, port] : before)
    if (const auto& socket = round.listener_at(port.at); socket.ok() && socket->inode == port.inode) own_ports_.emplace(key, port);
  for (const auto& [key, port] : own_ports_) {
    found[key.first].service = port.service;
    found[key.first].own_ports.insert(key.second);
  }
}

// A listener counts from its second look on, so that one for a single transfer does not change the catalog.
void RuleFinder::find_ranges(Round& round, const std::vector<ServiceProcess>& services, AddressesByInstance& found) {
  const auto before = std::exchange(listener_inodes_, std::nullopt);
  if (std::ranges::all_of(services, [](const ServiceProcess& service) { return service.ranges.empty(); })) return;
  const auto sockets = round.host.listeners();
  if (!sockets.ok()) {
    listener_inodes_ = before;
    for (auto& [id, now] : found) std::tie(now.ranges, now.range_listeners) = std::tie(addresses_[id].ranges, addresses_[id].range_listeners);
    return;
  }
  listener_inodes_.emplace();
  for (const net::SocketEntry& socket : *sockets) listener_inodes_->insert(socket.facts.inode);
  for (const ServiceProcess& service : services) {
    const auto rule = round.written.find(service.id);
    if (service.ranges.empty() || rule == round.written.end()) continue;
    std::set<std::uint16_t> own;
    std::set<std::uint16_t> others;
    for (const net::SocketEntry& socket : *sockets)
      if (!socket.local.ip.is_loopback() && (!before || before->contains(socket.facts.inode)))
        (matches(rule->second, socket.facts) ? own : others).insert(socket.local.port);
    find_port_ranges(service.ranges, own, others, found[service.id]);
  }
}

// For FoundAddresses::displaced_by. Call this before inferred rules are added.
std::string RuleFinder::listening_owner(Round& round, const ServiceProcess& service) {
  if (service.yields_to.empty()) return {};
  std::vector<net::Address> addresses = listening_addresses(round, service);
  addresses.insert(addresses.end(), service.published.begin(), service.published.end());
  for (const net::Address& at : addresses) {
    const auto& socket = round.listener_at(at);
    if (!socket.ok()) continue;
    for (const proxy::RangeOwner& owner : service.yields_to) {
      const auto own = owner.except.empty() ? round.written.end() : round.written.find(service.id);
      const std::uint32_t own_rank = own != round.written.end() && matches(own->second, *socket) ? own->second.rank : 0;
      const auto is_owners = [&](const proxy::ProcessRule& rule) { return rule.service == owner.service && rule.rank >= own_rank && matches(rule, *socket); };
      if (owner.ports.holds(at.port) && std::ranges::any_of(round.rules, is_owners)) return owner.service;
    }
  }
  return {};
}

// ---- the default ----

// While nothing listens on the management port, the last verdict stands.
bool RuleFinder::belongs_to_application(Round& round, const ServiceProcess& management, const std::vector<ServiceProcess>& services) {
  return std::ranges::any_of(services, [&](const ServiceProcess& application) {
    if (application.is_management || !management.service.starts_with(application.service + '-')) return false;
    if (has_rule(management)) return management.rule == application.rule;
    const auto rule = round.written.find(application.id);
    const auto known = listeners_.find(application.id);
    for (const net::Address& at : management.listens)
      if (const auto& socket = round.listener_at(at); socket.ok())
        return rule != round.written.end() ? matches(rule->second, *socket) : known != listeners_.end() && known->second == listener_of(round, *socket);
    return management_.contains(management.id);
  });
}

RuleFinder::Listener RuleFinder::listener_of(Round& round, const net::SocketFacts& socket) {
  Listener seen{socket.uid, {}, {}};
  const net::Cgroup* cgroup = socket.cgroup_id ? round.cgroups().find(*socket.cgroup_id) : nullptr;
  if (cgroup != nullptr) (model::stands_for_itself(cgroup->unit) ? seen.unit : seen.place) = cgroup->unit;
  return seen;
}

std::vector<net::Address> RuleFinder::listening_addresses(const Round& round, const ServiceProcess& service) {
  std::vector<net::Address> addresses = service.listens;
  for (const std::uint16_t port : service.ipv6_ports)
    if (round.on_ipv6_loopback.contains({service.id, port})) addresses.push_back({net::ipv6_loopback(), port});
  return addresses;
}

void RuleFinder::look_at_listener(Round& round, const ServiceProcess& service) {
  for (const net::Address& where : listening_addresses(round, service)) {
    const auto found = round.listener_at(where);
    if (!found.ok()) continue;
    listeners_.insert_or_assign(service.id, listener_of(round, *found));
    break;
  }
  const auto known = listeners_.find(service.id);
  if (known == listeners_.end()) return;
  if (!known->second.unit.empty()) round.services_of_unit[known->second.unit].insert(service.service);
  if (known->second.uid) round.services_of_user[*known->second.uid].insert(service.service);
}

void RuleFinder::find_default(Round& round, const ServiceProcess& service) {
  const auto known = listeners_.find(service.id);
  if (known == listeners_.end())
    return round.note(service, false, service.listens.empty() ? "it has no port on this host" : "nothing has listened on its ports yet");
  const std::string& unit = known->second.unit;
  if (!unit.empty() && round.services_of_unit[unit].size() == 1) return use_unit(round, service, known->second);
  use_user(round, service, known->second);
}

void RuleFinder::use_unit(Round& round, const ServiceProcess& service, const Listener& listener) {
  proxy::ProcessRule rule;
  rule.service = service.service;
  if (listener.uid && *listener.uid != 0) rule.uid = listener.uid;
  if (!name_unit(round, listener.unit, rule)) round.note(service, false, fmt::format("the unit {} is not running", listener.unit));
  rule.rank = rank_of(below_root(round, rule), false, false);  // nobody has written the user: a written rule comes first
  round.rules.push_back(std::move(rule));
}

void RuleFinder::use_user(Round& round, const ServiceProcess& service, const Listener& listener) {
  const auto& [uid, unit, place] = listener;
  if (!uid) return round.note(service, true, "the kernel does not report which user listens on its port");
  if (*uid == 0 && place == "init.scope")
    return round.note(service, true, "systemd listens on its port (socket activation), so the port does not identify its processes");
  if (*uid == 0 && !place.empty())
    return round.note(service, true, fmt::format("root listens on its port in {}, which also runs unrelated processes", place));
  if (*uid == 0 && !unit.empty())
    return round.note(service, true, fmt::format("root listens on its port in {}, a unit shared with {}", unit,
                                                 other_than(round.services_of_unit[unit], service.service)));
  if (*uid == 0) return round.note(service, true, "root listens on its port, and the root user alone cannot identify a service");
  if (const std::string other = other_than(round.services_of_user[*uid], service.service); !other.empty())
    return round.note(service, true, fmt::format("the user {} listens on its port but also runs {}", *uid, other));
  round.rules.push_back({.service = service.service, .uid = *uid, .folder = {}, .cgroups = {}, .rank = rank_of({}, true, false)});
}

}  // namespace mesh::agent
