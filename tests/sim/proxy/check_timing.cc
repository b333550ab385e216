// Nothing happens late: timeouts fire, messages are passed on, and abandoned attempts are cancelled.
#include "tests/sim/proxy/checker.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

using Kind = Trouble::Kind;

constexpr Duration kContinueTime = milliseconds(200);
constexpr Duration kReturnTime = milliseconds(1200);  // from a full listen queue to the source
constexpr Duration kDiscardTime = seconds(30);
constexpr Duration kMirrorTime = seconds(30);
constexpr Duration kMoveTime = seconds(4);  // from a silent instance to another

// What must have happened by a certain time, unless the call was over for its client by then.
void expect_by(const Evidence& seen, Invariant invariant, Time due, Time actual, std::string_view what) {
  if (std::min(actual, seen.call.decided_at()) > due)
    broken(invariant, seen.call, "{} was due by {:.6f}", what, in_seconds(due));
}

void check_deadline(const Evidence& seen) {
  const Call& call = seen.call;
  const Time resumed = call.responded_at == kNoTime ? Time{} : call.responded_at + seen.request.read_pause;
  expect_by(seen, Invariant::Deadline, std::max(seen.deadline(), resumed) + 2 * seen.tick, kNoTime,
            "the timeout");
  for (const Arrival& arrival : call.arrivals) {
    if (arrival.time_left.has_value() != (seen.deadline() < kNoTime))
      broken(Invariant::Deadline, call, "the application's header does not say whether there is a deadline");
    if (!arrival.time_left) continue;
    const Duration error = arrival.at + *arrival.time_left - seen.deadline();
    const bool too_late = error > seen.slack + seen.request.authorizer_delay && arrival.at < seen.deadline();
    if (error < -milliseconds(1) || (too_late && seen.is_calm()))
      broken(Invariant::Deadline, call, "the application's deadline is off by {:.6f} s", in_seconds(error));
  }
}

void check_idle_time(const Evidence& seen, Duration limit, Time from) {
  // The history does not show when an agent takes part of a large piece.
  if (limit == Duration{} || seen.request.read_pause != Duration{} || !seen.is_small()) return;
  std::vector<Time> active = seen.call.client_activity;
  active.insert(active.end(), seen.call.application_activity.begin(), seen.call.application_activity.end());
  active.insert(active.end(), {from, seen.request.start + seen.settings.injected_delay, seen.filtered_at(),
                               seen.call.upload.ended_at, kNoTime});
  for (const Arrival& query : seen.call.queries) active.push_back(query.at);
  std::ranges::sort(active);
  for (std::size_t at = 1; at < active.size(); ++at)
    if (active[at - 1] >= from)
      expect_by(seen, Invariant::Deadline, active[at - 1] + limit + seen.slack, active[at],
                "the idle timeout");
}

void check_attempt_timeouts(const Evidence& seen, const Arrival& arrival) {
  const Time began = seen.wait_began(arrival).until + seen.slack;
  if (arrival.reply.read_pause != Duration{}) return;  // it may not notice
  if (const Duration limit = seen.settings.try_timeout; limit != Duration{})
    expect_by(seen, Invariant::Deadline, began + limit, std::min(arrival.responded_at, arrival.over_at()),
              "the try timeout");
  const bool responded_early = arrival.responded_at < began;
  if (const Duration limit = seen.settings.instance_request_timeout; limit != Duration{} && !responded_early)
    expect_by(seen, Invariant::Deadline, began + limit, arrival.over_at(), "the instance's timeout");
}

// A client must not believe that an accepted upload is succeeding.
void check_lost_upload(const Evidence& seen, const Arrival& arrival) {
  const Call& call = seen.call;
  const Time due = std::max(std::min(arrival.broken_at, arrival.lost_at), call.ended_at) + seen.slack;
  if (call.upload.ended_at <= due || !seen.is_small() || seen.request.read_pause != Duration{}) return;
  if (!call.upload_broken || call.left_at > due || call.reset_code == ResetCode::NoError)
    broken(Invariant::Integrity, call, "the client did not learn by {:.6f} that its upload was lost",
           in_seconds(due));
}

// After an error, the rest of an upload is forwarded, discarded or declined. Clients drop a response if it
// fails.
void check_declined_upload(const Evidence& seen) {
  const Call& call = seen.call;
  if (!call.upload_broken || call.upload_abandoned || call.status < 300 ||
      call.left_at >= call.ended_at + kDiscardTime - seen.slack)
    return;
  // An HTTP/1.1 client that withholds its body could send its next request instead.
  const bool withheld = seen.request.expects_continue && call.upload.sent() == 0 && !seen.request.http2;
  if (!withheld && call.reset_code != ResetCode::NoError)
    broken(Invariant::Integrity, call, "its upload was broken after status {}", call.status);
}

// On a shared HTTP/2 connection, the rest of an upload waits for the responses to other requests.
Time others_answered_at(const Evidence& seen, const Arrival& arrival) {
  Time time{};
  for (const Call& other : seen.record.history.calls)
    if (&other != &seen.call && std::ranges::count(other.arrivals, arrival.instance, &Arrival::instance) != 0)
      time = std::max(time, other.ended_at);
  return time;
}

void check_upload(const Evidence& seen, const Arrival& arrival) {
  const Call& call = seen.call;
  const bool is_accepted = call.end == Call::End::Complete && !call.grpc_status && call.status < 300 &&
                           arrival.reply.grpc_status == 0 && !arrival.reply.closes;
  if (!is_accepted || call.upload_abandoned || seen.is_too_large()) return;
  if (arrival.request_ended_at == kNoTime) check_lost_upload(seen, arrival);
  if (arrival.broken_at != kNoTime) return;
  const Time due = std::max(call.upload.ended_at, arrival.at + arrival.reply.read_pause) + seen.slack;
  const bool may_idle = seen.settings.idle_timeout + seen.settings.instance_idle_timeout != Duration{};
  const bool may_wait = seen.is(Protocol::Http2) && arrival.responded_at < due &&
                        arrival.request_ended_at <= others_answered_at(seen, arrival) + seen.slack;
  if (arrival.request_ended_at != kNoTime
          ? may_wait || arrival.request_ended_at <= due
          : may_idle || seen.deadline_may_have_passed(due) || seen.instance_may_have_timed_out(arrival, due))
    return;
  broken(Invariant::Progress, call, "the application did not get the complete upload by {:.6f}",
         in_seconds(due));
}

void check_delivery(const Evidence& seen) {
  const Call& call = seen.call;
  if (!call.served_by) return;
  const Arrival& arrival = call.arrivals[*call.served_by];
  if (call.responded_at > arrival.responded_at + seen.slack)
    broken(Invariant::Progress, call, "the response headers were delayed");
  const Time sent = std::min(arrival.response.ended_at, arrival.broken_at);
  // An agent that is not reading from an application does not notice that it has failed.
  expect_by(seen, Invariant::Progress,
            std::max(sent, call.responded_at + seen.request.read_pause) + seen.slack, kNoTime,
            "the end of the response");
  check_upload(seen, arrival);
}

void check_continue(const Evidence& seen) {
  const Call& call = seen.call;
  if (!seen.request.expects_continue) return;
  const Time started = std::min(call.continued_at, call.responded_at);
  if (seen.settings.collects_bodies)
    return expect_by(seen, Invariant::Progress, seen.request.start + seen.slack, started, "100 Continue");
  if (call.arrivals.size() != 1 || call.arrivals.front().was_refused()) return;
  const Arrival& arrival = call.arrivals.front();
  const Time sent = seen.is(Protocol::Http1) ? arrival.continued_at
                                             : std::min(arrival.continued_at, arrival.at + kContinueTime);
  if (sent + seen.slack < seen.request.start + seconds(3))
    expect_by(seen, Invariant::Progress, sent + seen.slack, started, "100 Continue");
}

// An application must not keep working for a client that has left, or that has another's response.
void check_cancellation(const Evidence& seen, const Arrival& arrival) {
  const Call& call = seen.call;
  const bool serves = call.served_by && &call.arrivals[*call.served_by] == &arrival;
  if (!seen.is_small() || arrival.reply.read_pause != Duration{} || seen.is(Protocol::Tcp)) return;
  const Time needless = serves ? call.left_at : std::min(call.left_at, call.responded_at);
  const Time due =
      std::max(needless, arrival.at) + seen.slack + (seen.request.half_closes ? kHalfCloseTime : Duration{});
  if (std::min(arrival.over_at(), arrival.response.ended_at) > due)
    broken(Invariant::Progress, call, "the copy at instance {} was not cancelled by {:.6f}", arrival.instance,
           in_seconds(due));
}

// A silent application gets the half-close of its client, or a cancellation if it speaks HTTP/2.
void check_half_close(const Evidence& seen, const Arrival& arrival) {
  if (arrival.half_closed_at != kNoTime && !seen.may_have_half_closed(arrival.half_closed_at))
    broken(Invariant::Integrity, seen.call, "the application got a half-close too early");
  if (!seen.request.half_closes || seen.may_be_hedged() || arrival.reply.read_pause != Duration{}) return;
  const Time due = arrival.request_ended_at + 2 * kHalfCloseTime + seen.slack;
  expect_by(seen, Invariant::Progress, due,
            std::min({arrival.half_closed_at, arrival.responded_at, arrival.over_at()}), "the half-close");
}

void check_mirror(const Evidence& seen) {
  const Call& call = seen.call;
  const bool delivered = call.served_by && call.arrivals[*call.served_by].request_ended_at != kNoTime;
  const bool in_time = call.upload.ended_at + seen.slack < seen.request.start + kMirrorTime;
  if (seen.settings.mirrors && delivered && in_time && seen.request.body.size() <= kReplayBytes &&
      (call.mirrored.empty() || call.mirrored.front().request_ended_at == kNoTime))
    broken(Invariant::Progress, call, "the mirror did not get it");
}

// A request waits only so long for a connection, however many retries it has.
void check_patience(const Evidence& seen) {
  const Call& call = seen.call;
  const Time first = call.arrivals.empty() ? kNoTime : call.arrivals.front().at;
  const auto instances = static_cast<std::int64_t>(seen.scenario.instances.size());
  const Duration each = kMoveTime + seen.slack + seen.request.authorizer_delay;
  const Duration connect_timeout = seen.settings.instance_connect_timeout;
  const Time ready = std::max(seen.filtered_at(), call.upload.ended_at);
  if (seen.settings.try_timeout == Duration{} && seen.troubles().size() == 1) {
    const Time began = std::max(seen.filtered_at(), seen.troubles().front()->during.from);
    // A request that is repeated after the loss of its connection waits for a new one too.
    // An open TCP connection takes that long to notice the loss.
    const int waits =
        seen.met(Kind::Lost) && (seen.request.is_repeatable() || seen.is(Protocol::Tcp)) ? 2 : 1;
    expect_by(seen, Invariant::Deadline, began + waits * kSilenceTime + (instances + 1) * each, first,
              "the end of the wait");
  }
  if (!seen.met_only(Kind::QueueFull) || !seen.is_small()) return;
  for (const Duration limit : {connect_timeout, seen.settings.try_timeout}) {
    // The try timeout starts again when another agent has returned the request.
    const Duration attempt = limit + (limit == connect_timeout ? Duration{} : kReturnTime) + seen.slack +
                             seen.request.authorizer_delay;
    const Duration round = instances * attempt + milliseconds(400);
    if (limit != Duration{})
      expect_by(seen, Invariant::Deadline, ready + (seen.retries() + 1) * round, first,
                "the timeout of the connection");
  }
}

// A small request leaves an instance that refuses it or is silent.
void check_move(const Evidence& seen) {
  const Call& call = seen.call;
  if (!seen.has_sound_instance() || !seen.is_small() || seen.met_closing() || seen.request.half_closes)
    return;
  if (seen.settings.instance_connect_timeout != Duration{} || seen.met(Kind::Drain) || seen.met(Kind::Denied))
    return;
  if (seen.met_network_trouble() && seen.request.method != "GET") return;
  const Duration try_timeout = seen.settings.try_timeout;  // it includes another host's authorizer
  if (try_timeout != Duration{} && seen.request.authorizer_delay + seen.slack >= try_timeout) return;
  const Time ready = std::max(seen.filtered_at(), call.upload.ended_at);
  const auto obstacles = static_cast<std::int64_t>(seen.scenario.instances.size() - 1);
  const bool is_silent = seen.met_network_trouble() || seen.met(Kind::QueueFull);
  const Duration each = seen.slack + seen.request.authorizer_delay + (is_silent ? kMoveTime : Duration{});
  expect_by(seen, Invariant::Progress, ready + seen.slack + obstacles * each,
            call.arrivals.empty() ? kNoTime : call.arrivals.front().at, "a move to another instance");
}

}  // namespace

void check_timing(const Evidence& evidence) {
  const Call& call = evidence.call;
  check_deadline(evidence);
  if (!evidence.is_calm()) {
    check_patience(evidence);
    return check_move(evidence);
  }
  const bool may_be_full = evidence.settings.instance_connections_max != 0;
  const Time first = call.arrivals.empty() ? kNoTime : call.arrivals.front().at;
  // A denial waits for the hedged attempt, and a half-close keeps only that one.
  const bool waits_for_hedge =
      (!evidence.request.authorized || evidence.request.half_closes) && evidence.may_be_hedged();
  if (!may_be_full && !waits_for_hedge && !evidence.may_have_unseen_attempts())
    expect_by(evidence, Invariant::Progress, evidence.filtered_at() + evidence.slack, first,
              "the first attempt");
  if (first < evidence.request.start + evidence.settings.injected_delay)
    broken(Invariant::Deadline, call, "it skipped the injected delay");
  check_idle_time(evidence, evidence.settings.idle_timeout, evidence.request.start);
  if (call.arrivals.size() == 1) check_idle_time(evidence, evidence.settings.instance_idle_timeout, first);
  check_continue(evidence);
  check_delivery(evidence);
  check_declined_upload(evidence);
  check_mirror(evidence);
  for (const Arrival& arrival : call.arrivals) {
    check_attempt_timeouts(evidence, arrival);
    check_cancellation(evidence, arrival);
    check_half_close(evidence, arrival);
  }
}

}  // namespace mesh::proxy_sim
