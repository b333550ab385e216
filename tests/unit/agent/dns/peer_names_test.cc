#include "agent/dns/answer.h"
#include "agent/dns/catalog_zone.h"
#include "tests/unit/agent/dns/dns_text.h"
#include "tests/unit/agent/peer_rows.h"

namespace mesh::dns::peer_names_test {

struct Peered {
  Peered() {
    west = rows.add_peer("west", model::PeerMode::Partner);
    rows.import_shop("west", "10.9.0.1");
    rows.set_reachable({"west"});
    model::Name name;
    name.service = "peer/west/shop";
    name.address = "127.128.0.9";
    rows.put(model::kTableImportedNames, name.service, encode(name));
  }
  void expect(const QueryWords& question, std::string_view part) const {
    const CatalogZone zone(catalog, viewpoint);
    Settings settings;
    settings.domains = {Name::from_text("mesh").value()};
    Rng rng(1);
    Bytes reply;
    (void)answer(make_query(question), {}, &zone, settings, rng, reply);
    const std::string text = std::string(question.name) + ": " + describe_reply(reply);
    CAPTURE(text);
    EXPECT(text.find(part) != std::string::npos);
  }

  model::Catalog catalog;
  agent::PeerRows rows{catalog};
  model::Peering west;
  Viewpoint viewpoint;
};

TEST_CASE("a peer's services, nodes and mesh addresses resolve under its alias") {
  const Peered mesh;
  for (const char* name : {"shop.service.WEST.mesh", "shop.service.west.dc.mesh",
                           "shop.service.west.peer.mesh", "far.node.west.mesh"})
    mesh.expect({name}, "A 10.9.0.1");
  mesh.expect({"_shop._tcp.service.west.mesh", "SRV"}, "80 far.node.west.mesh.");
  for (const char* name : {"shop.west.mesh", "shop.virtual.west.mesh"}) mesh.expect({name}, "A 127.128.0.9");
  mesh.expect({"9.0.128.127.in-addr.arpa", "PTR"}, "shop.west.mesh.");
  for (const char* name : {"west.mesh", "peer.mesh", "west.peer.mesh", "west.dc.mesh", "service.west.mesh"})
    mesh.expect({name}, "NOERROR");
  for (const char* name : {"shop.service.mesh", "far.node.mesh", "shop.service.east.mesh", "db.west.mesh",
                           "peer/west/shop.service.mesh", "peer/west/shop.mesh"})
    mesh.expect({name}, "NXDOMAIN");
}

TEST_CASE("an overlapping peer yields only WAN addresses") {
  Peered mesh;
  mesh.west.settings.network = model::PeerNetwork::Overlapping;
  mesh.rows.put(mesh.west);
  mesh.expect({"shop.service.west.mesh"}, "NXDOMAIN");
  mesh.expect({"far.node.west.mesh"}, "SOA");
  mesh.rows.import_shop("west", "10.9.0.1", {{"wan", {"192.0.2.1", 8443}}});
  mesh.expect({"shop.service.west.mesh"}, "A 192.0.2.1");
  mesh.expect({"shop.service.west.mesh", "SRV"}, "8443 c0000201.addr.");
}

TEST_CASE("queries and the default sameness group fail over to reachable peers") {
  Peered mesh;
  mesh.rows.add_query({0, {"west"}, {}});
  mesh.rows.add_group("west");
  for (const char* name : {"any.query.mesh", "shop.service.mesh"})
    mesh.expect({name, "SRV"}, "far.node.west.mesh.");
  mesh.expect({"shop.service.dc1.mesh"}, "NXDOMAIN");
  mesh.rows.set_reachable({});
  for (const char* name : {"any.query.mesh", "shop.service.mesh"}) mesh.expect({name}, "NXDOMAIN");
  mesh.expect({"shop.service.west.mesh"}, "A 10.9.0.1");
}

TEST_CASE("a direct peer without a link leaves failover, but its own names resolve") {
  Peered mesh;
  mesh.west.settings.network = model::PeerNetwork::Direct;
  mesh.rows.put(mesh.west);
  mesh.rows.add_query({0, {"west"}, {}});
  mesh.rows.add_group("west");
  mesh.rows.set_reachable({});
  for (const char* name : {"any.query.mesh", "shop.service.mesh"}) mesh.expect({name}, "NXDOMAIN");
  mesh.expect({"shop.service.west.mesh"}, "A 10.9.0.1");
}

TEST_CASE("imports are hidden from a DNS token without permissions") {
  Peered mesh;
  mesh.viewpoint.rights = model::Rights(mesh.catalog, "unknown", {});
  for (const char* name : {"shop.service.west.mesh", "far.node.west.mesh"}) mesh.expect({name}, "NXDOMAIN");
}

TEST_CASE("an import that is not loaded is never reported as nonexistent") {
  Peered mesh;
  mesh.rows.load(model::Topic::service("peer/west/shop"));
  mesh.expect({"shop.service.west.mesh"}, "A 10.9.0.1");
  for (const char* name : {"db.service.west.mesh", "other.node.west.mesh", "db.connect.west.mesh"})
    mesh.expect({name}, "SERVFAIL");
}

// The only local instance of "shop" is on a host that has just fallen silent.
struct SilentShop : Peered {
  static constexpr std::string_view kId = agent::PeerRows::kNodeId;

  SilentShop() {
    viewpoint.has_leader = true;
    add_shop(kId, "10.0.0.1", "primary");
    rows.silence(kId, true);
    rows.add_query({});
  }
  void add_shop(std::string_view id, const std::string& address, const std::string& tag) {
    model::Node node;
    node.id = model::NodeId(id);
    node.name = tag;
    node.address = address;
    rows.put(model::kTableNodes, Bytes(id), encode(node));
    model::ServiceInstance shop;
    shop.node_id = node.id;
    shop.id = shop.name = "shop";
    shop.tags = {tag};
    rows.put(model::kTableInstances, model::key_on_node(id, "shop"), encode(shop));
  }
  void expect_only(std::string_view address) const {
    for (const char* name : {"shop.service.mesh", "any.query.mesh"})
      expect({name}, address.empty() ? "NXDOMAIN" : fmt::format("| {}. 0 A {} |", name, address));
  }
};

TEST_CASE("a host that has just fallen silent stays in an answer that would otherwise be empty") {
  SilentShop mesh;
  mesh.expect_only("10.0.0.1");
  SUBCASE("until the grace ends") {
    mesh.rows.silence(SilentShop::kId, false);
    mesh.expect_only("");
  }
  SUBCASE("unless the agent would not learn of that") {
    mesh.viewpoint.has_leader = false;
    mesh.expect_only("");
  }
  SUBCASE("unless a check has failed or the host is drained") {
    for (const char* service : {"shop", ""}) {
      model::Check check;
      check.node_id = model::NodeId(SilentShop::kId);
      check.check_id = "other";
      check.service_id = check.service_name = service;
      mesh.rows.put(model::kTableChecks, model::key_on_node(check.node_id, check.check_id), encode(check));
      mesh.expect_only("");
    }
  }
  SUBCASE("unless another instance fits the name") {
    mesh.add_shop("4b1c0000-0000-4000-8000-00000000000b", "10.0.0.2", "replica");
    mesh.expect_only("10.0.0.2");
    mesh.expect({"primary.shop.service.mesh"}, "A 10.0.0.1");
  }
  SUBCASE("unless a failover finds one") {
    mesh.rows.add_query({0, {"west"}, {}});
    mesh.rows.add_group("west");
    mesh.expect_only("10.9.0.1");
    mesh.rows.silence(SilentShop::kId, true, "west");
    mesh.expect_only("10.0.0.1");
    mesh.rows.silence(SilentShop::kId, false);
    mesh.expect_only("10.9.0.1");
    mesh.rows.set_reachable({});
    mesh.expect({"shop.service.west.mesh"}, "NXDOMAIN");
  }
}

TEST_CASE("a peer's second address is returned unless the networks overlap") {
  Peered mesh;
  mesh.rows.import_shop("west", "10.9.0.1", {{"wan", {"192.0.2.1", 80}}, {"lan_ipv6", {"fd09::1", 80}}});
  mesh.expect({"shop.service.west.mesh", "AAAA"}, "AAAA fd09::1");
  mesh.west.settings.network = model::PeerNetwork::Overlapping;
  mesh.rows.put(mesh.west);
  mesh.expect({"shop.service.west.mesh", "AAAA"}, "NOERROR aa | - |");
}

}  // namespace mesh::dns::peer_names_test
