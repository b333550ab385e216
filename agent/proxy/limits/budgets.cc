#include "agent/proxy/limits/budgets.h"

#include <algorithm>

#include "base/check.h"

namespace mesh::proxy {

namespace {

// Under a small limit, a few unused connections of allowed callers would otherwise keep new ones out.
constexpr std::size_t kUnauthorizedFloor = 256;  // one of so many of the host's connections

// An address has one share for all listeners.
std::string share_name(const Party& party) { return party.outside ? party.caller : party.name(); }

std::string name_at_listener(const OutsideHolder& holder) { return holder.address + ' ' + holder.listener; }

bool counts_at_host(const Party& party) { return !party.outside && (party.scope == BudgetScope::Both || party.scope == BudgetScope::Host); }

// Connections outside the service's limit have a separate reserve for other callers.
std::string callers_key(const Party& party) {
  if (party.scope == BudgetScope::Unauthorized) return party.service + " (unauthorized)";
  return party.scope == BudgetScope::Host ? party.service + " (agents)" : party.service;
}

}  // namespace

// ---- places ----

std::size_t Places::of(const std::string& holder) const {
  const auto held = held_.find(holder);
  return held == held_.end() ? 0 : held->second;
}

std::size_t Places::room_for(const std::string& holder, std::size_t all) const {
  const std::size_t free = all - std::min(all, taken_);
  const std::size_t unreserved = free - std::min(free, all / kReserve);
  const std::size_t until_even = free - std::min(free, of(holder));
  return std::max(unreserved, until_even - until_even / 2);
}

bool Places::take(const std::string& holder, std::size_t all) {
  if (taken_ >= all) return false;
  const std::size_t free = all - taken_;
  if (free <= all / kReserve && of(holder) >= free) return false;
  ++held_[holder];
  ++taken_;
  return true;
}

void Places::leave(const std::string& holder, std::size_t count) {
  const auto held = held_.find(holder);
  CHECK(held != held_.end() && held->second >= count, "{} holds no slot", holder);
  held->second -= count;
  if (held->second == 0) held_.erase(held);
  taken_ -= count;
}

// ---- connections ----

Status ConnectionBudget::take(const Party& party, std::size_t service_max) {
  const bool host_limits = counts_at_host(party) && service_max != kAnyway;
  if (party.scope == BudgetScope::Host) service_max = kAnyway;
  if (party.scope == BudgetScope::Unauthorized) service_max = std::max(service_max, connections_max_ / kUnauthorizedFloor);
  const std::string key = callers_key(party);
  return state_.change([&](State& state) -> Status {
    Places& callers = state.callers[key];
    const std::size_t for_mesh = connections_max_ - std::min(connections_max_, state.listeners.taken());
    const std::size_t by_host = host_limits ? callers.taken() + state.services.room_for(party.service, for_mesh) : kAnyway;
    if (callers.take(party.caller, std::min(service_max, by_host))) {
      CHECK(!counts_at_host(party) || state.services.take(party.service, kAnyway));
      return {};
    }
    Error full = party.scope == BudgetScope::Unauthorized
        ? error(Code::Overloaded, "{} connections to {} have had no authorized request, {} of them from {}; close them, or allow the caller",
                callers.taken(), party.service, callers.of(party.caller), party.caller)
        : service_max <= by_host
        ? error(Code::Overloaded, "{} of the {} connections that this host allows to {} are open, {} of them from {}; open fewer, or "
                "raise limits.max_connections of {}", callers.taken(), service_max, party.service, callers.of(party.caller), party.caller, party.service)
        : error(Code::Overloaded, "{} of the {} connections that this host allows are open, {} of them to {} and {} of those from {}; open fewer",
                state.services.taken() + state.listeners.taken(), connections_max_, state.services.of(party.service), party.service,
                callers.of(party.caller), party.caller);
    if (callers.taken() == 0) state.callers.erase(key);
    return full;
  });
}

void ConnectionBudget::leave(const Party& party) {
  const std::string key = callers_key(party);
  state_.change([&](State& state) {
    const auto callers = state.callers.find(key);
    CHECK(callers != state.callers.end(), "{} has no connection to leave", party.service);
    callers->second.leave(party.caller);
    if (callers->second.taken() == 0) state.callers.erase(callers);
    if (counts_at_host(party)) state.services.leave(party.service);
  });
}

Status ConnectionBudget::take_for_address(State& state, const std::string& address, bool anyway) const {
  const std::size_t for_outside = connections_max_ - std::min(connections_max_, connections_max_ / kMeshReserve + state.services.taken());
  if (state.addresses.take(address, anyway ? kAnyway : for_outside)) return {};
  return error(Code::Overloaded, "{} of the {} connections and streams that this host allows to external clients are open, {} of them from {}",
               state.addresses.taken(), for_outside, state.addresses.of(address), address);
}

Status ConnectionBudget::take_outside(const OutsideHolder& holder, OutsideLimit limit) {
  const std::string name = name_at_listener(holder);
  return state_.change([&](State& state) -> Status {
    if (limit.at_listener != 0 && state.listeners.of(name) >= limit.at_listener)
      return error(Code::Denied, "{} has reached the limit of {} connections at {}", holder.address, limit.at_listener, holder.listener);
    MESH_TRY_STATUS(take_for_address(state, holder.address, limit.anyway));
    CHECK(state.listeners.take(name, kAnyway));
    return {};
  });
}

void ConnectionBudget::leave_outside(const OutsideHolder& holder, std::size_t streams) {
  const std::string name = name_at_listener(holder);
  state_.change([&](State& state) {
    state.listeners.leave(name);
    state.addresses.leave(holder.address, streams + 1);
  });
}

Status ConnectionBudget::take_stream(const std::string& address) {
  return state_.change([&](State& state) { return take_for_address(state, address, false); });
}

void ConnectionBudget::leave_streams(const std::string& address, std::size_t streams) {
  state_.change([&](State& state) { state.addresses.leave(address, streams); });
}

// ---- shares of a loop ----

void PartyShares::join(const Party& party) {
  Joined& joined = parties_[share_name(party)];
  if (joined.share == nullptr) joined.share = std::make_shared<net::StreamShare>(budget_);
  ++joined.connections;
}

void PartyShares::leave(const Party& party) {
  const auto found = parties_.find(share_name(party));
  CHECK(found != parties_.end(), "{} has no share to leave", party.name());
  if (--found->second.connections == 0) parties_.erase(found);
}

std::shared_ptr<net::StreamShare> PartyShares::of(const Party& party) const {
  const auto found = parties_.find(share_name(party));
  CHECK(found != parties_.end(), "{} has no share", party.name());
  return found->second.share;
}

}  // namespace mesh::proxy
