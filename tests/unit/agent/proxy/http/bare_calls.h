// For tests that attach their own filters to a call.
#pragma once

#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy {

// A worker without listeners or connections.
class BareWorker final : public WorkerContext {
 public:
  using WorkerContext::WorkerContext;

  void publish(const ProxySnapshot& next) { set_snapshot(std::make_shared<const ProxySnapshot>(next)); }
};

// Requests from web to db, a real HTTP/2 application on the same host.
struct BareCalls {
  BareCalls() {
    run_http(one.host, "db-1", program.where(), "db", model::Protocol::Grpc);
    speak_http(one.host, "db");
    worker.publish(one.host.next);
    REQUIRE(worker.admit(party, true).ok());
  }
  ~BareCalls() {
    calls.stop({});
    net::settle(one.loop, 1);  // the loop destroys the call, which refers to the worker
    worker.leave(party);
  }
  BareCalls(const BareCalls&) = delete;
  BareCalls& operator=(const BareCalls&) = delete;

  void start_call(std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends,
                  FilterChain filters) {
    HttpCall& call = calls.add(std::move(client), std::move(head), ends);
    const_cast<FilterChain&>(call.stages().filters) = std::move(filters);
    call.start();
  }
  void await_end() {
    REQUIRE(net::wait_for(one.loop, [this] { return finished; }));
  }

  bool finished = false;
  OneHost one;
  net::HttpServer server;
  net::HttpProgram program{one.loop, server};
  MetricRegistry registry;
  ProxyMetrics metrics{registry};
  WorkerOptions options{};
  SharedBudgets budgets{options.limits};
  BareWorker worker{one.loop, options, one.pool, one.host.proof, budgets, metrics, nullptr};
  Party party{"web", "db"};
  HttpCalls calls{worker,
                  {Direction::Outbound, CallerName::of_service("web"), ServiceName::local("db"), "main",
                   net::Endpoint(net::IpAddress::loopback(), 0)},
                  [this](const EndReport& /*report*/) { finished = true; }};
};

}  // namespace mesh::proxy
