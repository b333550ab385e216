// Reads from a partial catalog, and large responses.
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::partial_test {

// Loading or dropping a topic does not advance the index.
void set_loaded(ApiFixture& at, const model::Topic& topic, bool loaded) {
  const auto value = loaded ? std::optional(encode(topic)) : std::nullopt;
  REQUIRE(at.catalog.change({model::kTableTopics, topic.key, value}, at.catalog.index()).ok());
  at.publish();
}

TEST_CASE("a blocking query waits for a dropped topic instead of returning an empty list") {
  ApiFixture at;
  at.put_example();
  set_loaded(at, model::Topic::node(kHostB), true);
  set_loaded(at, model::Topic::service("db"), true);
  const auto read = at.start(fmt::format("/v1/health/service/db?stale&index={}", at.catalog.index()));
  REQUIRE(at.wait([&] { return at.waiting() == 1; }));
  at.remove_service(kHostA, "db");
  set_loaded(at, model::Topic::service("db"), false);
  EXPECT_EQ(at.get("/v1/status/leader").status, 200);
  EXPECT_FALSE(read->done);
  at.put_service(kHostA, "db", "db");
  set_loaded(at, model::Topic::service("db"), true);
  REQUIRE(at.wait([&] { return read->done; }));
  EXPECT_EQ(json_of(*read->response).items().size(), 1U);
}

Status forgets_its_topics(Reading& /*reading*/) { return error(Code::NotFound, "no such service"); }

ReadNeed need_for(const Route& route, const ApiFixture& at) {
  const AgentView view{
      .datacenter = {}, .domain = {}, .local = at.local, .catalog = at.catalog, .leader = {}};
  const Target target{{"web", "web"}, {}, {{}, true}};
  Reading reading(view, target, 0);
  return route.read(reading).ok() ? reading.need() : ReadNeed::None;
}

TEST_CASE("a read goes to a server if it names no topic, or if there are too many topics") {
  ApiFixture at;
  set_loaded(at, model::Topic::node(kHostA), true);
  const Route& health = *find_route(net::HttpMethod::Get, "/v1/health/service/web")->route;
  Route careless = health;
  careless.handler = &forgets_its_topics;
  EXPECT(need_for(careless, at) == ReadNeed::Server);
  EXPECT(need_for(health, at) == ReadNeed::Topic);
  while (at.catalog.topic_count() < kApiTopicsMax)
    set_loaded(at, model::Topic::service(std::to_string(at.catalog.topic_count())), true);
  EXPECT(need_for(health, at) == ReadNeed::Server);
}

TEST_CASE("a server runs no route for an agent that returns more than the catalog") {
  for (const Route& route : routes()) {
    for (const char* prefix : {"/v1/agent", "/v1/kv", "/v1/snapshot", "/v1/acl", "/v1/operator/keyring"})
      if (route.path.starts_with(prefix)) EXPECT_FALSE(is_forwardable(route));
    if (route.method == net::HttpMethod::Put) EXPECT_FALSE(is_forwardable(route));
  }
}

TEST_CASE("blocking queries on a large service receive the complete streamed response") {
  ApiFixture at;
  at.put_example();
  const std::string path = fmt::format("/v1/catalog/service/big?stale&index={}", at.catalog.index());
  const auto first = at.start(path), second = at.start(path);
  REQUIRE(at.wait([&] { return at.waiting() == 2; }));
  for (std::size_t i = 0; i <= kInlineRowsMax; ++i)
    at.put_service(kHostA, std::to_string(i), "big", {std::string(2048, 'x')});
  at.publish();
  EXPECT_EQ(at.waiting(), 2U);  // nothing was rendered on the loop
  REQUIRE(at.wait([&] { return first->done && second->done; }));
  const Bytes& body = first->response->body;
  EXPECT(body.size() > kUnstreamedBytesMax);
  EXPECT(body == second->response->body);
  EXPECT_EQ(parse_json(body, {.size_max = body.size()})->items().size(), kInlineRowsMax + 1);
}

TEST_CASE("large KV listings and transactions keep their rows and headers") {
  ApiFixture at;
  at.open_like_dev();
  model::KvEntry entry;
  entry.key = "k";
  entry.value.assign(kInlineKvBytesMax, 'v');
  at.kv_answer.index = 7;
  at.kv_answer.entries = {entry, entry};
  at.kv_answer.txn.rows.emplace_back().kv = entry;
  const net::HttpResponse listing = at.get("/v1/kv/k?recurse&pretty");
  EXPECT_EQ(header_of(listing, "X-Consul-Index"), "7");
  EXPECT(listing.body == at.get("/v1/kv/k?pretty").body);  // which is rendered on the loop
  const Bytes read = R"([{"KV":{"Verb":"get","Key":"k"}}])";
  EXPECT(at.put("/v1/txn", read).body == R"({"Errors":null,"Results":[{"KV":)" + to_json(entry) + "}]}");
  at.kv_answer.txn.errors.emplace_back();
  EXPECT_EQ(at.put("/v1/txn", read).status, 409);
}

TEST_CASE("a large session list keeps its rows and headers") {
  ApiFixture at;
  at.open_like_dev();
  model::Session session;
  session.name.assign(512, 'n');
  at.kv_answer.index = 7;
  at.kv_answer.sessions.assign(kInlineKvBytesMax / 512 + 1, session);
  const net::HttpResponse listing = at.get("/v1/session/list");
  EXPECT_EQ(header_of(listing, "X-Consul-Index"), "7");
  EXPECT(listing.body.starts_with("[" + to_json(session) + ","));
  EXPECT_EQ(listing.body.size(), (to_json(session).size() + 1) * at.kv_answer.sessions.size() + 1);
}

struct ForwardedRead final : net::RpcStreamObserver {
  ForwardedRead(net::RpcChannel& channel, const char* query, std::uint64_t index) {
    model::ApiReadRequest request;
    request.route = "/v1/catalog/nodes";
    request.query = query;
    request.index = index;
    stream = channel.open({model::kApiReadPath}, encode(request), *this);
  }
  void on_message(ByteView /*chunk*/) override { responded = true; }
  void on_end(Status status) override {
    ended = true;
    retryable = !responded && !status.ok() && status.error().code == Code::Unavailable;
  }

  bool responded = false, ended = false, retryable = false;
  std::unique_ptr<net::RpcStream> stream;
};

TEST_CASE("a server that is behind the agent does not serve its stale read") {
  ApiFixture at;
  at.put_example();
  const auto channel = at.api().serve_reads(at.loop);
  ForwardedRead current(*channel, "stale", at.catalog.index());
  ForwardedRead ahead(*channel, "stale", at.catalog.index() + 1);
  REQUIRE(at.wait([&] { return current.ended && ahead.ended; }));
  EXPECT(current.responded);
  EXPECT(ahead.retryable);
}

TEST_CASE("a forwarded read at a barrier can be retried after a shutdown or reload") {
  for (const bool shutdown : {true, false}) {
    ApiFixture at;
    at.barrier_index = at.catalog.index() + 1;
    const auto channel = at.api().serve_reads(at.loop);
    ForwardedRead read(*channel, "consistent", 0);
    REQUIRE(at.wait([&] { return at.waiting() == 1; }));
    model::AgentTokens tokens;
    tokens.for_anybody = kGoodToken;
    shutdown ? at.release_waiting() : at.api().reload_tokens({}, tokens);
    REQUIRE(at.wait([&] { return read.ended; }));
    EXPECT(read.retryable);
  }
}

}  // namespace mesh::agent::partial_test
