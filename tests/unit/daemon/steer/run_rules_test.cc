#include "daemon/steer/run_rules.h"

#include "tests/test.h"

namespace mesh::steer::run_rules_test {

const UserIds kUsers{{"wiki", 5}};
const model::RunOrigin kWiki{.service = "wiki", .cgroups = {"apps.slice/wiki@1.service/main"}, .uid = 5};

CaptureList list_of(const std::vector<std::string>& captured, const std::vector<std::string>& confined = {}) {
  CaptureList list;
  for (const std::string& target : captured) list.targets.push_back(CaptureTarget::parse(target).value());
  for (const std::string& target : confined)
    list.egress.push_back({.target = CaptureTarget::parse(target).value()});
  return list;
}

std::string doubts(const CaptureList& list, const model::RunOrigin& origin) {
  std::string text;
  for (const std::string& doubt : run_doubts(list, kUsers, origin, {})) text += doubt;
  return text;
}

TEST_CASE("a command is captured by the targets that name its service's processes") {
  for (const char* target :
       {"user:wiki", "/apps.slice", "wiki@.service", "wiki@1.service", "/apps.slice/wiki@1.service/main"})
    EXPECT(run_rules(list_of({target}), kUsers, kWiki).captured);
  for (const char* target :
       {"user:shop", "/apps", "wiki.service", "wiki@2.service", "/apps.slice/wiki@1.service/other"})
    EXPECT_FALSE(run_rules(list_of({target}), kUsers, kWiki).captured);
  for (const char* path : {"user.slice/wiki.service", "system.slice/runner.service/wiki.service"})
    EXPECT_FALSE(run_rules(list_of({"wiki.service"}), kUsers, {.cgroups = {path}}).captured);
}

TEST_CASE("a command has the narrowest egress policy of its service") {
  std::vector<std::string> targets{"/apps.slice/wiki@1.service/main", "wiki@1.service", "wiki@.service",
                                   "/apps.slice", "user:wiki"};
  for (; !targets.empty(); targets.erase(targets.begin())) {
    const CaptureList list = list_of({}, targets);
    EXPECT(run_rules(list, kUsers, kWiki).egress == &list.egress.front());
  }
  EXPECT(run_rules(list_of({}, {"shop.service"}), kUsers, kWiki).egress == nullptr);
}

TEST_CASE("rules that may apply to the service but not to the command are reported") {
  const model::RunOrigin units{.service = "wiki",
                               .cgroups = {"system.slice/a.service", "system.slice/b.service"}};
  const model::RunOrigin user{.service = "wiki", .uid = 5};
  EXPECT_EQ(doubts(list_of({"a.service", "b.service", "user:wiki"}, {"a.service", "b.service", "user:wiki"}),
                   units),
            "");
  EXPECT_EQ(doubts(list_of({"c.service"}), units), "");
  EXPECT_EQ(doubts(list_of({"user:wiki", "c.service"}), user), "");
  EXPECT(doubts(list_of({"b.service"}), units).ends_with("the command follows /system.slice/a.service"));
  EXPECT(doubts(list_of({}, {"b.service"}), units).ends_with("the command follows /system.slice/a.service"));
  EXPECT(doubts(list_of({"user:wiki"}), units).ends_with("of user:wiki; specify --user"));
  EXPECT(doubts(list_of({"/apps.slice"}), units).find("of /apps.slice;") != std::string::npos);
  EXPECT(doubts(list_of({"user:wiki"}, {"c.service"}), user).find("of c.service;") != std::string::npos);
}

}  // namespace mesh::steer::run_rules_test
