#include "model/plan/entry_yaml.h"

#include "base/schema/message_json.h"
#include "model/plan/policy_file.h"
#include "tests/test.h"

namespace mesh::model::entry_yaml_test {

TEST_CASE("an entry's YAML has snake_case fields, but its map keys are unchanged") {
  const JsonValue entry = parse_json(R"({"Kind": "service-resolver", "Name": "web", "ModifyIndex": 7,
      "DefaultSubset": "v1", "Subsets": {"v1": {"OnlyPassing": true}}, "Meta": {"OnlyPassing": "NULL"}})")
                              .value();
  const std::string yaml = entry_yaml(entry);
  EXPECT_EQ(yaml,
            "kind: service-resolver\nname: web\ndefault_subset: v1\nsubsets:\n  v1:\n    only_passing: true\n"
            "meta:\n  OnlyPassing: \"NULL\"\n");
  const auto file = read_policy_file(yaml, "web.yaml");
  REQUIRE(file.ok());
  EXPECT_EQ(file->entries.at(0).meta.at("OnlyPassing"), "NULL");
}

TEST_CASE("the YAML of intentions omits what the servers derive") {
  const JsonValue entry = parse_json(R"({"Kind": "service-intentions", "Name": "db", "Meta": {"a": "b"},
      "Sources": [{"Name": "web", "Action": "allow", "Precedence": 9, "Type": "consul"}]})")
                              .value();
  EXPECT_EQ(entry_yaml(entry),
            "kind: service-intentions\nname: db\nsources:\n  - name: web\n    action: allow\n");
}

}  // namespace mesh::model::entry_yaml_test
