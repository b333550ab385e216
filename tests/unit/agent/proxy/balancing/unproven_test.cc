// The caller's catalog lists an instance as passing, but its host has rebooted since.
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::unproven_test {

void set_unproven(Host& host, const std::string& id, bool unproven) {
  LocalInstances instances = *host.next.instances;
  instances.at(id).unproven = unproven;
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

MeshEndpoint checked(const Host& host, const std::string& id) {
  MeshEndpoint endpoint = host.endpoint(id);
  endpoint.checked = true;
  return endpoint;
}

TEST_CASE("a connection skips unproven instances, on its own host and on another") {
  TwoHosts two;
  Program replica(two.loop, "127.0.0.33:0");
  two.a.run_instance("db-2", "db", replica.where());
  two.b.run_instance("db-3", "db", replica.where());
  two.a.allow_all();
  two.a.endpoints_of("db", {checked(two.a, "db-2"), checked(two.b, "db-3")});
  set_unproven(two.a, "db-2", true);
  set_unproven(two.b, "db-3", true);
  CallingProgram rejected(two.loop, two.a.mesh_address());
  EXPECT(two.is_reset(rejected));
  EXPECT_EQ(two.a.metric("meshd_proxy_attempt_failures_total", {"INSTANCE_UNKNOWN"}), 2);

  two.a.endpoints_of("db", {checked(two.a, "db-2"), checked(two.b, "db-3"), checked(two.b, "db-1")});
  two.a.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  caller.write("insert");
  REQUIRE(two.until([&] { return two.program.received() == "insert"; }));
  EXPECT(replica.calls.empty());
}

TEST_CASE("a connection that does not rely on checks reaches an unproven instance") {
  TwoHosts two;
  set_unproven(two.b, "db-1", true);
  MeshEndpoint endpoint = checked(two.b, "db-1");
  endpoint.by_panic = true;
  two.a.endpoints_of("db", {endpoint});
  two.a.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  EXPECT(two.until([&] { return two.program.calls.size() == 1; }));
}

TEST_CASE("a request reaches an instance only once its check has passed there") {
  HttpSite site;
  Host* host = &site.two.b;
  SUBCASE("on another host") {}
  SUBCASE("on the caller's host") {
    host = &site.two.a;
    run_http(*host, "db-1", site.program.where());
    host->allow_all();
  }
  site.two.a.endpoints_of("db", {checked(*host, "db-1")});
  speak_http(site.two.a, "db");
  site.two.a.publish();
  set_unproven(*host, "db-1", true);
  const std::string response = site.get("/");
  EXPECT(response.starts_with("503 INSTANCE_UNKNOWN"));
  EXPECT(site.server.requests.empty());

  set_unproven(*host, "db-1", false);
  EXPECT(site.get("/").starts_with("200 "));
  REQUIRE(site.server.requests.size() == 1);
  EXPECT_FALSE(site.server.requests[0]->request.headers.get("x-meshd-priority").has_value());
}

}  // namespace mesh::proxy::unproven_test
