#include "net/tls/handshake_schedule.h"

#include <algorithm>

#include "base/check.h"

namespace mesh::net {

namespace {

// A moving average over about eight values.
Duration average(Duration so_far, Duration next) { return so_far + (next - so_far) / 8; }

}  // namespace

HandshakeSchedule::Entered HandshakeSchedule::enter(const Entry& entry, MonoTime now) {
  Entered entered{.id = ++last_id_};
  const std::size_t side = index(entry.side);
  if (waiting_[side] >= options_.waiting_max) {
    entered.refused = first_to_refuse(entry.side);
    forget(handshakes_.find(*entered.refused));
    ++refused_total_;
  }
  const Parties::pointer party = &*parties_[side].try_emplace(entry.party).first;
  if (!entry.origin.empty()) party->second.standing = standing_of(entry.origin);
  PeerQueue& queue = party->second.peers[entry.peer];
  handshakes_.emplace(entered.id, Handshake{.entry = entry, .party = party, .queue = &queue, .entered = now});
  queue.waiting.insert(entered.id);
  party->second.waiting.insert(entered.id);
  ++waiting_[side];
  return entered;
}

std::shared_ptr<HandshakeSchedule::Standing> HandshakeSchedule::standing_of(const std::string& origin) {
  if (const auto known = standings_.find(origin); known != standings_.end()) return known->second;
  if (standings_.size() >= kStandingsMax) standings_.clear();
  return standings_[origin] = std::make_shared<Standing>();
}

HandshakeSchedule::Id HandshakeSchedule::first_to_refuse(HandshakeSide side) const {
  const std::set<Id>* most = nullptr;
  for (const auto& [name, party] : parties_[index(side)])
    if (most == nullptr || party.waiting.size() > most->size()) most = &party.waiting;
  return *most->begin();
}

// ---- the choice ----

HandshakeSchedule::Pick HandshakeSchedule::pick(MonoTime now) {
  Pick pick;
  pick.run = pick_ready(pick, now);
  if (pick.run) return pick;
  // The way that began one less recently goes first, so neither starves the other.
  auto first = HandshakeSide::Client;
  auto second = HandshakeSide::Server;
  if (last_begin_[index(second)] < last_begin_[index(first)]) std::swap(first, second);
  pick.run = pick_waiting(first, pick, now);
  if (!pick.run) pick.run = pick_waiting(second, pick, now);
  return pick;
}

std::optional<HandshakeSchedule::Id> HandshakeSchedule::pick_ready(Pick& pick, MonoTime now) {
  while (steps_ready_ != 0) {
    const Id id = next_ready();
    Handshake& handshake = handshakes_.at(id);
    if (now >= handshake.entry.deadline) {
      drop(id, pick);
      continue;
    }
    handshake.queue->last_response = now;
    take_ready(handshake);
    run(handshake);
    return id;
  }
  return std::nullopt;
}

HandshakeSchedule::Id HandshakeSchedule::next_ready() const {
  const Party* next = nullptr;
  for (const Parties& parties : parties_)
    for (const auto& [name, party] : parties)
      if (!party.ready.empty() && (next == nullptr || party.served < next->served)) next = &party;
  return next->ready.begin()->second;
}

std::optional<HandshakeSchedule::Id> HandshakeSchedule::pick_waiting(HandshakeSide side, Pick& pick, MonoTime now) {
  while (const std::optional<Id> next = next_waiting(side, pick, now)) {
    const Id id = *next;
    Handshake& handshake = handshakes_.at(id);
    if (const MonoTime at = std::max(make_room(handshake, pick, now), may_begin_at(side, now)); now < at) {
      pick.again = std::min(pick.again, at);
      break;
    }
    if (too_late(handshake, now)) {
      drop(id, pick);
      continue;
    }
    begin(id, handshake, now);
    return id;
  }
  return std::nullopt;
}

void HandshakeSchedule::begin(Id id, Handshake& handshake, MonoTime now) {
  const std::size_t side = index(handshake.entry.side);
  handshake.party->second.waiting.erase(id);
  --waiting_[side];
  handshake.queue->waiting.erase(id);
  if (handshake.queue->begun++ == 0) handshake.queue->last_response = now;
  ++handshake.party->second.begun;
  ++begun_[side];
  last_begin_[side] = now;
  handshake.number = ++last_number_;
  handshake.begun = now;
  run(handshake);
  if (handshake.entry.time_begun < handshake.entry.deadline - now) handshake.entry.deadline = now + handshake.entry.time_begun;
}

void HandshakeSchedule::run(Handshake& handshake) {
  handshake.state = State::Running;
  handshake.party->second.served = ++served_total_;
}

void HandshakeSchedule::take_ready(const Handshake& handshake) {
  handshake.party->second.ready.erase(handshake.number);
  --steps_ready_;
}

// When there is room for the next one; now, perhaps at the cost of a silent one.
MonoTime HandshakeSchedule::make_room(const Handshake& next, Pick& pick, MonoTime now) {
  if (begun_[index(next.entry.side)] < options_.sessions_max) return now;
  const auto& silent = at_peer_[index(next.entry.side)];
  if (silent.empty()) return kNever;
  auto [since, id] = *silent.begin();
  if (now - since < kHandshakePeerSlow) {
    const std::optional<Id> greedy = greediest_silent(next);
    if (!greedy) return since + kHandshakePeerSlow;
    id = *greedy;
  }
  forget(handshakes_.find(id));
  ++refused_total_;
  pick.gone.push_back(id);
  return now;
}

// The one whose peer is silent for longest, of the party that has most under way; none: the next one's party would have as many.
std::optional<HandshakeSchedule::Id> HandshakeSchedule::greediest_silent(const Handshake& next) const {
  std::size_t most = next.party->second.begun + 1;
  std::optional<Id> found;
  for (const auto& [since, id] : at_peer_[index(next.entry.side)]) {
    const std::size_t begun = handshakes_.at(id).party->second.begun;
    if (begun <= most) continue;
    most = begun;
    found = id;
  }
  return found;
}

MonoTime HandshakeSchedule::may_begin_at(HandshakeSide side, MonoTime now) const {
  if (begun_[index(side)] < options_.begun_max) return now;
  return last_begin_[index(side)] + cost_ / (kHandshakeSparePace * static_cast<Duration::rep>(options_.threads));
}

// None: nobody waits but those that rest; pick.again is the end of that.
std::optional<HandshakeSchedule::Id> HandshakeSchedule::next_waiting(HandshakeSide side, Pick& pick, MonoTime now) const {
  std::uint64_t served = ~std::uint64_t{0};
  Id oldest = 0, newest = 0;  // of the parties that were served then: one, or all that were not yet
  for (const auto& [name, party] : parties_[index(side)]) {
    if (party.waiting.empty() || party.served > served) continue;
    if (party.standing != nullptr && now < party.standing->cpu.ready_at()) {
      pick.again = std::min(pick.again, party.standing->cpu.ready_at());
      continue;
    }
    for (const auto& [peer, queue] : party.peers) {
      if (queue.waiting.empty()) continue;
      const MonoTime unresponsive_at = queue.last_response + kHandshakeWaitLong;
      if (!peer.empty() && queue.begun >= kHandshakesPerPeer && now < unresponsive_at) {
        pick.again = std::min(pick.again, unresponsive_at);
        continue;
      }
      const bool alone = party.served < served;
      served = party.served;
      oldest = alone ? *queue.waiting.begin() : std::min(oldest, *queue.waiting.begin());
      newest = alone ? *queue.waiting.rbegin() : std::max(newest, *queue.waiting.rbegin());
    }
  }
  if (oldest == 0) return std::nullopt;
  const bool long_wait = now - handshakes_.at(oldest).entered >= kHandshakeWaitLong;
  return long_wait ? newest : oldest;
}

// At most an eighth of a handshake's whole time is asked for. What is measured holds waits at the peer, which need not come
// again; and one that has just come must always be tried, or a slow spell would forbid what could show that it is over.
bool HandshakeSchedule::too_late(const Handshake& handshake, MonoTime now) const {
  if (handshake.entry.deadline == kNever) return false;
  const Duration left = handshake.entry.deadline - now;
  const Duration whole = handshake.entry.deadline - handshake.entered;
  return left <= Duration::zero() || left < std::min(typical_[index(handshake.entry.side)], whole / 8);
}

// ---- what happens to a handshake ----

void HandshakeSchedule::ran(Id id, Step result, Duration took, MonoTime now) {
  const auto found = handshakes_.find(id);
  if (found == handshakes_.end()) return;
  Handshake& handshake = found->second;
  DCHECK(handshake.state == State::Running);
  handshake.spent += took;
  if (const auto& standing = handshake.party->second.standing) standing->charge(result, took, now);
  if (result == Step::Done) measure(handshake, now);
  if (result != Step::NeedsBytes) return forget(found);
  handshake.state = State::AtPeer;
  handshake.at_peer_since = now;
  at_peer_[index(handshake.entry.side)].emplace(now, id);
}

// A token bucket: each step rests its origin kUnprovenRestFactor times as long. The debt is no more than the credit: `took`
// includes time off the CPU, and an honest agent may share the address.
void HandshakeSchedule::Standing::charge(Step result, Duration took, MonoTime now) {
  proven = proven || result == Step::Done;
  constexpr Duration kSpan = kUnprovenRestFactor * kUnprovenCredit;
  if (proven) cpu = TokenBucket(kSpan);
  else cpu.charge(now, std::min<Duration>(kUnprovenRestFactor * took, 2 * kSpan - cpu.used(now)));
}

void HandshakeSchedule::measure(const Handshake& handshake, MonoTime now) {
  Duration& typical = typical_[index(handshake.entry.side)];
  const Duration took = now - handshake.begun;
  typical = typical == Duration::zero() ? took : average(typical, took);
  cost_ = average(cost_, handshake.spent);
}

void HandshakeSchedule::ready(Id id) {
  const auto found = handshakes_.find(id);
  if (found == handshakes_.end()) return;
  Handshake& handshake = found->second;
  CHECK(handshake.state == State::AtPeer, "a handshake has two steps at a time");
  at_peer_[index(handshake.entry.side)].erase({handshake.at_peer_since, id});
  handshake.state = State::Ready;
  handshake.party->second.ready.emplace(handshake.number, id);
  ++steps_ready_;
}

void HandshakeSchedule::leave(Id id) {
  const auto found = handshakes_.find(id);
  if (found != handshakes_.end()) forget(found);
}

void HandshakeSchedule::expire(Id id) {
  const auto found = handshakes_.find(id);
  if (found == handshakes_.end()) return;
  if (found->second.state == State::Waiting || found->second.state == State::Ready) ++dropped_total_;
  forget(found);
}

void HandshakeSchedule::drop(Id id, Pick& pick) {
  expire(id);
  pick.gone.push_back(id);
}

void HandshakeSchedule::forget(Handshakes::iterator which) {
  const auto& [id, handshake] = *which;
  const std::size_t side = index(handshake.entry.side);
  Party& party = handshake.party->second;
  if (handshake.state == State::Waiting) {
    party.waiting.erase(id);
    handshake.queue->waiting.erase(id);
    --waiting_[side];
  } else {
    --party.begun;
    --handshake.queue->begun;
    --begun_[side];
  }
  if (handshake.state == State::Ready) take_ready(handshake);
  if (handshake.state == State::AtPeer) at_peer_[side].erase({handshake.at_peer_since, id});
  if (handshake.queue->waiting.empty() && handshake.queue->begun == 0) party.peers.erase(handshake.entry.peer);
  if (party.waiting.empty() && party.begun == 0) parties_[side].erase(handshake.entry.party);
  handshakes_.erase(which);
}

}  // namespace mesh::net
