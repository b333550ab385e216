// web on one host calls db by HTTP, which runs on another; for tests of what happens to requests.
#pragma once

#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy {

inline void speak_http(Host& host, const std::string& service, model::Protocol protocol = model::Protocol::Http) {
  EndpointTable table = *host.next.endpoints;
  auto made = std::make_shared<ServiceEndpoints>(**table.find(service));
  made->http_ports = {"main"};
  if (protocol == model::Protocol::Grpc) made->grpc_ports = {"main"};
  table.set(service, std::move(made));
  host.next.endpoints = std::make_shared<const EndpointTable>(std::move(table));
}

inline void run_http(Host& host, const std::string& id, const net::Endpoint& where, const std::string& service = "db", model::Protocol protocol = model::Protocol::Http) {
  host.run_instance(id, service, where);
  LocalInstances instances = *host.next.instances;
  instances[id].protocols = {{"main", protocol}};
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
}

// As the service-defaults of db do.
inline void filter_db(Host& host, const model::RouteDestination& filters) {
  const auto way = std::make_shared<model::RouteWay>();
  way->acts = std::make_shared<const model::RouteDestination>(filters);
  host.next.service_filters = table_of<ServiceFilterTable>({{"db", way}});
  LocalInstances instances = *host.next.instances;
  for (auto& [id, instance] : instances) instance.has_filters = instance.requires_http = instance.service == "db";
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

struct HttpSite {
  explicit HttpSite(const ProxyLimits& limits = {}, const net::HandshakePoolOptions& pool = {.threads = 1})
      : two(limits, TestAuthority(), pool), program(two.loop, server) {
    run_http(two.b, "db-1", program.where());
    speak_http(two.a, "db");
    two.a.publish();
    two.b.publish();
    connect();
  }
  void connect(int version = 1) { connect(version, two.a.mesh_address()); }
  void connect(int version, const net::Endpoint& to) {
    std::optional<std::unique_ptr<net::Stream>> stream;
    net::StreamConnect attempt(two.loop, to, {.deadline = two.loop.now() + net::kTestPatience}, [&](auto result) {
      REQUIRE(result.ok());
      stream = std::move(*result);
    });
    REQUIRE(two.until([&] { return stream.has_value(); }));
    caller = version == 1 ? net::ask_by_http1(std::move(*stream), {}, client) : net::ask_by_http2(std::move(*stream), {}, client);
  }
  std::unique_ptr<net::HttpRecord> ask(net::HttpRequest head, std::optional<std::string> body = std::nullopt) {
    auto made = std::make_unique<net::HttpRecord>();
    made->stream = caller->request(std::move(head), !body, *made);
    if (body) {
      made->stream->send(*body);
      made->stream->end({});
    }
    return made;
  }
  // Asks and waits for the answer; "STATUS body".
  std::string answer(net::HttpRequest head, std::optional<std::string> body = std::nullopt) {
    const auto one = ask(std::move(head), std::move(body));
    REQUIRE(two.until([&] { return one->over(); }));
    REQUIRE_FALSE(one->reset.has_value());
    REQUIRE(two.until([&] { return caller->free() || client.closed; }));
    return fmt::format("{} {}", one->answer.status, one->body);
  }
  std::string get(const std::string& target) { return answer(net::http_request("GET", target)); }
  // REQUIRES an HTTP/2 client, and a limit of 4 bytes.
  void expect_size_limit() {
    EXPECT_EQ(answer(net::http_request("POST", "/"), "1234"), "200 POST / 1234");
    for (const auto& head : {net::http_request("POST", "/"), net::http_request("POST", "/", {{"content-length", "5"}})}) {
      const auto call = ask(head, "12345");
      REQUIRE(two.until([&] { return call->over(); }));
      EXPECT_EQ(call->answer.status, 413);
      EXPECT_EQ(call->answer.headers.get("x-meshd-reason").value_or(""), "MESSAGE_TOO_LARGE");
    }
    EXPECT_EQ(two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  }

  // Of db, which runs as db-1 and db-2 on host b from now on.
  void declare(model::ServiceHttp http, const net::Endpoint& second) {
    http.retry_on = {503, 14};
    run_http(two.b, "db-2", second);
    two.a.endpoints_of("db", {two.b.endpoint("db-1"), two.b.endpoint("db-2")});
    speak_http(two.a, "db");
    declare(std::move(http));
    two.b.publish();
  }
  void declare(model::ServiceHttp http) {
    EndpointTable table = *two.a.next.endpoints;
    auto made = std::make_shared<ServiceEndpoints>(**table.find("db"));
    made->http = std::make_shared<const model::ServiceHttp>(std::move(http));
    table.set("db", std::move(made));
    two.a.next.endpoints = std::make_shared<const EndpointTable>(std::move(table));
    two.a.publish();
  }
  // Until one more client has come to rest.
  void await_rest() {
    const double before = two.a.metric("meshd_proxy_http_rests_total");
    REQUIRE(two.until([&] { return two.a.metric("meshd_proxy_http_rests_total") > before; }));
  }
  [[nodiscard]] double retries(std::string_view granted) const {
    return two.a.metric("meshd_proxy_http_retries_total", {"destination=\"db\"", fmt::format("granted=\"{}\"", granted)});
  }

  struct Client final : net::HttpClientObserver {
    void on_closed(const Status&) override { closed = true; }
    bool closed = false;
  };

  TwoHosts two;
  net::HttpServer server;
  net::HttpProgram program;
  Client client;
  std::unique_ptr<net::HttpClientSession> caller;
};

}  // namespace mesh::proxy
