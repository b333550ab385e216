#include "base/text/json.h"

#include "daemon/kubernetes/cni_messages.h"
#include "tests/test.h"

namespace mesh::kubernetes::cni_messages_test {

const std::string kOwnPlugin =
    R"({"type":"meshd-cni","stateDir":"/state","capabilities":{"io.kubernetes.cri.pod-annotations":true}})";

TEST_CASE("the plugin is appended to a list, whose other settings remain") {
  const std::string start =
      R"({"cniVersion":"1.0.0","name":"a","disableCheck":true,"plugins":[{"type":"ptp"})";
  EXPECT_EQ(chained_config(start + "]}", "/state").value(), start + "," + kOwnPlugin + "]}\n");
}

TEST_CASE("a single plugin's configuration becomes a list with the same name") {
  const std::string single = R"({"cniVersion":"0.3.1","name":"a","type":"bridge"})";
  EXPECT_EQ(chained_config(single, "/state").value(),
            R"({"cniVersion":"0.3.1","name":"a","plugins":[)" + single + "," + kOwnPlugin + "]}\n");
}

TEST_CASE("a configuration that cannot be chained is rejected") {
  for (const char* text : {"", "[]", R"({"cniVersion":"1.0.0","plugins":[]})", R"({"type":"bridge"})",
                           R"({"cniVersion":"0.2.0","type":"bridge"})"}) {
    CAPTURE(text);
    EXPECT_FALSE(chained_config(text, "/state").ok());
  }
}

TEST_CASE("a pod's address is the first IPv4 address of the result that is not a loopback address") {
  const auto result = parse_json(R"({"ips":[{"address":"fd00::2/64"},{"address":"127.0.0.1/8"},)"
                                 R"({"address":"10.1.0.2/24"},{"address":"10.2.0.2/24"}]})");
  EXPECT_EQ(ipv4_of_result(*result), "10.1.0.2");
  EXPECT_EQ(ipv4_of_result(JsonValue()), "");
}

TEST_CASE("the runtime's cache gives the network namespace of a pod's main interface") {
  const auto cached = [](const std::string& more) {
    return cached_sandbox(
        R"({"ifName":"eth0","cniArgs":[["K8S_POD_NAMESPACE","shop"],["K8S_POD_NAME","a"],["K8S_POD_UID","u"]],)"
        R"("result":{"interfaces":[{"name":"veth1"},{"name":"eth0","sandbox":"/run/netns/a"}],)"
        R"("ips":[{"address":"10.1.0.2/24"}]})" +
        more + "}");
  };
  EXPECT(cached("") == Sandbox{"shop/a", "u", "/run/netns/a", "10.1.0.2"});
  EXPECT_EQ(cached(R"(,"netns":"/run/netns/b")").value().netns, "/run/netns/b");
  for (const char* more : {R"(,"ifName":"lo")", R"(,"cniArgs":[["K8S_POD_UID"]])", R"(,"netns":"a")", ","}) {
    CAPTURE(more);
    EXPECT_FALSE(cached(more).has_value());
  }
}

}  // namespace mesh::kubernetes::cni_messages_test
