#include "agent/state/local_config.h"
#include "agent/state/local_store.h"
#include "base/schema/message_json.h"
#include "model/service/service_settings.h"
#include "tests/test.h"

namespace mesh::agent::local_settings_test {

model::ServiceDefinition parsed(std::string_view json) {
  return from_json<model::ServiceDefinition>(parse_json(json).value()).value();
}

constexpr WallTime kSaved{hours(1)};
constexpr std::string_view kSettings = R"({"Name":"orders","Process":{"User":"app"},"Protocol":"http",
  "Exposure":"mesh","LibraryMode":true,"PreserveClientIP":false,"DirectPort":21500})";
constexpr std::string_view kRegistration = R"({"Name":"Orders","ID":"o1","Port":8080,"Check":{"TTL":"1m"}})";

struct Host {
  LocalConfig config{LocalState(model::Node{.name = "a"}), {}};
  LocalState& local = config.state;

  void load(const std::vector<model::ServiceDefinition>& settings,
            const std::vector<model::ServiceDefinition>& services = {}) {
    auto next = apply_local_config(config, services, {}, WallTime(), settings);
    REQUIRE(next.ok());
    config = std::move(*next);
  }
  Status add(std::string_view json) { return local.add_service(parsed(json), {}); }
  [[nodiscard]] const LocalService& orders() const { return *local.services().find("o1"); }

  void expect_settings(bool applied) const {
    EXPECT_EQ(orders().instance.process->user, applied ? "app" : "");
    EXPECT_EQ(orders().instance.ports[0].protocol == model::Protocol::Http, applied);
    EXPECT_EQ(orders().instance.exposure == model::Exposure::Mesh, applied);
    EXPECT_EQ(orders().library_mode, applied);
    EXPECT_EQ(orders().preserve_client_ip.has_value(), applied);
    EXPECT_EQ(orders().direct != nullptr, applied);
    EXPECT(local.checks().contains("service:o1"));
  }
};

TEST_CASE("settings follow the file across reloads and restarts, and are never stored") {
  Host host;
  REQUIRE(host.add(kRegistration).ok());
  host.load({parsed(kSettings)});
  host.expect_settings(true);
  EXPECT(host.local.find_instance("orders") == nullptr);
  const auto stored = parse_local_store(encode_local_store(host.local, kSaved), {});
  REQUIRE(stored.ok());
  for (const bool applied : {true, false}) {
    Host restarted;
    if (applied) restarted.load({parsed(kSettings)});
    EXPECT(restore_local(*stored, kSaved, restarted.local).size() <= (applied ? 0U : 2U));
    restarted.expect_settings(applied);
  }
  const std::uint64_t revision = host.local.revision();
  host.load({parsed(kSettings)});
  EXPECT_EQ(host.local.revision(), revision);
  host.load({});
  host.expect_settings(false);
}

TEST_CASE("a registration cannot weaken its settings, nor retain what they replaced") {
  Host host;
  host.load({parsed(kSettings)});
  REQUIRE(host.add(R"({"Name":"orders","ID":"o1","Ports":[{"Port":1,"Protocol":"grpc"}],"Check":{"TTL":"1m"},
    "Process":{"User":"root"},"Exposure":"count","ExposureExcept":["0.0.0.0/0"],"ExposureScope":"service",
    "PreserveClientIP":true,"ProxyProtocol":"v2"})")
              .ok());
  host.expect_settings(true);
  EXPECT(host.orders().instance.exposure_except.empty());
  EXPECT(host.orders().preserve_client_ip == false);
  EXPECT(host.orders().instance.proxy_protocol == model::ProxyProtocol::V2);
  EXPECT_FALSE(
      host.add(R"({"Name":"orders","Port":1,"Ingress":[{"Bind":"0.0.0.0:1","Service":"db"}]})").ok());
  host.load({});
  host.expect_settings(false);
}

TEST_CASE("a registration that only its settings make valid is rejected") {
  Host host;
  host.load({parsed(R"({"Name":"orders","Ports":[{"Name":"a"}]})")});
  EXPECT_FALSE(host.add(R"({"Name":"orders","Ports":[{"Name":"a","Port":80},{"Name":"a","Port":81}]})").ok());
  EXPECT(host.add(R"({"Name":"orders","Port":80})").ok());
}

TEST_CASE("a reload retains the restriction of a file's service's API checks") {
  Host host;
  const auto file = parsed(R"({"Name":"orders","ID":"o1","Port":1})");
  host.load({}, {file});
  host.local.set_claims("o1", {.approved = {"db"}, .restricted_checks = true});
  host.load({}, {file});
  EXPECT(host.orders().claims.restricted_checks);
  EXPECT_EQ(host.orders().claims.approved.size(), 1U);
}

TEST_CASE("the first port of the settings describes the registered one") {
  const auto ports = [](std::string_view registration) {
    const auto settings = parsed(R"({"Ports":[{"Name":"web","MeshPort":80},{"Name":"jmx","Port":9010}]})");
    std::string text;
    for (const model::ServicePort& port : model::with_settings(parsed(registration), settings).ports)
      text += fmt::format("{}:{} ", port.name, port.port);
    return text;
  };
  EXPECT_EQ(ports(R"({"Port":8080})"), "web:8080 jmx:9010 ");
  EXPECT_EQ(ports(R"({"Ports":[{"Port":1},{"Name":"jmx","Port":2},{"Name":"x","Port":3}]})"),
            "web:1 jmx:9010 x:3 ");
  EXPECT_EQ(ports(R"({"Port":9010})"), "jmx:9010 ");
  EXPECT_EQ(ports("{}"), "jmx:9010 ");
}

TEST_CASE("a registration with the ID of a file's service retains its settings, and a reload its checks") {
  Host host;
  const auto file = parsed(R"({"Name":"orders","ID":"o1","Port":1,"Protocol":"http","Process":{"User":"app"},
    "Upstreams":["db"],"Tags":["file"]})");
  host.load({}, {file});
  for (int i = 0; i < 2; ++i) {
    REQUIRE(host.add(R"({"Name":"orders","ID":"o1","Port":8080,"Check":{"TTL":"1m"},"Upstreams":["cache"],
      "Process":{"User":"root"}})")
                .ok());
    const model::ServiceInstance& row = host.orders().instance;
    EXPECT((row.port == 8080 && row.tags.empty() && row.ports[0].protocol == model::Protocol::Http));
    EXPECT((row.process->user == "app" && row.upstreams[0].name == "cache"));
  }
  host.load({}, {file});
  EXPECT(host.local.checks().contains("service:o1"));
}

TEST_CASE("settings cannot describe an instance, or close any port that is registered") {
  const auto fault = [](std::string_view json) {
    const auto faults = model::service_settings_faults(parsed(json));
    return faults.empty() ? "" : faults[0].substr(0, faults[0].find(' '));
  };
  EXPECT_EQ(fault(kSettings), "");
  EXPECT_EQ(fault(R"({"Name":"a","Exposure":"mesh","Port":80})"), "");
  EXPECT_EQ(fault(R"({"Name":"a","Exposure":"mesh"})"), "exposure");
  EXPECT_EQ(fault(R"({"Name":"a","Check":{"TTL":"1s"}})"), "check");
  EXPECT_EQ(fault(R"({"Name":"a","ID":"b"})"), "id");
  EXPECT_EQ(fault(R"({"Name":"a","LibraryMode":true})"), "library_mode");
}

}  // namespace mesh::agent::local_settings_test
