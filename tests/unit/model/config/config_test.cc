#include "model/config/config.h"

#include <fmt/format.h>
#include <unistd.h>

#include "base/os/file.h"
#include "cli/config_files.h"
#include "tests/test.h"

namespace mesh::model::config_test {

using cli::load_config;

class Folder {
 public:
  Folder() : dir_(TempDir::make().value()) { REQUIRE(make_dirs(dir_.file("conf.d")).ok()); }

  void write(std::string_view name, std::string_view text) { REQUIRE(write_file_atomic(dir_.file(name), text).ok()); }
  [[nodiscard]] ConfigSources sources() const { return {dir_.file("meshd.yaml"), dir_.file("conf.d"), {}, {}}; }

 private:
  TempDir dir_;
};

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

TEST_CASE("without any source all defaults hold") {
  const Config config = load_config({}).value();
  EXPECT_EQ(config.ports.http, 8500);
  EXPECT_EQ(config.domain, "mesh");
  EXPECT(config.services.empty());
}

TEST_CASE("only the configuration selects a forward proxy, and errors omit its password") {
  Folder folder;
  folder.write("meshd.yaml", "node: one");
  ConfigSources sources = folder.sources();
  sources.environment = {{"https_proxy", "http://proxy:1"}, {"MESHD_CACERT", "/ca.pem"}};
  EXPECT_FALSE(load_config(sources)->forward_proxy.url.has_value());
  folder.write("meshd.yaml", "forward_proxy: {url: 'http://a:hunter2@proxy:1/', no_proxy: [.corp.test, 10.0.0.0/8]}");
  EXPECT_EQ(load_config(sources)->forward_proxy.no_proxy.size(), 2u);
  folder.write("meshd.yaml", "forward_proxy: {url: 'socks5://a:hunter2@proxy:1', no_proxy: ['a,b']}");
  const std::string message = load_config(sources).error().message;
  EXPECT((has(message, "forward_proxy.url") && has(message, "forward_proxy.no_proxy") && !has(message, "hunter2")));
}

TEST_CASE("later sources are stronger: file, conf.d in order, environment, flags; lists are appended") {
  Folder folder;
  folder.write("meshd.yaml", "node: one\ndomain: one\ndata_dir: /one\nports: {http: 1, dns: 1}\njoin: [10.0.0.1]\n"
                               "limits: {http_max_conns_per_client: 200, kv_mib: 100}\n");
  folder.write("conf.d/b.yaml", "node: three\njoin: [10.0.0.3]\nservices: [{name: b, port: 2}]\n");
  folder.write("conf.d/a.yaml", "node: two\ndomain: two\njoin: [10.0.0.2]\nservices: [{name: a, port: 1}]\n");
  folder.write("conf.d/ignored.txt", "not: [yaml");
  ConfigSources sources = folder.sources();
  sources.environment = {{"MESHD_HTTP_PORT", "2"}, {"MESHD_DATA_DIR", "/env"}, {"PATH", "/bin"}};
  sources.flags = {{"data-dir", "/flag"}};
  const Config config = load_config(sources).value();
  EXPECT_EQ(config.node, "three");
  EXPECT_EQ(config.domain, "two");
  EXPECT_EQ(config.data_dir, "/flag");
  EXPECT_EQ(config.ports.http, 2);
  EXPECT_EQ(config.ports.dns, 1);
  EXPECT_EQ(config.http_max_conns_per_client, 200);
  EXPECT_EQ(config.kv_mib, 100);
  EXPECT_EQ(config.join, std::vector<std::string>{"10.0.0.1", "10.0.0.2", "10.0.0.3"});
  REQUIRE_EQ(config.services.size(), 2);
  EXPECT_EQ(config.services[0].name, "a");
}

TEST_CASE("a fault inside a service is told with its own line and column") {
  Folder folder;
  folder.write("meshd.yaml",
               "services:\n  - name: web\n    port: 80\n    upstreams:\n      - db\n      - {name: b, bind: \"localhost:1\"}\n"
               "    process: {exe: /bin/web}\n");
  const auto loaded = load_config(folder.sources());
  REQUIRE(!loaded.ok());
  CAPTURE(error_text(loaded));
  EXPECT(has(error_text(loaded), "meshd.yaml:6:25: services[0]: upstreams[1].bind \"localhost:1\" is not a valid listen address"));
  EXPECT(has(error_text(loaded), "meshd.yaml:7:20: services[0]: process.exe cannot prove a caller's identity"));
}

TEST_CASE("all faults of all sources are told at once, each with its place") {
  Folder folder;
  folder.write("meshd.yaml", "node: bad_name!\nbind: 10.0.0\nprots: {http: 1}\n");
  folder.write("conf.d/web.yaml", "services:\n  - {name: web, port: 70000}\n  - name: db\n    prot: 5432\n");
  ConfigSources sources = folder.sources();
  sources.environment = {{"MESHD_HTTP_PROT", "1"}};
  sources.flags = {{"http-port", "x"}};
  const auto loaded = load_config(sources);
  REQUIRE(!loaded.ok());
  const std::string& text = loaded.error().message;
  CAPTURE(text);
  EXPECT(has(text, "meshd.yaml:3:1"));
  EXPECT(has(text, "ports"));  // near miss of prots
  EXPECT(has(text, "web.yaml:2:"));
  EXPECT(has(text, "70000"));
  EXPECT(has(text, "web.yaml:4:5"));
  EXPECT(has(text, "MESHD_HTTP_PORT"));
  EXPECT(has(text, "flag --http-port"));
}

TEST_CASE("routes in a host's file are told where they belong, and a gateway has no bind of its own") {
  Folder folder;
  folder.write("meshd.yaml", "services: [{name: web, port: 80, route: [{to: api}]}]\n");
  folder.write("conf.d/a.yaml", "services: [{name: edge, ingress: [{gateway: '0.0.0.0:80', service: web, certificates: {a: {key: /a}}}]}]\n");
  const std::string told = load_config(folder.sources()).error().message;
  CAPTURE(told);
  for (const char* part : {"run 'meshctl apply'", "is not an IP address", "gateway cannot be combined with bind", "certificates.a needs certificate and key"}) EXPECT(has(told, part));
}

TEST_CASE("a service that gets no name in DNS is valid, with a warning") {
  Folder folder;
  folder.write("meshd.yaml", "services: [{name: web, port: 1}, {name: web_2, port: 2}]\n");
  const std::vector<std::string> warnings = config_warnings(load_config(folder.sources()).value());
  REQUIRE_EQ(warnings.size(), 1u);
  EXPECT(has(warnings[0], "\"web_2\" will be in the catalog only"));
  EXPECT(has(warnings[0], "letters, digits and hyphens"));
}

TEST_CASE("mesh gateway settings are loaded and validated") {
  Folder folder;
  folder.write("meshd.yaml", "ports: {gateway: 443}\npeering: {gateway: true, advertise: [\"gw.example.com:443\"]}\n");
  const auto loaded = load_config(folder.sources());
  REQUIRE(loaded.ok());
  EXPECT(loaded->peering_gateway);
  EXPECT_EQ(loaded->ports.gateway, 443);
  EXPECT_EQ(loaded->peering_advertise.at(0), "gw.example.com:443");
  folder.write("meshd.yaml", "peering: {advertise: [gw.example.com]}\n");
  EXPECT(has(load_config(folder.sources()).error().message, "\"gw.example.com\" is not a valid HOST:PORT"));
}

TEST_CASE("an address with a NUL byte is rejected") {
  for (const std::string key : {"bind", "advertise"}) {
    Folder folder;
    folder.write("meshd.yaml", key + ": \"127.0.0.1\\0x\"\n");
    EXPECT_FALSE(load_config(folder.sources()).ok());
  }
}

TEST_CASE("single values are checked where they stand") {
  Folder folder;
  folder.write("meshd.yaml",
               "node: bad_name!\nbind: 10.0.0\ndata_dir: here\nports: {http: 65536}\nlog: {level: loud}\n"
               "dns: {recursors: [10.0.0.2, nonsense]}\nlimits: {http_max_conns_per_client: -1, kv_mib: 1000, proxy_threads: 65, busy_poll_us: 10001}\n"
               "traces: {to: \"collector:4318\", ratio: 2}\n");
  const auto loaded = load_config(folder.sources());
  REQUIRE(!loaded.ok());
  const std::string& text = loaded.error().message;
  CAPTURE(text);
  EXPECT(has(text, "meshd.yaml:1:7: node: \"bad_name!\""));
  EXPECT(has(text, ":2:7: bind: \"10.0.0\""));
  EXPECT(has(text, ":3:11: data_dir"));
  EXPECT(has(text, "ports.http: 65536"));
  EXPECT(has(text, "log.level: \"loud\""));
  EXPECT(has(text, "dns.recursors[1]: \"nonsense\""));
  EXPECT(has(text, ":7:37: limits.http_max_conns_per_client: -1"));
  EXPECT(has(text, ":7:49: limits.kv_mib: 1000"));
  EXPECT(has(text, ":7:70: limits.proxy_threads: 65"));
  EXPECT(has(text, ":7:88: limits.busy_poll_us: 10001"));
  EXPECT(has(text, ":8:14: traces.to: \"collector:4318\" is not http://HOST:PORT"));
  EXPECT(has(text, ":8:39: traces.ratio: 2"));
}

TEST_CASE("an address for traces that nobody could dial is found before the daemon starts") {
  Folder folder;
  const std::pair<const char*, bool> rows[] = {
      {"http://127.0.0.1:4318", true},   {"http://collector.mesh", true}, {"http://[::1]:4318/base/", true}, {"", true},
      {"http://127.0.0.1:99999", false}, {"http://collector:x", false},   {"http://collector:", false},      {"http://collector:0", false},
      {"http://:4318", false},           {"http://", false},              {"http://[::1", false},            {"http://[::1]4318", false},
      {"http://[name]:4318", false},     {"https://collector", true},     {"http://a/?b=1", false},          {"http://me@collector", false},
  };
  for (const auto& row : rows) {
    CAPTURE(row.first);
    folder.write("meshd.yaml", fmt::format("traces: {{to: \"{}\"}}\n", row.first));
    EXPECT_EQ(load_config(folder.sources()).ok(), row.second);
  }
}

TEST_CASE("what a server keeps of saved states, and who votes") {
  EXPECT_EQ(load_config({})->snapshots.keep, 24);
  EXPECT(load_config({})->lease_reads);
  EXPECT(load_config({})->tls_nettle);
  Folder folder;
  folder.write("meshd.yaml", "snapshots: {interval: 30m, keep: 3, dir: /backup}\nautopilot: {cleanup_dead_servers: false, server_stabilization_time: 10s, min_quorum: 3, max_trailing_logs: 9, last_contact_threshold: 1s}\nserver: {lease_reads: false}\ntls: {nettle: false, min_version: 1.3}\n");
  const Config config = load_config(folder.sources()).value();
  EXPECT_FALSE(config.lease_reads);
  EXPECT_FALSE(config.tls_nettle);
  EXPECT_EQ(config.tls_min_version, "1.3");
  folder.write("meshd.yaml", "tls: {min_version: 1.1}\n");
  EXPECT_FALSE(load_config(folder.sources()).ok());
  EXPECT(config.snapshots == Config::Snapshots{minutes(30), 3, "/backup"});
  EXPECT(config.autopilot == Autopilot{false, seconds(1), 9, 3, seconds(10)});
  folder.write("meshd.yaml", "snapshots:\n  interval: 5s\n  keep: 0\n  dir: backup\n");
  const auto wrong = load_config(folder.sources());
  REQUIRE(!wrong.ok());
  EXPECT(has(error_text(wrong), "meshd.yaml:2:13: snapshots.interval: 5s is too short"));
  EXPECT(has(error_text(wrong), "meshd.yaml:3:9: snapshots.keep"));
  EXPECT(has(error_text(wrong), "meshd.yaml:4:8: snapshots.dir"));
}

TEST_CASE("two instances with one id are refused, with both places") {
  Folder folder;
  folder.write("meshd.yaml", "services: [{name: web, port: 1}]\n");
  folder.write("conf.d/again.yaml", "services: [{name: WEB, port: 2}]\n");
  const auto loaded = load_config(folder.sources());
  REQUIRE(!loaded.ok());
  EXPECT(has(error_text(loaded), "again.yaml"));
  EXPECT(has(error_text(loaded), "meshd.yaml (give each instance its own id)"));
}

TEST_CASE("the main file may be a pipe for a person who waits, not for a daemon") {
  for (const bool waits : {true, false}) {
    int ends[2];
    REQUIRE_EQ(::pipe(ends), 0);
    REQUIRE_EQ(::write(ends[1], "domain: x\n", 10), 10);
    ::close(ends[1]);
    ConfigSources sources;
    sources.file = fmt::format("/dev/fd/{}", ends[0]);
    sources.may_be_pipe = waits;
    EXPECT_EQ(load_config(sources).ok(), waits);
    ::close(ends[0]);
  }
}

TEST_CASE("the metrics port is off by default, and requires the networks of its clients") {
  EXPECT_EQ(load_config({})->ports.metrics, kPortOff);
  Folder folder;
  folder.write("meshd.yaml", "ports: {metrics: 8505}");
  EXPECT(has(load_config(folder.sources()).error().message, "requires http_config.allow_metrics_from"));
  folder.write("conf.d/metrics.yaml", "http_config: {allow_metrics_from: [lan]}");
  EXPECT(has(load_config(folder.sources()).error().message, "allow_metrics_from: \"lan\" is not a network"));
  folder.write("conf.d/metrics.yaml", "http_config: {allow_metrics_from: [10.0.0.9/32]}");
  EXPECT_EQ(load_config(folder.sources())->ports.metrics, 8505);
}

TEST_CASE("the forwarding port is off by default, and requires a certificate but no HTTPS API") {
  EXPECT_EQ(load_config({})->ports.forward, kPortOff);
  Folder folder;
  folder.write("meshd.yaml", "ports: {forward: 8443}");
  EXPECT(has(load_config(folder.sources()).error().message, "ports.forward needs the files https.certificate"));
  EXPECT_FALSE(has(load_config(folder.sources()).error().message, "verify_clients"));
  folder.write("conf.d/https.yaml", "https: {certificate: /etc/a.crt, key: /etc/a.key}");
  EXPECT_EQ(load_config(folder.sources())->ports.forward, 8443);
  EXPECT_EQ(load_config(folder.sources())->ports.https, kPortOff);
}

TEST_CASE("a main file that is missing is an error, a missing conf.d is none") {
  Folder folder;
  EXPECT_EQ(outcome_of(load_config(folder.sources())), Code::NotFound);
  EXPECT(load_config({"", "/nowhere/conf.d", {}, {}}).ok());
}

TEST_CASE("a service file needs services") {
  EXPECT_EQ(read_service_file("services: [{name: web, port: 80}]", "web.yaml").value().services.size(), 1);
  EXPECT_EQ(outcome_of(read_service_file("node: a", "web.yaml")), Code::Invalid);
  EXPECT(has(read_service_file("services: [{port: 80}]", "web.yaml").error().message, "web.yaml:1:"));
}

}  // namespace mesh::model::config_test
