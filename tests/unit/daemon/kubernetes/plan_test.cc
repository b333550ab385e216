#include "daemon/kubernetes/plan.h"

#include <fmt/ranges.h>

#include <set>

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

  // Ends the use of selectors, as a complete list of slices does.
  EndpointSlice& add_slice(const std::vector<std::string>& ips, const std::string& key = "shop/web-1") {
    cluster.has_slices = true;
    EndpointSlice& slice = cluster.slices[key];
    slice = {.service = "web", .ipv6 = is_ipv6(ips.at(0)), .ports = {{"", 8080}}};
    for (const std::string& ip : ips) slice.endpoints.push_back({.ip = ip, .ready = true});
    return slice;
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
  EXPECT_EQ(shop.backends(), "bypasses the mesh");  // kube-proxy refuses the connection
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
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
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
  EXPECT_EQ(shop.plan().split_services, "");
  shop.add_pod("inside");
  EXPECT_EQ(shop.backends(), "inside.shop:8080");
  shop.cluster.pods["shop/inside"].ready = false;
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
}

TEST_CASE("a plan names a Service whose mesh callers skip a ready endpoint") {
  Shop shop;
  shop.add_pod("a");
  Pod& other = shop.add_pod("b");
  shop.add_service();
  EXPECT_EQ(shop.plan().split_services, "");
  SUBCASE("a pod that opts out") { other.opted_out = true; }
  SUBCASE("an open port") { other.settings["mesh.open-ports"] = "8080"; }
  EXPECT_EQ(shop.plan().split_services, "shop/web");
  other.ready = false;
  EXPECT_EQ(shop.plan().split_services, "");
  shop.add_slice({"10.1.0.1", "192.0.2.1"});
  EXPECT_EQ(shop.plan().split_services, "shop/web");
}

TEST_CASE("the objects yield the addresses, conditions and hints that kube-proxy uses") {
  const Service service = service_of(*parse_json(R"({"spec": {"clusterIPs": ["FD00::1", "10.96.0.1"],
    "externalIPs": ["192.0.2.1"], "ports": [{"name": "web", "port": 80, "nodePort": 30080}]},
    "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.2"}, {"ip": "192.0.2.3", "ipMode": "Proxy"},
                                            {"hostname": "example.com"}]}}})"));
  EXPECT_EQ(service.ipv6, "fd00::1");
  EXPECT(service.external_ips == ListOf<std::string>{"192.0.2.1", "192.0.2.2"});
  EXPECT(service.ports == ListOf<ServicePort>{{80, {"", 80}, "web", 30080}});
  const EndpointSlice slice = slice_of(*parse_json(R"({
    "ports": [{"name": "web", "port": 80}, {"port": 53, "protocol": "UDP"}, {"name": "all"}],
    "endpoints": [{"addresses": ["10.1.0.1", "10.1.0.9"], "nodeName": "n1",
                   "hints": {"forZones": [{"name": "z"}], "forNodes": [{"name": "n1"}]}}, {"addresses": []},
                  {"addresses": ["10.1.0.2"], "conditions": {"ready": false, "terminating": true}}]})"));
  EXPECT(slice.custom);
  EXPECT(slice.ports == ListOf<PodPort>{{"web", 80}});
  EXPECT(slice.endpoints ==
         ListOf<SliceEndpoint>{{"10.1.0.1", true, false, "n1", {"z"}, {"n1"}}, {"10.1.0.2", false, true}});
}

TEST_CASE("a Service follows its slices, with or without a selector") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b", "db");
  Service& service = shop.add_service();
  EndpointSlice& slice = shop.add_slice({"10.1.0.2"});
  EXPECT_EQ(shop.backends(), "b.shop:8080");
  service.selector.clear();
  slice.ports = {{"other", 1}, {"", 5432}};
  EXPECT_EQ(shop.backends(), "b.shop:5432");
  slice.endpoints[0] = {.ip = "10.1.0.1", .draining = true};
  EXPECT_EQ(shop.backends(), "a.shop:5432");
  slice.endpoints.push_back({.ip = "192.0.2.1", .ready = true});
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
  slice.endpoints = {{.ip = "10.1.0.1"}};
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
}

TEST_CASE("another namespace's slice reaches a pod, but does not change its registration") {
  Shop shop;
  shop.add_pod("other/a");
  shop.add_service().selector.clear();
  shop.add_slice({"10.1.0.1"}).ports = {{"", 5432}};
  EXPECT_EQ(shop.backends(), "a.other:*");
  EXPECT_EQ(shop.plan().frontends.by_address.at("10.96.0.1:80").backends.at(0).number, 5432);
  EXPECT_EQ(shop.workload("other/a").service.ports.size(), 1U);
}

TEST_CASE("while slices cannot be read, only a Service without a selector uses the last known ones") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b", "db");
  Service& service = shop.add_service();
  shop.add_slice({"10.1.0.2"});
  shop.cluster.has_slices = false;
  EXPECT_EQ(shop.backends(), "a.shop:8080");
  service.selector.clear();
  EXPECT_EQ(shop.backends(), "b.shop:8080");
}

TEST_CASE("oversized custom slices affect only their own namespace") {
  Shop shop;
  shop.add_pod("a");
  Service& large = shop.cluster.services["other/web"] = shop.add_service();
  shop.cluster.services["shop/web"].selector.clear();
  large.selector.clear();
  large.ip = "10.96.0.2";
  for (int i = 0; i < 100; ++i) large.external_ips.push_back(fmt::format("192.0.2.{}", i));
  shop.add_slice(std::vector<std::string>(1000, "10.1.0.1"), "other/web-1");
  shop.add_slice({"10.1.0.1"});
  EXPECT_EQ(shop.backends("10.96.0.2:80"), "bypasses the mesh");
  EXPECT_EQ(shop.backends(), "a.shop:8080");
}

TEST_CASE("a pod's ports beyond the limit count as undeclared") {
  Shop shop;
  Pod& pod = shop.add_pod("a");
  for (std::uint16_t port = 1; port <= 100; ++port) pod.ports.push_back({"", port});
  shop.add_service({"", 100});
  EXPECT_EQ(shop.workload("shop/a").failure, "");
  EXPECT_EQ(shop.backends(), "a.shop:*");
}

TEST_CASE("topology hints apply if every ready endpoint has one, and one names this node or its zone") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b");
  shop.add_service();
  auto& endpoints = shop.add_slice({"10.1.0.1", "10.1.0.2"}).endpoints;
  shop.cluster.nodes["n1"].zone = "east";
  endpoints[0].zone_hints = {"east"};
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:8080");
  endpoints[1].zone_hints = {"west"};
  EXPECT_EQ(shop.backends(), "a.shop:8080");
  shop.cluster.nodes["n1"].zone = "north";
  EXPECT_EQ(shop.backends(), "a.shop:8080 b.shop:8080");
  shop.cluster.nodes["n1"].zone = "east";
  endpoints[0].node_hints = {"n2"};
  endpoints[1].node_hints = {"n1"};
  EXPECT_EQ(shop.backends(), "b.shop:8080");
  endpoints[1].ready = false;
  EXPECT_EQ(shop.backends(), "a.shop:8080");
}

TEST_CASE("a node port enters the mesh even if this zone has only pods outside it") {
  Shop shop;
  shop.add_pod("near").opted_out = true;
  shop.add_pod("far");
  shop.add_service().ports[0].node_port = 30080;
  auto& endpoints = shop.add_slice({"10.1.0.1", "10.1.0.2"}).endpoints;
  shop.cluster.nodes["n1"].zone = "east";
  endpoints[0].zone_hints = {"east"};
  endpoints[1].zone_hints = {"west"};
  EXPECT_EQ(shop.backends(), "bypasses the mesh");
  EXPECT_EQ(shop.backends("0.0.0.0:30080"), "far.shop:8080");
}

TEST_CASE("external addresses ignore internalTrafficPolicy, and cannot take a pod's address") {
  Shop shop;
  shop.add_pod("a").node = "n2";
  shop.add_pod("b", "db");
  Service& service = shop.add_service();
  service.node_local = true;
  service.external_ips = {"192.0.2.1", "10.1.0.2"};
  service.ports[0].number = 8080;
  service.ports[0].node_port = 30080;
  EXPECT_EQ(shop.backends("10.96.0.1:8080"), "bypasses the mesh");
  EXPECT_EQ(shop.backends("192.0.2.1:8080"), "a.shop:8080");
  EXPECT_EQ(shop.backends("0.0.0.0:30080"), "a.shop:8080");
  EXPECT_EQ(shop.backends("[::]:30080"), "bypasses the mesh");
  EXPECT_EQ(shop.backends("10.1.0.2:8080"), "b.shop:8080");
}

TEST_CASE("a host port leads to its pod on the addresses of its node only") {
  Shop shop;
  shop.cluster.nodes["n1"].ips = {"192.0.2.1", "fd00::1"};
  shop.add_pod("a").host_ports = {{"", 80, 8080}, {"fd00::1", 81, 8080}, {"192.0.2.9", 82, 8080}};
  for (const char* address : {"192.0.2.1:80", "[fd00::1]:80", "[fd00::1]:81"})
    EXPECT_EQ(shop.backends(address), "a.shop:8080");
  for (const char* address : {"192.0.2.1:81", "192.0.2.9:82"})
    EXPECT_EQ(shop.backends(address), "bypasses the mesh");
}

TEST_CASE("each address family has its own endpoints") {
  Shop shop;
  shop.add_pod("a");
  shop.add_pod("b").ipv6 = "fd01::2";
  shop.add_service().ipv6 = "fd96::1";
  EXPECT_EQ(shop.backends("[fd01::2]:8080"), "b.shop:8080");
  EXPECT_EQ(shop.backends("[fd96::1]:80"), "b.shop:8080");
  shop.add_slice({"10.1.0.1"});
  shop.add_slice({"fd01::2"}, "shop/web-2");
  EXPECT_EQ(shop.backends(), "a.shop:8080");
  EXPECT_EQ(shop.backends("[fd96::1]:80"), "b.shop:8080");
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
  EXPECT_EQ(shop.workload("a--b/pod").failure, "");
  EXPECT_FALSE(shop.workload("a--b/pod").service.name.starts_with("a--"));
  shop.mappings = {"a--b/c=other"};
  EXPECT_EQ(shop.workload("a--b/pod").failure, "");
  EXPECT_EQ(shop.workload("a--b/pod").service.name, "other");
}

TEST_CASE("an identity that is not a DNS label is derived, and stays distinct") {
  const cli::PodIdentities identities;
  EXPECT_EQ(identities.service_of("shop", "app.v2").value(), "shop---app-v2-516ef380337a6d44a06a");
  std::set<std::string> names;
  for (const std::string& ns : {std::string("shop"), std::string("shop--a"), std::string(38, 'n'),
                                std::string(39, 'n'), std::string(63, 'n')})
    for (const std::string& account : {std::string("a.b"), std::string("a-b"), std::string(62, 'a'),
                                       std::string(253, 'a'), "a" + std::string(70, '-') + "b"}) {
      Shop shop;
      shop.add_pod(ns + "/a").account = account;
      const auto container = shop.workload(ns + "/a");
      CAPTURE(container.service.name);
      EXPECT_EQ(container.failure, "");
      EXPECT(names.insert(container.service.name).second);
      EXPECT_EQ(container.service.name.starts_with("shop--"), ns == "shop");
    }
}

TEST_CASE("an invalid mapping is rejected") {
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
  plan.frontends.by_address["web:80"].service = "web";
  EXPECT_FALSE(validate_plan(plan, {}).ok());
}

}  // namespace mesh::kubernetes::plan_test
