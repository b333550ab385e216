// Where the keys of jwt-providers come from: the entry itself, a file, http and https.
#include "agent/proxy_config/token_keys.h"

#include "base/text/base64.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "tests/unit/agent/state/catalog_rows.h"
#include "tests/unit/net/http/secure_program.h"

namespace mesh::agent::token_keys_test {

constexpr std::string_view kKeys = R"({"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]})";

struct World {
  World() {
    model::Node node;
    node.id = model::NodeId("aaaaaaaa-0000-4000-8000-000000000001");
    local = LocalState(node);
    model::ServiceDefinition api;
    api.name = "api";
    REQUIRE(local.add_service(api, {.source = Source::File}).ok());
    server.handle = [this](net::HttpRecord& one) {
      net::HttpResponse head;
      head.status = status;
      one.stream->answer(std::move(head), false);
      one.stream->send(answer);
      one.stream->end({});
    };
  }
  void declare(const std::string& name, const std::string& key_set, const std::string& destination = "api") {
    model::ConfigEntry entry;
    entry.kind = model::ConfigKind::JwtProvider;
    entry.name = name;
    auto read = from_json<model::JsonWebKeySet>(*parse_json(key_set));
    REQUIRE(read.ok());
    entry.json_web_key_set = std::move(*read);
    declare(entry, destination);
  }
  void declare(const model::ConfigEntry& entry, const std::string& destination = "api") {
    const std::string& name = entry.name;
    model::Intention rule;
    rule.id = name;
    rule.source = "web";
    rule.destination = destination;
    rule.jwt.emplace().providers = {{name, {}}};
    model::ChangeSet rows;
    rows.index = ++index;
    rows.rows.push_back(catalog_row(model::kTableConfig, model::config_key(entry.kind, name), entry));
    rows.rows.push_back(catalog_row(model::kTableIntentions, Bytes(name), rule));
    auto next = catalog.with_changes(rows);
    REQUIRE(next.ok());
    catalog = std::move(*next);
    keys.update(catalog, local, files);
  }
  [[nodiscard]] std::string remote(std::string_view scheme, const net::Endpoint& at) const {
    return fmt::format(R"({{"Remote":{{"URI":"{}://localhost:{}/keys","CacheDuration":"50ms","RetryPolicy":{{"RetryPolicyBackOff":{{"BaseInterval":"10ms"}}}}}}}})", scheme, at.address().port);
  }
  [[nodiscard]] std::size_t count(const std::string& name) const {
    const auto found = keys.providers()->by_name.find(name);
    return found == keys.providers()->by_name.end() ? 99 : found->second->keys.size();
  }
  bool until(auto condition) { return net::wait_for(loop, condition); }

  net::Loop loop{"test"};
  MetricRegistry metrics;
  LocalState local{model::Node{}};
  model::Catalog catalog;
  std::uint64_t index = 0;
  std::shared_ptr<const OutsideTls> files = std::make_shared<const OutsideTls>();
  net::HttpServer server;
  std::string answer{kKeys};
  int status = 200;
  int changes = 0;
  TokenKeys keys{loop, metrics, Rng(1), [this] { ++changes; }};
};

TEST_CASE("keys that stand in the entry are there at once, those of a file when it is") {
  World world;
  world.declare("inline", fmt::format(R"({{"Local":{{"JWKS":"{}"}}}})", base64_encode(kKeys)));
  EXPECT_EQ(world.count("Inline"), 1u);
  const TempDir dir = std::move(TempDir::make("token-keys")).value();
  REQUIRE(write_file_atomic(dir.file("keys"), kKeys).ok());
  world.declare("file", fmt::format(R"({{"Local":{{"Filename":"{}"}}}})", dir.file("keys")));
  REQUIRE(world.until([&] { return world.count("file") == 1; }));
  world.declare("gone", fmt::format(R"({{"Local":{{"Filename":"{}"}}}})", dir.file("none")));
  REQUIRE(world.until([&] { return !world.keys.faults().empty(); }));
  EXPECT_EQ(world.keys.faults().front().provider, "gone");
  EXPECT_FALSE(world.keys.faults().front().has_keys);
}

TEST_CASE("keys are fetched, and again when their time is over; a failure leaves the ones before, and is tried again") {
  World world;
  const net::HttpProgram program(world.loop, world.server);
  world.status = 500;
  world.declare("okta", world.remote("http", program.where()));
  EXPECT(world.keys.first_look());
  REQUIRE(world.until([&] { return !world.keys.faults().empty(); }));
  EXPECT_FALSE(world.keys.first_look());
  EXPECT_EQ(world.count("okta"), 0u);
  world.status = 200;
  REQUIRE(world.until([&] { return world.count("okta") == 1; }));
  EXPECT(world.keys.faults().empty());
  EXPECT_EQ(world.server.requests.back()->request.target, "/keys");
  world.answer = "{}";
  REQUIRE(world.until([&] { return !world.keys.faults().empty(); }));
  EXPECT(world.keys.faults().front().has_keys);
  EXPECT_EQ(world.count("okta"), 1u);
  std::string other_times = world.remote("http", program.where());
  other_times.replace(other_times.find("50ms"), 4, "60ms");
  world.declare("okta", other_times);
  EXPECT_EQ(world.count("okta"), 1u);
  // A set without keys is an answer, too: the one before may have been stolen.
  world.answer = R"({"keys":[]})";
  REQUIRE(world.until([&] { return world.count("okta") == 0; }));
  EXPECT(world.keys.faults().empty());
}

TEST_CASE("with OIDC, the keys come from a discovery document that names exactly this issuer") {
  World world;
  const net::HttpProgram program(world.loop, world.server);
  const std::string url = fmt::format("http://localhost:{}", program.where().address().port);
  world.answer = fmt::format(R"({{"issuer":"{0}/","authorization_endpoint":"{0}/a","token_endpoint":"{0}/t","jwks_uri":"{0}/keys",{1})", url, kKeys.substr(1));
  model::ConfigEntry entry{.kind = model::ConfigKind::JwtProvider, .name = "corp", .issuer = url, .oidc = model::OidcClient{.client_id = "shop"}};
  world.declare(entry);
  REQUIRE(world.until([&] { return !world.keys.faults().empty(); }));
  EXPECT_NE(world.keys.faults().front().trouble.find("use exactly that as Issuer"), std::string::npos);
  EXPECT_EQ(world.count("corp"), 0u);
  entry.issuer += '/';
  world.declare(entry);
  REQUIRE(world.until([&] { return world.count("corp") == 1; }));
  EXPECT(world.keys.faults().empty());
  EXPECT_EQ(world.server.requests.back()->request.target, "/keys");
  const proxy::TokenProvider& provider = *world.keys.providers()->by_name.at("corp");
  EXPECT_EQ(provider.oidc->token_url.target, "/t");
  EXPECT_EQ(provider.declared->audiences.front(), "shop");
}

TEST_CASE("nobody is asked for keys that no service of this host needs") {
  World world;
  const net::HttpProgram program(world.loop, world.server);
  world.declare("okta", world.remote("http", program.where()), "elsewhere");
  EXPECT_FALSE(world.keys.first_look());
  net::settle(world.loop, 5);
  EXPECT(world.server.requests.empty());
  EXPECT_EQ(world.count("okta"), 0u);
  EXPECT_EQ(wanted_providers(world.catalog, world.local).size(), 0u);
}

TEST_CASE("by https keys come from a host that the system's roots vouch for, and from no other") {
  World world;
  net::SecureProgram program(world.loop, world.server), stranger(world.loop, world.server);
  world.declare("okta", world.remote("https", program.listener->local()));
  EXPECT(world.keys.ca_files().contains({std::string(kSystemRoots), {}}));
  world.files = std::make_shared<const OutsideTls>(OutsideTls{{{std::string(kSystemRoots), {}}, {{}, nullptr, program.roots}}});
  world.keys.update(world.catalog, world.local, world.files);
  REQUIRE(world.until([&] { return world.count("okta") == 1; }));
  EXPECT(world.keys.faults().empty());
  world.declare("stranger", world.remote("https", stranger.listener->local()));
  REQUIRE(world.until([&] { return !world.keys.faults().empty(); }));
  EXPECT_EQ(world.count("stranger"), 0u);
}

}  // namespace mesh::agent::token_keys_test
