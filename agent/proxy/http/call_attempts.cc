// The attempts of an HttpCall: retries, backoff, timeouts and silence.
#include <algorithm>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/http/http_hedge.h"
#include "agent/proxy/transport/program_dial.h"
#include "agent/proxy/worker_context.h"
#include "base/text/time_text.h"

namespace mesh::proxy {

using model::ReasonCode;

constexpr Duration kPause = milliseconds(25);  // before the second round of attempts; doubles each round
constexpr Duration kPauseMax = seconds(1);
constexpr Duration kDeadlineSlack = milliseconds(5);

// Policy and certificates are the same everywhere, an application that failed midway may have processed the
// request, and a rate-limited caller must not use up other instances.
bool may_go_elsewhere(ReasonCode refused) {
  const int status = status_of(refused);
  return status != 401 && status != 403 && status != 429 && status != 502 && refused != ReasonCode::NoRoute &&
         refused != ReasonCode::NoIdentity && refused != ReasonCode::UpstreamLimit &&
         !is_request_fault(refused);
}

void HttpCall::attempt() {
  ++tries_;
  current_ = {.began = calls_.worker_.loop().now()};
  current_.asked = current_.began;
  StageContext context = stage_context();
  opened(open(context), context);
}

Step HttpCall::open(StageContext& context) {
  if (calls_.from_.refusal) return context.respond(*calls_.from_.refusal);
  return local_response_ ? context.respond(*local_response_) : stages_.on_attempt(context);
}

void HttpCall::await_caller(const StageContext& context) {
  stages_.caller_wait = HttpStages::CallerWait::Over;
  --tries_;
  current_.instance.clear();  // nothing is authorized yet, so there is nothing to recheck
  hold_body();
  WorkerContext& worker = calls_.worker_;
  loading_ = await_reported_client(worker.loop(), worker.loader(), *worker.snapshot(), reported_call(context),
                                   [this] {
                                     loading_.reset();
                                     attempt();
                                   });
}

void HttpCall::opened(Step step, StageContext& context) {
  if (step == Step::Pause) {  // the previous attempt's timeout and hedge end here
    hedge_.reset();
    return await_filter();
  }
  if (auto& why_not = context.response; step == Step::Respond) {
    if (stages_.caller_wait == HttpStages::CallerWait::Due) return await_caller(context);
    const bool uncertified =
        why_not->reason == ReasonCode::NoIdentity &&
        calls_.worker_.loader().expects_certificate(calls_.from_.source.text(), calls_.worker_.loop().now());
    if (instances_.needs_load() || uncertified) {
      --tries_;
      hedge_.reset();
      wake_at(kNever);
      const auto what = uncertified ? ServiceWait::For::Certificate : ServiceWait::For::Instances;
      return await_service(
          uncertified ? calls_.from_.source.text() : service().text(), [this] { attempt(); }, what);
    }
    if (!instances_.has_chosen() && instances_.failed() != 0) {
      --tries_;  // no instance was tried
      return start_over();
    }
    return may_go_elsewhere(why_not->reason) && instances_.has_chosen() ? try_elsewhere(std::move(*why_not))
                                                                        : refuse(*why_not);
  }
  server_ = std::move(context.upstream);
  retry_taken_ = false;
  send_kept();
  if (body_.has_ended() || ends_) await_answer();
  if (body_.is_held()) body_.release();
}

void HttpCall::send_kept() {
  body_.replay(*server_);
  if (body_.has_ended() && !ends_) server_->end(body_.trailers());
}

// The instance was unreachable, or failed the request.
void HttpCall::try_elsewhere(EndReport why, bool may_wait_longer) {
  if (hedge_ && hedge_->take_over(why)) return;
  failed(why);
  server_.reset();
  current_.release();
  // The client has the body that is too large to replay here.
  if (!body_.is_replayable() && !was_reached(why.reason) && takes_grpc_errors() && instances_.has_chosen() &&
      instances_.has_other(calls_.worker_.selector(), selection_of(stage_context()), current_.began) &&
      reset_client(net::Http2Error::RefusedStream, why))
    return;
  if (may_wait_longer)
    instances_.postpone();
  else
    instances_.exclude(was_reached(why.reason) || why.reason == ReasonCode::ConnectionLimit);
  const bool timed_out = why.reason == ReasonCode::HostTimeout || why.reason == ReasonCode::ConnectTimeout;
  const bool outwaited = timed_out && !may_wait_longer && took() >= calls_.worker_.limits().silence_timeout;
  last_failure_ = std::make_unique<EndReport>(std::move(why));
  if (!body_.is_replayable() || outwaited) return refuse(last_failure());
  if (calls_.from_.direction == Direction::Inbound ||
      !instances_.may_go_on(calls_.worker_.limits().attempts_max))
    return start_over();
  try_ended(last_failure());
  attempt();
}

// The destination's agent returns a request that its application does not accept, in case there is another
// instance. A released agent does so even if told that there is none, so the request is repeated.
bool HttpCall::may_wait_longer(ReasonCode refused, const net::HttpHeaders& response) const {
  const ProxyLimits& limits = calls_.worker_.limits();
  return refused == ReasonCode::ConnectTimeout && response.get(kLimitHeader) != kFinalTimeoutMark &&
         instances_.has_chosen() && took() < limits.silence_timeout &&
         (!instances_.has_returned() || calls_.worker_.loop().now() - current_.began >= limits.dial_time / 2);
}

EndReport HttpCall::silence_report() const {
  if (current_.instance.empty())
    return {ReasonCode::HostTimeout, "the destination agent is not responding", {}, current_.endpoint};
  return {ReasonCode::ConnectTimeout, "the application is not accepting connections", {}, current_.endpoint};
}

void HttpCall::server_silent() {
  if (finished_) return;
  current_.silent = true;
  if (current_.instance.empty()) return reconsider_silence();
  // The pool's report ignores the instance's settings, and may precede the request's body.
  const LocalInstance* instance = local_instance();
  const net::Endpoint* address = instance == nullptr ? nullptr : find_dial(*instance, {});
  if (address != nullptr && instance->limits.connect_timeout == Duration{})
    reconsider_at(current_.asked + usual_dial_time(calls_.worker_.limits(), *instance, *address));
}

void HttpCall::reconsider_at(MonoTime when) {
  if (!silence_timer_)
    silence_timer_ = std::make_unique<net::Timer>(calls_.worker_.loop(), [this] {
      if (waits_in_silence()) reconsider_silence();
    });
  silence_timer_->start_at(when);
}

// The source retains kReplayBytesMax of a body, and more may be on its way than has arrived, so only a whole
// request is safe to return. A gRPC stream may never end, but its source retains more, and can refuse it.
bool HttpCall::source_may_move() const {
  return calls_.from_.is_agent() && !request_.head.headers.get(kRetriesHeader) && body_.is_replayable() &&
         (has_whole_request() || (is_grpc() && sent_ <= kReplayBytesMax / 2));
}

// Moves the request if that is safe and there is another instance. Otherwise it waits, as it would directly.
void HttpCall::reconsider_silence() {
  if (calls_.from_.direction == Direction::Inbound) {
    if (server_->waits() && source_may_move()) refuse(silence_report());
    return;
  }
  WorkerContext& worker = calls_.worker_;
  const MonoTime now = worker.loop().now();
  const bool safe = status_ == 0 && body_.is_replayable() &&
                    (server_->waits() || (may_be_repeated() && !calls_.is_login(request_.head)));
  // A copy that was sent may still arrive, even after later writes, so repeating a write is a retry.
  const std::string& method = request_.head.method_text;
  const bool harmless = server_->waits() || method == "GET" || method == "HEAD" || method == "OPTIONS";
  if (safe && instances_.has_other(worker.selector(), selection_of(stage_context()), now) &&
      (harmless || take_retry()))
    return try_elsewhere(silence_report(), /*may_wait_longer=*/true);
  avoid_instance(silence_report());
  if (safe && server_->waits()) reconsider_at(now + worker.limits().attempt_time);  // one may be registered
}

// Retries a request that an instance failed, if allowed. `undone`: the instance did not process it.
bool HttpCall::try_again(const EndReport& why, bool undone) {
  if (hedge_ && hedge_->take_over(why)) return true;
  if (!body_.is_replayable() || !(undone || may_be_repeated()) || !take_retry()) return false;
  try_elsewhere(why);
  return true;
}

void HttpCall::failed_here(const EndReport& why) {
  if (try_again(why)) return;
  failed(why);
  refuse(why);
}

bool HttpCall::take_retry() {
  if (retries_ == terms().retries || !grant_retry()) return false;
  ++retries_;
  return retry_taken_ = true;
}

// Every instance has been tried.
void HttpCall::start_over() {
  if (!retry_taken_ && !take_retry()) return refuse(last_failure());
  try_ended(last_failure());
  retry_taken_ = false;
  instances_.start_over();
  hold_body();
  const Duration pause = std::min<Duration>(kPause * (1 << std::min(retries_ - 1, 6U)), kPauseMax);
  wake_at(calls_.worker_.loop().now() + calls_.worker_.rng().between(pause / 2, pause));
}

bool HttpCall::declares_failure(std::uint32_t status) const {
  if (settings() == nullptr || terms().retries == 0) return false;
  return std::find(settings()->retry_on.begin(), settings()->retry_on.end(), status) !=
         settings()->retry_on.end();
}

// The complete request has been sent.
void HttpCall::await_answer() {
  if (server_ && !server_->waits()) current_.asked = calls_.worker_.loop().now();
  start_instance_timeout();
  if (settings() && settings()->try_timeout != Duration{})
    wake_at(calls_.worker_.loop().now() + settings()->try_timeout);
  if (settings() && settings()->hedge != model::Hedge{} && HttpHedge::allows(*this))
    hedge_ = std::make_unique<HttpHedge>(calls_, *this, settings()->hedge);
}

void HttpCall::start_instance_timeout() {
  if (current_.timeout == Duration{}) return;
  current_.deadline = calls_.worker_.loop().now() + current_.timeout;
  wake_at(step_at_);
}

void HttpCall::instance_timed_out(Duration timeout) {
  EndReport report{
      ReasonCode::AnswerTimeout,
      fmt::format("no complete response within {} (local_request_timeout_ms)", format_duration(timeout)),
      {},
      current_.endpoint};
  status_ == 0 ? failed_here(report) : out_of_time(std::move(report));
}

// Only the caller's agent enforces the deadline, because a second timer would race with it.
void HttpCall::wake_at(MonoTime step) {
  step_at_ = step;
  const MonoTime next = std::min({step_at_, idle_at_, current_.deadline,
                                  calls_.from_.direction == Direction::Outbound ? deadline_ : kNever});
  if (next == kNever && !timer_) return;
  if (!timer_) timer_.emplace(calls_.worker_.loop(), recycled([this] { time_passed(); }));
  timer_->start_at(next);
}

void HttpCall::time_passed() {
  if (owed_to_server_ != 0) moved();  // not idle: the client is reading slowly
  const MonoTime due = std::min({step_at_, idle_at_, deadline_, current_.deadline});
  if (calls_.worker_.loop().now() < due) return wake_at(step_at_);  // there was traffic
  const Duration instance_timeout = due == current_.deadline ? current_.timeout : Duration{};
  wake_at(kNever);
  if (hedge_) hedge_->time_passed();
  hedge_.reset();
  if (due == deadline_) return out_of_time(timeout_report());
  if (due == idle_at_)
    return out_of_time(
        {ReasonCode::IdleTimeout, "idle for " + format_duration(idle_time_), {}, current_.endpoint});
  if (instance_timeout != Duration{}) return instance_timed_out(instance_timeout);
  if (wait_ == Wait::Resume)
    return refuse({ReasonCode::PolicyUnavailable,
                   "the route's policy reached no decision within " + format_duration(kFilterWaitMax),
                   {}});
  if (server_ == nullptr) return attempt();
  try_timed_out();
}

// A server aborts a request when the deadline passes by its own clock, which may be before our timer fires.
bool HttpCall::has_expired() const {
  return deadline_ != kNever && calls_.worker_.loop().now() + kDeadlineSlack >= deadline_;
}

EndReport HttpCall::timeout_report() const {
  return {ReasonCode::AnswerTimeout,
          "no response within " + format_duration(terms().timeout),
          {},
          current_.endpoint};
}

void HttpCall::try_timed_out() {
  const std::string limit = format_duration(settings()->try_timeout);
  if (!server_->waits())
    return failed_here({ReasonCode::AnswerTimeout, "no response within " + limit, {}, current_.endpoint});
  try_elsewhere({current_.instance.empty() ? ReasonCode::HostTimeout : ReasonCode::ConnectTimeout,
                 "no connection within " + limit,
                 {},
                 current_.endpoint});
}

void HttpCall::out_of_time(EndReport report) {
  if (waits_in_silence()) report = silence_report();
  if (status_ == 0 && instance_has_all()) failed(report);
  break_off(std::move(report), Code::Timeout);
}

}  // namespace mesh::proxy
