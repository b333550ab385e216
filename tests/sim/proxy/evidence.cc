#include "tests/sim/proxy/evidence.h"

namespace mesh::proxy_sim {
namespace {

using Kind = Trouble::Kind;

// How long a filter waits for a body.
constexpr Duration kUploadTime = seconds(30);
constexpr std::size_t kUploadBytesPerSecond = 16 * 1024;
constexpr std::size_t kHeldBytes = 8 * 1024;  // an agent takes at least so much of a request that waits

// Calls share connections, so all bodies of the run count.
Duration transfer_time(const Record& record, Duration delay) {
  std::size_t bytes = 0;
  for (const Call& call : record.history.calls) {
    bytes += call.upload.sent() * std::max<std::size_t>(call.arrivals.size() + call.mirrored.size(), 1);
    for (const Arrival& arrival : call.arrivals) bytes += arrival.response.sent();
  }
  const std::size_t window = std::min<std::size_t>(record.scenario.socket_buffer_bytes, 64 * 1024);
  return (2 * delay + 8 * record.scenario.turn_max) * static_cast<std::int64_t>(2 * bytes / window);
}

Duration delay_of(const Scenario& scenario) {
  return scenario.hosts == 1 ? Duration{} : scenario.network_delay;
}

}  // namespace

Evidence::Evidence(const Record& of_record, const Call& of_call)
    : record(of_record),
      scenario(record.scenario),
      settings(scenario.settings),
      call(of_call),
      request(*call.request),
      tick(milliseconds(2) + 20 * scenario.turn_max + transfer_time(record, microseconds(50))),
      slack(2 * tick + 10 * delay_of(scenario) + transfer_time(record, delay_of(scenario))) {
  Interval lifetime{request.start - slack, call.left_at + slack};
  for (const Arrival& arrival : call.arrivals) lifetime.until = std::max(lifetime.until, arrival.over_at());
  for (const Trouble& trouble : scenario.troubles) {
    Interval effect = trouble.during;
    if (trouble.kind == Kind::Gap || trouble.kind == Kind::QueueFull) effect.until += kRedialTime;
    if (trouble.kind == Kind::Drain) effect.until = kNoTime;
    if (trouble.kind != Kind::Errors && effect.overlaps(lifetime)) troubles_.push_back(&trouble);
  }
  for (const Closing& closing : record.history.closings)
    if (closing.culprit != &call && lifetime.contains(closing.at)) ++closings_;
}

// ---- troubles ----

const Trouble* Evidence::met(Kind kind) const {
  const auto found = std::ranges::find(troubles_, kind, &Trouble::kind);
  return found == troubles_.end() ? nullptr : *found;
}

bool Evidence::met_only(Kind kind) const {
  return !met_closing() && std::ranges::count(troubles_, kind, &Trouble::kind) == std::ssize(troubles_);
}

bool Evidence::met_network_trouble() const { return met(Kind::Gap) || met(Kind::Lost) || met(Kind::Cut); }

bool Evidence::has_sound_instance() const {
  std::size_t unsound = 0;
  for (std::size_t instance = 0; instance < scenario.instances.size(); ++instance) {
    const auto affects = [&](const Trouble* trouble) { return scenario.affects(*trouble, instance); };
    if (std::ranges::any_of(troubles_, affects) ||
        std::ranges::count(call.arrivals, instance, &Arrival::instance) != 0)
      ++unsound;
  }
  const bool may_be_full = settings.instance_connections_max != 0 && competitors() != 0;
  return !may_be_full && unsound < std::min(scenario.instances.size(), kInstancesTriedMax);
}

// ---- the request ----

bool Evidence::is_replayable() const {
  return request.body.size() <= replay_limit() ||
         (settings.collects_bodies && request.body.size() <= 1 << 20);
}

bool Evidence::is_too_large() const {
  return settings.request_bytes_max != 0 && request.body.size() > settings.request_bytes_max;
}

bool Evidence::may_be_hedged() const {
  return settings.hedge_after != Duration{} && request.is_repeatable() && scenario.instances.size() > 1;
}

bool Evidence::has_retry_status(const Arrival& arrival) const {
  const Reply& reply = arrival.reply;
  const int status = reply.grpc_status != 0 && !reply.has_body ? reply.grpc_status : reply.status;
  return arrival.responded_at != kNoTime && std::ranges::count(settings.retry_on, status) != 0;
}

bool Evidence::objects_to_request(const Arrival& arrival) const {
  const Reply& reply = arrival.reply;
  return reply.ending == Reply::Ending::ResetStream &&
         (reply.code == ResetCode::EnhanceYourCalm ||
          (reply.code == ResetCode::Cancel && is(Protocol::Grpc)));
}

bool Evidence::may_have_half_closed(Time time) const {
  return request.half_closes && time >= call.upload.ended_at + kHalfCloseTime;
}

Time Evidence::filtered_at() const {
  const Time given_up = request.start + kUploadTime + seconds(call.upload.sent() / kUploadBytesPerSecond);
  const Time collected =
      settings.collects_bodies && request.has_body ? std::min(call.upload.ended_at, given_up) : request.start;
  return std::max(collected, request.start + settings.injected_delay) + request.authorizer_delay;
}

bool Evidence::competes(const Call& other) const {
  Time until = other.left_at;
  for (const Arrival& arrival : other.arrivals) until = std::max(until, arrival.over_at());
  // An agent that is not reading from a client does not notice that it has left.
  const bool unnoticed =
      other.upload_abandoned && !other.request->http2 &&
      (other.upload.sent() > kReplayBytes || other.request->half_closes || is(Protocol::Tcp));
  if (unnoticed || met_network_trouble()) until = kNoTime;
  return &other != &call &&
         Interval{other.request->start, until + slack}.overlaps({request.start, call.ended_at});
}

double Evidence::retry_budget_min(Time time) const {
  double budget = 10 - static_cast<double>(record.counts.retries);
  for (const Call& other : record.history.calls) {
    if (!other.arrivals.empty() && other.arrivals.front().at <= time) budget += 0.2;
    if (settings.hedge_after != Duration{}) budget -= 1;
  }
  return budget;
}

// ---- timeouts ----

Time Evidence::deadline() const {
  const bool overrides = settings.allows_overrides && request.timeout != Duration{} && !is(Protocol::Grpc);
  if (overrides) return request.start + request.timeout;
  Duration timeout = kNoTime;
  for (const Duration limit : {settings.timeout, request.timeout})
    if (limit != Duration{}) timeout = std::min(timeout, limit);
  return request.start + timeout;
}

Interval Evidence::wait_began(const Arrival& arrival) const {
  const Time ended = call.upload.ended_at;
  Time attempted = Time{};  // the source does not see the repeats of another agent
  for (const Arrival* before = nullptr; const Arrival& copy : call.arrivals) {
    if (before == nullptr || before->instance != copy.instance || before->broken_at == kNoTime)
      attempted = copy.at;
    if (&copy == &arrival) break;
    before = &copy;
  }
  const Time earliest = is_calm() && !may_be_hedged() ? attempted - slack - request.authorizer_delay : Time{};
  return {std::max(ended, earliest),
          is_small() ? std::max(ended + slack, arrival.at) : arrival.request_ended_at};
}

bool Evidence::try_may_have_timed_out(const Arrival& arrival, Time time) const {
  const Time due = wait_began(arrival).from + settings.try_timeout;
  return settings.try_timeout != Duration{} && time >= due &&
         (arrival.responded_at + slack >= due || !is_calm());
}

bool Evidence::instance_may_have_timed_out(const Arrival& arrival, Time time) const {
  const Time due = wait_began(arrival).from + settings.instance_request_timeout;
  const bool unfinished = arrival.over_at() + slack >= due || request.read_pause != Duration{} || !is_calm();
  return settings.instance_request_timeout != Duration{} && time >= due && unfinished;
}

// Only what the client has sent or received surely passed the agents.
bool Evidence::may_have_idled(Duration limit, Time time) const {
  if (limit == Duration{} || time < request.start + limit) return false;
  if (!is_calm()) return true;
  if (request.read_pause != Duration{} && call.served_by) {
    const Arrival& arrival = call.arrivals[*call.served_by];
    const Duration pause = arrival.reply.body.longest_delay();
    return arrival.request_ended_at > arrival.responded_at || pause + slack >= limit;
  }
  return std::ranges::none_of(call.client_activity, [&](Time active) {
    const bool may_be_unread =
        (!is_small() || (!request.http2 && active <= filtered_at() && call.upload.sent() > kHeldBytes)) &&
        active <= call.upload.ended_at;
    return !may_be_unread && active > time - limit + slack && active < time - slack;
  });
}

// Another agent sees only its own attempt.
bool Evidence::instance_may_have_idled(Time time) const {
  const Duration limit = settings.instance_idle_timeout;
  if (may_be_hedged()) return limit != Duration{} && time >= request.start + limit;
  return may_have_idled(limit, time);
}

}  // namespace mesh::proxy_sim
