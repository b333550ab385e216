// A call may fail only for a cause that the history shows, and the client must be told that cause.
#include <fmt/ranges.h>

#include "tests/sim/proxy/body.h"
#include "tests/sim/proxy/checker.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

using Kind = Trouble::Kind;

// The silence counts from the last packet, so calls are promised only this much.
constexpr Duration kSurvivedOutage = seconds(10);

constexpr int kGrpcCancelled = 1;
constexpr int kGrpcDeadlineExceeded = 4;
constexpr int kGrpcPermissionDenied = 7;
constexpr int kGrpcResourceExhausted = 8;
constexpr int kGrpcInternal = 13;
constexpr int kGrpcUnavailable = 14;

// How the proxy reports a cause.
struct Failure {
  std::string_view reason;
  int status;
  int grpc_status;
  bool cuts = false;  // it can also end a response that has begun
};

int grpc_status_of(ResetCode code) {
  switch (code) {
    case ResetCode::Cancel:
      return kGrpcCancelled;
    case ResetCode::Refused:
      return kGrpcUnavailable;
    case ResetCode::EnhanceYourCalm:
      return kGrpcResourceExhausted;
    case ResetCode::InadequateSecurity:
      return kGrpcPermissionDenied;
    default:
      return kGrpcInternal;
  }
}

// The failures for which the call has a cause.
class Causes {
 public:
  explicit Causes(const Evidence& evidence)
      : seen_(evidence), call_(evidence.call), settings_(evidence.settings), end_(call_.decided_at()) {
    add_timeouts();
    add_rejections();
    for (const Arrival& arrival : call_.arrivals)
      if (is_last(arrival)) add_attempt(arrival);
    for (const Trouble* trouble : seen_.troubles()) add_trouble(*trouble);
    if (seen_.met_closing()) add_reset(kGrpcUnavailable);
  }

  [[nodiscard]] const std::vector<Failure>& all() const { return failures_; }

 private:
  // Whether it may have been the attempt that decided.
  [[nodiscard]] bool is_last(const Arrival& arrival) const {
    if (call_.served_by) return &arrival == &call_.arrivals[*call_.served_by];
    return &arrival == &call_.arrivals.back() || !seen_.is_calm() || seen_.may_be_hedged();
  }

  // Only then does the source know that no application has the request.
  [[nodiscard]] bool waits_for_local_instance() const {
    const Trouble* const full = seen_.met(Kind::QueueFull);
    return full != nullptr && seen_.troubles().size() == 1 && !seen_.met_closing() &&
           full->during.from == Time{} && full->during.until > end_ &&
           seen_.scenario.instances[full->target] == 0 && call_.arrivals.empty();
  }

  void add(bool applies, Failure failure) {
    if (applies) failures_.push_back(failure);
  }
  void add_reset(int grpc_status) { add(true, {"RESET_BY_DESTINATION", 502, grpc_status, true}); }

  // Another agent cannot say why it has ended a response.
  void add_cut_by_destination() {
    if (call_.served_by && !seen_.is_local(call_.arrivals[*call_.served_by])) add_reset(kGrpcUnavailable);
  }

  void add_timeouts() {
    instance_idled_ = seen_.instance_may_have_idled(end_);
    const bool idled = instance_idled_ || seen_.may_have_idled(settings_.idle_timeout, end_);
    if (instance_idled_) add_cut_by_destination();
    timer_fired_ = idled || seen_.deadline_may_have_passed(end_);
    const bool is_silent = waits_for_local_instance() && end_ > seen_.filtered_at() + seconds(2) &&
                           seen_.scenario.instances.size() == 1 && seen_.retries() == 0 &&
                           settings_.instance_connect_timeout == Duration{};
    add(!is_silent && seen_.deadline_may_have_passed(end_),
        {"ANSWER_TIMEOUT", 504, kGrpcDeadlineExceeded, true});
    add(!is_silent && idled, {"IDLE_TIMEOUT", 504, kGrpcDeadlineExceeded, true});
    // The request may not have reached an application.
    const bool delayed = !seen_.is_calm() || seen_.may_have_unseen_attempts() ||
                         (seen_.may_be_hedged() && settings_.has_authorizer);
    const auto expired = [&](Duration limit) {
      return limit != Duration{} && end_ >= call_.upload.ended_at + limit;
    };
    try_expired_ = delayed && expired(settings_.try_timeout);
    const bool may_be_sent = !waits_for_local_instance() || seen_.may_have_unseen_attempts();
    add((try_expired_ && may_be_sent) || (!seen_.is_calm() && expired(settings_.instance_request_timeout)),
        {"ANSWER_TIMEOUT", 504, kGrpcUnavailable});
    add(try_expired_ && settings_.try_timeout <= seen_.slack, {"HOST_TIMEOUT", 504, kGrpcUnavailable});
    // An HTTP/2 application cannot be half-closed, and an agent waits for no connection for such a client.
    if (seen_.may_have_half_closed(end_) &&
        (!seen_.is(Protocol::Http1) || end_ >= call_.upload.ended_at + seconds(10)))
      add_reset(kGrpcUnavailable);
  }

  // The other calls that may have been waiting for a connection.
  [[nodiscard]] std::size_t count_pending() const {
    return std::ranges::count_if(seen_.record.history.calls,
                                 [this](const Call& other) {
                                   const Evidence its(seen_.record, other);
                                   const bool is_connected =
                                       its.is_calm() && other.arrivals.size() == 1 &&
                                       other.arrivals[0].at + seen_.slack < seen_.request.start &&
                                       its.retries() == 0 && !its.may_be_hedged() &&
                                       other.arrivals[0].broken_at == kNoTime;
                                   return !is_connected && seen_.competes(other);
                                 }) +
           (seen_.may_be_hedged() ? 1 : 0);
  }

  void add_rejections() {
    const auto is_reached = [this](std::uint32_t limit) {
      return limit != 0 && seen_.competitors() >= limit;
    };
    add(is_reached(settings_.requests_max) ||
            (settings_.pending_max != 0 && count_pending() >= settings_.pending_max),
        {"UPSTREAM_LIMIT", 503, kGrpcUnavailable});
    const bool repeated = !call_.arrivals.empty() || !seen_.is_calm();  // an earlier attempt may hold a slot
    add(is_reached(settings_.instance_connections_max) ||
            (settings_.instance_connections_max != 0 && repeated),
        {"CONNECTION_LIMIT", 503, kGrpcUnavailable});
    add(seen_.is_too_large(), {"MESSAGE_TOO_LARGE", 413, kGrpcResourceExhausted, true});
    add(!seen_.request.authorized, {"DENIED_BY_AUTHORIZER", 403, kGrpcPermissionDenied});
  }

  void add_attempt(const Arrival& arrival) {
    const Reply& reply = arrival.reply;
    // An agent that is not reading loses the rest of a response together with the upload.
    const bool may_be_unread = reply.drops_upload_after != kNoTime && seen_.request.read_pause != Duration{};
    if (arrival.broken_at != kNoTime && (may_be_unread || reply.drops_upload_after < seen_.slack)) {
      add_reset(kGrpcInternal);
      add_reset(kGrpcUnavailable);
    }
    if (arrival.broken_at != kNoTime && reply.ending != Reply::Ending::Complete && !reply.ends_at_deadline)
      add_reset(reply.ending == Reply::Ending::ResetStream ? grpc_status_of(reply.code) : kGrpcUnavailable);
    add(seen_.try_may_have_timed_out(arrival, end_), {"ANSWER_TIMEOUT", 504, kGrpcUnavailable});
    if (!seen_.instance_may_have_timed_out(arrival, end_)) return;
    add(true, {"ANSWER_TIMEOUT", 504, kGrpcUnavailable});
    add(true, {"ANSWER_TIMEOUT", 504, kGrpcDeadlineExceeded, true});
    add_cut_by_destination();
  }

  void add_silence(std::string_view reason, bool outlasted) {
    add(timer_fired_, {reason, 504, kGrpcDeadlineExceeded});
    add(outlasted || try_expired_ || instance_idled_, {reason, 504, kGrpcUnavailable});
  }

  void add_lost_host() {
    add(true, {"HOST_LOST", 502, kGrpcUnavailable, true});
    add(true, {"HOST_UNREACHABLE", 503, kGrpcUnavailable});
  }

  void add_trouble(const Trouble& trouble) {
    // Each call gets the full time, even if the trouble or a connection attempt is older.
    const Duration lasted = std::min(end_, trouble.during.until + kRedialTime) -
                            std::max(trouble.during.from, seen_.request.start) + seen_.slack;
    const Duration connect_timeout = settings_.instance_connect_timeout;
    switch (trouble.kind) {
      case Kind::Refuses:
        return add(true, {"CONNECT_REFUSED", 503, kGrpcUnavailable});
      case Kind::QueueFull:
        return add_silence("CONNECT_TIMEOUT",
                           lasted >= (connect_timeout != Duration{} ? connect_timeout : kSilenceTime));
      case Kind::Unhealthy:
        return add(!seen_.has_sound_instance(), {"NO_HEALTHY_INSTANCE", 503, kGrpcUnavailable});
      case Kind::Gap:
        return add_silence("HOST_TIMEOUT", false);
      case Kind::Lost:
        add_silence("HOST_TIMEOUT", lasted >= kSilenceTime);
        if (end_ >= trouble.during.from + kSurvivedOutage) add_lost_host();
        return;
      case Kind::Cut:
        return add_lost_host();
      case Kind::Drain:
        return add_drain(trouble);
      case Kind::Denied:
        add(true, {"DENIED_BY_INTENTION", 403, kGrpcPermissionDenied});
        if (seen_.request.start > trouble.during.from + seen_.tick) return;
        add(true, {"NO_LONGER_ALLOWED", 403, kGrpcPermissionDenied, true});
        return add_reset(kGrpcPermissionDenied);
      default:
        return;
    }
  }

  // A call that has reached an application may continue until the deadline.
  void add_drain(const Trouble& drain) {
    if (end_ >= drain.during.until) add_lost_host();
    add(true, {"HOST_UNREACHABLE", 503, kGrpcUnavailable});
    if (seen_.request.start + seen_.slack >= drain.during.from && drain.target == 0 && call_.arrivals.empty())
      add(true, {"DRAINING", 503, kGrpcUnavailable, true});
  }

  const Evidence& seen_;
  const Call& call_;
  const Settings& settings_;
  const Time end_;
  std::vector<Failure> failures_;
  bool timer_fired_ = false;
  bool try_expired_ = false;
  bool instance_idled_ = false;
};

bool is_reported_as(const Evidence& seen, const Failure& failure) {
  const Call& call = seen.call;
  if (call.end == Call::End::Complete) {
    const bool same_reason =
        call.reason == failure.reason || (call.served_by && call.reason == "RESET_BY_DESTINATION");
    if (call.served_by && !failure.cuts) return false;
    if (!seen.is(Protocol::Grpc)) return same_reason && call.status == failure.status;
    return same_reason && call.status == 200 && call.grpc_status == failure.grpc_status;
  }
  if (seen.is(Protocol::Tcp)) return failure.cuts || call.arrivals.empty();
  if (call.reset_code == ResetCode::Refused)
    return !call.served_by && failure.grpc_status == kGrpcUnavailable;
  if (!failure.cuts) return false;
  if (!seen.is(Protocol::Grpc) || !call.reset_code) return true;
  // No reset code means DEADLINE_EXCEEDED, which therefore needs a message boundary.
  if (failure.grpc_status != kGrpcDeadlineExceeded)
    return grpc_status_of(*call.reset_code) == failure.grpc_status;
  return !seen.is_calm() || std::ranges::any_of(call.arrivals, [&](const Arrival& arrival) {
    const std::size_t sent = arrival.response.offered;
    return sent % kMessageBytes != 0 || sent != call.received;
  });
}

std::string describe_outcome(const Call& call) {
  if (call.end == Call::End::Complete)
    return call.grpc_status ? fmt::format("gRPC status {} ({})", *call.grpc_status, call.reason)
                            : fmt::format("status {} ({})", call.status, call.reason);
  return call.reset_code ? fmt::format("a reset with code {}", static_cast<int>(*call.reset_code))
                         : "a broken connection";
}

// Nothing but an unreachable instance was in the way, so another one should have got the request.
void check_refusal(const Evidence& seen, const std::vector<Failure>& matching) {
  const auto is_refusal = [](const Failure& failure) {
    return failure.reason == "CONNECT_REFUSED" || failure.reason == "HOST_UNREACHABLE";
  };
  if (!seen.call.arrivals.empty() || !seen.has_sound_instance() || seen.met_network_trouble() ||
      !seen.is_movable())
    return;
  if (std::ranges::all_of(matching, is_refusal))
    broken(Invariant::Refusal, seen.call, "it got {}, although another instance could have taken it",
           describe_outcome(seen.call));
}

}  // namespace

void check_failures(const Evidence& evidence) {
  const Call& call = evidence.call;
  if (call.end == Call::End::Aborted ||
      (call.end == Call::End::Complete && call.served_by && !call.grpc_status))
    return;
  // Clients report INTERNAL for such trailers, but UNAVAILABLE has no reset code.
  if (call.grpc_status.value_or(kGrpcUnavailable) != kGrpcUnavailable && call.received % kMessageBytes != 0)
    broken(Invariant::Integrity, call, "gRPC status {} follows a partial message", *call.grpc_status);
  const Causes causes(evidence);
  std::vector<Failure> matching;
  std::vector<std::string> expected;
  for (const Failure& failure : causes.all()) {
    if (is_reported_as(evidence, failure)) matching.push_back(failure);
    expected.push_back(fmt::format("{} {}", failure.reason,
                                   evidence.is(Protocol::Grpc) ? failure.grpc_status : failure.status));
  }
  if (!matching.empty()) return check_refusal(evidence, matching);
  // The client must move a gRPC stream that the source cannot.
  if (call.reset_code == ResetCode::Refused && evidence.met(Kind::QueueFull) &&
      evidence.scenario.instances.size() > 1) {
    if (evidence.is_movable())
      broken(Invariant::Refusal, call, "it was refused, although it could have waited or moved");
    return;
  }
  broken(Invariant::Cause, call, "it got {}, but the history explains only [{}]", describe_outcome(call),
         fmt::join(expected, ", "));
}

}  // namespace mesh::proxy_sim
