#include "model/plan/intention_file.h"

#include "model/plan/policy_file.h"
#include "model/plan/prune.h"
#include "tests/test.h"

namespace mesh::model::intention_file_test {

constexpr std::string_view kFile = R"(kind: service-intentions
name: api
sources:
  - name: web
    permissions:
      - {action: allow, http: {path_exact: "/v1/items", methods: [GET, POST]}}
      - {action: allow, http: {path_regex: "/v1/items/[^/]+\\.json"}}
  - name: "node/host-a"
    action: audit
---
kind: service-intentions
name: db
sources:
  - name: web
    action: deny
)";

Result<std::vector<model::Intention>> read_intentions(std::string_view text, std::string_view file) {
  MESH_TRY(read, read_policy_file(text, file));
  return read.intentions;
}

TEST_CASE("a file of intentions comes back as it was") {
  const auto read = read_intentions(kFile, "a.yaml");
  REQUIRE(read.ok());
  REQUIRE_EQ(read->size(), 3u);
  EXPECT_EQ((*read)[0].permissions[1].http.path_regex, R"(/v1/items/[^/]+\.json)");
  EXPECT((*read)[1].audit);
  EXPECT((*read)[1].action == model::IntentionAction::Allow);
  EXPECT_EQ(yaml_of(*read), kFile);
}

TEST_CASE("what is wrong with a file of intentions is told all at once, with its place") {
  const auto read = read_intentions("- kind: service-intentions\n  name: api\n  sources: [{name: web}, {name: a, action: allow}, {name: A, action: deny}]\n"
                                    "- {kind: service-intentions}\n- {kind: service-intentions, name: db, sources: [{name: b, permissions: [{action: allow, http: {path_exact: x}}]}]}\n",
                                    "a.yaml");
  REQUIRE_FALSE(read.ok());
  const std::string& told = read.error().message;
  for (const char* part : {"a.yaml:1", "web -> api: specify an action or permissions", "A -> api is defined twice", "a.yaml:4", "service name is missing", "b -> db"})
    EXPECT(told.find(part) != std::string::npos);
  CAPTURE(told);
  EXPECT_FALSE(read_intentions("", "a.yaml").ok());
}

TEST_CASE("the file's word counts for its pairs, the present one for others") {
  auto present = read_intentions(kFile, "a.yaml").value();
  auto file = present;
  file.resize(1);
  file[0].source = "WEB";
  file[0].permissions.clear();
  const auto all = laid_over(present, file);
  REQUIRE_EQ(all.size(), 3u);
  EXPECT_EQ(all[0].source, "WEB");
  EXPECT_EQ(change_of(all[2], present).word(), "same");
  EXPECT_EQ(change_of(all[0], present).word(), "changed");
  EXPECT_EQ(change_of(all[0], present).lines.front(), "+ Action: deny");
  EXPECT_EQ(change_of(all[0], {}).word(), "new");
}

TEST_CASE("a token that is asked for counts, and what the file does not say stays") {
  const auto file = read_intentions("{kind: service-intentions, name: '*', sources: [{name: '*', action: deny}]}\n---\n"
                                    "{kind: service-intentions, name: api, sources: [{name: web, action: allow, jwt: {providers: [{name: okta}]}}]}\n", "a.yaml");
  REQUIRE(file.ok());
  REQUIRE(asks_for_tokens((*file)[1]));
  const auto open = without_tokens((*file)[1]);
  EXPECT_FALSE(asks_for_tokens(open));
  EXPECT_EQ(open.permissions.size(), 1u);  // requests only
  auto present = *file;
  present[1].jwt.reset();
  present[1].meta["team"] = "blue";
  present[1].description = "why";
  EXPECT_EQ(change_of((*file)[1], present).word(), "changed");
  const auto next = to_write(*file, present);
  EXPECT_EQ(next[0].destination, "api");  // before the denial of all others
  EXPECT(next[0].meta == present[1].meta);
  EXPECT_EQ(next[0].description, "why");
  EXPECT(next[0].jwt.has_value());
}

TEST_CASE("an omitted wildcard is deleted before its exceptions, and an empty prefix prunes nothing") {
  const auto stored = read_intentions("{kind: service-intentions, name: api, sources: [{name: a, action: deny}, {name: '*', action: allow}]}", "a").value();
  const auto omitted = omitted_rules(read_policy_file("{kind: service-intentions, name: API, sources: []}", "b").value(), stored);
  REQUIRE_EQ(omitted.size(), 2u);
  EXPECT_EQ(omitted[0].source, "*");
  EXPECT(omitted_rules({}, stored, "").empty());
  EXPECT_EQ(omitted_rules({}, stored, "A").size(), 2u);
}

TEST_CASE("applying a suggestion leaves the destination's other rules as they are") {
  const auto stored = read_intentions("{kind: service-intentions, name: api, sources: [{name: a, peer: west, action: deny}, "
                                      "{name: b, action: allow, jwt: {providers: [{name: okta}]}}]}", "a").value();
  const PolicyFile file = read_policy_file(suggestion_yaml(read_intentions(kFile, "b").value(), stored).value(), "c").value();
  EXPECT_EQ(file.intentions.size(), 5u);
  for (const Intention& rule : stored) EXPECT_EQ(change_of(rule, file.intentions).word(), "same");
}

}  // namespace mesh::model::intention_file_test
