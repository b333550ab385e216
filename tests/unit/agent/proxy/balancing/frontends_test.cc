#include "agent/proxy/balancing/frontends.h"

#include <set>

#include "agent/proxy/balancing/instance_route.h"
#include "tests/test.h"

namespace mesh::proxy::frontends_test {

struct Cluster {
  Cluster() {
    snapshot.endpoints = table;
    table->set("web", web);
    for (const char* pod : {"a", "b", "c"}) {
      frontend.backends.push_back({"web", pod, "node", "80"});
      web->ports["80"].push_back(
          {.node_id = model::NodeId("node"), .instance_id = pod, .mesh = {}, .healthy = true});
    }
  }
  MeshEndpoint& endpoint(std::size_t at) { return web->ports["80"].at(at); }
  // The backends that 100 connections of one client get.
  std::string reached(model::InstanceHash current = model::kAnyInstance, std::uint32_t client = 1) {
    std::set<char> pods;
    for (int i = 0; i < 100; ++i) {
      const std::uint64_t seed = backend_seed(frontend, net::IpAddress::v4(client), rng);
      pods.insert(choose_backend(snapshot, frontend, {seed, "web", current}).value().backend->instance.at(0));
    }
    return {pods.begin(), pods.end()};
  }

  std::shared_ptr<EndpointTable> table = std::make_shared<EndpointTable>();
  std::shared_ptr<ServiceEndpoints> web = std::make_shared<ServiceEndpoints>();
  ProxySnapshot snapshot;
  Frontend frontend;
  Rng rng{1};
};

TEST_CASE("a frontend prefers healthy backends, then registered ones") {
  Cluster cluster;
  EXPECT_EQ(cluster.reached(), "abc");
  cluster.endpoint(0).healthy = false;
  EXPECT_EQ(cluster.reached(), "bc");
  cluster.endpoint(1).node_id = model::NodeId("other-cluster");
  EXPECT_EQ(cluster.reached(), "c");
  cluster.web->ports["80"].pop_back();
  EXPECT_EQ(cluster.reached(), "a");
  cluster.web->ports.clear();
  EXPECT(choose_backend(cluster.snapshot, cluster.frontend, {}).value().instance == model::kAnyInstance);
  EXPECT(!choose_backend(cluster.snapshot, cluster.frontend, {.service = "db"}));
}

TEST_CASE("connections keep a healthy backend, and spread over the others when it leaves") {
  Cluster cluster;
  const model::InstanceHash current = hash_of(cluster.endpoint(2));
  EXPECT_EQ(cluster.reached(current), "c");
  cluster.endpoint(2).healthy = false;
  EXPECT_EQ(cluster.reached(current), "ab");
  cluster.endpoint(2).healthy = true;
  cluster.frontend.backends.pop_back();
  EXPECT_EQ(cluster.reached(current), "ab");
}

TEST_CASE("a sticky client's old and new connections share a backend, and only a lost backend moves them") {
  Cluster cluster;
  cluster.frontend.sticky = true;
  std::set<std::string> used;
  for (std::uint32_t client = 1; client <= 20; ++client) {
    cluster.endpoint(0).healthy = true;
    const std::string before = cluster.reached(model::kAnyInstance, client);
    EXPECT_EQ(before.size(), 1U);
    used.insert(before);
    cluster.endpoint(0).healthy = false;
    const std::string after = cluster.reached(model::kAnyInstance, client);
    EXPECT_EQ(after != before, before == "a");
    EXPECT_EQ(cluster.reached(hash_of(cluster.endpoint(0)), client), after);
  }
  EXPECT_EQ(used.size(), 3U);
}

}  // namespace mesh::proxy::frontends_test
