#include "agent/dns/catalog_zone.h"

#include "agent/dns/reverse_index.h"
#include "agent/dns/answer.h"
#include "base/schema/wire.h"
#include "tests/test.h"
#include "tests/unit/agent/dns/dns_text.h"

namespace mesh::dns::catalog_zone_test {

const model::NodeId kNode("4b1c0000-0000-4000-8000-000000000001");

template <class T>
void put(model::Catalog& catalog, model::TableId table, Bytes key, const T& row) {
  REQUIRE(catalog.change({table, std::move(key), encode(row)}, catalog.index() + 1).ok());
}

model::Catalog small_catalog(model::CheckStatus status) {
  model::Catalog catalog;
  model::Node node;
  node.id = kNode;
  node.name = "host-a";
  node.address = "10.0.0.1";
  node.datacenter = "dc1";
  node.meta["rack"] = "r1";
  put(catalog, model::kTableNodes, Bytes(kNode.text()), node);
  model::ServiceInstance web;
  web.node_id = kNode;
  web.id = "web-1";
  web.name = "web";
  web.address = "10.0.0.21";
  web.port = 8080;
  web.tags = {"v1"};
  web.weights = {.passing = 5, .warning = 2};
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  model::Check check;
  check.node_id = kNode;
  check.check_id = "web-check";
  check.service_id = "web-1";
  check.service_name = "web";
  check.status = status;
  put(catalog, model::kTableChecks, model::key_on_node(kNode.text(), "web-check"), check);
  model::Name name;
  name.service = "web";
  name.address = "127.128.0.5";
  put(catalog, model::kTableNames, "web", name);
  return catalog;
}

std::string ask(const model::Catalog& catalog, std::string_view name, std::string_view type) {
  const CatalogZone zone(catalog);
  Settings settings;
  settings.domains = {Name::from_text("mesh").value()};
  Rng rng(1);
  Bytes reply;
  (void)answer(make_query({.name = name, .type = type}), {}, &zone, settings, rng, reply);
  return describe_reply(reply);
}

TEST_CASE("the catalog's instances, nodes and mesh names are answered") {
  const model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  EXPECT_EQ(ask(catalog, "Web.service.mesh", "A"), "NOERROR aa | Web.service.mesh. 0 A 10.0.0.21 | - | -");
  EXPECT_EQ(ask(catalog, "v1.web.service.mesh", "SRV"),
            "NOERROR aa | v1.web.service.mesh. 0 SRV 1 5 8080 0a000015.addr.dc1.mesh. | - | "
            "0a000015.addr.dc1.mesh. 0 A 10.0.0.21");
  EXPECT_EQ(ask(catalog, "host-a.node.mesh", "TXT"), "NOERROR aa | host-a.node.mesh. 0 TXT \"rack=r1\" | - | -");
  EXPECT_EQ(ask(catalog, "web.mesh", "A"), "NOERROR aa | web.mesh. 0 A 127.128.0.5 | - | -");
}

TEST_CASE("SRV records give the UDP port for _udp, and for an instance that has no other") {
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  const auto has_port = [&catalog](std::string_view name, std::string_view port) {
    return ask(catalog, name, "SRV").find(fmt::format("SRV 1 5 {} ", port)) != std::string::npos;
  };
  EXPECT(has_port("_web._udp.service.mesh", "8080"));
  model::ServiceInstance web = *catalog.instance(kNode, "web-1");
  web.tagged_addresses["meshd_udp_53"].port = 5353;
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  EXPECT(has_port("_web._udp.service.mesh", "5353"));
  EXPECT(has_port("_web._tcp.service.mesh", "8080"));
  EXPECT(has_port("web.service.mesh", "8080"));
  web.port = 0;
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  EXPECT(has_port("web.service.mesh", "5353"));
  web.port = web.tagged_addresses["meshd_udp_8080"].port = 8080;
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  EXPECT(has_port("_web._udp.service.mesh", "8080"));
}

TEST_CASE("lan_ipv4 and lan_ipv6 add the other IP version") {
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  model::Node node = *catalog.node(kNode);
  node.tagged_addresses = {{"lan_ipv4", "10.0.0.9"}, {"lan_ipv6", "fd00::1"}};
  put(catalog, model::kTableNodes, Bytes(kNode.text()), node);
  EXPECT_EQ(ask(catalog, "host-a.node.mesh", "A"), "NOERROR aa | host-a.node.mesh. 0 A 10.0.0.1 | - | -");
  EXPECT_EQ(ask(catalog, "host-a.node.mesh", "AAAA"), "NOERROR aa | host-a.node.mesh. 0 AAAA fd00::1 | - | -");
  struct Row {
    const char *address, *tag, *tagged, *a, *aaaa;
  };
  for (const Row& row : {Row{"10.0.0.21", "lan_ipv6", "fd00::21", "A 10.0.0.21", "AAAA fd00::21"},
                         Row{"fd00::21", "lan_ipv4", "10.0.0.21", "A 10.0.0.21", "AAAA fd00::21"},
                         Row{"10.0.0.21", "lan_ipv4", "10.0.0.22", "A 10.0.0.21", ""},
                         Row{"10.0.0.21", "wan_ipv6", "fd00::21", "A 10.0.0.21", ""},
                         Row{"10.0.0.21", "lan_ipv6", "10.0.0.22", "A 10.0.0.21", ""},
                         Row{"10.0.0.21", "lan_ipv6", "web.example", "A 10.0.0.21", ""},
                         Row{"web.example", "lan_ipv6", "fd00::21", "CNAME web.example.", "CNAME web.example."},
                         Row{"", "wan", "192.0.2.1", "A 10.0.0.1", "AAAA fd00::1"},
                         Row{"", "lan_ipv6", "fd00::21", "A 10.0.0.1", "AAAA fd00::21"}}) {
    model::ServiceInstance web = *catalog.instance(kNode, "web-1");
    web.address = row.address;
    web.tagged_addresses = {{row.tag, {row.tagged, 8080}}};
    put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
    for (const auto& [type, record] : {std::pair("A", row.a), std::pair("AAAA", row.aaaa)}) {
      const std::string wanted = *record == 0 ? "NOERROR aa | - |" : fmt::format("NOERROR aa | web.service.mesh. 0 {} |", record);
      EXPECT_EQ(ask(catalog, "web.service.mesh", type).substr(0, wanted.size()), wanted);
    }
  }
  const std::string srv = ask(catalog, "web.service.mesh", "SRV");
  EXPECT(srv.find("host-a.node.dc1.mesh. 0 A 10.0.0.1") != std::string::npos);
  EXPECT(srv.find("host-a.node.dc1.mesh. 0 AAAA fd00::1") != std::string::npos);
}

TEST_CASE("a node whose name ends with a dot gets an addr target") {
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  model::Node node = *catalog.node(kNode);
  node.name = "trail.test.";
  put(catalog, model::kTableNodes, Bytes(kNode.text()), node);
  model::ServiceInstance web = *catalog.instance(kNode, "web-1");
  web.address.clear();
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  EXPECT(ask(catalog, "web.service.mesh", "SRV").find("8080 0a000001.addr.dc1.mesh.") != std::string::npos);
}

TEST_CASE("a partial catalog answers only for its topics, even if it has some of a service's rows") {
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  const model::Topic node = model::Topic::node(kNode), web = model::Topic::service("web");
  put(catalog, model::kTableTopics, node.key, node);
  for (const char* name : {"web.service.mesh", "db.service.mesh", "web.connect.mesh", "9.0.0.10.in-addr.arpa"})
    EXPECT_EQ(ask(catalog, name, "A"), "SERVFAIL | - | - | -");
  put(catalog, model::kTableTopics, web.key, web);
  EXPECT_EQ(ask(catalog, "web.service.mesh", "A"), "NOERROR aa | web.service.mesh. 0 A 10.0.0.21 | - | -");
}

TEST_CASE("queries report their topics unless the DNS token may not read them") {
  const model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  for (const bool allowed : {true, false}) {
    const auto demand = std::make_shared<agent::CatalogDemand>([] {});
    const CatalogZone zone(catalog, {allowed ? model::Rights() : model::Rights(catalog, "unknown", {})}, {demand});
    std::vector<Instance> instances;
    zone.instances({"db"}, instances);
    zone.use_node("host-a");
    EXPECT(zone.mesh_address("web").has_value());
    EXPECT_EQ(demand->take().topics.size(), allowed ? 3U : 0U);
  }
}

TEST_CASE("reverse names of nodes, instances and mesh addresses are found") {
  const model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  EXPECT_EQ(ask(catalog, "1.0.0.10.in-addr.arpa", "PTR"),
            "NOERROR aa | 1.0.0.10.in-addr.arpa. 0 PTR host-a.node.dc1.mesh. | - | -");
  EXPECT_EQ(ask(catalog, "21.0.0.10.in-addr.arpa", "PTR"),
            "NOERROR aa | 21.0.0.10.in-addr.arpa. 0 PTR web.service.mesh. | - | -");
  EXPECT_EQ(ask(catalog, "5.0.128.127.in-addr.arpa", "PTR"),
            "NOERROR aa | 5.0.128.127.in-addr.arpa. 0 PTR web.mesh. | - | -");
}

TEST_CASE("second addresses have reverse names, in any spelling") {
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  model::Node node = *catalog.node(kNode);
  node.tagged_addresses = {{"lan_ipv4", "10.0.0.9"}, {"lan_ipv6", "FD00:0::1"}};
  put(catalog, model::kTableNodes, Bytes(kNode.text()), node);
  model::ServiceInstance web = *catalog.instance(kNode, "web-1");
  web.tagged_addresses = {{"lan_ipv6", {"fd00::2", 8080}}};
  put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), "web-1"), web);
  const std::string network = ".0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa";
  EXPECT(ask(catalog, "1" + network, "PTR").ends_with("PTR host-a.node.dc1.mesh. | - | -"));
  EXPECT(ask(catalog, "2" + network, "PTR").ends_with("PTR web.service.mesh. | - | -"));
  EXPECT(ask(catalog, "9.0.0.10.in-addr.arpa", "PTR").find("host-a") == std::string::npos);

  net::Loop loop("dns");
  bool ready = false;
  ReverseIndex index(loop, [&] { ready = true; });
  index.set_catalog(catalog);
  EXPECT(!index.find("fd00::1"));
  REQUIRE(loop.run_until([&] { return ready; }, seconds(20)));
  EXPECT(index.find("fd00::1") == std::vector<Bytes>{Bytes(kNode.text())});
  EXPECT_EQ(index.find("fd00::2").value().size(), 1U);
}

TEST_CASE("a warning changes the weight, a critical check hides the instance but not the mesh address") {
  const model::Catalog warning = small_catalog(model::CheckStatus::Warning);
  EXPECT(ask(warning, "web.service.mesh", "SRV").find("SRV 1 2 8080") != std::string::npos);
  const model::Catalog critical = small_catalog(model::CheckStatus::Critical);
  EXPECT(ask(critical, "web.service.mesh", "A").starts_with("NXDOMAIN aa | -"));
  EXPECT_EQ(ask(critical, "web.mesh", "A"), "NOERROR aa | web.mesh. 0 A 127.128.0.5 | - | -");
}

TEST_CASE("the response for an unloaded name has an Extended DNS Error") {
  model::Catalog catalog;
  const model::Topic topic = model::Topic::service("other");
  put(catalog, model::kTableTopics, topic.key, topic);
  const CatalogZone zone(catalog);
  Settings settings;
  settings.domains = {Name::from_text("mesh").value()};
  Rng rng(1);
  Bytes reply;
  (void)answer(make_query({.name = "web.service.mesh", .edns_size = 1232}), {}, &zone, settings, rng, reply);
  EXPECT(describe_reply(reply).starts_with("SERVFAIL"));
  EXPECT(reply.ends_with(Bytes({0, 40, 0, 15, 0, 36, 0, 14}) + "the agent has not loaded this name"));
}

TEST_CASE("the reverse index of a large catalog is built off the loop and follows changes") {
  using Names = std::vector<std::string>;
  net::Loop loop("dns");
  bool ready = false;
  ReverseIndex index(loop, [&] { ready = true; });
  model::Catalog catalog = small_catalog(model::CheckStatus::Passing);
  const auto put_at = [&](const std::string& id, const char* address) {
    model::ServiceInstance instance = *catalog.instance(kNode.text(), "web-1");
    instance.id = id;
    instance.address = address;
    put(catalog, model::kTableInstances, model::key_on_node(kNode.text(), id), instance);
    index.set_catalog(catalog);
  };
  const auto names = [&](const char* address, Miss miss = Miss::None, const model::Rights& rights = {}) {
    const CatalogZone zone(catalog, {rights}, {nullptr, {}, &index});
    Names found;
    zone.names_of(address, found);
    EXPECT(zone.take_miss() == miss);
    return found;
  };
  for (std::size_t i = 0; i < kScannedRowsMax; ++i) put_at(std::to_string(i), "");
  EXPECT(names("10.0.0.21", Miss::Loading).empty());
  put_at("web-1", "10.0.0.22");
  REQUIRE(loop.run_until([&] { return ready; }, seconds(20)));
  EXPECT(names("10.0.0.21").empty());
  EXPECT(names("10.0.0.22") == Names{"web.service"});
  put_at("web-1", "10.0.0.1");
  EXPECT(names("10.0.0.22").empty());
  EXPECT(names("10.0.0.1") == Names({"host-a.node.dc1", "web.service"}));
  EXPECT(names("10.0.0.1", Miss::None, model::Rights(catalog, "unknown", {})).empty());
}

}  // namespace mesh::dns::catalog_zone_test
