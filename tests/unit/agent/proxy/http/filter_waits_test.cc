// The waits of the HTTP filter chain, between real clients of both versions and a real application.
#include "tests/unit/agent/proxy/auth/token_samples.h"
#include "tests/unit/agent/proxy/http/bare_calls.h"

namespace mesh::proxy::filter_waits_test {

constexpr std::size_t kBodyMax = std::size_t{1024} * 1024;

// What a filter is to do, and what it saw.
struct Script {
  Wait wait = Wait::None;
  Verdict verdict{};  // on the whole body
  Resume resume{};
  std::optional<Result<Bytes>> body{};
  const HttpCall* call = nullptr;
  bool asked = false;
};

class ScriptedFilter final : public StreamFilter {
 public:
  explicit ScriptedFilter(Script& script) : script_(script) {}

  Wait on_before_forward(StageContext& context, Resume resume) override {
    script_.call = &context.call;
    script_.asked = true;
    if (script_.wait == Wait::Resume) script_.resume = std::move(resume);
    return script_.wait;
  }
  [[nodiscard]] std::size_t body_bytes_max() const override { return kBodyMax; }
  Verdict on_whole_body(const Result<ByteView>& body) override {
    script_.body = body.ok() ? Result<Bytes>(Bytes(*body)) : Result<Bytes>(body.error());
    return script_.verdict;
  }
  void on_finish() override { script_.resume = nullptr; }

 private:
  Script& script_;
};

struct Scripts {
  Script first;
  Script second;
};

struct Site final : Scripts, BareCalls, net::HttpServerObserver {
  Site(int version, Wait first_wait, Wait second_wait = Wait::None) {
    first.wait = first_wait;
    second.wait = second_wait;
    session = net::serve_http(std::move(pair.b), {}, *this);
    caller = version == 1 ? net::ask_by_http1(std::move(pair.a), {}, client)
                          : net::ask_by_http2(std::move(pair.a), {}, client);
  }
  void on_request(std::unique_ptr<net::HttpStream> stream, net::HttpRequest head, bool ends) override {
    FilterChain chain;
    for (Script* script : {&first, &second}) chain.push_back(std::make_unique<ScriptedFilter>(*script));
    start_call(std::move(stream), std::move(head), ends, std::move(chain));
  }
  void on_closed(const Status& why) override { closed = why; }

  void post(std::vector<net::HttpHeaders::Field> headers = {}) {
    call.stream = caller->request(net::http_request("POST", "/", std::move(headers)), false, call);
  }
  void upload(ByteView body, net::HttpHeaders trailers = {}) const {
    call.stream->send(body);
    call.stream->end(std::move(trailers));
  }
  void await(UniqueFunction<bool()> condition) { REQUIRE(net::wait_for(one.loop, std::move(condition))); }
  int status() {
    await([this] { return call.over(); });
    return call.answer.status;
  }

  std::optional<Status> closed;  // the server's end of the connection
  net::StreamPair pair{one.loop};
  HttpSite::Client client;
  std::unique_ptr<net::HttpServerSession> session;
  std::unique_ptr<net::HttpClientSession> caller;
  net::HttpRecord call;
};

Bytes numbered(std::size_t size) {
  Bytes text;
  for (int i = 0; text.size() < size; ++i) text += fmt::format("{},", i);
  text.resize(size);
  return text;
}

Verdict invalid() { return EndReport{model::ReasonCode::InvalidRequest, "no", {}}; }

TEST_CASE(
    "filter waits: a body beyond the flow-control window is collected, and forwarded with its trailers") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::Body, Wait::Body);
    const Bytes body = numbered(kBodyMax);
    net::HttpHeaders trailers;
    trailers.add("checksum", "1");
    site.post();
    site.upload(body, trailers);
    EXPECT_EQ(site.status(), 200);
    EXPECT(site.first.body->value() == body);
    EXPECT(site.second.body->value() == body);
    EXPECT(site.server.requests.at(0)->body == body);
    EXPECT_EQ(site.server.requests.at(0)->trailers.get("checksum").value_or(""), "1");
    EXPECT(site.worker.collected_bodies().has_room("web", kCollectedBytesMax - kBodyMax));
  }
}

TEST_CASE("filter waits: filters wait one at a time, and the application sees nothing meanwhile") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::Resume, Wait::Body);
    const Bytes body = numbered(kBodyMax / 2);
    site.post();
    site.upload(body);
    site.await([&] { return site.first.asked; });
    net::settle(site.one.loop);
    EXPECT_FALSE(site.second.asked);
    EXPECT(site.server.requests.empty());
    std::exchange(site.first.resume, nullptr)(std::nullopt);
    EXPECT_EQ(site.status(), 200);
    EXPECT(site.second.body->value() == body);
    EXPECT(site.server.requests.at(0)->body == body);
  }
}

TEST_CASE("filter waits: a held body counts as the client's memory") {
  Site site(2, Wait::Resume);
  site.post();
  site.upload(numbered(1000));
  site.await([&] { return site.first.asked && site.first.call->unsent_body_bytes() == 1000; });
  std::exchange(site.first.resume, nullptr)(std::nullopt);
  EXPECT_EQ(site.status(), 200);
}

TEST_CASE("filter waits: a request without a body has an empty one") {
  Site site(1, Wait::Body, Wait::Resume);
  site.call.stream = site.caller->request(net::http_request("GET", "/"), true, site.call);
  site.await([&] { return site.second.asked; });
  EXPECT_EQ(site.first.body->value(), "");
  std::exchange(site.second.resume, nullptr)(std::nullopt);
  EXPECT_EQ(site.status(), 200);
}

TEST_CASE("filter waits: rejecting a complete body leaves the connection open") {
  Site site(1, Wait::Body, Wait::Body);
  site.first.verdict = invalid();
  site.post();
  site.upload("{}");
  EXPECT_EQ(site.status(), 400);
  EXPECT_FALSE(site.call.answer.closes);
  EXPECT_FALSE(site.second.asked);
  EXPECT(site.server.requests.empty());
}

TEST_CASE("filter waits: a rejection reaches a client that is still uploading") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::Body);
    site.first.verdict = invalid();
    site.post();
    site.call.stream->send(numbered(2 * kBodyMax));
    EXPECT_EQ(site.status(), 400);
    EXPECT_EQ(site.call.body, "INVALID_REQUEST: no\n");
    EXPECT(site.first.body->error().code == Code::Invalid);
  }
}

TEST_CASE("filter waits: without a verdict, a body that cannot be collected is forwarded intact") {
  for (const Code cause : {Code::Invalid, Code::Overloaded}) {
    Site site(1, Wait::Body);
    const std::size_t taken = cause == Code::Overloaded ? (kCollectedBytesMax - kBodyMax) / 2 : 0;
    const FairQuota::Slot others = site.worker.collected_bodies().charge("web", taken);
    const Bytes body = numbered(cause == Code::Invalid ? 2 * kBodyMax : kBodyMax);
    site.post();
    site.upload(body);
    EXPECT_EQ(site.status(), 200);
    EXPECT(site.first.body->error().code == cause);
    EXPECT(site.server.requests.at(0)->body == body);
  }
}

TEST_CASE("filter waits: one client's bodies leave room for another's") {
  Site site(1, Wait::Body);
  const FairQuota::Slot greedy = site.worker.collected_bodies().charge("other", kCollectedBytesMax / 2);
  site.post();
  site.upload(numbered(kBodyMax));
  EXPECT_EQ(site.status(), 200);
  EXPECT(site.first.body->ok());
}

TEST_CASE("filter waits: the proxy sends 100 Continue, unless the announced body is too large") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::Body);
    site.post({{"expect", "100-continue"}, {"content-length", "2"}});
    site.await([&] { return site.call.informational.status == 100; });
    site.upload("{}");
    EXPECT_EQ(site.status(), 200);
    EXPECT_FALSE(site.server.requests.at(0)->request.headers.get("expect").has_value());

    Site large(version, Wait::Body);
    large.first.verdict = invalid();
    large.post({{"expect", "100-continue"}, {"content-length", "9999999"}});
    EXPECT_EQ(large.status(), 400);
    EXPECT_EQ(large.call.informational.status, 0);
  }
}

TEST_CASE("filter waits: a collected body arrives even if the application responds first") {
  Site site(1, Wait::Body);
  site.server.handle = nullptr;
  site.server.on_head = [](net::HttpRecord& request) { request.stream->answer({}, true); };
  const Bytes body = numbered(kBodyMax);
  site.post();
  site.upload(body);
  EXPECT_EQ(site.status(), 200);
  site.await([&] { return site.server.requests.at(0)->over(); });
  EXPECT(site.server.requests.at(0)->body == body);
}

TEST_CASE("filter waits: a collected body beyond the replay limit is sent again") {
  Site site(1, Wait::Body);
  EndpointTable table = *site.one.host.next.endpoints;
  auto db = std::make_shared<ServiceEndpoints>(**table.find("db"));
  db->http = std::make_shared<const model::ServiceHttp>(model::ServiceHttp{.retries = 1, .retry_on = {503}});
  table.set("db", std::move(db));
  site.one.host.next.endpoints = std::make_shared<const EndpointTable>(std::move(table));
  site.worker.publish(site.one.host.next);
  site.server.handle = [&site](net::HttpRecord& request) {
    request.stream->answer(
        {.status = site.server.requests.size() == 1 ? 503 : 200, .headers = {}, .body = {}}, true);
  };
  const Bytes body = numbered(kBodyMax);
  site.post({{"idempotency-key", "1"}});
  site.upload(body);
  EXPECT_EQ(site.status(), 200);
  EXPECT(site.server.requests.at(1)->body == body);
}

TEST_CASE("filter waits: a drain lets a waiting request finish") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::Resume, Wait::Body);
    site.post();
    site.call.stream->send("{");
    site.await([&] { return site.first.asked; });
    site.session->shut_down(kNever);
    net::settle(site.one.loop);
    std::exchange(site.first.resume, nullptr)(std::nullopt);
    site.upload("}");
    EXPECT_EQ(site.status(), 200);
    EXPECT_EQ(site.server.requests.at(0)->body, "{}");
    site.await([&] { return site.closed.has_value(); });
  }
}

TEST_CASE("a drain serves the first request of a new connection, and then closes it") {
  for (const int version : {1, 2}) {
    Site site(version, Wait::None);
    site.session->shut_down(site.one.loop.now() + net::kTestPatience);
    site.post();
    site.upload("x");
    EXPECT_EQ(site.status(), 200);
    site.await([&] { return site.closed.has_value(); });
    EXPECT(site.closed->ok());
  }
}

TEST_CASE("filter waits: a rejected HTTP/2 upload that never ends does not block a drain") {
  Site site(2, Wait::Resume);
  site.post();
  site.await([&] { return site.first.asked; });
  site.session->shut_down(kNever);
  std::exchange(site.first.resume, nullptr)(invalid());
  EXPECT_EQ(site.status(), 400);
  site.await([&] { return site.closed.has_value(); });
  EXPECT(site.closed->ok());
}

TEST_CASE("filter waits: a client's reset ends a wait") {
  for (const Wait wait : {Wait::Resume, Wait::Body}) {
    Site site(2, wait);
    site.post();
    site.call.stream->send("{");
    site.await([&] { return site.first.asked; });
    site.call.stream.reset();
    site.await_end();
    EXPECT_FALSE(static_cast<bool>(site.first.resume));
    EXPECT_FALSE(site.first.body.has_value());
    EXPECT(site.server.requests.empty());
  }
}

TEST_CASE("filter waits: the request's timeout ends a wait") {
  for (const Wait wait : {Wait::Resume, Wait::Body}) {
    Site site(2, wait);
    site.post({{"content-type", "application/grpc"}, {"grpc-timeout", "20m"}});
    EXPECT_EQ(site.status(), 200);
    EXPECT_EQ(site.call.answer.headers.get("grpc-status").value_or(""), "4");
    EXPECT(site.server.requests.empty());
  }
}

// Uploads under flow control, and ends the request's wait once it has begun.
void upload_across_wait(Site& site, const Bytes& body, UniqueFunction<bool()> waits,
                        UniqueFunction<void()> end_wait) {
  site.worker.publish(site.one.host.next);
  site.server.handle = [](net::HttpRecord& request) { request.stream->answer({}, true); };
  site.post({{"authorization", "Bearer " + tokens::signed_token()}});
  for (std::size_t at = 0; at < body.size() && !site.call.over(); at += kBodyMax) {
    const int writable = site.call.writable;
    const bool room = site.call.stream->send(ByteView(body).substr(at, kBodyMax));
    const bool last = at + kBodyMax >= body.size();
    if (last) site.call.stream->end({});
    if (at == 0 && end_wait) {
      site.await([&] { return waits(); });
      net::settle(site.one.loop, 20);
      EXPECT(site.server.requests.empty());
      end_wait();
    }
    site.await([&] { return room || last || site.call.writable != writable || site.call.over(); });
  }
  REQUIRE_EQ(site.status(), 200);
  EXPECT((site.server.requests.at(0)->body == body));
}

void across_filter(Site& site, const Bytes& body) {
  site.first.wait = Wait::Resume;
  upload_across_wait(
      site, body, [&] { return site.first.asked; },
      [&] { std::exchange(site.first.resume, nullptr)(std::nullopt); });
}

void across_service_load(Site& site, const Bytes& body) {
  ProxySnapshot& next = site.one.host.next;
  const ProxySnapshot loaded = next;
  const auto used = std::make_shared<bool>();
  next.endpoints = std::make_shared<const EndpointTable>();
  next.unloaded = table_of<UnloadedServices>({{"db", std::make_shared<model::Name>()}});
  next.demand = std::make_shared<const ServiceDemand>(
      ServiceDemand{[used](const std::string&) { *used = true; }, hours(1)});
  const auto load = [&] {
    site.worker.publish(loaded);
    site.worker.loader().on_snapshot();
  };
  upload_across_wait(site, body, [&] { return *used; }, load);
}

void across_authorizer(Site& site, const Bytes& body) {
  net::HttpServer authorizer;
  authorizer.handle = [](net::HttpRecord&) {};
  const net::HttpProgram program(site.one.loop, authorizer);
  const auto authz = std::make_shared<model::ExtAuthz>();
  authz->http_service.emplace().target.uri = fmt::format("localhost:{}", program.where().address().port);
  authz->http_service->target.timeout = hours(1);
  ProxySnapshot& next = site.one.host.next;
  next.authorizers = table_of<AuthorizerTable>({{"db", authz}});
  const auto instances = std::make_shared<LocalInstances>(*next.instances);
  instances->at("db-1").has_authorizer = true;
  next.instances = instances;
  upload_across_wait(
      site, body, [&] { return !authorizer.requests.empty(); },
      [&] { authorizer.requests[0]->stream->answer({}, true); });
}

void across_delay(Site& site, const Bytes& body) {
  model::ConfigEntry router{.kind = model::ConfigKind::ServiceRouter, .name = "db"};
  router.routes.emplace_back().destination.fault.delay.emplace().fixed_delay = milliseconds(20);
  model::Catalog catalog;
  REQUIRE(
      catalog.change({model::kTableConfig, model::config_key(router.kind, "db"), encode(router)}, 1).ok());
  site.one.host.next.chains =
      table_of<ChainTable>({{"db", model::RouteChain::compile(catalog, "db").value()}});
  upload_across_wait(site, body, nullptr, nullptr);
}

void across_key_refresh(Site& site, const Bytes& body) {
  model::Intention rule = intention("rule", "web", "db", model::IntentionAction::Allow);
  rule.jwt.emplace().providers.emplace_back().name = "okta";
  site.one.host.rules({rule}, model::IntentionAction::Deny);
  const auto refresh = std::make_shared<KeyRefresh>([] {});
  refresh->request(mono_now() + hours(1));  // stays pending on a slow machine
  const auto publish_keys = [&](const std::string& keys) {
    const model::ConfigEntry entry{.kind = model::ConfigKind::JwtProvider, .name = "okta"};
    const auto providers = std::make_shared<TokenProviders>();
    providers->by_name["okta"] =
        make_token_provider(std::make_shared<const model::ConfigEntry>(entry), keys, refresh).value();
    site.one.host.next.tokens = providers;
    site.worker.publish(site.one.host.next);
  };
  publish_keys(R"({"keys":[)" + tokens::ed25519_key("old") + "]}");
  const auto rotate = [&] {
    site.calls.recheck();  // must not take the wait for a denial
    publish_keys(tokens::key_set());
  };
  upload_across_wait(site, body, [&] { return site.first.asked; }, rotate);
}

TEST_CASE("every wait gives the same result for 1 KB and 10 MB bodies") {
  const Bytes small = numbered(1000);
  Bytes large;
  while (large.size() < 10'000'000) large += small;
  for (const auto across :
       {across_filter, across_service_load, across_authorizer, across_delay, across_key_refresh}) {
    for (const int version : {1, 2}) {
      for (const bool is_large : {false, true}) {
        Site site(version, Wait::None);
        across(site, is_large ? large : small);
      }
    }
  }
}

}  // namespace mesh::proxy::filter_waits_test
