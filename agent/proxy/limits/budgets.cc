#include "agent/proxy/limits/budgets.h"

#include "base/check.h"

namespace mesh::proxy {

// ---- places ----

std::size_t Places::of(const std::string& holder) const {
  const auto held = held_.find(holder);
  return held == held_.end() ? 0 : held->second;
}

bool Places::take(const std::string& holder, std::size_t all) {
  if (taken_ >= all) return false;
  const std::size_t free = all - taken_;
  if (free <= all / kReserve && of(holder) >= free) return false;
  ++held_[holder];
  ++taken_;
  return true;
}

void Places::leave(const std::string& holder) {
  const auto held = held_.find(holder);
  CHECK(held != held_.end(), "{} holds no slot", holder);
  if (--held->second == 0) held_.erase(held);
  --taken_;
}

// ---- connections ----

Status ConnectionBudget::take(const Party& party, std::size_t service_max) {
  return state_.change([&](State& state) -> Status {
    Places& callers = state.callers[party.service];
    if (!callers.take(party.caller, service_max))
      return error(Code::Overloaded, "{} of the {} connections that this host allows to {} are open, {} of them from {}; open fewer, or "
                   "raise limits.max_connections of {}", callers.taken(), service_max, party.service, callers.of(party.caller), party.caller, party.service);
    if (state.services.take(party.service, service_max == kAnyway ? kAnyway : connections_max_)) return {};
    callers.leave(party.caller);
    Error full = error(Code::Overloaded, "{} of the {} connections that this host allows are open, {} of them to {}; open fewer",
                       state.services.taken(), connections_max_, state.services.of(party.service), party.service);
    if (callers.taken() == 0) state.callers.erase(party.service);
    return full;
  });
}

void ConnectionBudget::leave(const Party& party) {
  state_.change([&](State& state) {
    const auto callers = state.callers.find(party.service);
    CHECK(callers != state.callers.end(), "{} has no connection to leave", party.service);
    callers->second.leave(party.caller);
    if (callers->second.taken() == 0) state.callers.erase(callers);
    state.services.leave(party.service);
  });
}

// ---- shares of a loop ----

void PartyShares::join(const Party& party) {
  Joined& joined = parties_[party.name()];
  if (joined.share == nullptr) joined.share = std::make_shared<net::StreamShare>(budget_);
  ++joined.connections;
}

void PartyShares::leave(const Party& party) {
  const auto found = parties_.find(party.name());
  CHECK(found != parties_.end(), "{} has no share to leave", party.name());
  if (--found->second.connections == 0) parties_.erase(found);
}

std::shared_ptr<net::StreamShare> PartyShares::of(const Party& party) const {
  const auto found = parties_.find(party.name());
  CHECK(found != parties_.end(), "{} has no share", party.name());
  return found->second.share;
}

}  // namespace mesh::proxy
