// HttpCall: one HTTP request, from who asked to an instance, and its answer back. Bodies pass as they come, in both directions, and a
// reader that does not read stops its writer. Until the answer's head is there the request can go to another instance: its first
// kReplayBytesMax are kept so long.
//
// Who cannot be reached costs such a request nothing: the next instance is asked. An instance that has the request and fails with it (the
// connection breaks, its time is over, a status that the service declares) costs it one of the service's `retries`, and so does a round
// in which nobody could be reached. What may do harm when it is made twice is made once (RFC 9110 section 9.2.2).
//
// What becomes of a request that no instance answers, or that may not be made: an answer of ours, with the reason code in its header
// x-meshd-reason and the text for people in its body (docs/reference/reason-codes.md).
//
// One is made for each request, and from 1 KiB on malloc tidies up first: what few of them need stands behind a pointer.
//
// Worker loop only. Belongs to HttpCalls, which chooses the instance and destroys it.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/connection.h"
#include "agent/proxy/http/going_away.h"
#include "agent/proxy/http/message_limit.h"
#include "agent/proxy/http/request_terms.h"
#include "agent/proxy/balancing/sticky.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class Authorization;
class HttpCalls;
class HttpHedge;
class HttpTrace;
class MirrorFeed;
struct TokenUse;

inline constexpr std::size_t kReplayBytesMax = 64 * 1024;
inline constexpr std::string_view kReasonHeader = "x-meshd-reason";

// What becomes of a request beside the reason's own status and text.
struct OwnAnswer {
  int status = 0;  // 0: the reason's
  net::HttpHeaders headers{};
  int grpc_status = 0;  // of a gRPC call, instead of an HTTP status; 0: none
  std::optional<std::string> body{};  // none: the reason and its text
};

[[nodiscard]] EndReport answered_with(OwnAnswer answer, model::ReasonCode reason, std::string text);

// The instance had the request.
[[nodiscard]] bool was_reached(model::ReasonCode reason);
// By something else than the client's will.
[[nodiscard]] bool broke_off(model::ReasonCode reason);
// Not for a method or version that it does not know.
[[nodiscard]] bool is_server_failure(int status);

class HttpCall {
 public:
  // The stream by which an instance is asked, or why none is. Nothing yet: another program is asked first whether one may be, and go_on()
  // follows.
  using Opened = std::variant<std::monostate, std::unique_ptr<net::HttpStream>, EndReport>;

  HttpCall(HttpCalls& calls, std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends);
  ~HttpCall();
  HttpCall(const HttpCall&) = delete;
  HttpCall& operator=(const HttpCall&) = delete;

  // Before start(): the request is changed as its route says.
  void go_by(std::shared_ptr<const model::RouteWay> chosen, Sticky to_instance);
  // Before start(): a client of gRPC-Web, for a program that speaks gRPC.
  void speak_grpc();
  // Asks the first instance, by `terms`. declared: by the service; null: nothing, or not here.
  void start(std::shared_ptr<const model::ServiceHttp> declared);
  // Another program has been asked whether it may.
  void go_on(Opened found);
  // Before start(): no instance is asked.
  void turn_down(EndReport report) { refusal = std::make_unique<EndReport>(std::move(report)); }
  // Ends it on both sides.
  void cut(EndReport report);
  // Of a WebSocket: its client is asked to close it. Any other request goes on.
  void go_away();
  // Lets go of both sides and says nothing any more.
  void drop();
  [[nodiscard]] int status() const { return status_; }  // of the answer; 0: none yet
  [[nodiscard]] MonoTime arrived_at() const { return arrived_at_; }
  [[nodiscard]] MonoTime deadline() const { return deadline_; }  // kNever: none
  // Until now; once another protocol is spoken, until that was accepted.
  [[nodiscard]] Duration took() const;
  // With its last byte.
  [[nodiscard]] MonoTime received_at() const { return received_at_; }
  // One instance was asked once, with the whole request, and has done what it should.
  [[nodiscard]] bool went_at_once() const { return tries == 1 && !asked_again_ && !fault && (ends_ || request_ended_) && current.answered != MonoTime{}; }
  // Of bodies.
  std::uint64_t sent = 0;
  std::uint64_t received = 0;

  // For HttpCalls: what it knows of the call.
  struct Attempt {
    std::string instance{};       // of this host: decided here
    std::string endpoint{};       // for people
    MonoTime began{};
    MonoTime asked{};             // since when the instance has had the request
    MonoTime answered{};          // its answer's head is dealt with; none yet, or one of failure
    BreakerPlace waits{};         // for a connection
    bool beside = false;          // a second one at the same time: it waits for nobody

    // Why the instance did not answer, where its stream broke.
    [[nodiscard]] EndReport failure(net::HttpReset reset) const;
  };
  // On purpose.
  struct Fault {
    Duration delay{};                    // before the first instance is asked
    std::uint32_t bytes_per_second = 0;  // of the answer's body; 0: as fast as they come
    std::string told{};                  // for people
  };
  net::HttpRequest head;  // as it came
  std::string path;       // of its target, in the form that policy looks at; empty: it has none
  std::shared_ptr<const model::RouteWay> way;  // what routes make of it; null: they do not concern it
  Sticky sticky{};        // with way
  Attempts instances;     // outbound
  std::unique_ptr<EndReport> refusal{};  // by its route
  std::unique_ptr<Fault> fault{};        // likewise; null: none
  std::shared_ptr<MirrorFeed> mirror{};  // null: none
  RequestTerms terms{};
  std::uint32_t slot = 0;  // among the calls of its connection
  std::uint32_t tries = 0;
  Attempt current;
  bool to_grpc = false;   // its body is messages, whatever it says of its type: not every program looks at that
  bool audited = false;
  bool granted = false;   // let through by a grant
  std::string admitted_to{};                // the service that has let it in here; empty: none that looks at tokens
  std::unique_ptr<TokenUse> by_token;       // what the program gets of its tokens; null: nothing changes
  std::unique_ptr<Authorization> authorization;  // null: no other program is asked whether it may pass
  BreakerPlace place{};  // among the requests of its caller
  std::unique_ptr<HttpTrace> trace;  // null: spans are not recorded
  std::unique_ptr<net::HttpHeaders> answer_headers;  // while somebody watches (taps.h); null: nobody, or no answer
  std::optional<int> grpc_status{};  // of its answer
  std::optional<model::ReasonCode> refused{};  // by the other agent, whose answer is passed on

  [[nodiscard]] net::HttpStreamObserver& observer() { return server_side_; }
  // For people: the path, or what came instead, without parameters, which may hold secrets; and why that is none.
  [[nodiscard]] std::string shown_path() const { return model::without_parameters(path.empty() ? head.path() : path); }
  [[nodiscard]] std::string path_fault() const;
  // For routes and policy; they borrow from this.
  [[nodiscard]] model::HttpFacts facts(std::string_view source) const { return {head.method_text, path.empty() ? head.path() : path, head.headers.fields(), head.query(), nullptr, source, head.upgrade}; }
  // One without a normal form; "OPTIONS *" has none at all.
  [[nodiscard]] bool has_odd_path() const { return path.empty() && head.target != "*"; }
  // What was compared is what is passed on.
  void use_normal_path();
  [[nodiscard]] bool ends() const { return ends_; }
  // The same instance is asked again, over another connection.
  [[nodiscard]] bool repeats() const { return asked_again_; }
  // It does no harm to ask two instances (RFC 9110 section 9.2.2).
  [[nodiscard]] bool may_be_repeated() const { return net::is_idempotent(head.method) || head.headers.get("idempotency-key"); }

 private:
  friend class HttpHedge;
  struct ClientSide final : net::HttpStreamObserver {
    explicit ClientSide(HttpCall& owner) : call(owner) {}
    void on_data(ByteView data) override { call.request_data(data); }
    void on_end(net::HttpHeaders trailers) override { call.request_ended(std::move(trailers)); }
    void on_writable() override;
    void on_reset(net::HttpReset reset) override;
    HttpCall& call;
  };
  struct ServerSide final : net::HttpStreamObserver {
    explicit ServerSide(HttpCall& owner) : call(owner) {}
    void on_answer(net::HttpResponse answer, bool ends) override { call.answered(std::move(answer), ends); }
    void on_data(ByteView data) override { call.answer_data(data); }
    void on_end(net::HttpHeaders trailers) override;
    void on_writable() override;
    void on_connection() override;
    void on_reset(net::HttpReset reset) override { call.server_reset(std::move(reset)); }
    HttpCall& call;
  };

  void attempt();
  void opened(Opened found);
  void send_kept();
  void try_elsewhere(EndReport why);
  [[nodiscard]] bool try_again(const EndReport& why, bool undone = false);
  void failed_here(const EndReport& why);
  [[nodiscard]] bool take_retry();
  void start_over();
  [[nodiscard]] EndReport last_failure() const { return last_failure_ ? *last_failure_ : instances.nobody(); }
  [[nodiscard]] bool declares_failure(std::uint32_t status) const;
  [[nodiscard]] bool instance_has_all() const { return server_ && !server_->waits() && (ends_ || request_ended_); }
  void await_answer();
  void wake_at(MonoTime step);
  void time_passed();
  void try_timed_out();
  void out_of_time(EndReport report);
  void moved();
  void request_data(ByteView data);
  void keep_for_replay(ByteView data);
  void request_ended(net::HttpHeaders trailers);
  void answered(net::HttpResponse answer, bool ends);
  void switch_protocol(net::HttpResponse answer);
  void stay_for_upgrade();
  void answer_data(ByteView data);
  void too_large(const MessageLimit& limit);
  void break_off(EndReport report, Code for_grpc);
  void response_lost(EndReport report);
  void end_with_grpc_status(int grpc, EndReport report);
  void server_reset(net::HttpReset reset);
  void refuse(const EndReport& report);
  void answer_by_route(const EndReport& report);
  void answer_with(net::HttpResponse answer, std::string_view text);
  void let_go();
  void finish(EndReport report);

  HttpCalls& calls_;
  ClientSide client_side_{*this};
  ServerSide server_side_{*this};
  std::unique_ptr<net::HttpStream> client_;
  std::unique_ptr<net::HttpStream> server_;
  std::unique_ptr<HttpHedge> hedge_;  // null: there is no second try, nor will there be
  const bool ends_;
  Bytes replay_;
  net::HttpHeaders trailers_;        // of the request, for a replay
  std::size_t owed_to_client_ = 0;   // read from it and not taken by the server yet
  std::size_t owed_to_server_ = 0;
  MonoTime arrived_at_;
  MonoTime received_at_;
  std::shared_ptr<const model::ServiceHttp> declared_;
  MonoTime deadline_ = kNever;       // of everything
  MonoTime step_at_ = kNever;        // the instance's, to begin its answer; without server_: of the next try
  Duration idle_time_{};             // without a byte in either direction; 0: no limit
  MonoTime idle_at_ = kNever;
  std::optional<MessageLimit> request_messages_;  // of gRPC, with a limit
  std::optional<MessageLimit> answer_messages_;   // of gRPC
  std::unique_ptr<GoingAway> going_away_;  // of a WebSocket
  std::unique_ptr<net::Timer> timer_;  // made when there is something to wait for
  std::uint32_t retries_ = 0;
  std::uint32_t informed_ = 0;       // answers before the answer
  bool retry_taken_ = false;         // and not used yet
  int status_ = 0;                   // of the answer; 0: none yet
  bool replayable_ = true;
  bool asked_again_ = false;         // the same instance, over another connection
  std::unique_ptr<EndReport> last_failure_;  // of an instance that was tried
  bool request_ended_ = false;
  bool answer_ended_ = false;
  bool grpc_web_ = false;
  bool finished_ = false;
};

}  // namespace mesh::proxy
