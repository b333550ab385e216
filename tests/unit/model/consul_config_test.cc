#include "model/consul_config.h"

#include "base/file.h"
#include "cli/config_files.h"
#include "model/config.h"
#include "tests/test.h"

namespace mesh::model::consul_config_test {

using cli::load_config;

Result<Config> load(std::vector<std::pair<std::string, std::string>> files) {
  const TempDir folder = TempDir::make().value();
  for (const auto& [name, text] : files) REQUIRE(write_file_atomic(folder.file(name), text).ok());
  ConfigSources sources;
  sources.consul = {folder.path()};
  return load_config(sources);
}

bool tells(const Config& config, std::string_view text) {
  return std::any_of(config.without_effect.begin(), config.without_effect.end(), [text](const std::string& one) { return one.find(text) != one.npos; });
}

TEST_CASE("values that only Consul takes are told, and do not keep the agent from starting") {
  const auto config = load({{"a.hcl", R"(node_name = "app.example.com", datacenter = "us_east", limits { http_max_conns_per_client = -1 })"}});
  REQUIRE_EQ(error_text(config), "(success)");
  EXPECT((config->node.empty() && config->datacenter == "dc1" && config->http_max_conns_per_client == 0));
  for (const auto* key : {"node_name has no effect", "datacenter has no effect", "per_client has no effect"}) EXPECT(tells(*config, key));
}

TEST_CASE("Consul's agent configuration gives ours, and what has no effect is told by name") {
  const auto config = load({{"consul.hcl", R"(
    node_name = "host-a"
    data_dir = "/opt/consul"
    bind_addr = "0.0.0.0"
    client_addr = "127.0.0.2 10.0.0.1"
    addresses { http = "unix:///run/consul.sock" }
    ports { http = "18500", serf_lan = 18301 }
    ports { https = 18501 }
    tls { https { cert_file = "/a.pem" } defaults { cert_file = "/b.pem", key_file = "/b.key" } }
    encrypt = "secret"
    log_level = "TRACE"
    node_meta { rack = 7 }
    dns_config { service_ttl { "*" = "5s" } soa { min_ttl = 3 } }
    acl { tokens { default = "d", agent = "a" } }
    enable_script_checks = true
    enable_local_script_checks = true
    future { thing = 1 })"},
                            {"notes.txt", "not read"}});
  REQUIRE_EQ(error_text(config), "(success)");
  EXPECT_EQ(config->node, "host-a");
  EXPECT_EQ(config->data_dir, Config().data_dir);
  EXPECT_EQ(config->bind, "");
  EXPECT_EQ(config->client, "127.0.0.2");
  EXPECT_EQ(config->http_socket, "/run/consul.sock");
  EXPECT((config->ports.http == 18500 && config->ports.https == 18501 && config->ports.gossip == 18301));
  EXPECT((config->https.certificate == "/a.pem" && config->https.key == "/b.key"));
  EXPECT_EQ(config->log_level, "debug");
  EXPECT_EQ(config->meta.at("rack"), "7");
  EXPECT((config->dns.service_ttls.at("*") == seconds(5) && config->dns.negative_ttl == seconds(3)));
  EXPECT(config->dns.alt_domains == std::vector<std::string>{"consul"});
  EXPECT_EQ(config->tokens.for_anybody, "d");
  EXPECT(config->script_checks == ScriptChecks::All);
  for (const char* told : {"consul.hcl:3:5: data_dir has no effect", "client_addr 10.0.0.1 has", "encrypt has", "acl.tokens.agent has", "future has"}) EXPECT(tells(*config, told));
  EXPECT_EQ(config->without_effect.size(), 5);
  EXPECT_FALSE(tells(*config, "secret"));
}

TEST_CASE("Consul's service definitions work as they are, in one block or many") {
  const auto config = load({{"a.hcl", R"(
    service {
      name = "web", port = 80, tags = ["v1"]
      check { http = "http://localhost/", interval = "5s", header { x = ["1"] } }
      check { args = ["/bin/true"], interval = "5s" }
      connect { sidecar_service { port = 21000, proxy { upstreams { destination_name = "db", local_bind_port = 9191 } } } }
    }
    service { name = "cache", namespace = "default" })"},
                            {"b.json", R"({"services": [{"name": "db", "check": {"ttl": "9s"}}], "check": {"id": "disk", "name": "Disk", "tcp": "a:1"}})"}});
  REQUIRE_EQ(error_text(config), "(success)");
  REQUIRE_EQ(config->services.size(), 3);
  EXPECT_EQ(checks_of(config->services[0]).size(), 2);
  EXPECT_EQ(config->services[0].checks.at(0).header.at("x").values.at(0), "1");
  EXPECT_EQ(instance_of(config->services[0], {}).upstreams.at(0).bind, "127.0.0.1:9191");
  EXPECT(config->services[2].check->ttl == seconds(9));
  EXPECT_EQ(config->checks.at(0).check_id, "disk");
  EXPECT((tells(*config, "services.connect.sidecar_service.port has") && tells(*config, "services.namespace has")));
}

TEST_CASE("a wrong value in Consul's files is a fault with its place") {
  EXPECT(error_text(load({{"a.hcl", "\nservice { name = \"web\", port = 70000 }"}})).find("a.hcl:2:32") != std::string::npos);
}

}  // namespace mesh::model::consul_config_test
