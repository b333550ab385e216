#include <fmt/ranges.h>

#include "cli/kubernetes/preview.h"
#include "tests/test.h"

namespace mesh::cli::kubernetes_preview_test {

std::string object(std::string_view kind, std::string_view ns, std::string_view name, std::string_view fields,
                   std::string_view metadata = R"("uid":"")") {
  return fmt::format(R"({{"kind":"{}","metadata":{{"namespace":"{}","name":"{}",{}}},{}}})", kind, ns, name,
                     metadata, fields);
}

struct Shop {
  std::string service_spec = R"("type":"ClusterIP")";
  std::string annotations{};
  std::string pod_spec{};
  std::vector<std::string> more{};
  bool outsider_is_ready = false;
};

// The Service web maps 80 (http) to 8080, 443 (https) to 8443, and has a UDP port.
Result<Preview> preview(const Shop& shop, const std::string& name = "shop") {
  std::vector<std::string> items = shop.more;
  items.insert(
      items.end(),
      {object("Namespace", "", "shop", R"("spec":{})"),
       object("Namespace", "", "joined", R"("spec":{})", R"("labels":{"mesh.enabled":"true"})"),
       object("APIService", "", "v1.", R"("spec":{})"),
       object("Service", "shop", "web",
              R"("spec":{"ports":[{"name":"http","port":80},{"name":"https","port":443},)"
              R"({"name":"dns","port":53,"protocol":"UDP"}],)" +
                  shop.service_spec + "}"),
       object("EndpointSlice", "shop", "web-1",
              R"("endpoints":[{"addresses":["10.1.0.2"]},{"addresses":["192.0.2.1"],"conditions":{"ready":)" +
                  fmt::to_string(shop.outsider_is_ready) +
                  R"(}}],"ports":[)"
                  R"({"name":"http","port":8080},{"name":"https","port":8443},)"
                  R"({"name":"dns","port":5353,"protocol":"UDP"}])",
              R"("labels":{"kubernetes.io/service-name":"web"})"),
       object("Pod", "shop", "web-a",
              R"("status":{"podIPs":[{"ip":"10.1.0.2"}]},"spec":{)" + shop.pod_spec + "}",
              R"("annotations":{)" + shop.annotations + "}")});
  return preview_namespace(parse_json(fmt::format(R"({{"items":[{}]}})", fmt::join(items, ","))).value(),
                           name);
}

std::string refused(const Shop& shop) {
  const Preview result = preview(shop).value();
  std::string text;
  for (const RefusedCaller& row : result.refused)
    text += fmt::format("{}>{}:{};", row.caller, row.target, row.port);
  return text;
}

std::string caller(std::string_view ns, std::string_view address, std::string_view metadata = R"("uid":"")") {
  return object("Pod", ns, "job",
                fmt::format(R"("spec":{{"containers":[{{"env":[{{"value":"{}"}}]}}]}})", address), metadata);
}

TEST_CASE("a preview lists the container ports behind addresses for clients outside the cluster") {
  EXPECT_EQ(refused({}), "");
  EXPECT_EQ(refused({R"("type":"LoadBalancer")"}),
            "LoadBalancer>Service web:8080;LoadBalancer>Service web:8443;");
  EXPECT_EQ(refused({R"("type":"NodePort")", R"("mesh.open-ports":"18443, 8080")"}),
            "NodePort>Service web:8443;");
  EXPECT_EQ(refused({R"("externalIPs":["192.0.2.7"])", R"("mesh.open-ports":"8443")"}),
            "external IP>Service web:8080;");
  EXPECT_EQ(refused({R"("type":"LoadBalancer")", R"("mesh.enabled":"false")"}), "");
  EXPECT_EQ(refused({.annotations = R"("prometheus.io/port":"9090")",
                     .pod_spec = R"("containers":[{"ports":[{"containerPort":25,"hostPort":2525}]}])"}),
            "Prometheus>Pod shop/web-a:9090;hostPort>Pod shop/web-a:25;");
}

TEST_CASE("a preview follows references from the API server's and ingress controllers' objects") {
  const std::string service = R"("service":{"namespace":"shop","name":"web"})";
  const std::string client = R"({"clientConfig":{)" + service + "}}";
  const std::vector<std::tuple<std::string, std::string, std::string, int>> cases{
      {"ValidatingWebhookConfiguration", "", R"("webhooks":[)" + client + "]", 8443},
      {"MutatingWebhookConfiguration", "", R"("webhooks":[)" + client + "]", 8443},
      {"CustomResourceDefinition", "", R"("spec":{"conversion":{"webhook":)" + client + "}}", 8443},
      {"APIService", "", R"("spec":{)" + service + "}", 8443},
      {"Ingress", "shop", R"("spec":{"defaultBackend":{"service":{"name":"web","port":{"number":80}}}})",
       8080},
      {"Ingress", "shop",
       R"("spec":{"rules":[{"http":{"paths":[{"backend":{"service":{"name":"web","port":{"name":"https"}}}}]}}]})",
       8443},
      {"HTTPRoute", "edge",
       R"("spec":{"rules":[{"backendRefs":[{"namespace":"shop","name":"web","port":80}]}]})", 8080}};
  for (const auto& [kind, ns, fields, port] : cases)
    EXPECT_EQ(refused({.more = {object(kind, ns, "a", fields)}}),
              fmt::format("{} {}{}a>Service web:{};", kind, ns, ns.empty() ? "" : "/", port));
  EXPECT_EQ(refused({.more = {object("Ingress", "other", "a", std::get<2>(cases[4]))}}), "");
}

TEST_CASE("a preview finds pods outside the mesh whose settings name a Service") {
  const std::string open = R"("mesh.open-ports":"8443")";
  const auto with = [&](const std::string& pod) { return refused({.annotations = open, .more = {pod}}); };
  EXPECT_EQ(with(caller("plain", "http://web.shop.svc/")), "Pod plain/job>Service web:8080;");
  EXPECT_EQ(with(caller("plain", "web.shop", R"("ownerReferences":[{"kind":"Job","name":"nightly"}])")),
            "Job plain/nightly>Service web:8080;");
  EXPECT_EQ(with(caller("shop", "web:80", R"("annotations":{"mesh.enabled":"false"})")),
            "Pod shop/job>Service web:8080;");
  for (const std::string& pod : {caller("joined", "web.shop"), caller("shop", "web"), caller("plain", "web"),
                                 caller("plain", "my-web.shop web.shopping")})
    EXPECT_EQ(with(pod), "");
}

TEST_CASE("a preview names a Service with ready endpoints inside and outside the mesh") {
  const auto warnings = [](const Shop& shop) {
    return fmt::format("{}", fmt::join(preview(shop).value().warnings, "\n"));
  };
  EXPECT_EQ(warnings({}), "");
  EXPECT(warnings({.outsider_is_ready = true}).starts_with("Service web would have ready endpoints inside"));
  for (const char* annotation : {R"("mesh.enabled":"false")", R"("mesh.open-ports":"8080,8443")"})
    EXPECT_EQ(warnings({.annotations = annotation, .outsider_is_ready = true}), "");
  EXPECT_EQ(warnings({.service_spec = R"("clusterIP":"None")", .outsider_is_ready = true}), "");
}

TEST_CASE("a preview reports what its input lacks") {
  EXPECT(preview({}, "shpo").error().code == Code::NotFound);
  EXPECT(preview_namespace(parse_json(R"({"items":[]})").value(), "shop").error().code == Code::Invalid);
  const std::string routes = object(
      "CustomResourceDefinition", "", "a",
      R"("spec":{"group":"gateway.networking.k8s.io","names":{"kind":"HTTPRoute","plural":"httproutes"}})");
  const auto warns = [](const Shop& shop, std::string_view text) {
    const Preview result = preview(shop).value();
    return result.warnings.size() == 1 && result.warnings.begin()->find(text) != std::string::npos;
  };
  EXPECT(warns({.more = {routes}}, "add httproutes to the query"));
  EXPECT(warns({.pod_spec = R"("hostNetwork":true)"}, "pod web-a uses the host"));
  EXPECT(warns({.annotations = R"("mesh.open-port":"80")"}, "unknown annotation"));
  EXPECT(warns(
      {.more = {object("Service", "shop", "idle", R"("spec":{"type":"NodePort","ports":[{"port":80}]})")}},
      "Service idle has no pods now; NodePort would be refused"));
  EXPECT(preview({.pod_spec = R"("serviceAccountName":"web")"}).value().services.contains("shop--web"));
}

}  // namespace mesh::cli::kubernetes_preview_test
