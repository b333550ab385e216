// Each further copy of a request needs a justification, and each retry or hedge that is due must be made.
#include <set>

#include "tests/sim/proxy/checker.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

using Ending = Reply::Ending;

constexpr Duration kFirstBackoff = milliseconds(25);
constexpr Duration kParkingTime = seconds(4);  // a GET on a parked connection may arrive twice

// When the attempt ceased to wait for a response.
Time wait_ended(const Arrival& arrival) {
  return std::min({arrival.responded_at, arrival.broken_at, arrival.lost_at});
}

bool broke_before_response(const Arrival& arrival) {
  return arrival.broken_at != kNoTime && arrival.responded_at == kNoTime;
}

// An agent may learn of both at once, and forward only the failure.
bool broke_with_response(const Evidence& seen, const Arrival& arrival) {
  return arrival.reply.ending != Ending::Complete && arrival.responded_at != kNoTime &&
         arrival.broken_at < arrival.responded_at + seen.slack + (seen.is_calm() ? Duration{} : kNoTime);
}

// Whether the application may have closed the connection before it saw the request (RFC 9112 section 9.3.1).
bool is_stale_connection(const Evidence& seen, const Arrival& arrival) {
  return seen.request.is_idempotent() && arrival.continued_at == kNoTime &&
         (arrival.on_reused_connection || !seen.is(Protocol::Http1));
}

// The bounds that hold whatever the troubles.
void check_copies(const Evidence& seen) {
  const Call& call = seen.call;
  std::size_t free = 1 + (seen.may_be_hedged() ? 1 : 0);
  std::size_t unprocessed = 0;
  const bool may_lose_connection =
      !seen.met_only(Trouble::Kind::Gap) && !seen.met_only(Trouble::Kind::QueueFull);
  for (const Arrival& arrival : call.arrivals) {
    const bool broke = broke_before_response(arrival) || broke_with_response(seen, arrival) ||
                       (arrival.lost_at != kNoTime && may_lose_connection);
    if (arrival.was_refused() || (broke && seen.request.is_idempotent())) ++free;
    if (seen.is(Protocol::Grpc) && seen.has_retry_status(arrival)) ++unprocessed;
  }
  if (seen.request.is_idempotent() && may_lose_connection) ++free;
  if (seen.request.method == "GET" && seen.met_network_trouble()) {
    if (seen.scenario.instances.size() > 1) free += seen.scenario.instances.size();
    if (call.arrivals.size() > 1 && call.arrivals[1].at > kParkingTime) ++free;
  }
  const std::size_t retries = call.arrivals.size() - std::min(free, call.arrivals.size());
  if (!seen.request.is_repeatable() && retries > unprocessed)
    broken(Invariant::Repetition, call, "it is not safe to repeat, but applications got {} copies",
           call.arrivals.size());
  if (retries > seen.retries())
    broken(Invariant::Budget, call, "{} copies exceed {} retries", call.arrivals.size(), seen.retries());
  if (!seen.request.authorized && seen.is_calm() && call.queries.size() > 1 && !seen.may_be_hedged() &&
      !seen.may_have_unseen_attempts())
    broken(Invariant::Repetition, call, "it was tried again after a denial");
  if (call.mirrored.size() > (seen.request.is_idempotent() && may_lose_connection ? 2 : 1))
    broken(Invariant::Repetition, call, "it was mirrored {} times", call.mirrored.size());
}

// Follows the attempts of a calm call one by one, for as long as the history leaves no doubt about them.
class AttemptModel {
 public:
  explicit AttemptModel(const Evidence& evidence) : seen_(evidence), call_(evidence.call) {}

  void check() {
    for (std::size_t number = 0; number < call_.arrivals.size(); ++number) {
      const Arrival* const next = number + 1 < call_.arrivals.size() ? &call_.arrivals[number + 1] : nullptr;
      if (!follow(call_.arrivals[number], next)) return;
    }
  }

 private:
  enum class Action : std::uint8_t { Unknown, Stop, Repeat, Move, Retry };
  struct Step {
    Action action;
    Interval at{};  // of the attempt's failure
  };

  // A repeat is free. Each agent makes one, and the source's counts for the whole call.
  bool take_repeat(const Arrival& arrival) {
    if (!seen_.is_local(arrival) && std::exchange(destination_may_repeat_, false)) return true;
    if (!seen_.is_local(arrival) && !arrival.was_refused()) return false;
    destination_may_repeat_ = true;
    return std::exchange(source_may_repeat_, false);
  }

  Step after_breakage(const Arrival& arrival) {
    const Interval at{arrival.broken_at, arrival.broken_at};
    const bool may_be_free = arrival.was_refused() || is_stale_connection(seen_, arrival);
    if (may_be_free && seen_.request.body.size() > kReplayBytes) return {Action::Unknown};
    if (may_be_free && take_repeat(arrival)) return {Action::Repeat, at};
    if (arrival.was_refused()) return {Action::Move, at};
    return {
        seen_.request.is_repeatable() && !seen_.objects_to_request(arrival) ? Action::Retry : Action::Stop,
        at};
  }

  [[nodiscard]] Step after_timeout(const Arrival& arrival) const {
    const Settings& settings = seen_.settings;
    const Duration by_try = settings.try_timeout != Duration{} ? settings.try_timeout : kNoTime;
    const Duration by_instance =
        settings.instance_request_timeout != Duration{} ? settings.instance_request_timeout : kNoTime;
    const Interval began = seen_.wait_began(arrival);
    const Interval at{began.from + std::min(by_try, by_instance), arrival.lost_at};
    if (at.until < at.from || !seen_.request.is_repeatable()) return {Action::Stop};
    // Another agent reports its timeout as status 504.
    const bool retries_504 = std::ranges::count(settings.retry_on, 504) != 0;
    const bool may_be_504 = !seen_.is_local(arrival) && at.until >= began.from + by_instance;
    return {may_be_504 && !retries_504 ? Action::Unknown : Action::Retry, at};
  }

  Step step_after(const Arrival& arrival) {
    const Time ended = wait_ended(arrival);
    const Duration idle_timeout = seen_.settings.instance_idle_timeout;
    const bool may_have_idled =
        idle_timeout != Duration{} && ended + seen_.slack >= seen_.request.start + idle_timeout;
    if (may_have_idled || seen_.may_have_half_closed(ended + seen_.slack) || arrival.reply.ends_at_deadline ||
        broke_with_response(seen_, arrival))
      return {Action::Unknown};
    if (ended == arrival.lost_at) return after_timeout(arrival);
    const Time noticed = ended + seen_.slack;
    if (seen_.try_may_have_timed_out(arrival, noticed) || seen_.instance_may_have_timed_out(arrival, noticed))
      return {Action::Unknown};
    if (broke_before_response(arrival)) return after_breakage(arrival);
    const bool safe = seen_.request.is_repeatable() || seen_.is(Protocol::Grpc);
    return {safe && seen_.has_retry_status(arrival) ? Action::Retry : Action::Stop, {ended, ended}};
  }

  // Whether the source had forwarded more than it keeps. It takes all that an HTTP/2 client may send.
  [[nodiscard]] bool had_outgrown_replay(const Arrival& arrival, Time time) const {
    if (seen_.request.http2 && call_.upload.ended_at + seen_.tick < time) return true;
    return arrival.received > seen_.replay_limit() &&
           (arrival.request_ended_at <= time || broke_before_response(arrival));
  }

  // Returns false if nothing more can be said.
  bool follow(const Arrival& arrival, const Arrival* next) {
    const Step step = step_after(arrival);
    const Time hedge_at = call_.upload.ended_at + seen_.settings.hedge_after;
    const Time until = std::max(wait_ended(arrival), next != nullptr ? next->at : Time{}) + seen_.slack;
    if (step.action == Action::Unknown || (seen_.may_be_hedged() && until >= hedge_at)) return false;
    if (step.action != Action::Repeat) {
      tried_.insert(arrival.instance);
      destination_may_repeat_ = true;
    }
    const bool round_is_over = step.action != Action::Repeat &&
                               tried_.size() >= std::min(seen_.scenario.instances.size(), kInstancesTriedMax);
    const bool costs_retry = step.action == Action::Retry || (step.action == Action::Move && round_is_over);
    const bool outgrew = !seen_.is_replayable() && had_outgrown_replay(arrival, step.at.from);
    if (step.action == Action::Stop || outgrew || (costs_retry && ++retries_ > seen_.retries())) {
      if (next != nullptr)
        broken(Invariant::Repetition, call_, "nothing justifies the copy at {:.6f}", in_seconds(next->at));
      return false;
    }
    if (round_is_over) tried_.clear();
    const Duration backoff = round_is_over ? kFirstBackoff * (1 << (retries_ - 1)) : Duration{};
    const Interval due{step.at.from + backoff / 2,
                       step.at.until + backoff + seen_.request.authorizer_delay + seen_.slack};
    if (next == nullptr) {
      if (!is_excused(due, costs_retry))
        broken(Invariant::Retry, call_, "no copy follows the failure at {:.6f}", in_seconds(step.at.until));
      return false;
    }
    if (!due.contains(next->at))
      broken(Invariant::Retry, call_, "the copy at {:.6f} was due between {:.6f} and {:.6f}",
             in_seconds(next->at), in_seconds(due.from), in_seconds(due.until));
    if (tried_.contains(next->instance))
      broken(Invariant::Retry, call_, "instance {} was tried again before the others", next->instance);
    return true;
  }

  [[nodiscard]] bool is_excused(Interval due, bool costs_retry) const {
    const bool left = call_.end == Call::End::Aborted && call_.ended_at <= due.until;
    return left || !seen_.is_replayable() || seen_.deadline_may_have_passed(due.until) ||
           seen_.may_have_half_closed(due.until) || (costs_retry && seen_.retry_budget_min(due.from) < 1) ||
           call_.reason == "IDLE_TIMEOUT" || call_.reason == "UPSTREAM_LIMIT" || seen_.is_too_large();
  }

  const Evidence& seen_;
  const Call& call_;
  std::set<std::size_t> tried_;  // in this round
  std::uint32_t retries_ = 0;
  bool source_may_repeat_ = true;
  bool destination_may_repeat_ = true;
};

// If every instance refuses connections, each retry is a round of attempts after a backoff.
void check_rounds(const Evidence& seen) {
  const Call& call = seen.call;
  if (call.reason != "CONNECT_REFUSED" || !call.arrivals.empty() || !seen.met_only(Trouble::Kind::Refuses))
    return;
  if (!seen.is_movable() || seen.may_have_unseen_attempts()) return;
  const Duration backoffs = kFirstBackoff * ((1 << seen.retries()) - 1);
  const auto attempts = static_cast<std::int64_t>((seen.retries() + 1) * kInstancesTriedMax);
  const Time latest = seen.filtered_at() + backoffs + attempts * (seen.slack + seen.request.authorizer_delay);
  const bool early = call.responded_at < seen.request.start + backoffs / 2;
  if ((early && seen.retry_budget_min(call.responded_at) >= 1) || call.responded_at > latest)
    broken(Invariant::Retry, call, "its failure at {:.6f} does not fit {} retries",
           in_seconds(call.responded_at), seen.retries());
}

// ---- hedges ----

// If the first attempt has outlasted the delay, the second copy is a hedge.
void check_hedge(const Evidence& seen, const Arrival& first) {
  const Call& call = seen.call;
  const Interval began = seen.wait_began(first);
  const Interval due{began.from + seen.settings.hedge_after,
                     began.until + seen.settings.hedge_after + seen.slack};
  const bool outlasted = wait_ended(first) > due.until + seen.slack && call.ended_at > due.until;
  const Arrival* const second = call.arrivals.size() > 1 ? &call.arrivals[1] : nullptr;
  const bool too_large = !seen.is_replayable() && first.request_ended_at < wait_ended(first);
  if (second != nullptr && too_large) broken(Invariant::Repetition, call, "it is too large to be sent twice");
  if (second != nullptr && second->at + seen.slack < std::min(wait_ended(first), due.from))
    broken(Invariant::Repetition, call, "it was hedged before {:.6f}", in_seconds(due.from));
  if (!outlasted || !seen.is_replayable() || seen.may_have_half_closed(due.until)) return;
  if (seen.settings.has_authorizer || seen.settings.pending_max != 0) return;  // they may reject the hedge
  if (second == nullptr || second->at > due.until) {
    if (seen.retry_budget_min(due.from) >= 1)
      broken(Invariant::Retry, call, "no hedge was sent by {:.6f}", in_seconds(due.until));
  } else if (second->instance == first.instance) {
    broken(Invariant::Retry, call, "the hedge went to the same instance");
  }
}

// The failure of one attempt must leave the call to the other.
void check_takeover(const Evidence& seen) {
  const Call& call = seen.call;
  const bool failed =
      call.served_by ? call.status >= 500 && call.status != 501 : call.reason == "RESET_BY_DESTINATION";
  if (!failed || seen.may_have_half_closed(call.responded_at) ||
      seen.deadline_may_have_passed(call.responded_at))
    return;
  for (const Arrival& other : call.arrivals)
    if (other.at < call.responded_at - seen.slack && other.lost_at == wait_ended(other) &&
        other.lost_at > call.responded_at - seen.tick && other.lost_at - other.at > seen.slack &&
        call.arrivals.size() == 2 &&
        wait_ended(call.arrivals[&other == &call.arrivals[0] ? 1 : 0]) < other.lost_at)
      broken(Invariant::Retry, call, "it failed while instance {} was still working on it", other.instance);
}

}  // namespace

void check_attempts(const Evidence& evidence) {
  check_copies(evidence);
  check_rounds(evidence);
  const Call& call = evidence.call;
  const bool may_be_full = evidence.settings.instance_connections_max != 0;
  if (!evidence.is_calm() || evidence.is(Protocol::Tcp) || may_be_full || call.arrivals.empty()) return;
  if (evidence.may_have_unseen_attempts()) return;
  AttemptModel(evidence).check();
  if (!evidence.may_be_hedged()) return;
  check_hedge(evidence, call.arrivals.front());
  check_takeover(evidence);
}

}  // namespace mesh::proxy_sim
