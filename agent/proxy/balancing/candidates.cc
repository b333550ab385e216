#include "agent/proxy/balancing/candidates.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/balancing/outliers.h"
#include "base/hash.h"

namespace mesh::proxy {

namespace {

constexpr double kDecayNs = 10e9;        // a peak has lost 63 % of its height after this time without another one
constexpr double kConnectTimeFloorNs = 5e6;  // differences far below it are noise, not load
constexpr double kOpenFloor = 8;         // likewise: a few connections more say nothing
constexpr double kClearlyLess = 0.8;
constexpr Duration kFailureTimeMin = seconds(1);  // what a failure counts for at least: who refuses at once is not fast
constexpr double kFailureWeight = 0.1;  // of one request in the share that fails
constexpr double kSucceedsMin = 0.05;
constexpr double kRestingLoad = 20;
constexpr double kErrorWeight = 1.0 / 16;  // of one response in the share with an error status
constexpr double kSharplyMore = 0.2;       // between two such shares
// The turns of others that an instance may take for each of its own: 70% of the calls in a pair, otherwise twice its share.
constexpr double kCreditInPair = 0.4;
constexpr double kCreditInGroup = 1;
constexpr double kCreditMax = 8;
// An instance is in trouble if it takes kTimesUsual as long as it normally does, and longer than these.
constexpr double kTimesUsual = 8;
constexpr double kStalledNs = 100e6;
constexpr double kDegradedNs = 250e6;
constexpr Duration kTroubleTime = seconds(5);  // without a call or response, after which the next response alone counts
constexpr std::uint32_t kUsualSamples = 256;
constexpr Duration kTravelTimeMax = seconds(1);  // more than that is a bad path or a paused agent, not distance
constexpr double kSlowStartShareMin = 0.1;
constexpr std::uint32_t kPpm = 1'000'000;
constexpr std::size_t kNone = ~std::size_t{0};

}  // namespace

struct InstanceState {
  std::uint32_t id = 0;
  std::uint64_t name_hash = 0;    // the same on every host
  std::uint32_t open = 0;
  std::uint32_t waiting = 0;      // of those, not connected or answered yet
  MonoTime progress_at{};         // of the last response, or since when calls are waiting
  MonoTime given_at{};            // of its last call
  std::uint64_t silent_since = 0;  // as in the list
  MonoTime silent_at{};           // when that changed
  bool unresponsive = false;      // a call ended without a response, and none came since
  bool abandoned = false;         // a caller gave up on an overdue call, and no response came since
  double own_share = 0;           // of the last wait: the part that was not travel or setup
  double usual_ns = 0;            // the long-term average of a wait, including those
  std::uint32_t usual_samples = 0;
  double errors = 0;              // the moving average of the share of responses with any error status
  double credit = 0;              // turns of others that it may take
  double weight = 1;              // 1: the average of its zone
  double answer_ns = 0;           // the moving average of the time to answer, as of seen_at
  double failing = 0;             // that of the share of requests with which it fails
  MonoTime seen_at{};
  MonoTime rests_until{};
  RequestSample sample{};         // since the last comparison
  std::uint32_t ejections = 0;    // in a row
  std::uint32_t failed_requests = 0;  // likewise
  MonoTime try_at = kNever;       // ejected until then; kNever: it is not
  bool trying = false;            // by the one connection that may tell that its time is longer
  MonoTime tried_at{};            // when that began: who was asked before tells nothing of it
  bool outlier = false;           // until a comparison in which it is none
  Duration slower_than{};         // it was ejected for that; a try must be faster. 0: for something else
  MonoTime warm_at = MonoTime::min();  // end of its slow start
  double turns = 0;               // that it may take while it starts
  bool usable = false;
  net::Address mesh{};            // as in the list

  [[nodiscard]] bool ejected() const { return try_at != kNever; }

  [[nodiscard]] bool is_try(Duration took, MonoTime now) const { return trying && now - took >= tried_at; }
  // What is left of an average at that time.
  [[nodiscard]] double kept(MonoTime now) const { return std::exp(-static_cast<double>((now - seen_at).count()) / kDecayNs); }
  // A longer time counts at once, a shorter one pulls the average down by and by.
  void observe(Duration took, MonoTime now) {
    const double ns = static_cast<double>(took.count());
    const double left = kept(now);
    const bool replaces = ns >= answer_ns * left || now - seen_at > kTroubleTime;
    answer_ns = replaces ? ns : answer_ns * left + ns * (1 - left);
    failing *= left * (1 - kFailureWeight);
    seen_at = now;
  }
  // So long, and no answer.
  void waited(Duration took, MonoTime now) { observe(std::max(took, Duration(static_cast<std::int64_t>(answer_ns * kept(now)))), now); }
  // However fast it was: that does not make it less loaded.
  void observe_failure(Duration took, MonoTime now) {
    waited(took, now);
    failing += kFailureWeight;
    errors += (1 - errors) * kErrorWeight;
  }
  [[nodiscard]] bool stalled(MonoTime now) const {
    return waiting != 0 && static_cast<double>((now - progress_at).count()) > std::max(kStalledNs, kTimesUsual * usual_ns);
  }
  // What is known of it is old, and only a response can correct that.
  [[nodiscard]] bool needs_call(MonoTime now) const { return now - std::max(given_at, seen_at) > kTroubleTime; }
  // By other evidence than that another instance is faster.
  [[nodiscard]] bool in_trouble(MonoTime now) const {
    if (now < rests_until) return true;
    if (needs_call(now)) return false;
    if (unresponsive || stalled(now)) return true;
    const double degraded = std::max(kDegradedNs, kTimesUsual * usual_ns);
    return (failing > kSharplyMore && failing * kept(now) > kSharplyMore) || (answer_ns > degraded && answer_ns * kept(now) > degraded);
  }
  // The calls that it is working on, for an instance of average weight.
  [[nodiscard]] double in_flight(MonoTime now) const { return (open - (stalled(now) ? 0 : waiting * (1 - own_share))) / weight; }
  [[nodiscard]] double load(MonoTime now) const {
    const double left = answer_ns == 0 && failing == 0 ? 0 : kept(now);
    const double busy = (kConnectTimeFloorNs + answer_ns * left) * (kOpenFloor + in_flight(now));
    return busy / std::max(1 - failing * left, kSucceedsMin) * (now < rests_until ? kRestingLoad : 1);
  }

  void start_slowly(MonoTime now, Duration window) {
    warm_at = now + window;
    turns = 1;
  }
  // Its share of turns grows evenly with time; the first one it takes at once.
  bool takes_turn(MonoTime now, Duration window) {
    if (now >= warm_at) return true;
    const double share = 1 - static_cast<double>((warm_at - now).count()) / static_cast<double>(window.count());
    if (turns < 1) turns += std::max(share, kSlowStartShareMin);
    if (turns < 1) return false;
    turns -= 1;
    return true;
  }
};

// ---- uses ----

InstanceUse::InstanceUse(std::shared_ptr<InstanceState> state) : state_(std::move(state)) {
  ++state_->open;
  ++state_->waiting;
}

InstanceUse& InstanceUse::operator=(InstanceUse&& other) noexcept {
  leave();
  state_ = std::move(other.state_);
  waits_ = other.waits_;
  return *this;
}

InstanceUse::~InstanceUse() { leave(); }

void InstanceUse::leave() {
  if (!state_) return;
  --state_->open;
  stop_waiting();
}

void InstanceUse::stop_waiting() const {
  if (std::exchange(waits_, false)) --state_->waiting;
}

bool InstanceUse::ejected() const { return state_ && state_->ejected(); }

// ---- the list ----

namespace {

bool same_instance(const MeshEndpoint& a, const MeshEndpoint& b) {
  return a.instance_id == b.instance_id && a.node_id == b.node_id;
}

// The own zone's share of the calls, with Envoy's overprovisioning factor of 1.4.
std::uint32_t own_zone_ppm(std::size_t available, std::size_t registered, std::size_t available_elsewhere) {
  if (available == 0 || available_elsewhere == 0) return available_elsewhere == 0 ? kPpm : 0;
  return static_cast<std::uint32_t>(std::min<std::size_t>(kPpm, available * kPpm / registered * 7 / 5));
}

bool sticks_to_own_zone(std::uint64_t sticky, std::uint32_t own_ppm) { return own_ppm == kPpm || xxh3_64({}, sticky) % kPpm < own_ppm; }

// The instance with the lowest rank gets the request.
double sticky_rank(std::uint64_t sticky, const InstanceState& state, std::uint32_t weight) {
  const double drawn = (static_cast<double>(xxh3_64({}, sticky ^ state.name_hash)) + 1) / 0x1p64;
  return -std::log(drawn) / weight;
}

}  // namespace

void Candidates::take(EndpointList list, MonoTime now) {
  if (list == list_) return;
  const bool first = list_ == nullptr;
  states_ = states_for(list);
  list_ = std::move(list);
  for (std::size_t n = 0; n < states_.size(); ++n) {
    InstanceState& state = *states_[n];
    if (const std::uint64_t since = (*list_)[n].silent_since; std::exchange(state.silent_since, since) != since) state.silent_at = now;
    const bool was_usable = std::exchange(state.usable, (*list_)[n].usable());
    const bool moved = std::exchange(state.mesh, (*list_)[n].mesh) != (*list_)[n].mesh;
    if ((was_usable && !moved) || !state.usable || first) continue;
    // What its checks say now, or its new address, is newer than what made it be ejected.
    state.try_at = kNever;
    state.trying = state.outlier = state.unresponsive = state.abandoned = false;
    state.slower_than = {};
    state.ejections = 0;
    state.failed_requests = 0;
    state.answer_ns = state.failing = state.errors = 0;
    if (!was_usable) state.start_slowly(now, options_.slow_start);
  }
  if (first) compare_at_ = now + options_.comparison_interval;
  regroup();
}

// Most changes leave every instance in its place.
std::vector<std::shared_ptr<InstanceState>> Candidates::states_for(const EndpointList& list) {
  std::vector<std::shared_ptr<InstanceState>> states(list->size());
  std::unordered_multimap<std::string_view, std::size_t> moved;  // by instance id
  for (std::size_t n = 0; n < list->size(); ++n) {
    const MeshEndpoint& endpoint = (*list)[n];
    if (n < states_.size() && same_instance((*list_)[n], endpoint)) {
      states[n] = states_[n];
      continue;
    }
    if (moved.empty())
      for (std::size_t old = n; old < states_.size(); ++old) moved.emplace((*list_)[old].instance_id, old);
    const auto [from, to] = moved.equal_range(endpoint.instance_id);
    const auto found = std::find_if(from, to, [&](const auto& entry) { return same_instance((*list_)[entry.second], endpoint); });
    states[n] = found != to ? states_[found->second] : std::make_shared<InstanceState>(InstanceState{.id = next_id_++, .name_hash = hash_of(endpoint)});
  }
  return states;
}

void Candidates::regroup() {
  own_ = {};
  others_ = {};
  usable_ = 0;
  next_try_ = kNever;
  std::size_t in_own_zone = 0;
  for (std::uint32_t at = 0; at < states_.size(); ++at) {
    const bool own = (*list_)[at].own_zone;
    in_own_zone += own ? 1 : 0;
    if (!states_[at]->usable) continue;
    ++usable_;
    next_try_ = std::min(next_try_, states_[at]->try_at);
    if (!states_[at]->ejected()) add_member(own ? own_ : others_, at);
  }
  for (const Zone* zone : {&own_, &others_})
    for (const Member& member : zone->members)
      states_[member.at]->weight = static_cast<double>((*list_)[member.at].weight) * static_cast<double>(zone->members.size()) /
                                   static_cast<double>(zone->weights());
  own_ppm_ = own_zone_ppm(own_.members.size(), in_own_zone, others_.members.size());
}

void Candidates::add_member(Zone& zone, std::uint32_t at) {
  const std::uint32_t weight = (*list_)[at].weight;
  zone.equal = zone.equal && (zone.members.empty() || weight == (*list_)[zone.members.front().at].weight);
  zone.members.push_back({at, zone.weights() + weight});
}

// ---- choosing ----

Candidate Candidates::give(std::uint32_t at, MonoTime now) {
  states_[at]->given_at = now;
  if (states_[at]->waiting == 0) states_[at]->progress_at = now;
  return {std::shared_ptr<const MeshEndpoint>(list_, &(*list_)[at]), states_[at]->id, InstanceUse(states_[at])};
}

// Where the request would go if no instance were ejected.
std::size_t Candidates::home_of(std::uint64_t sticky) const {
  std::size_t in_own_zone = 0;
  std::size_t usable_in_own_zone = 0;
  for (const MeshEndpoint& endpoint : *list_) {
    in_own_zone += endpoint.own_zone ? 1 : 0;
    usable_in_own_zone += endpoint.own_zone && endpoint.usable() ? 1 : 0;
  }
  const bool own = sticks_to_own_zone(sticky, own_zone_ppm(usable_in_own_zone, in_own_zone, usable_ - usable_in_own_zone));
  std::size_t best = kNone;
  double best_rank = 0;
  for (std::size_t at = 0; at < states_.size(); ++at) {
    if (!states_[at]->usable || (*list_)[at].own_zone != own) continue;
    const double rank = sticky_rank(sticky, *states_[at], (*list_)[at].weight);
    if (best != kNone && best_rank <= rank) continue;
    best = at;
    best_rank = rank;
  }
  return best;
}

// Sent elsewhere only while its instance is ejected.
std::size_t Candidates::stickiest(std::span<const std::uint32_t> tried, std::uint64_t sticky) const {
  const bool own = sticks_to_own_zone(sticky, own_ppm_);
  std::size_t best = kNone;
  double best_rank = 0;
  for (const Member& member : (own ? own_ : others_).members) {
    const InstanceState& state = *states_[member.at];
    if (std::find(tried.begin(), tried.end(), state.id) != tried.end()) continue;
    const double rank = sticky_rank(sticky, state, (*list_)[member.at].weight);
    if (best != kNone && best_rank <= rank) continue;
    best = member.at;
    best_rank = rank;
  }
  return best;
}

Candidate Candidates::choose(std::span<const std::uint32_t> tried, MonoTime now, Rng& rng, std::optional<std::uint64_t> sticky) {
  if (tried.empty() && now >= next_try_)
    if (const std::size_t due = due_for_a_try(now, sticky); due != kNone) return give(static_cast<std::uint32_t>(due), now);
  if (const std::size_t at = sticky ? stickiest(tried, *sticky) : kNone; at != kNone) return give(static_cast<std::uint32_t>(at), now);
  const bool own = own_ppm_ == kPpm || (own_ppm_ != 0 && rng.chance_ppm(own_ppm_));
  const Zone& zone = own ? own_ : others_;
  if (tried.empty() && !zone.members.empty()) return give(better_of_two(zone, now, rng), now);
  const std::size_t next = next_untried(tried, now);
  return next == kNone ? Candidate{} : give(static_cast<std::uint32_t>(next), now);
}

Candidate Candidates::choose_again(std::uint32_t id, MonoTime now, bool or_silent) {
  for (std::uint32_t at = 0; at < states_.size(); ++at)
    if (states_[at]->id == id && (states_[at]->usable || (or_silent && (*list_)[at].silent_since != 0))) return give(at, now);
  return {};
}

Candidate Candidates::choose_last_resort(std::size_t skip, MonoTime now, Duration silence_timeout) {
  std::vector<std::uint32_t> ranked;
  for (std::uint32_t at = 0; at < states_.size(); ++at)
    if (states_[at]->usable || (states_[at]->silent_since != 0 && now - states_[at]->silent_at < silence_timeout)) ranked.push_back(at);
  std::ranges::stable_sort(ranked, std::greater(), [this](std::uint32_t at) { return std::pair(states_[at]->usable, (*list_)[at].silent_since); });
  return skip < ranked.size() ? give(ranked[skip], now) : Candidate{};
}

bool Candidates::has_other(std::uint32_t own, std::span<const std::uint32_t> tried) const {
  return std::ranges::any_of(states_, [&](const auto& state) { return state->usable && state->id != own && std::ranges::count(tried, state->id) == 0; });
}

Candidate Candidates::choose_pinned(model::InstanceHash instance, std::span<const std::uint32_t> tried, MonoTime now) {
  for (std::uint32_t at = 0; tried.empty() && at < states_.size(); ++at)
    if (states_[at]->name_hash == instance) return give(at, now);
  return {};
}

// One connection tries it; unless that tells how it went, the next one follows after the same time.
std::size_t Candidates::due_for_a_try(MonoTime now, std::optional<std::uint64_t> sticky) {
  const std::size_t home = sticky ? home_of(*sticky) : kNone;
  for (std::size_t at = 0; at < states_.size(); ++at) {
    InstanceState& state = *states_[at];
    if (!state.usable || now < state.try_at || (sticky && at != home)) continue;
    state.try_at = now + options_.ejection_time;
    state.trying = true;
    state.tried_at = now;
    regroup();
    return at;
  }
  return kNone;
}

namespace {

// Multiples of the golden ratio fall evenly into [0, 1): turns in a row spread over the weights instead of clustering.
std::uint64_t weighted_position(std::uint64_t turn, std::uint64_t weights) {
  const std::uint64_t fraction = (turn * 0x9e3779b97f4a7c15U) >> 32;
  return (fraction * std::min(weights, std::uint64_t{0xffffffff})) >> 32;
}

}  // namespace

std::uint32_t Candidates::better_of_two(const Zone& zone, MonoTime now, Rng& rng) {
  const std::vector<Member>& members = zone.members;
  const std::uint64_t turn = policy_ == model::Balancer::Random ? rng.next() : turn_++;
  std::size_t first = turn % members.size();
  if (!zone.equal) {
    const std::uint64_t position = weighted_position(turn, zone.weights());
    const auto found = std::upper_bound(members.begin(), members.end(), position,
                                        [](std::uint64_t at, const Member& member) { return at < member.weights_end; });
    first = static_cast<std::size_t>(found - members.begin());
  }
  if (members.size() == 1) return members.front().at;
  const std::size_t second = (first + 1 + rng.below(members.size() - 1)) % members.size();
  std::uint32_t at = members[first].at;
  std::uint32_t other = members[second].at;
  InstanceState& own = *states_[at];
  own.credit = std::min(kCreditMax, own.credit + (members.size() == 2 ? kCreditInPair : kCreditInGroup));
  if (yields_turn(own, *states_[other], now, rng)) std::swap(at, other);
  return states_[at]->takes_turn(now, options_.slow_start) ? at : other;
}

bool Candidates::yields_turn(const InstanceState& own, InstanceState& other, MonoTime now, Rng& rng) const {
  if (policy_ == model::Balancer::RoundRobin || policy_ == model::Balancer::Random) return false;
  const bool by_count = policy_ == model::Balancer::LeastRequest;
  const bool less_loaded = by_count ? other.in_flight(now) + 0.5 < own.in_flight(now) : other.load(now) < own.load(now) * kClearlyLess;
  const bool other_errs = other.errors > own.errors + kSharplyMore;
  if (less_loaded && own.in_trouble(now)) return !other_errs || rng.below(2) == 0;
  if (other_errs) return false;
  // It keeps half of its turns, because its clients may be the cause and its recovery must be seen.
  if (own.errors > other.errors + kSharplyMore && !other.in_trouble(now)) return rng.below(2) == 0;
  if (!less_loaded) return false;
  // Established connections and streams say nothing about speed.
  if (by_count && (own.open - own.waiting) / own.weight > (other.open - other.waiting) / other.weight + kOpenFloor) return true;
  if (other.credit < 1 || own.needs_call(now)) return false;
  other.credit -= 1;
  return true;
}

std::size_t Candidates::next_untried(std::span<const std::uint32_t> tried, MonoTime now) const {
  std::size_t best = kNone;
  std::tuple<bool, bool, double> best_rank;
  for (std::size_t at = 0; at < states_.size(); ++at) {
    const InstanceState& state = *states_[at];
    if (!state.usable || std::find(tried.begin(), tried.end(), state.id) != tried.end()) continue;
    const std::tuple<bool, bool, double> rank(state.ejected(), !(*list_)[at].own_zone, state.load(now));
    if (best != kNone && best_rank <= rank) continue;
    best = at;
    best_rank = rank;
  }
  return best;
}

// ---- what attempts tell ----

bool Candidates::may_eject() const {
  const std::size_t ejected = usable_ - own_.members.size() - others_.members.size();
  const std::size_t share = (usable_ * options_.ejected_percent_max + 99) / 100;
  return usable_ > 1 && ejected < std::min(usable_ - 1, std::max<std::size_t>(share, 1));
}

// REQUIRES that it is ejected already, or may be.
bool Candidates::eject(InstanceState& state, MonoTime now) {
  // Spread evenly over those that are due.
  const std::uint64_t before = ejections_due_++ * options_.enforced_percent / 100;
  if (ejections_due_ * options_.enforced_percent / 100 == before) return false;
  const auto doubled = options_.ejection_time * (std::int64_t{1} << std::min(state.ejections, 16U));
  ++state.ejections;
  state.try_at = now + std::min<Duration>(doubled, std::max(options_.ejection_time_max, options_.ejection_time));
  regroup();
  return true;
}

bool Candidates::failed(const InstanceUse& use, Duration took, MonoTime now) {
  InstanceState& state = *use.state_;
  state.observe(std::max(took, kFailureTimeMin), now);
  state.unresponsive = true;
  const bool listed = std::find(states_.begin(), states_.end(), use.state_) != states_.end();
  if (!listed || !state.usable || !(state.ejected() ? std::exchange(state.trying, false) : may_eject())) return false;
  return eject(state, now);
}

// The service as a whole fails: the others would do no better.
bool Candidates::most_fail(const InstanceState& but) const {
  std::size_t others = 0;
  std::size_t failing = 0;
  for (const auto& state : states_) {
    if (state.get() == &but || !state->usable || state->ejected()) continue;
    ++others;
    if (state->failed_requests * 2 >= options_.failures_max) ++failing;
  }
  return failing * 2 > others;
}

bool Candidates::failed_request(const InstanceUse& use, Duration took, MonoTime now) {
  InstanceState& state = *use.state_;
  use.stop_waiting();
  state.sample.failed();
  state.observe_failure(took, now);
  if (!state.is_try(took, now) && (state.ejected() || ++state.failed_requests % options_.failures_max != 0 || most_fail(state))) return false;
  return failed(use, took, now);
}

bool Candidates::answered(const InstanceUse& use, Duration took, MonoTime now, Duration travel) {
  InstanceState& state = *use.state_;
  if (travel > kTravelTimeMax) travel = {};
  use.stop_waiting();
  state.errors *= 1 - kErrorWeight;
  state.sample.answered(took - travel);
  if (state.ejected() && !state.is_try(took, now)) return false;  // it was asked before that
  const bool still_slow = state.trying && state.slower_than != Duration{} && took - travel > state.slower_than;
  if (!still_slow) return responded(use, took, travel, now);
  state.slower_than *= 2;  // all may be slower by now
  (void)failed(use, took, now);
  return false;
}

void Candidates::returned_error(const InstanceUse& use) { use.state_->errors = std::min(1.0, use.state_->errors + kErrorWeight); }

// The kernel accepts a connection however busy the application is, so none of the time is the instance's.
bool Candidates::connected(const InstanceUse& use, Duration took, MonoTime now) { return responded(use, took, took, now); }

bool Candidates::responded(const InstanceUse& use, Duration took, Duration travel, MonoTime now) {
  InstanceState& state = *use.state_;
  use.stop_waiting();
  const auto ns = static_cast<double>(took.count());
  state.usual_samples = std::min(state.usual_samples + 1, kUsualSamples);
  state.usual_ns += (ns - state.usual_ns) / state.usual_samples;
  state.own_share = ns > 0 ? 1 - static_cast<double>(travel.count()) / ns : 0;
  state.progress_at = now;
  state.unresponsive = state.abandoned = false;
  state.failed_requests = 0;
  state.trying = false;
  if (!state.ejected()) {
    state.observe(took - travel, now);
    return false;
  }
  state.answer_ns = static_cast<double>((took - travel).count());
  state.failing = 0;
  state.seen_at = now;
  if (!state.outlier) state.ejections = 0;
  state.try_at = kNever;
  state.slower_than = {};
  state.start_slowly(now, options_.slow_start);
  regroup();
  return true;
}

// One abandoned call may be a slow request, so it must not put the instance in trouble. A frozen instance misses the next one too.
void Candidates::waited(const InstanceUse& use, Duration took, MonoTime now) {
  InstanceState& state = *use.state_;
  const bool repeated = static_cast<double>(took.count()) > state.usual_ns && std::exchange(state.abandoned, true);
  state.waited(repeated ? took : std::min(took, Duration(static_cast<std::int64_t>(kDegradedNs))), now);
  if (repeated) state.unresponsive = true;
}

void Candidates::rest(const InstanceUse& use, MonoTime until) { use.state_->rests_until = until; }

// ---- against each other ----

std::vector<Candidates::Ejected> Candidates::compare(MonoTime now) {
  if (now < compare_at_) return {};
  compare_at_ = now + options_.comparison_interval;
  std::vector<RequestSample> samples;
  for (const auto& state : states_) {
    samples.push_back(std::exchange(state->sample, {}));
    if (!state->usable || state->ejected()) samples.back() = {};
    if (!(*list_)[samples.size() - 1].own_zone) samples.back().forget_times();  // its distance is not its fault
    if (samples.back().requests() >= kComparedRequestsMin) state->outlier = false;
  }
  std::vector<Ejected> out;
  for (Outlier& one : find_outliers(samples)) {
    InstanceState& state = *states_[one.at];
    state.outlier = true;
    if (!may_eject() || !eject(state, now)) continue;
    state.slower_than = one.slower_than;
    out.push_back({(*list_)[one.at].instance_id, std::move(one.why)});
  }
  for (std::size_t at = 0; at < samples.size(); ++at)
    if (samples[at].requests() >= kComparedRequestsMin && !states_[at]->outlier) states_[at]->ejections = 0;
  return out;
}

// ---- options ----

CandidateOptions options_with(CandidateOptions options, const model::PassiveHealthCheck& wanted) {
  if (wanted.interval != Duration{}) options.comparison_interval = wanted.interval;
  if (wanted.max_failures != 0) options.failures_max = wanted.max_failures;
  if (wanted.base_ejection_time != Duration{}) options.ejection_time = wanted.base_ejection_time;
  options.enforced_percent = wanted.enforcing_consecutive_5xx.value_or(options.enforced_percent);
  options.ejected_percent_max = wanted.max_ejection_percent.value_or(options.ejected_percent_max);
  return options;
}

}  // namespace mesh::proxy
