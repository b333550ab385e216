#include "agent/proxy/http/call/attempt_feedback.h"

#include <algorithm>
#include <charconv>

#include "agent/proxy/http/call/tally.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/http2/time_headers.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kRestMax = seconds(60);  // after a Retry-After

}  // namespace

const ServiceName& AttemptFeedback::service() const {
  return instances_.service(calls_.origin().destination);
}

void AttemptFeedback::succeeded(const std::optional<TimeShares>& there) {
  const MonoTime now = attempt_.answered = calls_.worker().loop().now();
  if (!instances_.has_chosen()) return;
  const Duration waited = now - attempt_.asked;
  const Duration away = there ? waited - std::min(there->application, waited) : Duration{};
  const Duration travel = there ? away - std::min(there->mesh, away) : Duration{};
  (void)instances_.candidates().answered(instances_.chosen().use, waited, now, travel);
  calls_.learn(waited, now);
  eject_outliers(now);
}

void AttemptFeedback::failed(const EndReport& report) {
  WorkerContext& worker = calls_.worker();
  const HttpOrigin& from = calls_.origin();
  if (from.direction == Direction::Inbound) return;
  const bool reached = was_reached(report.reason);
  // The caller's timeout may be shorter than any instance needs, and servers report it in many ways.
  if (call_.terms().timeout_is_callers && reached && call_.has_expired()) return given_up();
  worker.metrics().attempt_failed(from.destination, report.reason);
  if (!instances_.has_chosen()) return;
  if (worker.call_tally().enabled()) {
    if (const auto* before = call_.record().last_failure()) tally_retry(calls_, *before);
    call_.record().on_failure({service(), instances_.chosen().endpoint, report.reason, call_.tries()});
  }
  if (calls_.is_mirror() && reached) return;  // its time is not that of the clients

  // An external client must not get a healthy instance ejected, whether by an upload that is too slow or too
  // large for the application, or by filling the connection pool.
  const bool external = from.outsider != nullptr;
  const bool was_reset =
      report.reason == ReasonCode::ResetByDestination || report.reason == ReasonCode::HostLost;
  if (external && was_reset && !call_.has_whole_request()) return;
  const MonoTime now = worker.loop().now();
  if (report.reason == ReasonCode::ConnectionLimit ||
      (external && (report.reason == ReasonCode::Overloaded || expired_in_pool(now))))
    return rest(kFullInstanceRest);

  Candidates& candidates = instances_.candidates();
  const InstanceUse& use = instances_.chosen().use;
  if (report.reason == ReasonCode::AnswerTimeout) calls_.learn(now - attempt_.asked, now);
  const bool ejected = reached ? candidates.failed_request(use, now - attempt_.asked, now)
                               : candidates.failed(use, now - attempt_.began, now);
  eject_outliers(now);
  if (ejected)
    worker.report_ejection(from.destination, attempt_.endpoint, reached ? "failures" : "unreachable", report);
}

// The try timeout may end the wait for a full pool before the pool reports Overloaded. Requests to another
// host share a connection, except upgrades, so their wait means that the host does not respond.
bool AttemptFeedback::expired_in_pool(MonoTime now) const {
  const bool pool_can_fill = !attempt_.instance.empty() || !call_.request().head.upgrade.empty();
  const Duration try_timeout = call_.try_timeout();
  return pool_can_fill && stream_ != nullptr && stream_->waits() && try_timeout != Duration{} &&
         now - attempt_.began >= try_timeout;
}

void AttemptFeedback::returned_error() {
  if (instances_.has_chosen()) Candidates::returned_error(instances_.chosen().use);
}

void AttemptFeedback::given_up() {
  if (!instances_.has_chosen() || calls_.is_mirror()) return;
  const MonoTime now = calls_.worker().loop().now();
  Candidates::waited(instances_.chosen().use, now - attempt_.asked, now);
  calls_.learn(now - attempt_.asked, now);
}

void AttemptFeedback::avoid_instance(const EndReport& why) {
  if (!instances_.has_chosen()) return;
  WorkerContext& worker = calls_.worker();
  if (instances_.candidates().failed(instances_.chosen().use, Duration{}, worker.loop().now()))
    worker.report_ejection(calls_.origin().destination, attempt_.endpoint, "unreachable", why);
}

void AttemptFeedback::rest(Duration time) {
  if (instances_.has_chosen()) Candidates::rest(instances_.chosen().use, calls_.worker().loop().now() + time);
}

// In seconds; a date is ignored (RFC 9110 section 10.2.3).
void AttemptFeedback::heed_retry_after(const net::HttpHeaders& headers) {
  const auto text = headers.get("retry-after");
  std::uint32_t after = 0;
  if (text && std::from_chars(text->data(), text->data() + text->size(), after).ec == std::errc())
    rest(std::min<Duration>(seconds(after), kRestMax));
}

void AttemptFeedback::eject_outliers(MonoTime now) {
  const ServiceName& destination = calls_.origin().destination;
  for (const Candidates::Ejected& one : instances_.candidates().compare(now)) {
    calls_.worker().metrics().ejected(destination, "outlier");
    LOG_INFO("outlier instance temporarily ejected", {"destination", destination.text()},
             {"endpoint", one.instance_id}, {"text", one.why});
  }
}

// The times are meaningful only if one instance was asked once, with the whole request, and succeeded.
void AttemptFeedback::report_times(net::HttpHeaders& response, const std::optional<TimeShares>& there) {
  const HttpOrigin& from = calls_.origin();
  const bool went_at_once = call_.tries() == 1 && !call_.repeats() && call_.fault() == nullptr &&
                            call_.has_whole_request() && attempt_.answered != MonoTime{};
  if (!went_at_once || calls_.is_mirror() || from.direct || (!there && attempt_.instance.empty())) return;
  const TimeShares shares = split_time(
      {call_.record().received_at(), attempt_.asked, calls_.worker().loop().turn_began(), attempt_.answered},
      there);
  if (from.direction == Direction::Inbound) return response.add(net::kTimesHeader, times_text(shares));
  calls_.metrics().observe(shares);
}

// Another host's agent has its own span of an attempt there.
void AttemptFeedback::end_span(const EndReport& why) {
  WorkerContext& worker = calls_.worker();
  const auto& tracing = worker.snapshot()->tracing;
  if (call_.trace() == nullptr || !tracing || attempt_.instance.empty()) return;
  const HttpOrigin& from = calls_.origin();
  const MonoTime now = worker.loop().now();
  call_.trace()->end_try({call_, from.source.text(), service(), from.address, why, 0, wall_now(),
                          now - call_.record().arrived_at(), now - attempt_.began},
                         *tracing->spans, worker.rng());
}

}  // namespace mesh::proxy
