#include "model/config/consul_config.h"

#include "base/os/file.h"
#include "cli/config_files.h"
#include "model/config/config.h"
#include "model/config/config_reload.h"
#include "model/config/host_markers.h"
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
  const auto config = load({{"a.hcl", R"(node_name = "app 1", datacenter = "us_east", limits { http_max_conns_per_client = -1 })"}});
  REQUIRE_EQ(error_text(config), "(success)");
  EXPECT((config->node.empty() && config->datacenter == "dc1" && config->http_max_conns_per_client == 0));
  for (const auto* key : {"node_name has no effect", "datacenter has no effect", "per_client has no effect"}) EXPECT(tells(*config, key));
}

TEST_CASE("node names with dots, underscores and capitals are kept") {
  const auto name_from = [](const std::string& name) { return load({{"a.hcl", fmt::format("node_name = \"{}\"", name)}})->node; };
  for (const std::string name : {"web1.site.test", "WEB_1", "10.0.0.1"}) EXPECT_EQ(name_from(name), name);
  EXPECT_EQ(name_from(std::string(253, 'a')).size(), 253);
  for (const char* name : {"web1.", ".web1", "a..b", "-a", "a:1", "a/b", "a*"}) EXPECT_EQ(name_from(name), "");
  EXPECT_EQ(name_from(std::string(254, 'a')), "");
}

TEST_CASE("without node_name, a joining host is named after its whole host name") {
  const auto name_from = [](const std::string& yaml, const std::string& hcl) {
    return parse_config({}, {.yaml = {{"meshd.yaml", yaml}}, .consul = {{"a.hcl", hcl}}, .host_name = "web1.site.test"})->node;
  };
  EXPECT_EQ(name_from("{}", "server = false"), "web1.site.test");
  EXPECT_EQ(name_from("node: own", "server = false"), "own");
  EXPECT_EQ(name_from("{}", R"(node_name = "given")"), "given");
  EXPECT_EQ(name_from("{}", R"(node_name = "not valid")"), "");
  EXPECT_EQ(name_from("{}", R"(service { name = "web" })"), "");
}

TEST_CASE("token persistence names Consul's data directory, and lost tokens are reported") {
  const auto with = [](const std::string& text) { return load({{"a.hcl", text}}).value(); };
  const Config saved = with(R"(data_dir = "/opt/consul", acl { enabled = true, enable_token_persistence = true })");
  EXPECT((saved.token_persistence.enabled && saved.token_persistence.import_from == "/opt/consul"));
  EXPECT_FALSE(tells(saved, "are lost"));
  EXPECT(tells(with("acl { enable_token_persistence = true }"), "meshctl services import"));
  const Config lost = with(R"(data_dir = "/opt/consul", acl { enabled = true, enable_token_persistence = false })");
  EXPECT((lost.token_persistence == Config::TokenPersistence() && tells(lost, "are lost")));
  EXPECT_FALSE(tells(with(R"(acl { enabled = true, tokens { agent = "a" } })"), "are lost"));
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
  EXPECT_EQ(config->client, "127.0.0.2 10.0.0.1");
  EXPECT_EQ(config->http_socket, "/run/consul.sock");
  EXPECT((config->ports.http == kPortOff && config->ports.https == 18501 && config->ports.gossip == 18301));
  EXPECT((config->https.certificate == "/a.pem" && config->https.key == "/b.key"));
  EXPECT_EQ(config->log_level, "debug");
  EXPECT_EQ(config->meta.at("rack"), "7");
  EXPECT((config->dns.service_ttls.at("*") == seconds(5) && config->dns.negative_ttl == seconds(3)));
  EXPECT(config->dns.alt_domains == std::vector<std::string>{"consul"});
  EXPECT_EQ(config->tokens.for_anybody, "d");
  EXPECT(config->script_checks == ScriptChecks::All);
  for (const char* told : {"consul.hcl:3:5: data_dir has no effect", "encrypt has", "acl.tokens.agent has", "future has"}) EXPECT(tells(*config, told));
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
  EXPECT_EQ(config->services[0].connect.sidecar->port, 21000);
  EXPECT(tells(*config, "services.namespace has"));
}

TEST_CASE("a mistyped value in sidecar_service is ignored with a warning") {
  const auto config = load({{"a.hcl", R"(service { name = "web", connect { sidecar_service {
      port = "none", name { a = 1 }, meta = "x", tags = ["v1"], proxy { config { bind_port = 70000 } } } } })"}});
  REQUIRE_EQ(error_text(config), "(success)");
  for (const std::string field : {"port", "name", "meta", "proxy.config.bind_port"})
    EXPECT(tells(*config, "sidecar_service." + field + " has no effect"));
  EXPECT_EQ(config->services.at(0).connect.sidecar->tags.size(), 1);
}

TEST_CASE("a file in conf.d keeps Consul's rules if only its sidecar marks it as Consul's") {
  for (const std::string sidecar : {R"({"port": 21000})", R"({"proxy": {"config": {"max_inbound_connections": 5}}})"}) {
    const std::string text = R"({"services": [{"name": "web", "port": 80, "check": {"ttl": "5s"}, "checks": [{"ttl": "9s"}],
        "connect": {"sidecar_service": )" + sidecar + "}}]}";
    const auto config = parse_config({}, {.yaml = {{"conf.d/web.json", text}}, .consul = {}, .host_name = {}});
    REQUIRE_EQ(error_text(config), "(success)");
    EXPECT_EQ(config->services.at(0).checks.size(), 2);  // Consul counts `check` last
  }
}

Config merged(const std::string& first, const std::string& second) {
  const auto config = load({{"a.hcl", first}, {"b.hcl", second}});
  REQUIRE_EQ(error_text(config), "(success)");
  return *config;
}

TEST_CASE("a later Consul file replaces single values, also with empty ones") {
  EXPECT_EQ(merged(R"(acl { tokens { default = "a" } })", R"(acl_token = "")").tokens.for_anybody, "");
  EXPECT_EQ(merged("", R"(acl { tokens { default = "new" } } acl_token = "old")").tokens.for_anybody, "new");
  EXPECT_EQ(merged(R"(bind_addr = "10.0.0.1")", R"(bind_addr = "0.0.0.0")").bind, "");
  EXPECT_EQ(merged(R"(client_addr = "0.0.0.0")", R"(client_addr = "{{ GetAllInterfaces | include `network` `127.0.0.0/8` | attr `address` }}")").client, "127.0.0.1");
  EXPECT_EQ(merged(R"(addresses { http = "unix:///a" })", R"(addresses { http = "::1" })").http_socket, "");
  EXPECT_EQ(merged(R"(domain = "old")", R"(domain = "consul.")").dns.alt_domains.size(), 1);
  const std::string scripts = "enable_script_checks = true, enable_local_script_checks = true";
  EXPECT(merged(scripts, "Enable_Script_Checks = false").script_checks == ScriptChecks::Local);
  EXPECT(merged("", scripts + ", enable_script_checks = false").script_checks == ScriptChecks::Local);
}

TEST_CASE("a listener that Consul restricts never falls back to client_addr") {
  const std::string everywhere = R"(client_addr = "0.0.0.0")";
  EXPECT_EQ(merged(R"(addresses { dns = "127.0.0.2" })", everywhere).dns_address(), "127.0.0.2");
  EXPECT_EQ(merged(R"(addresses { https = "127.0.0.2" })", everywhere).https_address(), "127.0.0.2");
  EXPECT_EQ(merged(R"(addresses { http = "{{ GetAllInterfaces | include `network` `127.0.0.0/8` | attr `address` }}" })", everywhere).http_address(), "127.0.0.1");
  EXPECT_EQ(merged(R"(addresses { https = "unix:///a" } ports { https = 1 })", everywhere).ports.https, kPortOff);
  EXPECT_EQ(merged("ports { dns = 0 }", everywhere).ports.dns, kPortOff);
  EXPECT_EQ(merged(everywhere, R"(client_addr = "")").ports.http, kPortOff);
  EXPECT_EQ(merged("ports { http = -1 }", everywhere).unix_sockets.group, "mesh");
}

// The configuration of a host that joined with release 0.1.0.
Config upgraded(const std::string& first, const std::string& second, bool consents = false) {
  const TempDir consul = TempDir::make().value(), data = TempDir::make().value();
  REQUIRE(write_file_atomic(consul.file("a.hcl"), first).ok());
  REQUIRE(write_file_atomic(consul.file("b.hcl"), second).ok());
  REQUIRE(write_file_atomic(data.file("node.json"), "{}").ok());
  if (consents) REQUIRE(write_file_atomic(consul_rules_path(data.path()), "").ok());
  ConfigSources sources;
  sources.consul = {consul.path()};
  sources.flags = {{"data-dir", data.path()}};
  const auto config = load_config(sources);
  REQUIRE_EQ(error_text(config), "(success)");
  return *config;
}

TEST_CASE("Consul's merge rules open nothing on an upgraded host until its operator consents") {
  const std::string everywhere = R"(client_addr = "0.0.0.0")", api = R"(addresses { http = "127.0.0.1" })";
  EXPECT_EQ(upgraded(everywhere, api).dns_address(), "127.0.0.1");
  EXPECT(tells(upgraded(everywhere, api), "addresses.dns keeps the value"));
  EXPECT_EQ(upgraded(everywhere, api, true).dns_address(), "0.0.0.0");
  EXPECT_EQ(upgraded(R"(addresses { dns = "0.0.0.0" })", "").dns_address(), "127.0.0.1");
  EXPECT_EQ(upgraded(R"(addresses { http = "0.0.0.0" })", R"(client_addr = "::1")").http_address(), "::1");
  EXPECT_EQ(upgraded(R"(bind_addr = "10.0.0.1")", R"(bind_addr = "0.0.0.0")").bind, "10.0.0.1");
  EXPECT(upgraded("Enable_Script_Checks = true", "").script_checks == ScriptChecks::Off);
  EXPECT(upgraded("enable_script_checks = true", "enable_local_script_checks = true").script_checks == ScriptChecks::Local);
  EXPECT_EQ(upgraded(R"(ACL_Token = "a")", "").tokens.for_anybody, "");
  EXPECT_EQ(upgraded(R"(acl { tokens { dns = "a" } })", R"(acl { tokens { dns = "" } })").tokens.for_dns, "a");
  EXPECT_EQ(upgraded(R"(addresses { http = "0.0.0.0 unix:///x" })", R"(client_addr = "::1")").http_socket, "/x");
  const std::string https = R"(ports { https = 1 } cert_file = "/c", key_file = "/k", ca_file = "/ca", verify_incoming = true)";
  EXPECT(upgraded(https, "verify_incoming = false").https.verify_clients);
  EXPECT_FALSE(upgraded(https, "verify_incoming = false", true).https.verify_clients);
  EXPECT_EQ(upgraded(R"(client_addr = "127.0.0.2 10.0.0.1")", "").client, "127.0.0.2");
  EXPECT_EQ(upgraded(R"(client_addr = "{{ GetPrivateIP }}")", R"(bind_addr = "{{ range }}")").client, "127.0.0.1");
  EXPECT(upgraded(R"(retry_join = ["exec=true"])", "").join.empty());
  const std::string check_tls = R"(enable_agent_tls_for_checks = true, cert_file = "/c", key_file = "/k")";
  EXPECT_FALSE(upgraded(check_tls, "").check_tls.api_checks);
  EXPECT(upgraded(check_tls, "", true).check_tls.api_checks);
  // What 0.1.0 allowed stays allowed, and what the rules restrict is restricted.
  EXPECT_FALSE(upgraded("verify_incoming_https = false, " + https, "").https.verify_clients);
  EXPECT(upgraded(everywhere, "").without_effect.empty());
  EXPECT_EQ(upgraded(api, everywhere).http_address(), "127.0.0.1");
  EXPECT(upgraded("enable_script_checks = true", "enable_script_checks = false").script_checks == ScriptChecks::Off);
}

TEST_CASE("Consul's tls_min_version raises tls.min_version where HTTPS is enabled") {
  const char* https = R"(ports { https = 1 } cert_file = "/c", key_file = "/k")";
  for (const char* text : {R"(tls { defaults { tls_min_version = "TLSv1_3" } })", R"(tls_min_version = "tls13")"}) {
    EXPECT_EQ(load({{"a.hcl", text}, {"b.hcl", https}})->tls_min_version, "1.3");
    EXPECT_EQ(load({{"a.hcl", text}})->tls_min_version, "1.2");  // 0.1.0 accepted this, and its agents need TLS 1.2
  }
}

TEST_CASE("Consul's tls_min_version does not isolate an upgraded host from 0.1.0 agents") {
  const char* https = R"(ports { https = 1 } cert_file = "/c", key_file = "/k")";
  for (const char* text : {R"(tls { https { tls_min_version = "TLSv1_3" } })", R"(tls_min_version = "tls13")"}) {
    EXPECT_EQ(upgraded(https, text).tls_min_version, "1.2");
    EXPECT(tells(upgraded(https, text), "set tls.min_version"));
    EXPECT_EQ(upgraded(https, text, true).tls_min_version, "1.3");
  }
  EXPECT(tells(upgraded(R"(tls { internal_rpc { tls_min_version = "TLSv1_3" } })", ""), "set tls.min_version"));
}

TEST_CASE("Consul's security settings that cannot be enforced are rejected by name") {
  const std::pair<const char*, const char*> cases[] = {
      {"tls_min_version", R"(tls { defaults { tls_min_version = "TLSv1_4" } })"},
      {"tls_cipher_suites", R"(tls_cipher_suites = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384")"},
      {"ca_path", R"(verify_incoming = true, ca_path = "/ca")"},
      {"verify_incoming", R"(verify_incoming = "yes")"},
      {"verify_incomming", "verify_incomming = true"},
      {"enable_key_list_policy", "acl { enable_key_list_policy = true }"},
      {"audit", "audit { enabled = true }"},
      {"partition", R"(partition = "team")"},
      {"namespace", R"(service { name = "web", namespace = "team" })"},
      {"addresses", R"(addresses = "127.0.0.1")"},
      {"addresses.http", R"(addresses { http = ["127.0.0.1"] })"},
      {"unix_sockets.mode", R"(addresses { http = "unix:///a" } unix_sockets { mode = "rw" })"},
      {"allow_write_http_from", R"(http_config { allow_write_http_from = ["lan"] })"},
      {"block_endpoints", R"(http_config { block_endpoints = ["/v1/kv/*"] })"}};
  for (const auto& [key, text] : cases) {
    const std::string message =
        error_text(load({{"a.hcl", text}, {"b.hcl", R"(ports { https = 1 } cert_file = "/c", key_file = "/k")"}}));
    const bool named = message.find("a.hcl:1:") != message.npos && message.find(key) != message.npos;
    EXPECT_EQ(named ? std::string(key) : message, std::string(key));
  }
}

TEST_CASE("stronger sources can withdraw a token and confine the listeners of meshd.yaml") {
  const TempDir folder = TempDir::make().value();
  ConfigSources sources;
  sources.directory = folder.path();
  sources.flags = {{"client", "127.0.0.2"}};
  REQUIRE(write_file_atomic(folder.file("a.yaml"), "{tokens: {default: a, dns: b}, addresses: {http: 0.0.0.0}}").ok());
  REQUIRE(write_file_atomic(folder.file("b.yaml"), "tokens: {default: ''}").ok());
  const Config config = load_config(sources).value();
  EXPECT_EQ(config.tokens.for_anybody, "");
  EXPECT_EQ(config.tokens.for_dns, "b");
  EXPECT_EQ(config.http_address(), "127.0.0.2");
  EXPECT_EQ(config_after_reload(config, config).http_address(), "127.0.0.2");
  EXPECT_EQ(decode_config(encode_config(config)).value().http_address(), "127.0.0.2");
  REQUIRE(write_file_atomic(folder.file("c.yaml"), "tokens: {dns: ''}").ok());
  EXPECT_EQ(load_config(sources).value().tokens.for_dns, "");
  REQUIRE(write_file_atomic(folder.file("c.yaml"), "tokens: {dns: null}").ok());
  EXPECT_FALSE(load_config(sources).ok());
}

TEST_CASE("a wrong value in Consul's files is a fault with its place") {
  EXPECT(error_text(load({{"a.hcl", "\nservice { name = \"web\", port = 70000 }"}})).find("a.hcl:2:32") != std::string::npos);
}

TEST_CASE("Consul's files may leave only Consul's security fields blank") {
  for (const std::string field : {R"("exposure":"")", R"("process":null)", R"("process":{"unit":""})", R"("tls":{"name":""})", R"("exposur":"")"})
    EXPECT_FALSE(load({{"a.json", R"({"service":{"name":"a","port":80,)" + field + "}}"}}).ok());
  EXPECT(load({{"a.json", R"({"acl":{"tokens":{"dns":""}},"unix_sockets":{"user":""},"http_config":{"block_endpoints":[]}})"}}).ok());
}

}  // namespace mesh::model::consul_config_test
