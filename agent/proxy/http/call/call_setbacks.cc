// What an HttpCall does when its attempt is reset, stays silent or times out.
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/http/call/http_hedge.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/transport/program_dial.h"
#include "agent/proxy/worker_context.h"
#include "base/mutant.h"
#include "base/text/time_text.h"
#include "net/http/websocket.h"

namespace mesh::proxy {

using model::ReasonCode;

void HttpCall::server_reset(net::HttpReset reset) {
  // Node.js ends a WebSocket this way. After an error, the client would discard the Close frame unread.
  // Other protocols have no such frame, whose absence would reveal a truncation.
  if (phase_ == Phase::Responding && reset.code == net::Http2Error::NoError && has_switched() &&
      net::is_websocket(request_.head)) {
    answer_complete({});
    return finish({});
  }
  if (phase_ == Phase::Uploading) {
    const bool lost = !reset.orderly && status() < 300;  // the client believes that its upload is succeeding
    // Such a client may send its next request instead of the body.
    const bool withheld = sent() == 0 && client_->has_own_connection() && request_.head.headers.get("expect");
    if ((lost && !MESH_MUTANT(ProxyLostUploadHidden)) || withheld) client_->fail_upload();
    return finish({});
  }
  if (current_.half_closed) return client_left("the client has closed the connection");
  phase_ == Phase::Responding ? response_lost(std::move(reset)) : attempt_reset(std::move(reset));
}

void HttpCall::attempt_reset(net::HttpReset reset) {
  using Kind = Setback::Kind;
  const bool reached = reset.again != net::HttpReset::Again::Elsewhere;
  if (reached && reset.why.code == net::kHeadersTooLarge)
    return refuse(answered_with({.status = 431}, ReasonCode::MessageTooLarge, std::move(reset.why.message)));
  if (reached && has_expired()) return out_of_time(timeout_report(terms().timeout, current_));
  const bool stale = reset.again == net::HttpReset::Again::Here;
  const bool blamed = blames_instance(reset, is_grpc());
  const std::optional<net::Http2Error> code = reset.code;
  const bool refused = code == net::Http2Error::RefusedStream;
  EndReport report = reset_report(std::move(reset), current_);
  if (blamed && !reached) return not_delivered(Kind::Unreachable, report);
  const bool moves = refused && instances_.has_chosen() && body_.is_replayable();
  // The client retries only once, and this instance may be shutting down.
  if (refused && !moves) feedback().rest(kFullInstanceRest);
  const Setback setback{moves    ? Kind::Unreachable
                        : blamed ? Kind::Failed
                                 : Kind::Final,
                        reached && (!refused || MESH_MUTANT(ProxyRefusedIsDelivered)), stale};
  if (recover(setback, report, moves || blamed ? Blame::Instance : Blame::No)) return;
  if (!code) return refuse(report);
  if (!blamed) feedback().returned_error();
  if ((refused || calls_.origin().is_agent()) && reset_client(*code, report)) return;
  is_grpc() ? break_off(std::move(report), grpc_meaning_of(*code)) : refuse(report);
}

void HttpCall::response_lost(net::HttpReset reset) {
  EndReport report{reset_reason(reset, current_), std::move(reset.why.message), {}, current_.endpoint};
  if (reset.code == net::Http2Error::InadequateSecurity && is_remote())  // from recheck()
    report = {ReasonCode::NoLongerAllowed, "policy changed", {}, current_.endpoint};
  if (has_expired()) return break_off(std::move(report), Code::Timeout);
  if (!reset.code) return response_.abort_unavailable(report) ? finish(report) : cut(report);
  // The caller's agent derives the status, and names the application's code in the message.
  const bool forwards = calls_.origin().is_agent() && is_grpc() && !response_.has_ended() &&
                        reset.code != net::Http2Error::RefusedStream;
  if (!forwards || !reset_client(*reset.code, report))
    break_off(std::move(report), grpc_meaning_of(*reset.code));
}

void HttpCall::server_silent() {
  if (is_finished()) return;
  current_.silent = true;
  if (is_remote()) return reconsider_silence();
  // The pool's report ignores the instance's settings, and may precede the request's body.
  const LocalInstance* instance = local_instance();
  const net::Endpoint* address = instance == nullptr ? nullptr : find_dial(*instance, {});
  if (address == nullptr || instance->limits.connect_timeout != Duration{}) return;
  timeouts_.set_silence(current_.asked + usual_dial_time(calls_.worker().limits(), *instance, *address));
  arm_timer();
}

void HttpCall::reconsider_silence() {
  const EndReport report = silence_report(current_);
  const bool delivered = !server_->waits();
  if (calls_.origin().direction == Direction::Inbound) {
    // The source decides, so the request is returned unless it has no other instance. It may keep only
    // kReplayBytesMax of a body, and more may be on its way than has arrived. A gRPC stream may never end,
    // but its source keeps more.
    const bool returnable =
        body_.is_replayable() && (has_whole_request() || (is_grpc() && sent() <= kReplayBytesMax / 2));
    if (!delivered && returnable && calls_.origin().is_agent() && !request_.head.headers.get(kRetriesHeader))
      refuse(report);
    return;
  }
  report_unreachable(report.reason);
  if (awaits_response() && recover({Setback::Kind::Silent, delivered}, report)) return;
  feedback().avoid_instance(report);
  if (delivered || !body_.is_replayable()) return;
  timeouts_.set_silence(now() + calls_.worker().limits().attempt_time);  // another instance may be registered
  arm_timer();
}

void HttpCall::time_passed() {
  using enum CallTimeouts::Expiry;
  if (response_.is_blocked()) moved();  // not idle: the client is reading slowly
  const CallTimeouts::Expiry expiry = timeouts_.expire(now(), current_.deadline);
  arm_timer();
  if (expiry == Silence && waits_in_silence()) return reconsider_silence();
  if (expiry == None || expiry == Silence) return;
  if (expiry == Instance) {  // only this attempt is late, so a hedged one may still answer
    const EndReport report = instance_timeout_report(current_);
    return awaits_response() ? failed_here(report) : out_of_time(report);
  }
  if (hedge_) hedge_->time_passed();
  hedge_.reset();
  if (expiry == Step) return step_timed_out();
  if (expiry == Deadline) return out_of_time(timeout_report(terms().timeout, current_));
  out_of_time(
      {ReasonCode::IdleTimeout, "idle for " + format_duration(timeouts_.idle_time()), {}, current_.endpoint});
}

void HttpCall::step_timed_out() {
  if (phase_ == Phase::Delayed) return attempt();
  if (phase_ == Phase::AwaitingFilter)
    return refuse({ReasonCode::PolicyUnavailable,
                   "the route's policy reached no decision within " + format_duration(kFilterWaitMax),
                   {}});
  DCHECK(awaits_response());
  if (!server_->waits()) return failed_here(timeout_report(try_timeout(), current_));
  not_delivered(Setback::Kind::Unreachable, {silence_report(current_).reason,
                                             "no connection within " + format_duration(try_timeout()),
                                             {},
                                             current_.endpoint});
}

void HttpCall::out_of_time(EndReport report) {
  if (waits_in_silence()) {
    report = silence_report(current_);
    server_.reset();  // which tells a calling agent not to come back
  }
  if (instance_has_all()) feedback().failed(report);
  break_off(std::move(report), Code::Timeout);
}

// ---- recovery: RetryPolicy decides, and the call carries it out ----

void HttpCall::not_delivered(Setback::Kind kind, const EndReport& why) {
  report_unreachable(why.reason);
  if (recover({kind}, why)) return;
  server_.reset();
  current_.release();
  // The client has the body that is too large to replay here.
  const bool client_can_repeat = !body_.is_replayable() && response_.takes_grpc_errors() &&
                                 instances_.has_chosen() && has_other_instance();
  if (!client_can_repeat || !reset_client(net::Http2Error::RefusedStream, why)) refuse(why);
}

void HttpCall::failed_here(const EndReport& why) {
  if (!recover({Setback::Kind::Failed, !MESH_MUTANT(ProxyTimedOutPostResent)}, why)) refuse(why);
}

// False: the request stays with the current attempt, to wait or to fail.
bool HttpCall::recover(const Setback& setback, const EndReport& why, Blame blame) {
  using enum RetryAction;
  const RetryDecision decision = retry_.decide(setback, retry_facts(setback, why.reason));
  if (decision.retry != RetryDecision::Retry::None)
    calls_.count_retry(decision.retry == RetryDecision::Retry::Granted);
  if (blame == Blame::Instance && decision.action != Wait && decision.action != Repeat)
    feedback().failed(why);
  switch (decision.action) {
    case Wait:
    case Fail:
      return false;
    case Repeat:
      server_.reset();
      instances_.keep();
      attempt();
      break;
    case Yield:
      enter(Phase::Forwarding);
      hedge_->take_over(setback.kind == Setback::Kind::Busy || setback.kind == Setback::Kind::Silent);
      if (current_.silent) server_silent();  // the stream reports that only once
      break;
    case Move:
    case Postpone:
      move_on(why, decision.action == Postpone);
      break;
    case Backoff:
      feedback().end_span(why);
      current_.instance.clear();
      if (!MESH_MUTANT(ProxyBackoffKeepsTried)) instances_.start_over();
      enter(Phase::Delayed);
      if (!MESH_MUTANT(ProxyBackoffBodyNotHeld)) hold_body();
      wake_at(now() + retry_.backoff(calls_.worker().rng()));
      break;
  }
  return true;
}

RetryFacts HttpCall::retry_facts(const Setback& setback, ReasonCode reason) {
  WorkerContext& worker = calls_.worker();
  const bool silent = setback.kind == Setback::Kind::Silent;
  const bool reached = setback.delivered || setback.kind == Setback::Kind::Failed;
  const bool timed_out = reason == ReasonCode::HostTimeout || reason == ReasonCode::ConnectTimeout;
  // An instance that stalls or dies fails all its requests together, often more than the budget holds. Once
  // it is ejected, it gets no first attempts but probes, so moving those requests cannot multiply the
  // service's load.
  const bool stranded =
      tries_ == 1 && (instances_.chosen().use.ejected() || MESH_MUTANT(ProxyFirstRetryFree));
  return {
      .now = now(),
      .idempotency =
          silent && calls_.is_login(request_.head) ? Idempotency::None : idempotency_of(request_.head),
      .replayable = reached ? body_.is_within_retry_limit() && !current_.half_closed : body_.is_replayable(),
      .out_of_time = timed_out && took() >= worker.limits().silence_timeout,
      .has_alternative = silent && has_other_instance(),
      .hedged = hedge_ && hedge_->may_answer(),
      .retries_max = terms().retries,
      .budget = stranded || terms().retries == 0 ? nullptr
                                                 : &worker.selector().retries(calls_.origin().destination)};
}

void HttpCall::move_on(const EndReport& why, bool may_return) {
  enter(Phase::Preparing);
  server_.reset();
  current_.release();
  may_return ? instances_.postpone()
             : instances_.exclude(was_reached(why.reason) || why.reason == ReasonCode::ConnectionLimit);
  last_failure_ = std::make_unique<EndReport>(why);
  if (calls_.origin().direction == Direction::Inbound ||
      !instances_.may_go_on(calls_.worker().limits().attempts_max))
    return start_over();
  feedback().end_span(why);
  attempt();
}

// Every instance has been tried.
void HttpCall::start_over() {
  const EndReport why = last_failure_ ? *last_failure_ : instances_.nobody();
  if (!recover({Setback::Kind::Exhausted}, why, Blame::No)) refuse(why);
}

}  // namespace mesh::proxy
