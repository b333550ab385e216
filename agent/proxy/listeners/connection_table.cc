#include "agent/proxy/listeners/connection_table.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/udp/delivery.h"

namespace mesh::proxy {
namespace {

constexpr const char* kDrainExpired = "the drain timeout expired";

// Connections outlive a root that merely expired.
std::vector<Bytes> without_expired(std::vector<Bytes> roots, const Identities& identities) {
  std::erase_if(roots,
                [&](const Bytes& root) { return std::ranges::count(identities.ended_roots, root) != 0; });
  return roots;
}

}  // namespace

// Connections that never name a service must also leave a reserve of the host's limit, which may be lower.
bool ConnectionTable::take_pending(const std::string& holder) {
  const ProxyLimits& limits = worker_.limits();
  const std::size_t others = worker_.metrics().families().open_now - 1;
  const std::size_t free = limits.connections_max - std::min(limits.connections_max, others);
  return pending_.take(holder, std::min(limits.inbound_pending_max, pending_.taken() + free));
}

void ConnectionTable::close_all() {
  on_drained_ = nullptr;
  for (Connection* connection : all())
    connection->cut({model::ReasonCode::Draining, "the agent is shutting down", {}});
}

Connection& ConnectionTable::add(std::unique_ptr<Connection> connection) {
  Connection& added = *connection;
  connections_.emplace(&added, Entry{std::move(connection), added_++});
  if (added.from_elsewhere()) ++from_elsewhere_;
  added.start();
  return added;
}

void ConnectionTable::remove(Connection& connection) {
  const auto found = connections_.find(&connection);
  CHECK(found != connections_.end());
  if (is_old(connection)) --old_;
  worker_.loop().destroy_later(std::move(found->second.connection));
  connections_.erase(found);
  if (connection.from_elsewhere()) --from_elsewhere_;
  check_drained();
}

// Oldest first. The table's own order depends on addresses, which differ each time a simulation runs.
std::vector<Connection*> ConnectionTable::all() const {
  std::vector<std::pair<std::uint64_t, Connection*>> numbered;
  numbered.reserve(connections_.size());
  for (const auto& [connection, entry] : connections_) numbered.emplace_back(entry.number, connection);
  std::ranges::sort(numbered);
  std::vector<Connection*> open;
  open.reserve(numbered.size());
  for (const auto& [number, connection] : numbered) open.push_back(connection);
  return open;
}

void ConnectionTable::tally_in_flight() {
  auto at = connections_.find(next_tallied_);
  for (std::size_t left = std::min(connections_.size(), kTalliedConnectionsMax); left != 0; --left, ++at) {
    if (at == connections_.end()) at = connections_.begin();
    at->first->tally_in_flight();
  }
  next_tallied_ = at == connections_.end() ? nullptr : at->first;
}

void ConnectionTable::recheck_peers(const ProxySnapshot& before) {
  const Identities& now = *worker_.snapshot()->identities;
  const net::TrustBundle* trusted = before.identities->trust.get();
  // Without earlier roots, the connections come from another process.
  const auto removed = without_expired(
      trusted == nullptr ? unknown_roots(all()) : removed_roots(trusted, now.trust.get()), now);
  for (Connection* connection : all()) {
    connection->recheck_person();
    connection->recheck_peer(removed);
  }
  worker_.http().recheck_peers(removed);
}

void ConnectionTable::recheck_people() {
  const auto is_person = [](const auto& entry) { return entry.first->source().is_person(); };
  if (std::ranges::none_of(connections_, is_person)) return;
  for (Connection* connection : all()) {
    if (!connection->source().is_person()) continue;
    connection->recheck_person();
    connection->recheck_peer({});
  }
}

void ConnectionTable::recheck_adopted(Connection& connection) const {
  connection.recheck_peer(without_expired(unknown_roots({&connection}), *worker_.snapshot()->identities));
  connection.recheck();
}

std::vector<Bytes> ConnectionTable::unknown_roots(const std::vector<Connection*>& connections) const {
  const net::TrustBundle* trust = worker_.snapshot()->identities->trust.get();
  std::vector<Bytes> unknown;
  for (const Connection* connection : connections) {
    const Bytes* root = connection->peer_root();
    if (trust == nullptr || root == nullptr || root->empty() || has_root(*trust, *root)) continue;
    if (std::ranges::count(unknown, *root) == 0) unknown.push_back(*root);
  }
  return unknown;
}

void ConnectionTable::drain(Scope scope, MonoTime deadline, UniqueFunction<void()> on_drained) {
  const MonoTime now = worker_.loop().now();
  MonoTime wait_until = close_by_ = deadline;
  switch (scope) {
    case Scope::FromElsewhere:
      break;
    case Scope::Old:
      mark_old();
      close_by_ += kYoungDrainMax;
      break;
    case Scope::Young:
      mark_old();
      close_by_ += kYoungDrainMax;
      wait_until = std::min<MonoTime>(close_by_, now + kYoungDrainMax);
      break;
    case Scope::All:
      if (first_young_) wait_until = std::min<MonoTime>(deadline, now + kLastDrainMax);
      for (Connection* connection : all())
        if (is_old(*connection)) connection->cut({model::ReasonCode::Draining, kDrainExpired, {}});
      break;
  }
  scope_ = scope;
  on_drained_ = std::move(on_drained);
  drain_timer_.start_at(wait_until);
  for (Connection* connection : all()) tell_if_ending(*connection);
  check_drained();
}

void ConnectionTable::mark_old() {
  first_young_ = added_;
  old_ = connections_.size();
}

void ConnectionTable::hold(MonoTime deadline) {
  held_until_ = deadline;
  for (Connection* connection : all()) connection->hold(deadline);
}

MonoTime ConnectionTable::udp_reply_deadline() const {
  const MonoTime now = worker_.loop().now();
  const MonoTime end = held_until_.value_or(scope_ == Scope::Old ? close_by_ : drain_timer_.deadline());
  // The last steps of a stop are too short for both waits in full, so each gets half.
  const Duration closing = held_until_ ? kUdpClosingTimeMax : std::min(kUdpClosingTimeMax, (end - now) / 2);
  const MonoTime latest = end - closing;
  return std::clamp<MonoTime>(latest, now, now + worker_.limits().udp_reply_wait);
}

void ConnectionTable::tell_if_ending(Connection& connection) const {
  if (held_until_) return connection.hold(*held_until_);
  if (drains(connection)) connection.drain(close_by_);
}

bool ConnectionTable::is_ending() const { return held_until_ || close_by_ != kNever; }

bool ConnectionTable::drains(Connection& connection) const {
  if (!on_drained_) return false;
  if (scope_ == Scope::FromElsewhere) return connection.from_elsewhere();
  return scope_ == Scope::All || is_old(connection);
}

bool ConnectionTable::is_old(Connection& connection) const {
  if (!first_young_) return false;
  const auto found = connections_.find(&connection);
  return found != connections_.end() && found->second.number < *first_young_;
}

std::size_t ConnectionTable::awaited() const {
  if (scope_ == Scope::FromElsewhere) return from_elsewhere_;
  return scope_ == Scope::All ? connections_.size() : old_;
}

void ConnectionTable::on_drain_timeout() {
  if (on_drained_ && (scope_ == Scope::Old || scope_ == Scope::Young))
    return std::exchange(on_drained_, nullptr)();
  for (Connection* connection : all())
    if (drains(*connection)) connection->cut({model::ReasonCode::Draining, kDrainExpired, {}});
}

void ConnectionTable::check_drained() {
  if (!on_drained_ || awaited() != 0) return;
  drain_timer_.stop();
  UniqueFunction<void()> done = std::move(on_drained_);
  if (scope_ == Scope::All && worker_.loop().now() < close_by_)
    return worker_.http().drain(close_by_, std::move(done));
  done();
}

}  // namespace mesh::proxy
