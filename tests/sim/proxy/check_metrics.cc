// The source counts each request once, and blames an instance only for that instance's own failures.
// The count of failed attempts shows what outlier detection has been told.
#include "tests/sim/proxy/checker.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

constexpr Duration kBackoffTime = milliseconds(100);  // before the third retry

struct Range {
  std::size_t least = 0;
  std::size_t most = 0;

  void add(bool must, bool may) {
    least += must ? 1 : 0;
    most += must || may ? 1 : 0;
  }
  void check(std::size_t actual, std::string_view what) const {
    if (actual < least || actual > most)
      report_broken(Invariant::Accounting,
                    fmt::format("the source counted {} {}, not {} to {}", actual, what, least, most));
  }
};

bool has_failure_status(const Evidence& seen, const Arrival& arrival) {
  const Reply& reply = arrival.reply;
  if (arrival.responded_at == kNoTime) return false;
  return (reply.status >= 500 && reply.status != 501) || (reply.grpc_status == 14 && !reply.has_body) ||
         (seen.retries() != 0 && seen.has_retry_status(arrival));
}

// A client's own deadline may be too short for any instance.
bool may_have_been_slow(const Evidence& seen, const Arrival& arrival) {
  const Time time = arrival.over_at() + seen.slack;
  const auto has_passed = [&](Duration limit) {
    return limit != Duration{} && time >= seen.request.start + limit;
  };
  const bool is_services =
      seen.deadline() == seen.request.start + seen.settings.timeout || seen.settings.allows_overrides;
  return (is_services && seen.deadline_may_have_passed(time)) || seen.try_may_have_timed_out(arrival, time) ||
         seen.instance_may_have_timed_out(arrival, time) || has_passed(seen.settings.idle_timeout) ||
         has_passed(seen.settings.instance_idle_timeout);
}

void count_failed_attempts(const Evidence& seen, Range& failed) {
  const Call& call = seen.call;
  // The deadline may end a retry that has not arrived yet.
  failed.add(false, seen.retries() != 0 && !call.arrivals.empty() &&
                        seen.deadline_may_have_passed(call.decided_at()) &&
                        call.arrivals.back().over_at() + seen.slack + kBackoffTime >= seen.deadline() &&
                        seen.settings.try_timeout != Duration{});
  // The source cannot tell another host's authorizer from its application.
  for (const Arrival& query : call.queries)
    failed.add(false, query.responded_at + seen.slack > call.decided_at() || query.lost_at != kNoTime);
  for (const Arrival& arrival : call.arrivals) {
    const bool is_last = &arrival == &call.arrivals.back() && !seen.may_be_hedged();
    const bool broke = arrival.broken_at != kNoTime && arrival.reply.ending != Reply::Ending::Complete &&
                       !seen.objects_to_request(arrival);
    const bool told_client = call.served_by && &arrival == &call.arrivals[*call.served_by];
    const bool has_expired = seen.deadline_may_have_passed(call.decided_at());
    const bool broke_last = is_last && broke && !arrival.was_refused() && !call.served_by &&
                            call.reason == "RESET_BY_DESTINATION";
    const bool timed_out = is_last && !call.served_by && call.reason == "ANSWER_TIMEOUT" &&
                           seen.request.timeout == Duration{} &&
                           arrival.request_ended_at + seen.slack < call.responded_at &&
                           arrival.responded_at == kNoTime && arrival.broken_at == kNoTime;
    const bool must =
        timed_out || (!has_expired && (broke_last || (told_client && has_failure_status(seen, arrival))));
    const bool may_break_head = arrival.broken_at != kNoTime && arrival.responded_at != kNoTime;
    failed.add(must, broke || may_break_head || has_failure_status(seen, arrival) ||
                         may_have_been_slow(seen, arrival) || seen.may_have_half_closed(arrival.over_at()));
  }
}

}  // namespace

void check_metrics(const Record& record) {
  if (record.scenario.protocol == Protocol::Tcp) return;
  Range requests;
  Range retries;
  Range failed;
  bool all_visible = record.scenario.settings.instance_connections_max == 0;
  for (const Call& call : record.history.calls) {
    const Evidence seen(record, call);
    requests.add(call.responded_at != kNoTime || !call.arrivals.empty(), true);
    retries.most += seen.retries();
    count_failed_attempts(seen, failed);
    all_visible = all_visible && seen.is_calm() && !seen.may_have_unseen_attempts();
  }
  requests.check(record.counts.requests, "requests");
  retries.check(record.counts.retries, "retries");  // the count excuses missing retries
  if (all_visible) failed.check(record.counts.failed_attempts, "failed attempts");
}

}  // namespace mesh::proxy_sim
