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

}  // namespace mesh::dns::peer_names_test
