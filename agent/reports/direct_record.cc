#include "agent/reports/direct_record.h"

#include <algorithm>
#include <utility>

#include "model/names.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(DirectCaller, MESH_DIRECT_CALLER_FIELDS)
MESH_MESSAGE_TABLE(Counting, MESH_COUNTING_FIELDS)
MESH_MESSAGE_TABLE(StoredDirectRecord, MESH_STORED_DIRECT_RECORD_FIELDS)

namespace {

// NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): the rows are elements of a map
const model::DirectFlow& flow_in(const model::DirectFlow& row) { return row; }
const model::DirectFlow& flow_in(const DirectCaller& row) { return row.flow; }

// A lower value has been counted from zero again.
std::uint64_t counter_rise(std::uint64_t before, std::uint64_t now) {
  return now >= before ? now - before : now;
}

struct NewConnections {
  std::uint64_t count = 0;
  std::uint64_t refused = 0;
};

// nftables comes first. BPF sees the connections that it admits, except those that NAT forwards.
NewConnections new_connections(const InboundCount& before, const InboundCount& now, bool closed) {
  const std::uint64_t bpf = counter_rise(before.bpf, now.bpf);
  const std::uint64_t nftables = counter_rise(before.nftables, now.nftables);
  if (!closed) return {.count = now.bpf != 0 ? bpf : nftables};
  if (nftables == 0) return {.count = bpf, .refused = bpf};
  return {.count = std::max(bpf, nftables), .refused = nftables - std::min(bpf, nftables)};
}

std::set<std::string> services_watched_at(const WatchedServices& services, const std::string& text) {
  const auto address = net::Address::parse(text);
  const auto found = address.ok() ? services.find(*address) : services.end();
  return found != services.end() ? found->second : std::set<std::string>();
}

void add_direct_row(model::DirectFlow& sum, const model::DirectFlow& more) {
  if (more.last_seen > sum.last_seen) sum.captured = more.captured;
  sum.first_seen = std::min(sum.first_seen, more.first_seen);
  sum.last_seen = std::max(sum.last_seen, more.last_seen);
  sum.count += more.count;
  sum.open += more.open;
}

}  // namespace

DirectRecord::DirectRecord(StoredDirectRecord stored)
    : counters_(std::move(stored.counters)),
      counting_(std::move(stored.counting)),
      watched_(std::move(stored.watched)),
      watched_hash_(stored.watched_hash),
      lost_at_(stored.lost_at),
      boot_id_(std::move(stored.boot_id)),
      sampled_at_(stored.sampled_at) {
  for (const model::DirectFlow& row : stored.clients) clients_[{row.destination, row.address}] = row;
  for (const DirectCaller& row : stored.callers)
    callers_[{row.flow.destination, row.flow.unit, row.uid, row.flow.same_host}] = row;
}

StoredDirectRecord DirectRecord::stored() const {
  StoredDirectRecord out;
  for (const auto& [key, row] : clients_) out.clients.push_back(row);
  for (const auto& [key, row] : callers_) out.callers.push_back(row);
  out.counters = counters_;
  out.counting = counting_;
  out.watched = watched_;
  out.watched_hash = watched_hash_;
  out.lost_at = lost_at_;
  out.boot_id = boot_id_;
  out.sampled_at = sampled_at_;
  return out;
}

void DirectRecord::set_watched(std::vector<model::WatchedAddress> addresses, std::uint64_t hash) {
  watched_ = std::move(addresses);
  watched_hash_ = hash;
  added_at_ = ++revision_;
}

WatchedServices DirectRecord::watched() const {
  WatchedServices services;
  for (const model::WatchedAddress& one : watched_)
    if (const auto address = net::Address::parse(one.address); address.ok())
      services[*address].insert(model::fold_name(one.service));
  return services;
}

// Clients that were only ever refused go first, and are no loss, since a port scan can produce any number.
template <class Rows>
void DirectRecord::make_room(Rows& rows, WallTime now) {
  if (rows.size() < kDirectRowsMax) return;
  const auto worth = [](const auto& entry) {
    const model::DirectFlow& flow = flow_in(entry.second);
    return std::pair(flow.refused < flow.count || flow.open != 0 || flow.refused == 0, flow.last_seen);
  };
  const auto least = std::ranges::min_element(rows, {}, worth);
  if (worth(*least).first) lost_at_ = now;
  rows.erase(least);
}

void DirectRecord::see(model::DirectFlow& flow, WallTime now) {
  ++revision_;
  flow.last_seen = std::max(flow.last_seen, now);
  if (flow.first_seen != WallTime{}) return;
  flow.first_seen = now;
  added_at_ = revision_;
}

model::DirectFlow& DirectRecord::see_client(const ClientKey& key, WallTime now) {
  if (!clients_.contains(key)) make_room(clients_, now);
  model::DirectFlow& flow = clients_[key];
  std::tie(flow.destination, flow.address) = key;
  see(flow, now);
  return flow;
}

model::DirectFlow& DirectRecord::see_caller(const std::string& service, const Dials& dials, WallTime now) {
  const CallerKey key{service, unit_or_cgroup(dials.cgroup), dials.uid, dials.same_host};
  if (!callers_.contains(key)) make_room(callers_, now);
  DirectCaller& caller = callers_[key];
  std::tie(caller.flow.destination, caller.flow.unit, caller.uid, caller.flow.same_host) = key;
  caller.cgroup = dials.cgroup;
  caller.address = dials.address;
  see(caller.flow, now);
  return caller.flow;
}

// A connection that is older than the counters is in none of them.
void DirectRecord::set_open(model::DirectFlow& flow, std::uint64_t open) {
  if (flow.open != open) ++revision_;
  flow.open = static_cast<std::uint32_t>(open);
  flow.count = std::max(flow.count, flow.refused + open);
}

void DirectRecord::begin_sample(const std::string& boot_id, const GuardedServices& services, WallTime now) {
  const WallTime before = std::exchange(sampled_at_, now);
  const bool rebooted = !boot_id.empty() && !boot_id_.empty() && boot_id != boot_id_;
  const bool interrupted =
      before != WallTime{} && now - before > (rebooted ? kRebootPauseMax : kIdleCounterLifetime);
  if (rebooted) counters_.clear();
  if (interrupted) counting_.clear();
  // The stored time may lag by this much. A host whose ports are all closed has less to lose, and writes
  // less.
  const Duration precision = services.counts() ? Duration(minutes(1)) : Duration(hours(1));
  if (now.time_since_epoch() / precision != before.time_since_epoch() / precision) ++revision_;
  if (boot_id.empty() || boot_id == boot_id_) return;
  boot_id_ = boot_id;
  added_at_ = ++revision_;
}

void DirectRecord::add_counters(const std::vector<InboundCount>& counters, const GuardedServices& services,
                                const std::set<std::uint32_t>& denied, WallTime now) {
  if (counters == counters_) return;
  std::map<std::pair<std::string, std::uint32_t>, InboundCount> before;
  for (InboundCount& one : std::exchange(counters_, counters)) before[{one.client, one.port}] = one;
  ++revision_;
  for (const InboundCount& one : counters) {
    const NewConnections added =
        new_connections(before[{one.client, one.port}], one, denied.contains(one.port));
    if (added.count == 0) continue;
    for (const std::string& service : services.at_port(one.port)) {
      model::DirectFlow& flow = see_client({service, one.client}, now);
      flow.count += added.count;
      flow.refused += added.refused;
    }
  }
}

void DirectRecord::add_dials(std::span<const Dials> dials, const WatchedServices& services, WallTime now) {
  for (const Dials& one : dials)
    for (const std::string& service : services_watched_at(services, one.address))
      see_caller(service, one, now).count += one.connections;
}

void DirectRecord::set_open_clients(std::span<const DirectClient> clients, const GuardedServices& services,
                                    WallTime now) {
  std::map<ClientKey, std::uint64_t> open;
  for (const DirectClient& one : clients) {
    if (one.open == 0) continue;
    for (const std::string& service : services.at_address(one.local))
      open[{service, one.client.to_string()}] += one.open;
  }
  for (const auto& [key, count] : open) see_client(key, now);
  for (auto& [key, flow] : clients_) set_open(flow, open[key]);
}

void DirectRecord::set_open_calls(std::span<const Dials> calls, const WatchedServices& services,
                                  WallTime now) {
  std::map<CallerKey, std::uint64_t> open;
  for (const Dials& one : calls)
    for (const std::string& service : services_watched_at(services, one.address))
      open[{service, see_caller(service, one, now).unit, one.uid, one.same_host}] += one.connections;
  for (auto& [key, caller] : callers_) set_open(caller.flow, open[key]);
}

void DirectRecord::identify(const std::function<void(DirectCaller&)>& update) {
  for (auto& [key, caller] : callers_) {
    const model::DirectFlow before = caller.flow;
    update(caller);
    if (caller.flow != before) ++revision_;
  }
}

void DirectRecord::date_counting(std::vector<ServicePortState>& states, bool confirmed, WallTime now) {
  MapOf<Counting> counting;
  for (ServicePortState& state : states) {
    const auto known = counting_.find(state.ports.service);
    const bool continues = known != counting_.end() && known->second.hash == state.counting_hash;
    const bool counted = state.ports.exposure != model::Exposure::Open;
    if (!counted && (confirmed || !continues)) continue;
    Counting& entry = counting[state.ports.service];
    entry.hash = state.counting_hash;
    entry.since = continues ? known->second.since : now;
    if (counted) state.ports.counted_since = entry.since;
  }
  if (counting == counting_) return;
  counting_ = std::move(counting);
  added_at_ = ++revision_;
}

void DirectRecord::note_loss(WallTime now) {
  lost_at_ = now;
  ++revision_;
}

void DirectRecord::forget(WallTime before) {
  const auto is_old = [before](const auto& entry) { return flow_in(entry.second).last_seen < before; };
  revision_ += std::erase_if(clients_, is_old) + std::erase_if(callers_, is_old);
}

std::vector<model::DirectFlow> DirectRecord::rows() const {
  std::map<std::tuple<std::string, std::string, std::string, bool>, model::DirectFlow> by_unit;
  for (const auto& [key, caller] : callers_) {
    const model::DirectFlow& flow = caller.flow;
    if (flow.source.empty()) continue;
    const auto [sum, is_first] =
        by_unit.try_emplace({flow.destination, flow.unit, flow.source, flow.same_host}, flow);
    if (!is_first) add_direct_row(sum->second, flow);
  }
  std::vector<model::DirectFlow> out;
  out.reserve(clients_.size() + by_unit.size());
  for (const auto& [key, flow] : clients_) out.push_back(flow);
  for (const auto& [key, flow] : by_unit) out.push_back(flow);
  return out;
}

}  // namespace mesh::agent
