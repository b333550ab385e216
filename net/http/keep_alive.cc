#include "net/http/keep_alive.h"

#include <algorithm>
#include <utility>

namespace mesh::net {
namespace {

// A check that is later than this proves nothing, because the server's close may be unread.
constexpr Duration kKeptCheckDelayMax = milliseconds(250);

}  // namespace

std::shared_ptr<KeepAliveServer> KeepAliveTable::server_at(const Endpoint& address) {
  return servers_.change([&](Servers& servers) {
    if (auto known = servers[address].lock()) return known;
    auto added = std::make_shared<KeepAliveServer>(shared_from_this());
    servers[address] = added;
    std::erase_if(servers, [](const auto& entry) { return entry.second.expired(); });
    return added;
  });
}

void KeepAliveTable::forget_capacity(const Endpoint& address) {
  const auto server = servers_.change([&](Servers& servers) {
    const auto found = servers.find(address);
    return found == servers.end() ? nullptr : found->second.lock();
  });
  if (server) server->forget_capacity();
}

// ---- the server ----

template <class Fn>
void KeepAliveServer::change(Fn&& fn) {
  const auto change_and_publish = [&](State& state) {
    const bool had_capacity = state.policy.capacity() >= kKeepCapacityMin;
    fn(state);
    if (had_capacity && state.policy.capacity() < kKeepCapacityMin) state.lost_capacity = true;
    idle_time_max_.store(state.policy.idle_time_max(), std::memory_order_relaxed);
    has_room_.store(state.policy.has_room(), std::memory_order_relaxed);
    has_surplus_.store(state.lost_capacity || state.policy.surplus() != 0, std::memory_order_relaxed);
  };
  state_.change(change_and_publish, Monitor<State>::Wake::Nobody);
}

void KeepAliveServer::subscribe(const Loop& loop, std::weak_ptr<KeepAliveObserver> pool) {
  change([&](State& state) {
    std::erase_if(state.subscribers, [](const auto& subscriber) { return subscriber.second.expired(); });
    state.subscribers.emplace_back(loop.ref(), std::move(pool));
  });
}

void KeepAliveServer::forget_capacity() {
  change([](State& state) { state.policy.forget_capacity(); });
  revoke_surplus();
}

void KeepAliveServer::revoke_surplus() {
  if (!has_surplus_.load(std::memory_order_relaxed)) return;
  Pools owners;
  change([&](State& state) {
    if (std::exchange(state.lost_capacity, false)) owners = state.subscribers;
    while (state.policy.surplus() != 0) {
      const bool spares_witness = state.kept.front() == state.witness && state.kept.size() > 1;
      KeepAliveLease& oldest = *state.kept[spares_witness ? 1 : 0];
      owners.emplace_back(oldest.loop_.ref(), oldest.pool_);
      remove(state, oldest);
    }
  });
  for (auto& owner : owners) {
    (void)owner.first.post([weak = std::move(owner.second)] {
      if (const auto pool = weak.lock()) pool->on_revoked();
    });
  }
}

bool KeepAliveServer::try_keep(State& state, KeepAliveLease& lease) {
  if (lease.standing_ != KeepAliveLease::Standing::Open)
    return lease.standing_ == KeepAliveLease::Standing::Kept;
  if (table_->kept_.fetch_add(1, std::memory_order_relaxed) >= table_->kept_max_ ||
      !state.policy.try_keep()) {
    table_->kept_.fetch_sub(1, std::memory_order_relaxed);
    return false;
  }
  lease.standing_ = KeepAliveLease::Standing::Kept;
  state.kept.push_back(&lease);
  return true;
}

void KeepAliveServer::unkeep(State& state, KeepAliveLease& lease) {
  if (lease.standing_ != KeepAliveLease::Standing::Kept) return;
  lease.standing_ = KeepAliveLease::Standing::Open;
  std::erase(state.kept, &lease);
  if (state.witness == &lease) state.witness = nullptr;
  state.policy.on_unkept();
  table_->kept_.fetch_sub(1, std::memory_order_relaxed);
}

void KeepAliveServer::remove(State& state, KeepAliveLease& lease) {
  if (lease.standing_ == KeepAliveLease::Standing::Gone) return;
  unkeep(state, lease);
  lease.standing_ = KeepAliveLease::Standing::Gone;
  state.policy.on_gone(lease.served_);
}

// ---- a connection ----

KeepAliveLease::KeepAliveLease(KeepAliveServer& server, Loop& loop, std::weak_ptr<KeepAliveObserver> pool)
    : server_(server), loop_(loop), pool_(std::move(pool)) {
  server_.change([this](auto& state) { stall_time_ = state.policy.on_dial(); });
  watch();
}

KeepAliveLease::~KeepAliveLease() {
  server_.change([this](auto& state) { server_.remove(state, *this); });
}

void KeepAliveLease::watch() {
  if (stall_time_ == Duration{} || stall_timer_) return;
  stall_timer_.emplace(loop_, [this] { stalled(); });
  stall_timer_->start_after(stall_time_);
}

void KeepAliveLease::stalled() {
  if (phase_ == Phase::Idle) return stall_timer_.reset();  // another connection has taken its request
  server_.forget_capacity();
}

void KeepAliveLease::on_request(const HttpRequest& head) {
  upgrading_ = !head.upgrade.empty();
  phase_ = Phase::Requested;
  requested_at_ = loop_.turn_began();
  if (!served_) watch();
}

void KeepAliveLease::on_response(const HttpHeaders& headers) {
  phase_ = Phase::Responding;
  responded_at_ = loop_.turn_began();
  announced_ = parse_keep_alive_timeout(headers.get("keep-alive").value_or(""));
  if (served_) return;
  stall_timer_.reset();
  server_.change([this](auto& state) {
    served_ = true;
    state.policy.on_first_response(responded_at_);
    state.policy.on_announced(announced_);
  });
  server_.revoke_surplus();
}

void KeepAliveLease::on_idle(MonoTime now) {
  phase_ = Phase::Idle;
  idle_since_ = now;
}

void KeepAliveLease::on_closed(bool cancelled) {
  const MonoTime now = loop_.now();
  const bool crossed = phase_ == Phase::Requested && !cancelled;  // the request met the server's close
  server_.change([&](auto& state) {
    server_.remove(state, *this);
    if (upgrading_ && phase_ == Phase::Requested) return state.policy.forget_capacity();
    if (!served_ && !cancelled) state.policy.forget_capacity();
    if (!served_) return;
    state.policy.on_lost(now);
    if (phase_ != Phase::Idle && !crossed) return;
    state.policy.on_announced(announced_);
    state.policy.on_idle_close(std::max((crossed ? requested_at_ : now) - idle_since_, Duration{}), now);
  });
  server_.revoke_surplus();
}

MonoTime KeepAliveLease::keep(MonoTime now) {
  if (!served_) return kNever;
  const bool punctual = now < check_at_ + kKeptCheckDelayMax;
  check_at_ = kNever;
  server_.change([&](auto& state) {
    if (standing_ == Standing::Open) state.policy.on_announced(announced_);
    if (standing_ == Standing::Kept && punctual) state.policy.on_survived(idle_since_, now);
    if (server_.try_keep(state, *this)) check_at_ = state.policy.next_check(idle_since_, now);
  });
  return check_at_;
}

bool KeepAliveLease::try_reuse(bool repeatable) {
  if (!served_ || loop_.turn_began() - dialed_at_ > kKeptAgeMax) return false;
  // The server's timer starts when it has written the response, which a slow client may read much later.
  const Duration idle = loop_.turn_began() - responded_at_;
  bool usable = false;
  server_.change([&](auto& state) {
    if (standing_ == Standing::Gone) return;
    state.policy.on_announced(announced_);
    usable = repeatable || idle < state.policy.safe_idle_time();
    if (usable) return server_.unkeep(state, *this);
    witness_ = state.witness == nullptr && state.policy.needs_witness() && server_.try_keep(state, *this);
    if (witness_) state.witness = this;
  });
  server_.revoke_surplus();
  return usable;
}

}  // namespace mesh::net
