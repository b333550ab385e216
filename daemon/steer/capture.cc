#include "daemon/steer/capture.h"

#include <fcntl.h>
#include <poll.h>
#include <pwd.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "agent/capture/refusing.h"
#include "base/clock.h"
#include "base/os/fd.h"
#include "base/os/file.h"
#include "base/text/integer.h"
#include "daemon/steer/bpf/egress_guard.h"
#include "daemon/steer/nft/nft_capture.h"
#include "daemon/steer/nft/nft_egress.h"
#include "daemon/steer/nft/nftables.h"
#include "daemon/steer/bpf/sk_lookup.h"
#include "daemon/steer/run_rules.h"
#include "net/host/resolv_conf.h"
#include "net/host/run_scopes.h"

namespace mesh::steer {

namespace {

constexpr Duration kListLockTimeout = seconds(8);

std::string folder_of(const std::string& path) { return std::filesystem::path(path).parent_path().string(); }

// Held until it is closed. The helper may not write in this folder, but lock it.
Result<UniqueFd> lock_folder(const std::string& folder) {
  UniqueFd fd(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!fd) return io_error(folder, errno);
  // Any user can lock a readable folder, and must not stall enforcement that way.
  const MonoTime deadline = mono_now() + kListLockTimeout;
  while (::flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return io_error(fmt::format("locking {}", folder), errno);
    if (mono_now() > deadline) return error(Code::Timeout, "another process holds the lock on {}; find it with lslocks(8)", folder);
    ::poll(nullptr, 0, 1);
  }
  return fd;
}

std::optional<std::uint32_t> user_number(const std::string& name) {
  if (const auto number = parse_integer<std::uint32_t>(name)) return number;
  const passwd* entry = getpwnam(name.c_str());
  return entry == nullptr ? std::nullopt : std::optional<std::uint32_t>(entry->pw_uid);
}

std::vector<const net::Cgroup*> find_groups(const net::CgroupTree& tree, const CaptureTarget& target) {
  if (target.kind == CaptureTarget::Kind::Unit) return tree.find_units(target.name);
  if (const net::Cgroup* group = tree.find_path(target.name)) return {group};
  return {};
}

std::string what_it_waits_for(const net::CgroupTree& tree, const CaptureTarget& target) {
  if (target.kind == CaptureTarget::Kind::User) return user_number(target.name) ? "" : "there is no such user";
  if (!find_groups(tree, target).empty()) return "";
  if (target.is_template()) return "no instance is running";
  if (target.name.find_first_of("*?[") != std::string::npos) return "the only supported pattern is NAME@*.service";
  return target.kind == CaptureTarget::Kind::Unit ? "it does not run" : "there is no such control group";
}

bool is_led(const net::IpAddress& ip, const std::vector<net::IpNetwork>& exceptions) {
  const auto holds = [&](const net::IpNetwork& network) { return network.holds(ip); };
  return std::none_of(exceptions.begin(), exceptions.end(), holds);
}

KnownAddresses known_addresses(const std::vector<agent::RegisteredAddress>& all, const std::vector<net::IpNetwork>& exceptions) {
  KnownAddresses out;
  for (const agent::RegisteredAddress& one : all) {
    DialledAddress key = DialledAddress::of(one.address);
    if (one.secondary) key.port |= DialledAddress::kCaptureOnly;
    if (one.udp) key.port |= DialledAddress::kUdp;
    out.emplace(key, is_led(one.address.ip, exceptions) ? MeshTarget::of(one.mesh) : MeshTarget{});
  }
  return out;
}

std::vector<net::Address> refusing_addresses(const std::string& run_folder) {
  std::vector<net::Address> addresses;
  for (const proxy::PinnedDial& dial : agent::read_refusing(run_folder)) addresses.push_back(dial.address);
  return addresses;
}

// An address that is not captured stays as it is. With `only_in`, so does one that those programs do not refuse now.
void mark_refusing(KnownAddresses& known, const std::vector<net::Address>& refusing, const CapturePrograms* only_in = nullptr) {
  for (const net::Address& address : refusing) {
    for (const std::uint32_t flag : {0U, DialledAddress::kCaptureOnly}) {
      DialledAddress key = DialledAddress::of(address);
      key.port |= flag;
      const auto found = known.find(key);
      if (found != known.end() && found->second.ip != 0 && (only_in == nullptr || only_in->refuses(key))) found->second = MeshTarget::refusing();
    }
  }
}

agent::RangesByHost led_ranges(agent::RangesByHost ranges, const std::vector<net::IpNetwork>& exceptions) {
  std::erase_if(ranges, [&](const auto& host) { return !is_led(host.first, exceptions); });
  return ranges;
}

// Names are asked for wherever a program may go.
void add_dns_servers(KnownAddresses& addresses) {
  const auto text = read_file(net::kResolvConf, net::kResolvConfBytesMax);
  if (!text.ok()) return;
  for (const std::string& server : net::nameservers_of(*text))
    if (const auto ip = net::IpAddress::parse(server); ip.ok()) addresses.emplace(DialledAddress::of({*ip, net::kDnsPort}), MeshTarget{});
}

// Captured connections go to mesh addresses: where nobody steers these, they would reach nobody, or somebody else.
Result<Mode> steering_mode(const CapturePlaces& places) {
  const auto steering = SkLookup(places.bpf_folder).status();
  if (steering.ok() && steering->attached) return Mode::SkLookup;
  if (nft_present()) return Mode::Nftables;
  if (!steering.ok()) return steering.error();
  return error(Code::Precondition,
               "cannot capture: mesh addresses are not steered by BPF or nftables on this host; start "
               "meshd-steer: 'systemctl enable --now meshd-steer'. If it is running, run 'meshctl doctor'");
}

// Spares hosts that steer by BPF a run of nft at each change of the catalog.
Status remove_nftables_capture(const CapturePlaces& places) {
  const auto steering = SkLookup(places.bpf_folder).status();
  return steering.ok() && steering->attached ? Status() : nft_capture_remove();
}

// With MeshDestinationsOnly, a captured target without an egress policy gets the policy `mesh`.
CaptureList with_implied_egress(CaptureList list, bool mesh_destinations_only) {
  for (const CaptureTarget& target : list.targets)
    if (mesh_destinations_only && std::ranges::count(list.egress, target, &EgressPolicy::target) == 0)
      list.egress.push_back({.target = target, .egress = Egress::Mesh});
  return list;
}

}  // namespace

std::vector<std::string> places_of_new_groups(const net::CgroupTree& tree, const std::vector<CaptureTarget>& targets) {
  std::vector<std::string> found{tree.root()};
  const auto add = [&](const net::Cgroup& group) { found.push_back(tree.root() + "/" + group.path); };
  for (const net::Cgroup* group : tree.slices()) add(*group);
  for (const CaptureTarget& target : targets) {
    if (target.kind != CaptureTarget::Kind::Cgroup) continue;
    for (std::size_t slash = target.name.find('/'); slash != std::string::npos; slash = target.name.find('/', slash + 1))
      if (const net::Cgroup* group = tree.find_path(target.name.substr(0, slash))) add(*group);
  }
  return found;
}

std::vector<CaptureTarget> guarded_groups(const std::vector<agent::GuardedProcess>& guards) {
  std::vector<CaptureTarget> targets;
  for (const agent::GuardedProcess& guard : guards) {
    if (!guard.process.unit.empty()) targets.push_back({CaptureTarget::Kind::Unit, guard.process.unit});
    if (!guard.process.cgroup.empty()) targets.push_back({CaptureTarget::Kind::Cgroup, guard.process.cgroup});
  }
  return targets;
}

Status Capture::on(const CaptureTarget& target, const std::vector<net::IpNetwork>& exceptions) {
  const std::string folder = folder_of(places_.list_path);
  MESH_TRY_STATUS(make_dirs(folder, 0755));
  MESH_TRY(lock, lock_folder(folder));
  MESH_TRY(before, read_list());
  CaptureList after = before;
  const bool known = std::find(after.targets.begin(), after.targets.end(), target) != after.targets.end();
  if (known && exceptions.empty()) return error(Code::Conflict, "{} is already captured", target.to_string());
  if (!known) after.targets.push_back(target);
  for (const net::IpNetwork& network : exceptions)
    if (std::find(after.exceptions.begin(), after.exceptions.end(), network) == after.exceptions.end()) after.exceptions.push_back(network);
  if (after.targets.size() > kCapturesMax || after.exceptions.size() > kExceptionsMax)
    return error(Code::Overloaded, "the limit is {} captures and {} exceptions per host; use a parent cgroup or a larger network",
                 kCapturesMax, kExceptionsMax);
  return change_list(before, after);
}

Status Capture::off(const CaptureTarget& target) {
  const auto not_captured = [&] { return error(Code::NotFound, "{} is not captured; see 'meshctl capture status'", target.to_string()); };
  const std::string folder = folder_of(places_.list_path);
  if (::access(folder.c_str(), F_OK) != 0) return not_captured();
  MESH_TRY(lock, lock_folder(folder));
  MESH_TRY(before, read_list());
  CaptureList after = before;
  if (std::erase(after.targets, target) == 0) return not_captured();
  if (after.targets.empty()) after.exceptions.clear();
  return change_list(before, after);
}

Status Capture::set_egress(EgressPolicy policy) {
  const std::string folder = folder_of(places_.list_path);
  MESH_TRY_STATUS(make_dirs(folder, 0755));
  MESH_TRY(lock, lock_folder(folder));
  MESH_TRY(before, read_list());
  CaptureList after = before;
  const auto had = std::find_if(after.egress.begin(), after.egress.end(), [&](const EgressPolicy& one) { return one.target == policy.target; });
  if (policy.egress == Egress::Open && had == after.egress.end())
    return error(Code::NotFound, "{} has no egress policy; see 'meshctl egress status'. To exempt it from a "
                                 "parent cgroup's policy, use 'meshctl egress count'",
                 policy.target.to_string());
  if (had != after.egress.end()) {
    for (const net::IpNetwork& network : had->networks)
      if (std::find(policy.networks.begin(), policy.networks.end(), network) == policy.networks.end()) policy.networks.push_back(network);
    after.egress.erase(had);
  }
  if (after.egress.size() == kEgressPoliciesMax || policy.networks.size() > kEgressNetworksMax)
    return error(Code::Overloaded, "the limit is {} egress policies per host, with {} networks each; use a parent cgroup or a larger network",
                 kEgressPoliciesMax, kEgressNetworksMax);
  if (policy.egress != Egress::Open) after.egress.push_back(std::move(policy));
  return change_list(before, after);
}

Status Capture::change_list(const CaptureList& before, const CaptureList& after) {
  MESH_TRY_STATUS(write_list(after));
  Status applied = apply_list(after);
  if (applied.ok() || after.targets.size() + after.egress.size() < before.targets.size() + before.egress.size()) return applied;
  MESH_TRY_STATUS(write_list(before));
  (void)apply_list(before);
  return error(applied.error().code, "nothing was changed: {}", applied.error().message);
}

Result<CaptureStatus> Capture::status() const {
  CaptureStatus status;
  MESH_TRY(list, read_list());
  const net::CgroupTree tree = net::CgroupTree::read(places_.cgroup_root);
  for (const CaptureTarget& target : list.targets) status.captures.push_back({target, what_it_waits_for(tree, target)});
  status.exceptions = list.exceptions;
  if (const auto mode = steering_mode(places_); mode.ok() && *mode == Mode::Nftables) {
    status.counts = nft_capture_counts();
    return status;
  }
  MESH_TRY(counts, programs_.counts());
  status.counts = counts;
  return status;
}

bool Capture::confines(const CaptureList& list) const {
  return !list.targets.empty() && registered().value_or(agent::Registered{}).mesh_destinations_only;
}

Result<EgressStatus> Capture::egress_status() const {
  EgressStatus status;
  MESH_TRY(list, read_list());
  list = with_implied_egress(list, confines(list));
  MESH_TRY(counts, programs_.counts());
  status.in_force = counts.has_value();
  status.blocked_by_nftables = !status.in_force && nft_has_table(kNftEgressTable);
  const net::CgroupTree tree = net::CgroupTree::read(places_.cgroup_root);
  const EgressGuard guard(places_.bpf_folder);
  const std::vector<std::uint64_t> connections = guard.connections(list.egress);
  const std::vector<Departure> departures = guard.departures(list.egress);
  for (std::size_t n = 0; n < list.egress.size(); ++n) {
    EgressEntry entry{list.egress[n], what_it_waits_for(tree, list.egress[n].target), connections[n]};
    for (const Departure& one : departures)
      if (one.target == entry.policy.target.to_string()) entry.departures.push_back(one);
    status.entries.push_back(std::move(entry));
  }
  return status;
}

Status Capture::apply() {
  const std::string folder = folder_of(places_.list_path);
  if (::access(folder.c_str(), F_OK) != 0 && errno == ENOENT) return apply_list({});
  const auto lock = lock_folder(folder);
  const auto list = lock.ok() ? read_list() : Result<CaptureList>(lock.error());
  if (list.ok()) return apply_list(*list);
  const CaptureList previous = saved_.list().value_or(list_);
  if (previous.empty()) return list.error();
  MESH_TRY_STATUS(apply_list(previous));
  return error(list.error().code, "{}; the last valid list stays in effect", list.error().message);
}

Status Capture::apply_callers() {
  MESH_TRY(lock, lock_folder(folder_of(places_.list_path)));
  MESH_TRY(list, read_list());
  if (list.empty() || list.to_text() != list_.to_text()) return apply_list(list);
  list.egress = egress_;
  resolve_users();
  if (mode_ == Mode::Nftables) MESH_TRY_STATUS(apply_nftables(list, std::nullopt));
  if (!needs_programs(list)) return {};
  return status_of(programs_.put_callers(find_callers(list, net::CgroupTree::read(places_.cgroup_root), Mode::SkLookup)));
}

Status Capture::apply_refusals(bool lift) {
  if (mode_ == Mode::None || (!enforced_.capture && refused_.empty())) return {};
  std::vector<net::Address> wanted = lift ? std::vector<net::Address>() : refusing_addresses(places_.run_folder);
  if (refused_is_current_ && refused_ == wanted) return {};
  refused_is_current_ = false;
  MESH_TRY(lock, lock_folder(folder_of(places_.list_path)));
  MESH_TRY(list, effective_list());
  if (list.targets.empty()) return {};  // another process has just removed the rules
  if (mode_ == Mode::Nftables) {
    MESH_TRY_STATUS(nft_refuse(wanted));
  } else {
    const auto all = registered();
    if (!all || !all->addresses_known) return {};
    KnownAddresses known = known_addresses(all->addresses, list.exceptions);
    mark_refusing(known, wanted);
    MESH_TRY_STATUS(status_of(programs_.put_addresses(known)));
  }
  refused_ = std::move(wanted);
  refused_is_current_ = true;
  return {};
}

Status Capture::apply_list(const CaptureList& list) {
  list_ = list;
  users_.merge(saved_.users());
  resolve_users();
  const CaptureList effective = with_implied_egress(list, confines(list));
  egress_ = effective.egress;
  const Status applied = apply_rules(effective);
  const Status stored = saved_.save(list, users_);
  return applied.ok() ? stored : applied;
}

// A user keeps the last known ID while the directory service is down, as it is early in a boot.
void Capture::resolve_users() {
  const UserIds known = std::exchange(users_, {});
  missing_users_.clear();
  for (const CaptureTarget& target : list_.all_targets()) {
    if (target.kind != CaptureTarget::Kind::User) continue;
    if (const auto id = user_number(target.name)) {
      users_[target.name] = *id;
      continue;
    }
    missing_users_.push_back(target.name);
    if (const auto last = known.find(target.name); last != known.end()) users_.insert(*last);
  }
}

bool Capture::missing_user_appeared() const {
  return std::any_of(missing_users_.begin(), missing_users_.end(), [](const std::string& name) { return user_number(name).has_value(); });
}

bool Capture::lost_rules() const { return egress_blocked_ && !nft_has_table(kNftEgressTable); }

Status Capture::unblock_egress() {
  egress_blocked_ = false;
  return nft_delete_table(kNftEgressTable);
}

Status Capture::apply_rules(const CaptureList& list) {
  watched_groups_.clear();
  enforced_ = {};
  if (!refused_.empty()) refused_is_current_ = false;
  if (list.egress.empty()) MESH_TRY_STATUS(unblock_egress());
  mode_ = Mode::None;
  const Status removed = list.targets.empty() ? remove_nftables_capture(places_) : Status();
  if (list.empty()) {
    MESH_TRY_STATUS(programs_.remove());
    return removed;
  }
  if (places_.cgroup_root.empty()) {
    (void)apply_programs(list, std::nullopt);  // its fallback still blocks users
    enforced_ = {};
    return error(Code::Precondition, "cgroup v2 is required to identify processes; mount it, or specify --cgroup-dir");
  }
  const Result<Mode> mode = list.targets.empty() ? Result<Mode>(Mode::None) : steering_mode(places_);
  if (!mode.ok() && list.egress.empty()) return mode.error();
  if (mode.ok()) mode_ = *mode;
  auto registered = saved_.registered(places_.run_folder);
  if (registered) agent_cgroup_ = registered->agent_cgroup;
  if (registered && !registered->addresses_known) registered.reset();
  // Egress policies hold even if captures fail, and the other way round.
  const Status redirected = mode_ == Mode::Nftables ? apply_nftables(list, registered) : removed;
  enforced_.capture = mode_ == Mode::Nftables && redirected.ok();
  MESH_TRY_STATUS(needs_programs(list) ? apply_programs(list, registered) : programs_.remove());
  return mode.ok() ? redirected : Status(mode.error());
}

Status Capture::apply_nftables(const CaptureList& list, const std::optional<agent::Registered>& registered) {
  std::optional<std::vector<net::Address>> led;
  if (registered) {
    led.emplace();
    for (const agent::RegisteredAddress& one : registered->addresses)
      if (!one.udp && is_led(one.address.ip, list.exceptions)) led->push_back(one.address);
  }
  const net::CgroupTree tree = net::CgroupTree::read(places_.cgroup_root);
  // The rules for ranges are rewritten each time. Here the agent cannot tell whether a policy forbids a direct connection.
  agent::RangesByHost ranges;
  if (list.egress.empty()) ranges = registered ? registered->ranges : this->registered().value_or(agent::Registered{}).ranges;
  return nft_capture(find_callers(list, tree, Mode::Nftables), tree, led, led_ranges(std::move(ranges), list.exceptions));
}

Status Capture::apply_programs(const CaptureList& list, const std::optional<agent::Registered>& registered) {
  CapturePrograms::Rules rules{.egress = list.egress, .all_addresses = registered.has_value()};
  if (registered) rules.addresses = known_addresses(registered->addresses, list.exceptions);
  if (registered && mode_ == Mode::SkLookup) {
    mark_refusing(rules.addresses, refusing_addresses(places_.run_folder), &programs_);
    rules.hosts = led_ranges(registered->ranges, list.exceptions);
    for (const agent::RegisteredAddress& one : registered->addresses) rules.hosts.try_emplace(one.address.ip);
  }
  if (!list.egress.empty()) add_dns_servers(rules.addresses);
  const net::CgroupTree tree = net::CgroupTree::read(places_.cgroup_root);
  rules.callers = find_callers(list, tree, Mode::SkLookup);
  Status loaded = status_of(programs_.put(rules, places_.cgroup_root));
  if (loaded.ok()) {
    enforced_ = {.capture = enforced_.capture || mode_ == Mode::SkLookup, .egress = true};
    return unblock_egress();
  }
  if (list.egress.empty()) return loaded;
  const Status blocked = nft_block_egress(rules, tree);
  enforced_.egress = blocked.ok();
  egress_blocked_ = nft_has_table(kNftEgressTable);
  return error(loaded.error().code, "{}; nftables fallback for stored egress policies: {}", loaded.error().message,
               blocked.ok() ? "blocking, without counting" : blocked.error().message);
}

Callers Capture::find_callers(const CaptureList& list, const net::CgroupTree& tree, Mode by) {
  Callers callers;
  watched_groups_ = places_of_new_groups(tree, list.all_targets());
  const auto add = [&](const CaptureTarget& target, auto say) {
    if (target.kind == CaptureTarget::Kind::User) {
      if (const auto user = users_.find(target.name); user != users_.end()) say(callers.users[user->second]);
    } else {
      for (const net::Cgroup* group : find_groups(tree, target)) say(callers.groups[group->id]);
    }
  };
  if (mode_ == by)
    for (const CaptureTarget& target : list.targets) add(target, [](CallerRule& rule) { rule.capture = CaptureRule::Always; });
  for (const bool templates : {true, false})  // an instance's own policy overrides its template's
    for (const EgressPolicy& policy : list.egress)
      if (policy.target.is_template() == templates) add(policy.target, [&](CallerRule& rule) { rule.egress = number_of(policy.target); });
  for (const net::RunScope& scope : net::read_run_scopes(tree.root())) {
    const net::Cgroup* group = tree.find_path(scope.path);
    const auto origin = decode<model::RunOrigin>(scope.mark);
    if (group == nullptr || scope.mark.empty() || !origin.ok()) continue;
    const RunRules rules = run_rules(list, users_, *origin);
    CallerRule& rule = callers.groups[group->id];
    if (origin->uid) rule = {CaptureRule::Never, kFreeEgress};  // the service's user counts, not the command's
    if (rules.captured && mode_ == by) rule.capture = CaptureRule::Always;
    if (rules.egress != nullptr) rule.egress = number_of(rules.egress->target);
  }
  // The agent dials the instances of this host where they are registered: led back to itself it would call in a circle. And it
  // carries what others may not. Its units are known by name until it has written down where it runs.
  for (const net::Cgroup* agent : {tree.find_path(agent_cgroup_), tree.find_unit("meshd.service"), tree.find_unit("meshd-server.service")})
    if (agent != nullptr) callers.groups[agent->id] = {CaptureRule::Never, kFreeEgress};
  return callers;
}

Result<CaptureList> Capture::read_list() const {
  const auto text = read_file(places_.list_path, kCaptureFileBytesMax);
  if (!text.ok()) return text.error().code == Code::NotFound ? Result<CaptureList>(CaptureList{}) : Result<CaptureList>(text.error());
  return CaptureList::parse(*text).context("{}", places_.list_path);
}

Result<CaptureList> Capture::effective_list() const {
  Result<CaptureList> list = read_list();
  if (list.ok()) return with_implied_egress(*list, confines(*list));
  if (const auto previous = saved_.list()) return with_implied_egress(*previous, confines(*previous));
  return list;
}

Status Capture::write_list(const CaptureList& list) const {
  if (!list.empty()) return write_file_atomic(places_.list_path, list.to_text(), {.mode = 0644});
  if (::unlink(places_.list_path.c_str()) != 0 && errno != ENOENT) return io_error(places_.list_path, errno);
  return {};
}

}  // namespace mesh::steer
