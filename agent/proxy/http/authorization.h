// Authorization: whether an HTTP request may pass to a program of this host, as another program says that service-defaults of the called
// service name (model/policy/ext_authz.h). That one gets the head of the request: as a service of the mesh, called by the called service like any
// other, or at a port of this host. Status 2xx lets the request pass; 5xx, no answer or a refusal by the mesh is no decision; any other answer
// is the client's.
//
// Worker loop only. Belongs to its filter. on_done is called once, never from inside the constructor.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/end_report.h"
#include "model/policy/ext_authz.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class HttpCalls;
class HttpTrace;
class WorkerContext;

inline constexpr std::size_t kAuthorizerAnswerBytesMax = 16 * 1024;  // a longer body is left out
inline constexpr std::string_view kUpgradeHeader = "x-meshd-upgrade";  // the protocol that a request asks for
inline constexpr std::string_view kCallerHeader = "x-meshd-caller";    // who made the request, to the authorizer
inline constexpr std::string_view kServiceHeader = "x-meshd-service";  // and to whom
inline constexpr std::string_view kNestedQueryHeader = "x-meshd-nested";  // the request was itself a query to an authorizer

class Authorization final : net::HttpStreamObserver {
 public:
  struct About {
    std::string service;       // that is called
    std::string caller;        // its proven name
    net::HttpRequest request;  // as the program would get it
    const HttpTrace* trace;    // null: none
  };
  using OnDone = UniqueFunction<void()>;

  Authorization(WorkerContext& worker, std::shared_ptr<const model::ExtAuthz> by, About about, OnDone on_done);
  ~Authorization() override;
  Authorization(const Authorization&) = delete;
  Authorization& operator=(const Authorization&) = delete;

  // Nobody waits for it any more.
  void stop();

  // These once it is over. Nothing: the request may pass.
  [[nodiscard]] std::optional<EndReport> refusal() const;
  [[nodiscard]] std::string_view result() const;  // "allowed", "denied", "failed"
  // Takes out what only the authorizer may say.
  void clean(net::HttpHeaders& headers) const;
  // Likewise, and the program gets what the authorizer says.
  void change(net::HttpHeaders& headers) const;
  // For people: "authz allowed in 1.2ms".
  [[nodiscard]] std::string told() const;

 private:
  void ask_port(net::HttpRequest question);
  void ask_service(const std::string& service, net::HttpRequest question);
  void on_answer(net::HttpResponse head, bool ends) override;
  void on_data(ByteView data) override;
  void on_end(net::HttpHeaders) override { decide(); }
  void on_reset(net::HttpReset reset) override;
  void fail(std::string why);
  void decide();
  void time_passed();
  void let_go();
  [[nodiscard]] const model::HttpAuthorizer& http() const { return *by_->http_service; }
  [[nodiscard]] bool allows() const { return fault_.empty() && answer_.status / 100 == 2; }

  WorkerContext& worker_;
  const std::shared_ptr<const model::ExtAuthz> by_;
  const std::string service_;
  OnDone on_done_;
  const MonoTime began_;
  Duration took_{};
  net::Timer timer_;  // until the answer has to be there, or is dealt with
  std::unique_ptr<net::HttpStream> stream_;  // at a port
  net::HttpRequest question_;                // likewise, for another connection
  bool asked_again_ = false;
  std::unique_ptr<HttpCalls> calls_;         // at a service
  Party party_;                              // with calls_
  net::HttpResponse answer_{.status = 0, .headers = {}, .body = {}};
  std::string fault_;  // why there is none that counts; empty: there is
  bool decided_ = false;
};

}  // namespace mesh::proxy
