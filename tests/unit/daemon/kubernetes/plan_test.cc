#include "daemon/kubernetes/plan.h"

#include <fmt/ranges.h>

#include "tests/test.h"

namespace mesh::kubernetes::plan_test {

// The namespace shop, as the node n1 sees it.
struct Shop {
  Cluster cluster;
  std::vector<std::string> mappings;

  Pod& add_pod(const std::string& key, const std::string& app = "web") {
    Pod& pod = cluster.pods[key.find('/') == std::string::npos ? "shop/" + key : key];
    pod.uid = "uid-" + key;
    pod.node = "n1";
    pod.account = "default";
    pod.labels = {{"app", app}};
    pod.ip = fmt::format("10.1.0.{}", cluster.pods.size());
    pod.ports = {{"http", 8080}};
    pod.ready = true;
    return pod;
  }

  Service& add_service(PodPort target = {"", 8080}) {
    Service& service = cluster.services["shop/web"];
    service.ip = "10.96.0.1";
    service.selector = {{"app", "web"}};
    service.ports = {{80, std::move(target)}};
    return service;
  }

  [[nodiscard]] Plan plan() const {
    const auto identities = cli::PodIdentities::parse(mappings).value();
    Plan received = decode<Plan>(encode(make_plan(cluster, identities, "n1"))).value();
    EXPECT(validate_plan(received, identities).ok());
    return received;
  }

  [[nodiscard]] agent::containers::Container workload(const std::string& key) const {
    return plan().pods.at(key).container;
  }

  // INSTANCE:PORT of each backend.
  [[nodiscard]] std::string backends(const std::string& address = "10.96.0.1:80") const {
    const Plan made = plan();
    const auto frontend = made.frontends.by_address.find(address);
    if (frontend == made.frontends.by_address.end()) return "bypasses the mesh";
    std::vector<std::string> names;
    for (const proxy::Backend& backend : frontend->second.backends)
      names.push_back(backend.instance + ":" + backend.port);
    return fmt::format("{}", fmt::join(names, " "));
  }
};

TEST_CASE("a pod object yields its ports, probe ports, address and state") {
  const Pod pod = pod_of(*parse_json(R"({
    "metadata": {"uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z",
                 "annotations": {"mesh.capture": "true", "other": "x"}},
    "spec": {"containers": [
      {"ports": [{"name": "web", "containerPort": 80}, {"containerPort": 53, "protocol": "UDP"}],
       "readinessProbe": {"httpGet": {"port": "web"}}, "livenessProbe": {"tcpSocket": {"port": 80}}},
      {"ports": [{"containerPort": 65536}], "startupProbe": {"httpGet": {"port": "web"}},
       "lifecycle": {"preStop": {"httpGet": {"port": 81}}}}],
      "initContainers": [{"ports": [{"containerPort": 90}], "livenessProbe": {"grpc": {"port": 91}}}]},
    "status": {"podIPs": [{"ip": "fd00::2"}, {"ip": "10.1.0.2"}],
               "conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "False"}]}})"));
  EXPECT(pod.ports == ListOf<PodPort>{{"web", 80}, {"", 90}});
  EXPECT(pod.probe_ports == ListOf<std::uint32_t>{80, 81, 91});
  EXPECT(pod.settings == MapOf<std::string>{{"mesh.capture", "true"}});
  EXPECT_EQ(pod.ip, "10.1.0.2");
  EXPECT((pod.ready && pod.deleting && !pod.opted_out));
  EXPECT(pod_of(*parse_json(R"({"metadata":{"annotations":{"kubernetes.io/config.mirror":""}}})")).opted_out);
}

TEST_CASE("a Service object yields its TCP ports and its policies") {
  const Service service = service_of(*parse_json(R"({"spec": {
    "clusterIPs": ["10.96.0.1", "fd00::1"], "sessionAffinity": "ClientIP", "internalTrafficPolicy": "Local",
    "ports": [{"port": 80}, {"port": 81, "targetPort": "web"}, {"port": 82, "targetPort": 8082},
              {"port": 53, "protocol": "UDP"}]}})"));
  EXPECT(service.ports == ListOf<ServicePort>{{80, {"", 80}}, {81, {"web", 0}}, {82, {"", 8082}}});
  EXPECT_EQ(service.ip, "10.96.0.1");
  EXPECT((service.sticky && service.node_local && !service.includes_unready && !service.routed));
  EXPECT_EQ(service_of(*parse_json(R"({"spec":{"clusterIPs":["None"]}})")).ip, "");
}

TEST_CASE("only the node's own pods are workloads, but all pods are backends") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b").node = "n2";
  shop.add_service();
  const Plan plan = shop.plan();
  REQUIRE_EQ(plan.pods.size(), 1U);
  const auto& container = plan.pods.at("shop/a").container;
  EXPECT_EQ(container.failure, "");
  EXPECT_EQ(container.service.name, "shop--default");
  EXPECT(container.firewall.closed);
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:8080");
  EXPECT_EQ(plan.frontends.by_address.at("10.1.0.2:8080").backends.at(0).node, "n2");
}

TEST_CASE("a pod's other ports lead to that pod, except for its open ones") {
  Shop shop;
  shop.add_pod("a").settings["mesh.open-ports"] = "9090";
  EXPECT_EQ(shop.backends("10.1.0.1:0"), "a.shop:*");
  EXPECT(shop.plan().frontends.by_address.at("10.1.0.1:0").open_ports == ListOf<std::uint32_t>{9090});
}

TEST_CASE("a Service selects the pods of its namespace that have all of its labels") {
  Shop shop;
  shop.add_pod("a").labels = {{"app", "web"}, {"more", "x"}, {"track", "stable"}};
  shop.add_pod("b").labels["track"] = "canary";
  shop.add_pod("c", "cart").labels["track"] = "stable";
  shop.add_pod("other/d").labels["track"] = "stable";
  Service& service = shop.add_service();
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:8080");
  service.selector["track"] = "stable";
  EXPECT_EQ(shop.backends(), "a.shop:8080");
  service.selector.clear();
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
}

TEST_CASE("a named target port is resolved for each pod, and a numbered one need not be declared") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b").ports = {{"admin", 9000}, {"http", 9090}};
  shop.add_pod("c").ports.clear();
  shop.add_service({"http", 0});
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:9090");
  shop.add_service({"", 7000});
  EXPECT_EQ(shop.backends(), "a.shop:7000 b.shop:7000 c.shop:7000");
}

TEST_CASE("an unready pod is critical, and is a backend only if the Service includes such pods") {
  Shop shop;
  shop.add_pod("a").ready = false;
  Service& service = shop.add_service();
  EXPECT(shop.plan().pods.at("shop/a").health.status == model::CheckStatus::Critical);
  EXPECT_EQ(shop.backends(), "");
  EXPECT_EQ(shop.backends("10.1.0.1:8080"), "a.shop:8080");
  shop.add_pod("b");
  EXPECT(shop.plan().pods.at("shop/b").health.status == model::CheckStatus::Passing);
  EXPECT_EQ(shop.backends(), "b.shop:8080");
  service.includes_unready = true;
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:8080");
}

TEST_CASE("a terminating pod is a backend only as the last resort") {
  Shop shop;
  shop.add_pod("old").deleting = true;
  shop.add_service();
  EXPECT(shop.plan().pods.at("shop/old").health.status == model::CheckStatus::Critical);
  EXPECT_EQ(shop.backends(), "old.shop:8080");
  shop.add_pod("new");
  EXPECT_EQ(shop.backends(), "new.shop:8080");
}

TEST_CASE("the address of a terminating pod belongs to the pod that reuses it") {
  for (const std::string name : {"a", "z"}) {
    Shop shop;
    shop.add_pod("old").deleting = true;
    shop.add_pod(name).ip = "10.1.0.1";
    EXPECT_EQ(shop.backends("10.1.0.1:8080"), name + ".shop:8080");
  }
}

TEST_CASE("a node-local Service has only this node's pods") {
  Shop shop;
  shop.add_pod("far").node = "n2";
  shop.add_service().node_local = true;
  EXPECT_EQ(shop.backends(), "");
  shop.add_pod("near");
  EXPECT_EQ(shop.backends(), "near.shop:8080");
}

TEST_CASE("a routed Service leads to its pods' service even if none is ready") {
  Shop shop;
  shop.mappings = {"shop/default=web"};
  shop.add_pod("a").ready = false;
  shop.add_service().routed = true;
  EXPECT_EQ(shop.backends(), "a.shop:main");
  EXPECT(shop.plan().frontends.by_address.at("10.96.0.1:80").routed);
}

TEST_CASE("a mixed Service uses its pods outside the mesh only if none inside is ready") {
  Shop shop;
  shop.add_pod("outside").opted_out = true;
  shop.add_service();
  EXPECT(shop.plan().pods.empty());
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
  shop.add_pod("inside");
  EXPECT_EQ(shop.backends(), "inside.shop:8080");
  shop.cluster.pods["shop/inside"].ready = false;
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
  shop.cluster.pods["shop/outside"].ready = false;
  EXPECT_EQ(shop.backends(), "");
}

TEST_CASE("calls to an open port bypass the mesh") {
  Shop shop;
  Pod& pod = shop.add_pod("a");
  pod.ports.push_back({"admin", 9000});
  pod.settings["mesh.open-ports"] = "8080, 81";
  shop.add_service();
  EXPECT(shop.workload("shop/a").firewall.open_ports == ListOf<std::uint32_t>{8080, 81});
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
  EXPECT_EQ(shop.backends("10.1.0.1:8080"), "bypasses the mesh");
  EXPECT_EQ(shop.backends("10.1.0.1:9000"), "a.shop:9000");
}

TEST_CASE("a protocol annotation applies to all ports or to the listed ones") {
  Shop shop;
  Pod& pod = shop.add_pod("a");
  pod.ports.push_back({"rpc", 9090});
  pod.settings = {{"mesh.protocol", "http,9090=grpc"}, {"mesh.example.com/other", "x"}};
  const auto container = shop.workload("shop/a");
  REQUIRE_EQ(container.failure, "");
  EXPECT(container.service.ports.at(0).protocol == model::Protocol::Http);
  EXPECT(container.service.ports.at(1).protocol == model::Protocol::Grpc);
}

TEST_CASE("a pod with an invalid annotation is no backend, and its ports stay closed") {
  const MapOf<std::string> cases = {{"mesh.protocol", "x=http"}, {"mesh.open-ports", "8080,0"},
                                    {"mesh.capture", "yes"},     {"mesh.preserve-client-ip", ""},
                                    {"mesh.enabled", "no"},      {"mesh.service", "db"}};
  for (const auto& setting : cases) {
    CAPTURE(setting.first);
    Shop shop;
    shop.add_pod("a").settings = {setting};
    shop.add_pod("b");
    shop.add_service();
    const auto container = shop.workload("shop/a");
    EXPECT_NE(container.failure.find(setting.first), std::string::npos);
    EXPECT((container.firewall.closed && container.firewall.open_ports.empty()));
    EXPECT_EQ(shop.backends(), "b.shop:8080");
  }
}

TEST_CASE("a pod on the host's network must opt out") {
  Shop shop;
  shop.add_pod("a").host_network = true;
  EXPECT(shop.workload("shop/a").failure.starts_with("it uses the host's network"));
  EXPECT(shop.plan().frontends.by_address.empty());
}

TEST_CASE("two namespaces cannot get the same default identity") {
  Shop shop;
  shop.add_pod("a/pod").account = "b--c";
  shop.add_pod("a--b/pod").account = "c";
  EXPECT_EQ(shop.workload("a/pod").service.name, "a--b--c");
  EXPECT_NE(shop.workload("a--b/pod").failure.find("ambiguous"), std::string::npos);
  shop.mappings = {"a--b/c=other"};
  EXPECT_EQ(shop.workload("a--b/pod").failure, "");
  EXPECT_EQ(shop.workload("a--b/pod").service.name, "other");
}

TEST_CASE("an identity that is not a DNS label needs a mapping") {
  for (const std::string& account : {std::string("a.b"), std::string(60, 'a')}) {
    Shop shop;
    shop.add_pod("a").account = account;
    EXPECT_NE(shop.workload("shop/a").failure.find("--service shop/" + account), std::string::npos);
  }
  for (const char* mapping : {"web", "shop=web", "/a=web", "shop/=web", "shop/a=", "shop/a=other--a"}) {
    CAPTURE(mapping);
    EXPECT_FALSE(cli::PodIdentities::parse({mapping}).ok());
  }
  EXPECT_FALSE(cli::PodIdentities::parse({"shop/a=web", "shop/a=db"}).ok());
}

TEST_CASE("an IPv4-mapped ClusterIP does not invalidate the plan") {
  Shop shop;
  shop.add_pod("a");
  shop.add_service().ip = service_of(*parse_json(R"({"spec":{"clusterIPs":["::ffff:10.96.0.1"]}})")).ip;
  EXPECT(validate_plan(shop.plan(), {}).ok());
}

TEST_CASE("a plan with a setting that no object can cause is rejected") {
  Shop shop;
  shop.add_pod("a");
  const std::vector<void (*)(LocalPod&)> changes{
      [](LocalPod& pod) { pod.container.service.netns = "/run/netns/other"; },
      [](LocalPod& pod) { pod.container.service.name = "db"; },
      [](LocalPod& pod) { pod.container.service.checks.emplace_back(); },
      [](LocalPod& pod) { pod.container.sidecar.emplace(); },
      [](LocalPod& pod) { pod.container.firewall.closed = false; },
      [](LocalPod& pod) { pod.container.firewall.open_ports.push_back(65536); },
      [](LocalPod& pod) { pod.health.name = "other"; }};
  for (const auto change : changes) {
    Plan plan = shop.plan();
    change(plan.pods.at("shop/a"));
    EXPECT_FALSE(validate_plan(plan, {}).ok());
  }
  Plan plan = shop.plan();
  plan.frontends.by_address["[fd00::1]:80"].service = "web";
  EXPECT_FALSE(validate_plan(plan, {}).ok());
}

}  // namespace mesh::kubernetes::plan_test
