#include "agent/claims/file_claims.h"
#include "agent/proxy_config/proxy_feed.h"
#include "agent/state/local_store.h"
#include "model/catalog/address_index.h"
#include "tests/unit/agent/claims/host.h"

namespace mesh::agent::claims_test {

TEST_CASE("a check of port 0 claims nothing") {
  EXPECT_FALSE(claim_of(model::CheckDefinition{.http = "http://127.0.0.1:0/"}).has_value());
}

TEST_CASE("a cgroup rule takes no process from another service") {
  Host host;
  host.store("pay", R"("Process":{"Unit":"pay.service"})");
  host.store("db", R"("Process":{"User":"70"})");
  for (const std::string path : {"system.slice", "/system.slice/pay.service/x", "other.slice/pay.service"})
    EXPECT_FALSE(host.admit("ant", R"("Process":{"Cgroup":")" + path + "\"}").ok());
  EXPECT_FALSE(host.admit("ant", R"("Process":{"Unit":"db.service","User":"70"})").ok());
  const auto record = host.admit("ant", R"("Process":{"Unit":"db.service"})");
  REQUIRE(record.ok());
  EXPECT(record->except_users == ListOf<std::uint32_t>{70});
}

TEST_CASE("every unit of a list is claimed") {
  Host host;
  host.store("pay", R"("Process":{"Units":["pay.service","pay-jobs.service"]})");
  EXPECT_FALSE(host.admit("ant", R"("Process":{"Unit":"pay-jobs.service"})").ok());
  EXPECT_FALSE(host.admit("ant", R"("Process":{"Units":["ant.service","pay-jobs.service"]})").ok());
  EXPECT(host.admit("ant", R"("Process":{"Units":["ant.service","ant-jobs.service"]})").ok());
}

TEST_CASE("a cgroup rule is rejected if it cannot exclude the users of all other services") {
  Host host;
  for (std::size_t uid = 1; uid <= kClaimListMax + 1; ++uid)
    host.store(fmt::format("s{}", uid), fmt::format(R"("Process":{{"User":"{}"}})", uid));
  EXPECT(error_text(host.admit("ant", R"("Process":{"Unit":"ant.service"})")).starts_with("more than"));
}

TEST_CASE("a stored conflict is reported, can be registered again, and keeps its winner") {
  const std::string fields =
      R"("Port":80,"Process":{"User":"70"},"Upstreams":[{"Name":"db","Bind":"127.0.0.1:9"}])";
  Host host;
  for (const char* name : {"pay", "ant", "pay"}) host.store(name, fields);
  EXPECT(host.admit("ant", fields).ok());
  EXPECT_EQ(unapproved_claims(host.view).size(), 2U);
  LocalState restored(kNode);
  const auto stored = parse_local_store(encode_local_store(host.view.local, {}), kNode.id);
  EXPECT(restore_local(*stored, {}, restored).empty());
  for (const char* key : {"127.0.0.1:9", kProcessClaimKey})
    EXPECT(restored.services().find("pay")->held_since(key) <
           restored.services().find("ant")->held_since(key));
}

TEST_CASE("listeners open in the order: daemon, files, earlier, later") {
  const auto listener = [](const char* owner, const char* at, bool from_file, int since) {
    return DeclaredListener{
        {net::Endpoint::parse(at).value(), owner, {model::ServiceName::parse(owner), "main"}},
        from_file,
        WallTime(seconds(since))};
  };
  std::string open;
  for (const auto& bind :
       settle_listeners({listener("a", "127.0.0.1:1", false, 1), listener("b", "0.0.0.0:1", true, 2),
                         listener("c", "unix:/x//s", false, 4), listener("d", "unix:/x/s", false, 3),
                         listener("e", "0.0.0.0:2", true, 1), listener("f", "[::1]:1", false, 5)},
                        {net::Endpoint(net::IpAddress::loopback(), 2)}))
    if (bind.conflict.empty()) open += bind.owner;
  EXPECT_EQ(open, "bdf");
}

TEST_CASE("capture treats a catalog registration on an agent's node as foreign") {
  model::Catalog catalog;
  REQUIRE(catalog.change({model::kTableNodes, kNode.id.text(), encode(kNode)}, 1).ok());
  model::ServiceInstance row = model::instance_of(Host::define("ant", R"("Port":80)"), kNode.id);
  row.owner = model::Owner::Catalog;
  REQUIRE(catalog.change({model::kTableInstances, model::key_on_node(kNode.id, "ant"), encode(row)}, 2).ok());
  EXPECT_EQ(model::addresses_on(catalog, kNode.id).ports.at(0).address, kNode.address);
}

TEST_CASE("meta keys give an API registration no hold on an external address") {
  const auto writer =
      model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, "pay"}});
  const model::Node other{
      .id = model::NodeId("bbbbbbbb-0000-4000-8000-000000000002"), .name = "b", .address = "198.51.100.2"};
  for (const std::string key : {"pod", "container"})
    for (const Source source : {Source::Api, Source::File}) {
      LocalState local(kNode);
      const std::string fields = R"("Address":"203.0.113.9","Port":80,"Meta":{")" + key + R"(":"x"})";
      REQUIRE(local.add_service(Host::define("ant", fields), {.source = source}).ok());
      model::Catalog catalog;
      const Bytes row = encode(published(local, catalog).at(0));
      REQUIRE(catalog.change({model::kTableNodes, kNode.id.text(), encode(kNode)}, 1).ok());
      REQUIRE(catalog.change({model::kTableInstances, model::key_on_node(kNode.id, "ant"), row}, 2).ok());
      EXPECT(published(local, catalog).empty());
      const Status checked = model::check_addresses(writer, catalog, other, {{80, "203.0.113.9"}});
      EXPECT_EQ(checked.ok(), source == Source::Api);
    }
}

TEST_CASE("a file with exposure mesh wins its port until the alias is approved") {
  Host host;
  LocalState& local = host.view.local;
  model::Catalog& catalog = host.view.catalog;
  ProxyFeed feed;
  const auto is_reached = [&](const std::string& id) {
    const auto snapshot = feed.update({catalog, local, "dc1", "uuid.mesh"});
    const bool dialled = !snapshot->instances->at(id).dial.empty();
    for (const model::ServiceInstance& row : published(local, catalog))
      if (row.id == id) EXPECT_EQ(row.ports.empty(), !dialled);
    return dialled;
  };
  std::uint64_t index = 0;
  const auto set_mode = [&](model::AclMode mode) {
    model::Cluster cluster;
    cluster.acl_mode = mode;
    REQUIRE(catalog.change({model::kTableCluster, {}, encode(cluster)}, ++index).ok());
  };
  const auto register_again = [&](const std::string& also_writes) {
    host.store("ant", R"("Port":80)");
    const auto writer =
        model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, "ant"},
                                 {model::AclResource::Service, model::AclAccess::Write, also_writes}});
    local.set_claims("ant", ClaimAdmission(host.view, writer, nullptr, *local.services().find("ant"))
                                .admit_service({}, {}, {})
                                .value());
  };
  host.store("ant", R"("Port":80)");
  host.store("remote", R"("Port":80,"Address":"203.0.113.9")");
  host.store("alias", R"("Port":81)");
  REQUIRE(local.add_service(Host::define("open", R"("Port":81)"), {.source = Source::File}).ok());
  REQUIRE(local.add_service(Host::define("pay", R"("Port":80,"Exposure":"mesh")"), {.source = Source::File})
              .ok());
  set_mode(model::AclMode::Allow);
  EXPECT(is_reached("ant"));
  set_mode(model::AclMode::Deny);
  EXPECT_FALSE(is_reached("ant"));
  for (const char* id : {"pay", "remote", "alias"}) EXPECT(is_reached(id));
  register_again("open");
  EXPECT_FALSE(is_reached("ant"));
  register_again("pay");
  EXPECT(is_reached("ant"));
}

}  // namespace mesh::agent::claims_test
