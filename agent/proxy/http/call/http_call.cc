#include "agent/proxy/http/call/http_call.h"

#include "agent/proxy/http/call/http_hedge.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "base/mutant.h"
#include "base/prefetch.h"
#include "net/http/grpc_web.h"
#include "net/http/websocket.h"
#include "net/http2/time_headers.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

// How long a half-closed client is served in silence if its half-close cannot be forwarded.
constexpr Duration kHalfClosedTimeMax = seconds(10);

HttpCall::HttpCall(HttpCalls& calls, std::unique_ptr<net::HttpStream> client, net::HttpRequest&& request,
                   bool ends)
    : calls_(calls),
      request_{std::move(request)},
      client_(std::move(client)),
      response_(
          client_,
          calls.origin().is_agent() ? ResponseWriter::Client::Agent : ResponseWriter::Client::Application,
          request_, stages_.filters, calls.metrics()),
      record_(calls.worker().loop().turn_began()),
      timeouts_(calls.origin().direction == Direction::Outbound),
      ends_(ends) {
  client_->set_observer(&client_side_);
}

HttpCall::~HttpCall() {
  prefetch(this, sizeof *this);
  for (std::string* text : {&request_.head.target, &request_.path, &current_.instance, &current_.endpoint})
    recycle_string(*text);
}

// ---- arrival: routes, settings and filters ----

void HttpCall::start() {
  StageContext context = stage_context();
  // Behind an ingress, all its clients share one quota, so a rejection would mostly hit those that do read.
  if (calls_.overflows() && !(calls_.origin().is_agent() && ingress_client_ip(context)))
    return refuse({ReasonCode::Overloaded,
                   "the caller's unread responses exceed this agent's buffer budget (limits.buffer_mib)",
                   {}});
  const std::optional<std::string> compiling = awaited_regexes(context);
  if (!compiling) return arrive(context, {});
  const auto resume = [this] {
    StageContext resumed = stage_context();
    arrive(resumed, took());
  };
  await_service(*compiling, resume, ServiceWait::For::Regexes);
}

void HttpCall::start_internal(std::shared_ptr<const model::RouteWay> route, Duration timeout) {
  response_.set_client(ResponseWriter::Client::Internal);
  stages_.route.preset(std::move(route));
  stages_.settings.preset(timeout);
  begin();
}

void HttpCall::arrive(StageContext& context, Duration waited) {
  const std::optional<std::string> unloaded = stages_.on_arrival(context);
  if (!unloaded) return routed(context, waited);
  await_service(*unloaded, [this] {
    StageContext resumed = stage_context();
    routed(resumed, took());
  });
}

void HttpCall::await_service(const std::string& name, UniqueFunction<void()> then, ServiceWait::For what) {
  enter(Phase::Loading);
  hold_body();
  auto done = [this, next = std::move(then)](const std::optional<EndReport>& failure) mutable {
    loading_.reset();
    enter(Phase::Preparing);
    failure ? refuse(*failure) : next();
  };
  WorkerContext& worker = calls_.worker();
  loading_ =
      std::make_unique<ServiceWait>(worker.loop(), worker.loader(), std::set{name}, std::move(done), what,
                                    deadline() == kNever ? worker.limits().silence_timeout : Duration{});
}

void HttpCall::routed(StageContext& context, Duration waited) {
  const bool accepted = stages_.on_routed(context);
  if (body_.is_held()) body_.decode_held();
  if (is_finished()) return;
  // The turn may have begun before the caller sent the request, and its deadline must not pass earlier here.
  if (terms().timeout_is_callers && waited == Duration{}) record_.set_arrival(now());
  // No instance must be blamed for this.
  const bool expired = terms().timeout != Duration{} && waited >= terms().timeout;
  if (expired)
    context.respond({ReasonCode::AnswerTimeout, "the timeout expired while the service was loading", {}});
  if (context.response) local_response_ = std::make_unique<EndReport>(*std::exchange(context.response, {}));
  accepted && !expired ? before_forward(context, 0) : begin();
}

void HttpCall::before_forward(StageContext& context, std::size_t first) {
  for (std::size_t index = first; index < stages_.filters.size(); ++index) {
    if (!filter_waits(context, index)) continue;
    start_timeouts();
    return await_filter();
  }
  if (!local_response_) stages_.on_accepted(context);
  if (context.response) local_response_ = std::make_unique<EndReport>(std::move(*context.response));
  begin();
}

bool HttpCall::filter_waits(StageContext& context, std::size_t index) {
  const Wait wait = stages_.filters[index]->on_before_forward(
      context, recycled([this](Verdict verdict) { filter_resumed(std::move(verdict)); }));
  if (wait == Wait::None) return false;
  if (!current_.beside) enter(wait == Wait::Resume ? Phase::AwaitingFilter : Phase::Collecting);
  waiting_filter_ = static_cast<std::uint32_t>(index);
  return true;
}

void HttpCall::await_filter() {
  StreamFilter& filter = *stages_.filters[waiting_filter_];
  if (phase_ == Phase::Collecting && ends_) return filter_resumed(filter.on_whole_body(ByteView()));
  hold_body();
  if (phase_ == Phase::AwaitingFilter) return wake_at(now() + filter.wait_max());
  wake_at(kNever);
  const auto done = [this, &filter](const Result<ByteView>& body) {
    Verdict verdict = filter.on_whole_body(body);
    if (verdict && !body.ok() && body.error().code == Code::Timeout)
      verdict = answered_with({.status = 408}, ReasonCode::InvalidRequest, body.error().message);
    filter_resumed(std::move(verdict));
  };
  WorkerContext& worker = calls_.worker();
  body_.collect({worker.collected_bodies(), quota_holder(*worker.snapshot(), calls_.origin(), request_),
                 filter.body_bytes_max(), request_.head.headers, done});
}

// Filters wait before the first attempt, and in each attempt at a local instance.
void HttpCall::filter_resumed(Verdict verdict) {
  if (is_finished()) return;
  enter(Phase::Preparing);
  wake_at(kNever);
  StageContext context = stage_context();
  const std::size_t next = waiting_filter_ + (stages_.filters[waiting_filter_]->waits_again() ? 0U : 1U);
  if (tries_ == 0) return verdict ? refuse(*verdict) : before_forward(context, next);
  current_.asked = now();
  opened(verdict ? context.respond(std::move(*verdict)) : stages_.on_resume(context, next), context);
}

void HttpCall::start_timeouts() {
  if (terms().timeout != Duration{}) timeouts_.set_deadline(record_.arrived_at() + terms().timeout);
  if (settings() && request_.head.upgrade.empty()) timeouts_.set_idle_time(settings()->idle_timeout);
  moved();
}

void HttpCall::begin() {
  start_timeouts();
  const bool delayed = fault_ && fault_->delay != Duration{};
  wake_at(delayed ? record_.arrived_at() + fault_->delay : kNever);
  if (!delayed) return attempt();
  enter(Phase::Delayed);
  hold_body();
}

// ---- an attempt: choose an instance, and send it what has arrived so far ----

void HttpCall::attempt() {
  enter(Phase::Preparing);
  current_ = {.began = now()};
  current_.asked = current_.began;
  StageContext context = stage_context();
  const Step step = open(context);
  if (step == Step::Respond && defer_attempt(context)) return;
  ++tries_;
  opened(step, context);
}

Step HttpCall::open(StageContext& context) {
  if (calls_.origin().refusal) return context.respond(*calls_.origin().refusal);
  return local_response_ ? context.respond(*local_response_) : stages_.on_attempt(context);
}

// Handles the responses of the stages that mean that no instance can be tried yet.
bool HttpCall::defer_attempt(const StageContext& context) {
  WorkerContext& worker = calls_.worker();
  if (stages_.caller_wait == HttpStages::CallerWait::Due) {
    stages_.caller_wait = HttpStages::CallerWait::Over;
    current_.instance.clear();  // nothing is authorized yet, so there is nothing to recheck
    enter(Phase::Loading);
    hold_body();
    loading_ = await_reported_client(worker.loop(), worker.loader(), *worker.snapshot(),
                                     reported_call(context), [this] {
                                       loading_.reset();
                                       attempt();
                                     });
    return true;
  }
  const std::string& source = calls_.origin().source.text();
  const bool uncertified = context.response->reason == ReasonCode::NoIdentity &&
                           worker.loader().expects_certificate(source, now());
  if (uncertified || instances_.needs_load()) {
    hedge_.reset();
    wake_at(kNever);
    await_service(
        uncertified ? source : service().text(), [this] { attempt(); },
        uncertified ? ServiceWait::For::Certificate : ServiceWait::For::Instances);
    return true;
  }
  const bool exhausted = !instances_.has_chosen() && instances_.failed() != 0;
  if (exhausted) start_over();
  return exhausted;
}

void HttpCall::opened(Step step, StageContext& context) {
  if (step == Step::Pause) {  // the previous attempt's timeout and hedge end here
    hedge_.reset();
    return await_filter();
  }
  if (step == Step::Respond) {
    const EndReport& why = *context.response;
    if (may_go_elsewhere(why.reason) && instances_.has_chosen())
      return not_delivered(Setback::Kind::Unreachable, why);
    return refuse(why);
  }
  enter(Phase::Forwarding);
  server_ = std::move(context.upstream);
  retry_.on_sent();
  send_kept();
  if (has_whole_request()) await_answer();
  if (body_.is_held()) body_.release();
}

void HttpCall::send_kept() {
  body_.replay(*server_);
  if (body_.has_ended() && !ends_) server_->end(body_.trailers());
  note_delivery();
}

void HttpCall::ServerSide::on_connection() {
  if (!MESH_MUTANT(ProxyPendingSlotKept)) call.current_.waits.release();
  call.current_.silent = false;
  call.current_.asked = call.now();
  call.note_delivery();
}

// The complete request has been sent.
void HttpCall::await_answer() {
  if (!server_->waits()) current_.asked = now();
  start_instance_timeout();
  if (settings() == nullptr) return;
  // An attempt that is repeated beside another shares the time that is left to that one.
  if (try_timeout() != Duration{} && !(hedge_ && hedge_->is_open())) wake_at(now() + try_timeout());
  const bool hedges = settings()->hedge != model::Hedge{} && tries_ == 1 && body_.is_within_retry_limit() &&
                      request_.head.upgrade.empty() && idempotency_of(request_.head) != Idempotency::None &&
                      !calls_.is_login(request_.head);
  if (hedges) hedge_ = std::make_unique<HttpHedge>(calls_, *this, settings()->hedge);
}

void HttpCall::start_instance_timeout() {
  if (current_.timeout == Duration{}) return;
  current_.deadline = now() + current_.timeout;
  arm_timer();
}

bool HttpCall::attempt_beside() {
  current_ = {.began = now(), .beside = true};
  current_.asked = current_.began;
  StageContext context = stage_context();
  if (open(context) != Step::Continue) return false;
  ++tries_;
  server_ = std::move(context.upstream);
  start_instance_timeout();
  send_kept();
  return true;
}

void HttpCall::swap_attempt(std::unique_ptr<net::HttpStream>& server, Attempts& instances,
                            HttpAttempt& attempt) {
  std::swap(server_, server);
  std::swap(instances_, instances);
  std::swap(current_, attempt);
  if (server_) server_->set_observer(&server_side_);
  if (current_.deadline != kNever) arm_timer();
}

// ---- the request's body ----

void HttpCall::ClientSide::on_data(ByteView data) {
  if (!call.body_.is_held()) return call.request_data(data);
  call.moved();
  call.body_.store(data);
}

void HttpCall::ClientSide::on_end(net::HttpHeaders trailers) {
  call.body_.is_held() ? call.body_.store_end(std::move(trailers)) : call.request_ended(std::move(trailers));
}

void HttpCall::request_data(ByteView data) {
  if (is_finished()) {  // what was read together with the piece that ended it
    if (client_) client_->consume(data.size());
    return;
  }
  moved();
  for (const auto& filter : stages_.filters)
    if (Verdict verdict = filter->on_request_body(data)) return stop_by_filter(std::move(*verdict));
  calls_.share_server(*server_, data.size());
  calls_.sent(data.size());
  if (body_.outgrows(data.size(), kReplayBytesMax)) outgrow_replay(data.size());
  body_.forward(data, *server_);
  note_delivery();
}

// A large body is kept for as long as no application has it, so that a refused connection costs no request.
void HttpCall::outgrow_replay(std::size_t bytes) {
  if (response_.takes_grpc_errors() && !body_.outgrows(bytes, kGrpcReplayBytesMax)) return;
  const bool delivered = is_remote() ? current_.delivered : !server_->waits();
  if (delivered || calls_.origin().direction == Direction::Inbound) return body_.forbid_replay();
  WorkerContext& worker = calls_.worker();
  body_.retain(bytes, worker.retained_bodies(), quota_holder(*worker.snapshot(), calls_.origin(), request_));
}

// The destination's agent reports the delivery of a large body with a probe (docs/internals/formats/http.md).
void HttpCall::note_delivery() {
  if (sent() <= kReplayBytesMax || current_.delivered || is_remote() || server_->waits()) return;
  current_.delivered = true;
  body_.end_retention();
  if (calls_.origin().is_agent() && awaits_response()) client_->probe(nullptr);
}

void HttpCall::ServerSide::on_probe(net::Http2Probe probe) {
  if (call.is_remote() && call.awaits_response() && call.sent() > kReplayBytesMax &&
      !std::exchange(call.current_.delivered, true))
    return MESH_MUTANT(ProxyDeliveredBodyRetained) ? void() : call.body_.end_retention();
  if (call.client_) call.client_->probe(std::move(probe));
}

void HttpCall::ServerSide::on_writable() {
  call.moved();
  call.body_.on_server_writable();
}

void HttpCall::request_ended(net::HttpHeaders trailers) {
  body_.set_ended(true);
  if (is_finished()) return;
  if (!trailers.fields().empty())
    sanitize_trailers(*calls_.worker().snapshot(), calls_.origin(), request_, trailers);
  for (const auto& filter : stages_.filters) filter->change_request_trailers(trailers);
  for (const auto& filter : stages_.filters) filter->on_request_end(trailers);
  if (ends_ && !has_switched()) return;
  record_.on_request_end(calls_.worker().loop().turn_began());
  if (!MESH_MUTANT(ProxyReplayLosesTrailers)) body_.trailers() = trailers;
  server_->end(std::move(trailers));
  if (phase_ == Phase::Forwarding) return await_answer();
  if (phase_ == Phase::Uploading) finish({});
}

void HttpCall::ClientSide::on_client_closed() {
  if (!call.response_.has_begun() && call.has_whole_request()) call.record_.on_client_closed(call.now());
}

// Only the application knows whether it wants to serve such a client, so it gets the half-close too.
void HttpCall::client_half_closed(Duration silence) {
  if (is_finished() || body_.is_draining()) return;  // it must not overtake the body; the stream repeats it
  const bool forwarded = server_ && !server_->waits() && request_.head.upgrade.empty();
  if (forwarded && server_->half_close()) {
    current_.half_closed = true;
    hedge_.reset();
    return;
  }
  const bool to_http2_application = forwarded && !is_remote();  // it can only be cancelled
  if (to_http2_application || silence >= kHalfClosedTimeMax)
    client_left("the client has closed the connection");
}

void HttpCall::client_left(std::string why) {
  if (phase_ == Phase::Uploading && !has_switched()) return cut({});  // it need not finish its upload
  if (instance_has_all()) feedback().given_up();
  // The pool reports silence that it already knows immediately, so a client that is just impatient is not
  // counted.
  if (waits_in_silence() && took() >= calls_.worker().limits().dial_time)
    return cut(silence_report(current_));
  cut({ReasonCode::ResetBySource, std::move(why), {}});
}

// ---- the response ----

void HttpCall::answered(net::HttpResponse&& answer, bool ends) {
  prefetch(this, sizeof *this);
  __builtin_prefetch(client_.get());
  moved();
  if (answer.status == kSwitchingStatus) return switch_protocol(std::move(answer));
  if (answer.status < 200) return response_.inform(std::move(answer), took());
  if (!is_remote()) answer.headers.remove(kReasonHeader);  // no application speaks for an agent
  const std::optional<ReasonCode> refusal = is_remote() ? take_refusal(answer.headers) : std::nullopt;
  const auto there =
      is_remote() ? parse_times(answer.headers.get(net::kTimesHeader).value_or("")) : std::nullopt;
  answer.headers.remove(net::kTimesHeader);
  if (!answer.headers.get("date")) answer.headers.add("date", calls_.worker().http().date());
  record_.on_response(refusal);
  const ResponseWriter::Head head{answer.status, ends, ends ? grpc_status_in(answer.headers) : std::nullopt,
                                  stages_.route.cookie()};
  const int grpc = head.grpc_status.value_or(0);
  if (refusal || is_instance_failure(answer.status, grpc) ||
      is_retried(settings(), terms(), answer.status, grpc)) {
    if (recover_from_error(answer, grpc)) return;
    if (refusal && fail_as_connection({*refusal, {}, {}, current_.endpoint})) return;
  } else {
    feedback().succeeded(there);
    if (answer.status >= 400) feedback().returned_error();
  }

  enter(Phase::Responding);
  if (timeouts_.has_step() && !MESH_MUTANT(ProxyTryTimeoutKept)) wake_at(kNever);
  if (hedge_) hedge_->answered();
  hedge_.reset();
  body_.on_response();
  // A timeout at the destination has no reason header.
  const bool timed_out_there = answer.status == 504 && is_remote() && answer.headers.get("grpc-message");
  if (answer.status >= 400 && (refusal || timed_out_there) && response_.takes_grpc_errors()) {
    const ReasonCode reason = refusal.value_or(ReasonCode::AnswerTimeout);
    response_.translate_error(answer, {reason, refusal_text(reason, current_.endpoint), {}});
  }
  if (calls_.worker().taps().any_for_headers()) record_.keep_response_headers(answer.headers);
  feedback().report_times(answer.headers, there);
  // The application's connection is not the client's, so its closing matters only to an upload or a client
  // bound to it.
  if (answer.closes) answer.closes = !has_whole_request() || current_.bound_to_client;
  response_.begin(std::move(answer), head);
}

// False: the client gets this response.
bool HttpCall::recover_from_error(const net::HttpResponse& answer, int grpc_status) {
  const std::optional<ReasonCode> refusal = record_.refusal();
  if (refusal && may_go_elsewhere(*refusal)) {
    const AcceptTimeout timeout{answer.headers.get(kLimitHeader) == kFinalTimeoutMark,
                                instances_.has_returned(), now() - current_.began};
    not_delivered(refusal == ReasonCode::ConnectTimeout ? setback_kind(timeout, calls_.worker().limits())
                                                        : Setback::Kind::Unreachable,
                  {*refusal, refusal_text(*refusal, current_.endpoint), {}, current_.endpoint});
    return true;
  }
  if (answer.status == 503) feedback().heed_retry_after(answer.headers);
  if (refusal && status_of(*refusal) != 502) {
    feedback().returned_error();
    return recover({Setback::Kind::Final}, {}, Blame::No);
  }
  if (refusal && has_expired()) {  // a released agent reports the deadline as a broken stream
    out_of_time(timeout_report(terms().timeout, current_));
    return true;
  }
  const bool retried = refusal || is_retried(settings(), terms(), answer.status, grpc_status);
  std::string text =
      fmt::format("{} returned status {}", current_.endpoint, grpc_status != 0 ? grpc_status : answer.status);
  // A gRPC status that the service lists in retry_on means that the call had no effect.
  return recover({retried ? Setback::Kind::Failed : Setback::Kind::Final, grpc_status == 0},
                 {refusal.value_or(ReasonCode::FailureAnswered), std::move(text), {}, current_.endpoint});
}

// Both connections are the programs' from here on. One that others share (HTTP/2) stays: then bodies carry
// the other protocol.
void HttpCall::switch_protocol(net::HttpResponse answer) {
  if (auto fault = upgrade_fault(request_.head, answer))
    return refuse({ReasonCode::ProtocolError, std::move(*fault), {}, current_.endpoint});
  enter(Phase::Responding);
  body_.on_response();
  timer_.reset();
  const bool apart = client_->has_own_connection() && server_->has_own_connection();
  response_.switch_protocol(std::move(answer));
  if (apart) {
    auto server = server_->take_connection();
    auto client = client_->take_connection();
    if (!server || !client) return cut({ReasonCode::ResetBySource, "the client disconnected", {}});
    feedback().succeeded();
    return calls_.switched(*this, std::move(*client), std::move(*server), std::move(instances_.chosen().use),
                           stages_.breaker.release());
  }
  body_.set_ended(false);  // the end of a body is not that of the other protocol
  feedback().succeeded();
  if (net::is_websocket(request_.head)) response_.follow_websocket();
  if (calls_.is_ending()) go_away();
  // It now has the limits of a connection, not of a request.
  if (const LocalInstance* instance = local_instance()) timeouts_.set_idle_time(instance->timeouts.idle);
  timeouts_.set_deadline(kNever);
  moved();
  wake_at(kNever);
}

void HttpCall::answer_data(ByteView data) {
  if (response_.has_ended()) return server_->consume(data.size());  // an error that became a gRPC status
  if (!MESH_MUTANT(ProxyDownloadIsIdle)) moved();
  calls_.share_server(*server_, data.size());
  calls_.received(data.size());
  ResponseWriter::Written written = response_.write(data);
  if (written.verdict) return stop_by_filter(std::move(*written.verdict));
  if (written.consumed != 0) server_->consume(written.consumed);
}

void HttpCall::ClientSide::on_writable() {
  call.moved();
  if (call.server_) call.server_->consume(call.response_.on_writable());
}

// After an early response, the rest of the request is forwarded for as long as the application reads it.
void HttpCall::answer_complete(net::HttpHeaders trailers) {
  enter(Phase::Uploading);
  response_.end(std::move(trailers));
  if (has_whole_request()) finish({});
}

// ---- the end ----

void HttpCall::recheck() {
  if (hedge_ && is_remote()) hedge_->recheck();
  const auto decision = is_remote() || stages_.access.undecided ? std::nullopt : reauthorize();
  if (auto rejection = decision ? Admission::recheck(*decision) : std::nullopt)
    is_grpc() ? break_off(std::move(*rejection), Code::Denied) : cut(*rejection);
}

std::optional<model::Decision> HttpCall::reauthorize() {
  if (calls_.worker().admission().awaits_regexes(calls_.origin().source, service())) return std::nullopt;
  StageContext context = stage_context();
  return decide_access(context, server_ != nullptr);
}

// With a response of the proxy's own.
void HttpCall::refuse(const EndReport& report) {
  body_.discard();
  if (fail_as_connection(report)) return;
  // gRPC clients repeat a refused call on another connection, as they do when a server shuts down.
  const bool gone =
      report.reason == ReasonCode::ConnectRefused || report.reason == ReasonCode::InstanceUnknown;
  if (gone && calls_.origin().direct && is_grpc() && reset_client(net::Http2Error::RefusedStream, report))
    return;
  response_.respond(report, {calls_.worker().http().date(), !has_whole_request(), server_ != nullptr});
  finish(report);
}

// At any time. The client learns the reason if that is still possible.
void HttpCall::break_off(EndReport report, Code for_grpc) {
  OwnAnswer answer = report.answer ? *report.answer : OwnAnswer{};
  if (answer.grpc_status == 0) answer.grpc_status = net::grpc_status_of(for_grpc);
  report.answer = std::make_shared<const OwnAnswer>(std::move(answer));
  if (!response_.has_begun()) return refuse(report);
  response_.abort(report.answer->grpc_status, report) ? finish(report) : cut(report);
}

void HttpCall::stop_by_filter(EndReport report) {
  report.endpoint = current_.endpoint;
  break_off(std::move(report), Code::Overloaded);
}

// With RST_STREAM. False if the client does not speak HTTP/2.
bool HttpCall::reset_client(net::Http2Error code, const EndReport& report) {
  // gRPC's C core repeats only calls that a GOAWAY excludes. At a direct port, the GOAWAY also makes the
  // client's only retry avoid this instance.
  const bool reconnects =
      calls_.origin().direct || (response_.client() == ResponseWriter::Client::Application && is_grpc());
  if (code == net::Http2Error::RefusedStream && reconnects && !has_own_connection())
    calls_.ask_to_reconnect();
  if (!response_.reset(code, report.reason)) return false;
  finish(report);
  return true;
}

// By breaking both streams.
void HttpCall::cut(const EndReport& report) {
  if (client_ && phase_ == Phase::Uploading && status() < 300) client_->fail_upload();
  client_.reset();
  finish(report);
}

void HttpCall::finish(const EndReport& report) {
  if (is_finished()) return;
  if (grpc_status() > 0 && current_.answered != MonoTime{}) feedback().returned_error();
  let_go();
  calls_.finished(*this, report);
}

void HttpCall::drop() {
  client_.reset();
  let_go();
}

// Of all but the client.
void HttpCall::let_go() {
  phase_ = Phase::Finished;
  body_.discard();
  loading_.reset();
  for (const auto& filter : stages_.filters) filter->on_finish();
  stages_.breaker.release();  // the client's next request may come before this is destroyed
  current_.inbound_slot.reset();
  current_.reserve_slot.reset();
  timer_.reset();
  hedge_.reset();
  server_.reset();
  stages_.release_connections();
}

// ---- for the steps above, and for the stages and filters ----

void HttpCall::hold_body() { body_.hold(calls_.worker().loop(), client_side_); }

void HttpCall::moved() {
  if (timeouts_.has_idle_time()) timeouts_.on_traffic(calls_.worker().loop().turn_began());
}

void HttpCall::wake_at(MonoTime step) {
  timeouts_.set_step(step);
  arm_timer();
}

void HttpCall::arm_timer() {
  const MonoTime next = timeouts_.next(current_.deadline);
  if (next == kNever && !timer_) return;
  if (!timer_) timer_.emplace(calls_.worker().loop(), recycled([this] { time_passed(); }));
  timer_->start_at(next);
}

void HttpCall::limit_idle_time(Duration limit) {
  timeouts_.limit_idle_time(limit);
  moved();
  arm_timer();
}

void HttpCall::speak_grpc() {
  response_.set_client(ResponseWriter::Client::GrpcWeb);
  net::HttpStreamObserver* decoder = nullptr;
  client_ = net::as_grpc(std::move(client_), request_.head, &decoder);
  body_.set_decoder(*decoder);
  client_->set_observer(&client_side_);
}

bool HttpCall::has_other_instance() {
  return instances_.has_other(calls_.worker().selector(), selection_of(stage_context()), now());
}
StageContext HttpCall::stage_context() {
  return {calls_.worker(), calls_, calls_.origin(), *this, request_, current_, instances_};
}
const ServiceName& HttpCall::service() const { return instances_.service(calls_.origin().destination); }
const LocalInstance* HttpCall::local_instance() const {
  return find_instance(*calls_.worker().snapshot(), current_.instance, service().text());
}
bool HttpCall::has_expired() const { return deadline() != kNever && timeouts_.is_at_deadline(now()); }
Duration HttpCall::took() const {
  return (has_switched() ? current_.answered : now()) - record_.arrived_at();
}
MonoTime HttpCall::now() const { return calls_.worker().loop().now(); }

}  // namespace mesh::proxy
