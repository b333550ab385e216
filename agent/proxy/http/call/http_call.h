// HttpCall: one HTTP request on its way from the client to an instance, and the response on its way back.
// Bodies are streamed in both directions, and a reader that does not read stops its writer. http_call.cc
// follows a request from its arrival to its end, and call_setbacks.cc handles attempts that go wrong.
//
// The call connects these parts, each of which has its own state:
//
//   HttpStages      routing, policy, filters and the choice of an instance
//   RequestBody     the request's body: holding, replay and flow control
//   ResponseWriter  the response, and the ways to report an error to the client
//   RetryPolicy     whether to wait, repeat, move or fail
//   CallTimeouts    the deadline and the other timeouts
//   HttpHedge       a second attempt at the same time
//   CallRecord      what telemetry needs at the end
//
// Each request has one, in a recycled block. State that few requests need is behind a pointer.
// Worker loop only. Belongs to HttpCalls, which destroys it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/balancing/retry_policy.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/http/call/attempt_feedback.h"
#include "agent/proxy/http/call/attempt_outcome.h"
#include "agent/proxy/http/call/call_record.h"
#include "agent/proxy/http/call/call_timeouts.h"
#include "agent/proxy/http/call/request_body.h"
#include "agent/proxy/http/call/response_writer.h"
#include "agent/proxy/http/stages.h"
#include "base/recycling.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class HttpCalls;
class HttpHedge;

struct InjectedFault {
  Duration delay{};    // before the first attempt
  std::string told{};  // for the access log
};

class HttpCall : public Recycled {
 public:
  HttpCall(HttpCalls& calls, std::unique_ptr<net::HttpStream> client, net::HttpRequest&& head, bool ends);
  ~HttpCall();
  HttpCall(const HttpCall&) = delete;
  HttpCall& operator=(const HttpCall&) = delete;

  // For HttpCalls.
  void start();
  // For a request that the proxy itself issues: skips the arrival stages.
  void start_internal(std::shared_ptr<const model::RouteWay> route, Duration timeout);
  void keep_session() { request_.has_session = true; }  // for the copy of a request that has one
  // Ends the request if policy no longer allows it.
  void recheck();
  // Of a WebSocket: its client is asked to close it. Any other request goes on.
  void go_away() {
    if (!is_finished()) response_.go_away();
  }
  // Lets go of both sides and says nothing any more.
  void drop();
  [[nodiscard]] std::uint32_t slot() const { return slot_; }  // among the calls of its connection
  void set_slot(std::uint32_t index) { slot_ = index; }

  // For the stages and filters.
  void speak_grpc();  // translates gRPC-Web
  [[nodiscard]] InjectedFault& inject_fault() {
    return fault_ ? *fault_ : *(fault_ = std::make_unique<InjectedFault>());
  }
  [[nodiscard]] StageContext stage_context();
  [[nodiscard]] HttpStages& stages() { return stages_; }
  [[nodiscard]] bool filter_waits(StageContext& context, std::size_t index);  // calls its on_before_forward()
  [[nodiscard]] RequestBody& body() { return body_; }
  void limit_idle_time(Duration limit);  // never raises it
  [[nodiscard]] net::HttpStreamObserver& observer() { return server_side_; }

  // For HttpHedge and AttemptFeedback.
  void swap_attempt(std::unique_ptr<net::HttpStream>& server, Attempts& instances, HttpAttempt& attempt);
  // Starts an attempt in place of the one that was swapped out. False: no instance can take it now.
  [[nodiscard]] bool attempt_beside();
  [[nodiscard]] std::optional<model::Decision> reauthorize();  // nothing while regexes are compiling
  [[nodiscard]] Attempts& instances() { return instances_; }
  [[nodiscard]] CallRecord& record() { return record_; }
  [[nodiscard]] AttemptFeedback feedback() { return {calls_, *this, instances_, current_, server_.get()}; }

  [[nodiscard]] const ProxiedRequest& request() const { return request_; }
  [[nodiscard]] bool ends() const { return ends_; }  // with its headers
  [[nodiscard]] bool has_whole_request() const { return body_.has_ended() || (ends_ && !has_switched()); }
  [[nodiscard]] bool is_grpc() const { return response_.is_grpc(); }
  [[nodiscard]] bool has_own_connection() const { return client_->has_own_connection(); }
  [[nodiscard]] const HttpStages& stages() const { return stages_; }
  [[nodiscard]] const model::RouteWay* way() const { return stages_.route.way(); }
  [[nodiscard]] const RequestTerms& terms() const { return stages_.settings.terms(); }
  [[nodiscard]] HttpTrace* trace() const { return stages_.trace.get(); }
  [[nodiscard]] const InjectedFault* fault() const { return fault_.get(); }
  [[nodiscard]] const CallRecord& record() const { return record_; }

  [[nodiscard]] const Attempts& instances() const { return instances_; }
  [[nodiscard]] const HttpAttempt& current() const { return current_; }
  [[nodiscard]] const ServiceName& service() const;           // of the current attempt
  [[nodiscard]] const LocalInstance* local_instance() const;  // null if remote or deregistered
  [[nodiscard]] std::uint32_t tries() const { return tries_; }
  [[nodiscard]] bool awaits_response() const { return phase_ == Phase::Forwarding; }
  // The same instance is asked again, over another connection.
  [[nodiscard]] bool repeats() const { return retry_.has_repeated(); }

  [[nodiscard]] MonoTime deadline() const { return timeouts_.deadline(); }  // kNever: none
  [[nodiscard]] bool has_expired() const;                                   // or is about to
  [[nodiscard]] Duration try_timeout() const { return settings() ? settings()->try_timeout : Duration{}; }
  // Until now; once another protocol is spoken, until that was accepted.
  [[nodiscard]] Duration took() const;

  [[nodiscard]] int status() const { return response_.status(); }  // 0: none yet
  [[nodiscard]] bool has_switched() const { return status() == kSwitchingStatus; }
  [[nodiscard]] std::optional<int> grpc_status() const { return response_.grpc_status(); }
  [[nodiscard]] bool response_has_ended() const { return response_.has_ended(); }
  [[nodiscard]] std::uint64_t sent() const { return body_.forwarded_bytes(); }
  [[nodiscard]] std::uint64_t received() const { return response_.body_bytes(); }
  [[nodiscard]] std::size_t unsent_body_bytes() const { return body_.unsent_bytes(); }  // held in memory

 private:
  // Until a response begins, the request may return to an earlier phase for another attempt.
  enum class Phase : std::uint8_t {
    Preparing,       // the stages are running
    Loading,         // waits for the catalog or a certificate
    AwaitingFilter,  // waits for a filter's Resume
    Collecting,      // waits for the whole body, for a filter
    Delayed,         // by an injected fault or a backoff
    Forwarding,      // an attempt is open
    Responding,      // or another protocol is spoken
    Uploading,       // the response is complete, but the request is not
    Finished,
  };
  enum class Blame : bool { No, Instance };

  struct ClientSide final : RequestBody::Reader {
    explicit ClientSide(HttpCall& owner) : call(owner) {}
    void on_data(ByteView data) override;
    void on_end(net::HttpHeaders trailers) override;
    void on_released(ByteView data) override { call.request_data(data); }
    void on_released_end(net::HttpHeaders trailers) override { call.request_ended(std::move(trailers)); }
    void on_writable() override;
    void on_client_closed() override;
    void on_half_close(Duration silence) override { call.client_half_closed(silence); }
    void on_probe(net::Http2Probe probe) override {
      if (call.server_) call.server_->probe(std::move(probe));
    }
    void on_reset(net::HttpReset reset) override { call.client_left(std::move(reset.why.message)); }
    HttpCall& call;
  };
  struct ServerSide final : net::HttpStreamObserver {
    explicit ServerSide(HttpCall& owner) : call(owner) {}
    void on_answer(net::HttpResponse answer, bool ends) override { call.answered(std::move(answer), ends); }
    void on_data(ByteView data) override { call.answer_data(data); }
    void on_end(net::HttpHeaders trailers) override { call.answer_complete(std::move(trailers)); }
    void on_writable() override;
    void on_connection() override;
    void on_silence() override { call.server_silent(); }
    void on_probe(net::Http2Probe probe) override;
    void on_reset(net::HttpReset reset) override { call.server_reset(std::move(reset)); }
    HttpCall& call;
  };

  // Arrival.
  void arrive(StageContext& context, Duration waited);
  void routed(StageContext& context, Duration waited);
  void await_service(const std::string& name, UniqueFunction<void()> then,
                     ServiceWait::For what = ServiceWait::For::Instances);
  void before_forward(StageContext& context, std::size_t first);
  void await_filter();
  void filter_resumed(Verdict verdict);
  void start_timeouts();
  void begin();

  // An attempt.
  void attempt();
  [[nodiscard]] Step open(StageContext& context);
  [[nodiscard]] bool defer_attempt(const StageContext& context);
  void opened(Step step, StageContext& context);
  void send_kept();
  void await_answer();
  void start_instance_timeout();

  // The request's body.
  void request_data(ByteView data);
  void request_ended(net::HttpHeaders trailers);
  void outgrow_replay(std::size_t bytes);
  void note_delivery();
  void client_half_closed(Duration silence);
  void client_left(std::string why);

  // The response.
  void answered(net::HttpResponse&& answer, bool ends);
  [[nodiscard]] bool recover_from_error(const net::HttpResponse& answer, int grpc_status);
  void switch_protocol(net::HttpResponse answer);
  void answer_data(ByteView data);
  void answer_complete(net::HttpHeaders trailers);

  // Setbacks, in call_setbacks.cc.
  void server_reset(net::HttpReset reset);
  void attempt_reset(net::HttpReset reset);
  void response_lost(net::HttpReset reset);
  void server_silent();
  void reconsider_silence();
  void time_passed();
  void step_timed_out();
  void out_of_time(EndReport report);
  void not_delivered(Setback::Kind kind, const EndReport& why);
  void failed_here(const EndReport& why);
  [[nodiscard]] bool recover(const Setback& setback, const EndReport& why, Blame blame = Blame::Instance);
  [[nodiscard]] RetryFacts retry_facts(const Setback& setback, model::ReasonCode reason);
  void move_on(const EndReport& why, bool may_return);
  void start_over();

  // Captured calls to a pinned instance, in captured_call.cc.
  [[nodiscard]] bool is_captured_call();
  void report_unreachable(model::ReasonCode reason);
  // Ends the call with a connection error instead of a response. False if that does not apply.
  [[nodiscard]] bool fail_as_connection(const EndReport& report);

  // The end.
  void refuse(const EndReport& report);
  void break_off(EndReport report, Code for_grpc);
  void stop_by_filter(EndReport report);
  [[nodiscard]] bool reset_client(net::Http2Error code, const EndReport& report);
  void cut(const EndReport& report);
  void finish(const EndReport& report);
  void let_go();

  void enter(Phase phase) {
    DCHECK(!is_finished());
    if (!is_finished()) phase_ = phase;
  }
  void hold_body();  // until an attempt has a stream
  void moved();
  void wake_at(MonoTime step);
  void arm_timer();
  [[nodiscard]] MonoTime now() const;
  [[nodiscard]] const model::ServiceHttp* settings() const { return stages_.settings.get().http.get(); }
  [[nodiscard]] bool has_other_instance();
  [[nodiscard]] bool is_finished() const { return phase_ == Phase::Finished; }
  [[nodiscard]] bool is_remote() const { return current_.instance.empty(); }
  [[nodiscard]] bool waits_in_silence() const { return current_.silent && server_ && server_->waits(); }
  [[nodiscard]] bool instance_has_all() const {
    return awaits_response() && server_ && !server_->waits() && has_whole_request();
  }

  HttpCalls& calls_;
  ProxiedRequest request_;
  HttpStages stages_;
  std::unique_ptr<EndReport> local_response_;  // from an arrival stage; sent after any injected delay
  std::unique_ptr<InjectedFault> fault_;
  std::unique_ptr<ServiceWait> loading_;

  Attempts instances_;  // outbound
  HttpAttempt current_;
  RetryPolicy retry_;
  std::unique_ptr<EndReport> last_failure_;  // of an instance that was left

  ClientSide client_side_{*this};
  ServerSide server_side_{*this};
  std::unique_ptr<net::HttpStream> client_;
  RequestBody body_{client_};
  ResponseWriter response_;
  std::unique_ptr<net::HttpStream> server_;
  std::unique_ptr<HttpHedge> hedge_;  // null: there is no second try, nor will there be

  CallRecord record_;
  CallTimeouts timeouts_;
  std::optional<net::Timer> timer_;  // made when there is something to wait for
  std::uint32_t slot_ = 0;
  std::uint32_t tries_ = 0;
  std::uint32_t waiting_filter_ = 0;  // its index
  Phase phase_ = Phase::Preparing;
  const bool ends_;
};

}  // namespace mesh::proxy
