#include <net/if.h>

#include "base/text/encoding.h"
#include "model/config/config.h"
#include "tests/test.h"

namespace mesh::model::input_test {

Result<std::vector<InterfaceAddress>> interfaces() {
  return std::vector<InterfaceAddress>{{"lo", "127.0.0.1", 8, IFF_UP | IFF_LOOPBACK},
                                       {"docker0", "172.17.0.1", 16, IFF_UP},
                                       {"eth0", "fe80::1", 64, IFF_UP, true},
                                       {"eth0", "10.0.0.5", 24, IFF_UP, true},
                                       {"eth1", "198.20.0.1", 24, IFF_UP},
                                       {"eth2", "10.1.0.1", 8, 0}};
}

Result<Config> parse(const std::string& text) { return parse_config({}, {{{"f", text}}, {}, interfaces}); }

Config valid(const std::string& text) {
  auto config = parse(text);
  REQUIRE_EQ(error_text(config), "(success)");
  config->written.reset();
  return *config;
}

void expect_error(const std::string& text, const std::string& part) {
  const std::string message = error_text(parse(text));
  EXPECT_EQ(message.find(part) == std::string::npos ? message : part, part);
}

TEST_CASE("every syntax and encoding gives the same configuration") {
  const Config wanted = valid("dns: {only_passing: true}\nservices: [{name: db, port: 9001, tags: ['no']}]");
  for (const std::string text :
       {"dns: {only_passing: yes}\rservices: [{name: db, port: '9001', tags: [no]}]\r---\r",
        "x-base: &base {name: web, port: 9001}\nx-more: &more {port: 1, tags: [!!str no]}\n"
        "dns: {only_passing: On}\nservices: [{name: db, <<: [*base, *more]}]",
        "# HCL\r\ndns { only_passing = true }\r\nservices { name = \"db\", port = 9001, tags = [\"no\"] }",
        "{ // comment\n\t\"dns\": {\"only_passing\": \"true\"},\n"
        R"("services": [{"name": "db", "port": 9001.0, "tags": ["no"]}]})"}) {
    std::string little = "\xff\xfe";
    std::string big;
    for (const char c : text) {
      little += {c, '\0'};
      big += {'\0', c};
    }
    for (const std::string& bytes : {text, "\xef\xbb\xbf" + text, little, big})
      EXPECT(valid(bytes) == wanted);
  }
  EXPECT_EQ(decode_text("\xfe\xff\xd8\x3d\xde\x01\x20\xac"), "\U0001f601\u20ac");
  EXPECT_EQ(valid(R"({"meta": {"a": "\ud83d\ude01"}})").meta.at("a"), "\U0001f601");
}

TEST_CASE("alias expansion is bounded in size and depth") {
  std::string wide = "x-0: &a0 [a]\n";
  std::string deep = wide;
  for (int i = 1; i < 40; ++i) {
    wide += fmt::format("x-{0}: &a{0} [*a{1}, *a{1}, *a{1}]\n", i, i - 1);
    deep += fmt::format("x-{0}: &a{0} [*a{1}]\n", i, i - 1);
  }
  expect_error(wide, "aliases expand to more than");
  expect_error(deep, "aliases expand to more than");
}

TEST_CASE("an error names its cause, even an invisible one") {
  expect_error("dns:\n\tonly_passing: true\n", "line 2 is indented with a tab");
  expect_error("dns:\n\u00a0\u00a0only_passing: true\n", "line 2 contains a no-break space");
  expect_error("node:\u00a0a\nzone: b\n", "line 1 contains a no-break space");
  expect_error("node = \u201ca\u201d", "typographic quotes");
  expect_error("\xff\xfe\x01\xd8", "UTF-8");
  expect_error("meta:\n  a: &x \"open\nnode: b\n", "f:");
  expect_error(R"({"join": ["a"], "join": ["b"]})", "given twice");
  expect_error(R"({"node": "a", "log_level": "info"})", "log_level: unknown name");
}

TEST_CASE("address templates select as go-sockaddr does") {
  const std::pair<std::string, std::string> cases[] = {
      {"GetPrivateIP", "10.0.0.5"},
      {"GetPublicIP", "198.20.0.1"},
      {"GetPrivateIPs", "10.1.0.1 172.17.0.1 10.0.0.5"},
      {R"(GetInterfaceIP "eth0|eth9")", "10.0.0.5"},
      {"GetInterfaceIPs `eth0`", "10.0.0.5 fe80::1"},
      {"GetDefaultInterfaces | exclude `type` `IPv6` | attr `address`", "10.0.0.5"},
      {"GetPrivateInterfaces | include `network` `172.16.0.0/12` | attr `address`", "172.17.0.1"},
      {". | include `flags` `down|forwardable` | attr `address`", "10.1.0.1"},
      {". | include `rfc` `1918` | sort `-address` | limit 2 | join `address` ` `", "172.17.0.1 10.1.0.1"}};
  for (const auto& [pipeline, addresses] : cases)
    EXPECT_EQ(valid("client: ['::1', '{{ " + pipeline + " }}']").client, "::1 " + addresses);
  expect_error("bind: '{{ GetPrivateIPs }}'", "3 addresses");
  expect_error("bind: '{{ GetPrivateInterfaces }}'", "f:1:7: bind: the pipeline must end");
  expect_error("bind: '{{ . | math `address` `+1` }}'", "math");
  expect_error("bind: '{{ . | include `network` `lan` | attr `address` }}'", "lan");
  expect_error("client: ''", "not an IP address");
  EXPECT_EQ(outcome_of(parse("bind: '{{ GetInterfaceIP `eth9` }}'")), Code::Unavailable);
}

TEST_CASE("the WAN address is one IP address, under either name") {
  EXPECT_EQ(valid("advertise_wan: 203.0.113.7").node_addresses.wan, "203.0.113.7");
  EXPECT_EQ(valid(R"(advertise_addr_wan = "{{ GetPublicIP }}")").node_addresses.wan, "198.20.0.1");
  EXPECT(valid(R"(advertise_addr_wan = "example.com")").node_addresses.wan.empty());
  expect_error("advertise_wan: example.com", "not an IP address");
  expect_error("advertise_wan: 203.0.113.7 203.0.113.8", "the limit is 1");
}

TEST_CASE("a second address must have its IP version, and its template cannot stop the agent") {
  EXPECT_EQ(valid("advertise_ipv6: fd00::5").node_addresses.ipv6, "fd00::5");
  EXPECT_EQ(valid(R"(advertise_addr_ipv6 = "fd00::5")").node_addresses.ipv6, "fd00::5");
  EXPECT_EQ(valid(R"(advertise_addr_ipv4 = "{{ GetPrivateIP }}")").node_addresses.ipv4, "10.0.0.5");
  expect_error("advertise_ipv6: 10.0.0.5", "not an IPv6 address");
  expect_error("advertise_ipv4: fd00::5", "not an IPv4 address");
  expect_error("advertise_ipv6: 10.0.0.5", "use advertise_ipv4");
  expect_error("advertise_ipv6: host", "write it as fd00::1");
  EXPECT(error_text(parse("advertise_ipv6: '{{ Nothing }}'")).find("write it as") == std::string::npos);
  for (const std::string value : {"10.0.0.5", "{{ GetPrivateIP }}", "{{ GetInterfaceIP `eth9` }}"}) {
    const Config config = valid("advertise_addr_ipv6 = \"" + value + "\"");
    EXPECT(config.node_addresses.ipv6.empty());
    EXPECT_EQ(config.without_effect.size(), 1U);
  }
}

TEST_CASE("the templates of bind and advertise are retained for address changes") {
  const Config config = valid("bind: '{{ GetPrivateIP }}'\nadvertise: 192.0.2.1");
  EXPECT_EQ(config.node_addresses.templates.bind, "{{ GetPrivateIP }}");
  EXPECT(config.node_addresses.templates.advertise.empty());
}

TEST_CASE("a key without effect names its own replacement") {
  for (const auto& [text, hint] : {std::pair("auto_reload_config = true", "meshctl reload"),
                                   std::pair("auto_config { enabled = true }", "meshctl token join"),
                                   std::pair("auto_encrypt { tls = true }", "always encrypted"),
                                   std::pair("ports { grpc = 8502 }", "library_mode.enabled")}) {
    const std::string warning = valid(std::string("bind_addr = \"10.0.0.5\"\n") + text).without_effect.at(0);
    EXPECT_EQ(warning.find(hint) == std::string::npos ? warning : hint, hint);
  }
}

TEST_CASE("values that Consul starts with are applied or reported") {
  const Config config = valid(R"(Log_Level = "WARNING", alt_domain = ""
    advertise_addr = "{{ GetPublicIP }}"
    recursors = ["{{ GetPrivateIP }}:53", "dns.example"]
    retry_join = ["a.example:8301", "exec=list '{{.IP}}'"]
    auto_encrypt { tls = true }
    ports { https = 8501 }
    service { name = "ingress", port = 1 }
    service { name = "ingress", port = 2, weights { passing = 5 }
              check { ttl = "1s", timeout = "", deregister_critical_service_after = "5s" }
              checks = [{}, { tcp = "a:1", interval = "1ms" }] })");
  EXPECT_EQ(config.log_level, "warn");
  EXPECT_EQ(config.bind, "198.20.0.1");
  EXPECT(config.dns.recursors == std::vector<std::string>{"10.0.0.5:53"});
  EXPECT((config.join == std::vector<std::string>{"a.example:8301", "exec=list '{{.IP}}'"}));
  EXPECT_EQ(config.ports.https, kPortOff);
  REQUIRE_EQ(config.services.size(), 1);
  EXPECT((config.services[0].port == 2 && config.services[0].weights.warning == 1));
  const auto checks = checks_of(config.services[0]);
  EXPECT((checks.size() == 2 && checks[0].interval == seconds(1) && checks[1].ttl == seconds(1)));
  EXPECT((checks[0].deregister_after == Duration{} && checks[1].deregister_after == minutes(1)));
  std::string warnings;
  for (const std::string& warning : config_warnings(config)) warnings += warning;
  for (const char* part : {"dns.example has", "f:6:13: ports.https has", "f:8 defines", "DNS reserves"})
    EXPECT(warnings.find(part) != std::string::npos);
}

}  // namespace mesh::model::input_test
