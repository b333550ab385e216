// Another program that decides on requests: what it is asked, and what follows from its answer.
#include "agent/proxy/http/authorization.h"

#include "agent/proxy/http/call/http_call.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::authorization_test {

void reply(net::HttpRecord& one, int status, std::vector<net::HttpHeaders::Field> headers = {}, std::string_view body = {}) {
  net::HttpResponse head;
  head.status = status;
  for (auto& [name, value] : headers) head.headers.add(name, value);
  head.headers.add("Content-Length", std::to_string(body.size()));
  one.stream->answer(std::move(head), body.empty());
  if (body.empty()) return;
  one.stream->send(body);
  one.stream->end({});
}

// Before requests reach db, authz is asked, a program of the same host.
struct AuthorizedSite : HttpSite {
  AuthorizedSite() : authz(two.loop, decides) {
    decides.handle = [](net::HttpRecord& one) { reply(one, 200); };
    rules.http_service.emplace().target.uri = "localhost:" + std::to_string(authz.where().address().port);
    declare();
  }
  void declare() {
    two.b.next.authorizers = std::make_shared<const AuthorizerTable>(AuthorizerTable{{"db", std::make_shared<const model::ExtAuthz>(rules)}});
    LocalInstances instances = *two.b.next.instances;
    instances.at("db-1").has_authorizer = true;
    two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    two.b.publish();
  }
  std::unique_ptr<net::HttpRecord> answered(net::HttpRequest head, std::optional<std::string> body = std::nullopt) {
    auto one = ask(std::move(head), std::move(body));
    REQUIRE(two.until([&] { return one->over() && caller->free(); }));
    return one;
  }
  [[nodiscard]] double count(const std::string& result) const { return two.b.metric("meshd_proxy_http_authorized_total", {"destination=\"db\"", "result=\"" + result + "\""}); }

  net::HttpServer decides;
  net::HttpProgram authz;
  model::ExtAuthz rules;
};

std::string_view reason_of(const net::HttpRecord& one) { return one.answer.headers.get(kReasonHeader).value_or(""); }

TEST_CASE("a request passes as soon as another program lets it, with what that one says of it") {
  AuthorizedSite site;
  model::HttpAuthorizer& http = *site.rules.http_service;
  http.path_prefix = "/check";
  http.authorization_request.allowed_headers = {{.exact = "cookie"}};
  http.authorization_request.headers_to_add = {{"x-from", "mesh"}};
  http.authorization_response.allowed_upstream_headers = {{.prefix = "X-User"}};
  site.declare();
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 204, {{"X-User", "ann"}, {"X-Other", "1"}}); };
  const auto one = site.answered(net::http_request("POST", "/a?b=c", {{"Cookie", "s=1"}, {"X-Secret", "2"}, {"X-User", "root"}, {"X_User_Role", "root"}}), "body");
  EXPECT_EQ(one->body, "POST /a?b=c body");
  REQUIRE_EQ(site.decides.requests.size(), 1u);
  const net::HttpRequest& question = site.decides.requests[0]->request;
  EXPECT_EQ(question.method_text, "POST");
  EXPECT_EQ(question.target, "/check/a?b=c");
  EXPECT_EQ(site.decides.requests[0]->body, "");
  for (const auto& [name, value] : {std::pair("host", "db.mesh"), {"cookie", "s=1"}, {"x-from", "mesh"}, {"x-meshd-caller", "web"}, {"x-meshd-service", "db"}, {"x-secret", ""}, {"x-user", ""}})
    EXPECT_EQ(question.headers.get(name).value_or(""), value);
  const net::HttpHeaders& got = site.server.requests.at(0)->request.headers;
  EXPECT_EQ(got.count("x-user"), 1u);
  EXPECT_EQ(got.get("x-user").value_or(""), "ann");
  EXPECT_EQ(got.count("x_user_role") + got.count("x-other"), 0u);
  EXPECT_EQ(site.count("allowed"), 1);
}

TEST_CASE("a hedged attempt does not reach a local instance that has an authorizer") {
  for (const bool has_authorizer : {false, true}) {
    AuthorizedSite site;
    Host& host = site.two.a;
    net::HttpServer local;
    const net::HttpProgram program(site.two.loop, local);
    site.server.handle = [](net::HttpRecord&) {};
    run_http(host, "db-2", program.where());
    LocalInstances instances = *host.next.instances;
    instances.at("db-2").has_authorizer = has_authorizer;
    host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    host.next.authorizers = site.two.b.next.authorizers;
    host.allow_all();
    MeshEndpoint second = host.endpoint("db-2");
    second.own_zone = false;  // so the first attempt goes to db-1
    host.endpoints_of("db", {site.two.b.endpoint("db-1"), second});
    speak_http(host, "db");
    model::ServiceHttp http;
    http.hedge.after = milliseconds(1);
    site.HttpSite::declare(std::move(http));
    const auto one = site.ask(net::http_request("GET", "/"));
    if (has_authorizer) {
      // The hedge's timer fires before this wait ends.
      REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
      site.two.loop.run_until([] { return false; }, milliseconds(20));
      reply(*site.server.requests[0], 200);
    }
    REQUIRE(site.two.until([&] { return one->over(); }));
    EXPECT_EQ(one->answer.status, 200);
    EXPECT_EQ(local.requests.size(), has_authorizer ? 0u : 1u);
    EXPECT_EQ(host.metric("meshd_proxy_http_hedged_total", {"answered=\"second\""}), has_authorizer ? 0 : 1);
    if (has_authorizer) EXPECT_EQ(site.decides.requests.size(), 1u);  // for db-1
  }
}

TEST_CASE("whom it does not let pass gets its answer, and the program hears nothing") {
  AuthorizedSite site;
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 302, {{"Location", "/login"}, {"X-Other", "1"}, {"Content-Type", "text/html"}}, "<p>log in"); };
  auto one = site.answered(net::http_request("GET", "/"));
  EXPECT_EQ(one->answer.status, 302);
  EXPECT_EQ(one->body, "<p>log in");
  EXPECT_EQ(reason_of(*one), "DENIED_BY_AUTHORIZER");
  EXPECT_EQ(one->answer.headers.get("location").value_or(""), "/login");
  EXPECT_EQ(one->answer.headers.get("x-other").value_or(""), "1");
  EXPECT_EQ(one->answer.headers.get("content-type").value_or(""), "text/html");
  site.rules.http_service->authorization_response.allowed_client_headers = {{.exact = "x-none"}};
  site.declare();
  one = site.answered(net::http_request("GET", "/"));
  EXPECT_EQ(one->answer.headers.get("location").value_or(""), "/login");
  EXPECT_EQ(one->answer.headers.count("x-other"), 0u);
  one = site.answered(net::http_request("POST", "/s/m", {{"Content-Type", "application/grpc"}}), "x");
  EXPECT_EQ(one->answer.headers.get("grpc-status").value_or(""), "7");
  EXPECT_EQ(site.server.requests.size(), 0u);
  EXPECT_EQ(site.count("denied"), 3);
  EXPECT_EQ(site.two.b.metric("meshd_proxy_http_failures_total", {"reason=\"DENIED_BY_AUTHORIZER\""}), 3);
}

TEST_CASE("without a decision requests are refused, or pass if that is declared, but never with headers that only the other program may send") {
  AuthorizedSite site;
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 500, {{"X-User", "ann"}}); };
  auto one = site.answered(net::http_request("GET", "/"));
  EXPECT_EQ(one->answer.status, 403);
  EXPECT_EQ(one->body, fmt::format("NO_AUTHORIZER: external authorizer {} for db is unavailable: it returned status 500\n", site.rules.http_service->target.uri));
  site.decides.handle = [](net::HttpRecord&) {};
  site.rules.http_service->target.timeout = milliseconds(20);
  site.rules.status_on_error = 503;
  site.declare();
  one = site.answered(net::http_request("GET", "/"));
  EXPECT_EQ(one->answer.status, 503);
  EXPECT_EQ(reason_of(*one), "NO_AUTHORIZER");
  site.rules.failure_mode_allow = true;
  site.rules.http_service->authorization_response.allowed_upstream_headers = {{.exact = "x-user"}};
  site.authz.listener.reset();  // nobody is there any more
  site.authz.sessions.clear();
  site.declare();
  one = site.answered(net::http_request("GET", "/", {{"X-User", "root"}}));
  EXPECT_EQ(one->answer.status, 200);
  EXPECT_EQ(site.server.requests.at(0)->request.headers.count("x-user"), 0u);
  EXPECT_EQ(site.count("failed"), 3);
}

TEST_CASE("a query that the mesh rejects for its content does not fail open") {
  AuthorizedSite site;
  SUBCASE("as HTTP") { site.decides.handle = [](net::HttpRecord& one) { reply(one, 413, {{"x-meshd-reason", "NO_ROUTE"}}); }; }
  SUBCASE("as gRPC") { site.decides.handle = [](net::HttpRecord& one) { reply(one, 200, {{"x-meshd-reason", "MESSAGE_TOO_LARGE"}}); }; }
  site.rules.failure_mode_allow = true;
  site.declare();
  EXPECT_EQ(reason_of(*site.answered(net::http_request("GET", "/"))), "NO_AUTHORIZER");
  EXPECT_EQ(site.server.requests.size(), 0u);
}

TEST_CASE("a denial with an oversized body does not fail open") {
  AuthorizedSite site;
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 401, {}, std::string(kAuthorizerAnswerBytesMax + 1, 'x')); };
  site.rules.failure_mode_allow = true;
  site.declare();
  const auto one = site.answered(net::http_request("GET", "/"));
  EXPECT_EQ(one->answer.status, 401);
  EXPECT_EQ(reason_of(*one), "DENIED_BY_AUTHORIZER");
  EXPECT_EQ(one->body.find("xxx"), std::string::npos);
  EXPECT_EQ(site.server.requests.size(), 0u);
}

TEST_CASE("a query is repeated if the authorizer closes a pooled connection, and the second response decides") {
  AuthorizedSite site;
  EXPECT_EQ(site.answered(net::http_request("GET", "/"))->answer.status, 200);
  site.decides.handle = [&site](net::HttpRecord& one) {
    if (site.decides.requests.size() == 2) return one.stream.reset();
    reply(one, 401);
  };
  site.rules.failure_mode_allow = true;
  site.declare();
  EXPECT_EQ(site.answered(net::http_request("GET", "/"))->answer.status, 401);
  EXPECT_EQ(site.decides.requests.size(), 3u);
  EXPECT_EQ(site.server.requests.size(), 1u);
}

TEST_CASE("a body waits until its request may pass, whatever its size, and goes with a client that does not wait") {
  AuthorizedSite site;
  site.decides.handle = [](net::HttpRecord&) {};
  const std::string body(300'000, 'x');
  const auto asked = [&](std::size_t questions) { return site.two.until([&] { return site.decides.requests.size() == questions; }); };
  auto one = site.ask(net::http_request("POST", "/"), body);
  REQUIRE(asked(1));
  net::settle(site.two.loop, 5);
  EXPECT_EQ(site.server.requests.size(), 0u);
  reply(*site.decides.requests[0], 200);
  REQUIRE(site.two.until([&] { return one->over() && site.caller->free(); }));
  EXPECT_EQ(one->body, "POST / " + body);
  one = site.ask(net::http_request("POST", "/"), body);
  REQUIRE(asked(2));
  one->stream.reset();
  REQUIRE(site.two.until([&] { return site.decides.requests[1]->over() && site.decides.requests[1]->reset.has_value(); }));
  EXPECT_EQ(site.server.requests.size(), 1u);
}

TEST_CASE("it may be a service of the mesh, which the called service may call or not") {
  AuthorizedSite site;
  TwoHosts& two = site.two;
  site.rules.http_service->target = {.service = {"Authz"}, .uri = {}, .timeout = seconds(30)};
  two.a.ids.services["authz"] = two.authority.service("authz", two.a.node_id);
  run_http(two.a, "authz-1", site.authz.where(), "authz");
  two.a.know(two.b);
  two.a.rules({intention("rule-2", "db", "authz", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  two.a.publish();
  auto endpoints = std::make_shared<ServiceEndpoints>();
  endpoints->service = "authz";
  endpoints->ports[""] = {two.a.endpoint("authz-1")};
  EndpointTable table = *two.b.next.endpoints;
  table.set("authz", std::move(endpoints));
  two.b.next.endpoints = std::make_shared<const EndpointTable>(std::move(table));
  site.declare();
  EXPECT_EQ(site.get("/x"), "200 GET /x ");
  REQUIRE_EQ(site.decides.requests.size(), 1u);
  EXPECT_EQ(site.decides.requests[0]->request.headers.get("x-meshd-caller").value_or(""), "web");
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 401, {}, "who?"); };
  EXPECT_EQ(site.get("/x"), "401 who?");
  two.a.rules({}, model::IntentionAction::Deny);
  two.a.publish();
  EXPECT_EQ(site.get("/x"), "403 NO_AUTHORIZER: external authorizer Authz for db is unavailable: DENIED_BY_DEFAULT\n");
  EXPECT_EQ(site.decides.requests.size(), 2u);
  EXPECT_EQ(site.server.requests.size(), 1u);
}

TEST_CASE("what an audit lets through passes here, too, and is counted; bytes that are no request do not pass") {
  AuthorizedSite site;
  site.decides.handle = [](net::HttpRecord& one) { reply(one, 403); };
  site.two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Audit)}, model::IntentionAction::Deny);
  site.two.b.publish();
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(site.two.b.metric("meshd_proxy_audited_total", {"reason=\"DENIED_BY_AUTHORIZER\""}), 1);

  TwoHosts two;
  two.b.next.authorizers = std::make_shared<const AuthorizerTable>(AuthorizerTable{{"db", std::make_shared<const model::ExtAuthz>(site.rules)}});
  two.b.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  REQUIRE(two.is_reset(caller));
  EXPECT_EQ(two.b.closed("inbound", "DENIED_BY_AUTHORIZER"), 1);
}

}  // namespace mesh::proxy::authorization_test
