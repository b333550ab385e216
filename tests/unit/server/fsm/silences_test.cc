#include "server/problems/silences.h"

#include "model/acl/permit.h"
#include "model/problems/problem_names.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::silences_test {

using model::AclResource;
using model::Problem;

Problem slow_reports() {
  Problem problem;
  problem.id = "1f";
  problem.kind = "slow";
  problem.rule = "path";
  problem.title = "Calls to reports are slow";
  problem.service = "reports";
  problem.services = {"reports", "web"};
  return problem;
}

model::SilencePutCommand silence(const Problem& problem, Duration life = hours(1)) {
  model::SilencePutCommand command{model::silence_of(problem), life};
  command.silence.why = "export";
  return command;
}

struct Silences : Applier {
  Silences() {
    model::InitCommand init = first_init();
    init.level = model::kSilenceLevel;
    run(init);
  }
  [[nodiscard]] bool covered(const Problem& problem) const {
    return silence_mark(state().silences(), problem, time).has_value();
  }
};

model::Rights writer(AclResource resource, std::string name) {
  return model::Rights::of_rules({{resource, model::AclAccess::Write, std::move(name), false}});
}

TEST_CASE("a silence covers its problem until it expires, but not a worse or different one") {
  Silences cluster;
  REQUIRE(cluster.run(silence(slow_reports())).applied);
  EXPECT(cluster.covered(slow_reports()));
  const auto covers_after = [&cluster](void (*change)(Problem&)) {
    Problem problem = slow_reports();
    change(problem);
    return cluster.covered(problem);
  };
  EXPECT(covers_after([](Problem& problem) { problem.services.pop_back(); }));
  EXPECT(!covers_after([](Problem& problem) { problem.services.emplace_back("shop"); }));
  EXPECT(!covers_after([](Problem& problem) { problem.severity = model::ProblemSeverity::Critical; }));
  EXPECT(!covers_after([](Problem& problem) { problem.callers.emplace_back().errors = 0.5; }));
  EXPECT(!covers_after([](Problem& problem) { problem.kind = "errors"; }));
  EXPECT(!covers_after([](Problem& problem) { problem.rule = "change"; }));
  EXPECT(!covers_after([](Problem& problem) { problem.node = "b"; }));
  EXPECT(!covers_after([](Problem& problem) { problem.id = "2f"; }));
  cluster.time += hours(1);
  EXPECT(!cluster.covered(slow_reports()));
}

TEST_CASE("silences are replaced, removed, recorded in the history and restored from rows") {
  Silences cluster;
  const std::string id = cluster.run(silence(slow_reports())).id;
  EXPECT_EQ(cluster.run(silence(slow_reports(), hours(2))).id, id);
  State loaded;
  for (model::RowCursor cursor; !cursor.done;)
    for (const model::RowChange& row : cluster.state().next_rows(cursor, 1 << 20))
      REQUIRE(loaded.change(row, 0).ok());
  EXPECT_EQ(loaded.hash(), cluster.state().hash());
  EXPECT(cluster.run(model::SilenceDeleteCommand{id}).applied);
  EXPECT(!cluster.covered(slow_reports()));
  EXPECT(status_of(cluster.run(model::SilenceDeleteCommand{id})).error().code == Code::NotFound);
  const auto entries = cluster.state().history().page({}).entries;
  const auto is_silence = [](const auto& entry) {
    return model::subject_of(entry).value().kind == "silence";
  };
  EXPECT_EQ(std::ranges::count_if(entries, is_silence), 3);
}

TEST_CASE("a silence needs a reason and a bounded duration, and only expired ones make room") {
  EXPECT(model::check_silence(silence(slow_reports(), model::kSilenceLifeMax)).ok());
  EXPECT(!model::check_silence(silence(slow_reports(), model::kSilenceLifeMax + seconds(1))).ok());
  EXPECT(!model::check_silence(silence(slow_reports(), {})).ok());
  EXPECT(!model::check_silence({model::silence_of(slow_reports()), hours(1)}).ok());
  Silences cluster;
  Problem problem = slow_reports();
  for (std::size_t i = 0; i < model::kSilencesMax; ++i) {
    problem.id = std::to_string(i);
    REQUIRE(cluster.run(silence(problem)).applied);
  }
  EXPECT(status_of(cluster.run(silence(slow_reports()))).error().code == Code::Overloaded);
  cluster.time += hours(1);
  EXPECT(cluster.run(silence(slow_reports())).applied);
  EXPECT_EQ(cluster.state().silences().size(), model::kSilencesMax);
}

TEST_CASE("a host's outage is not its victims' to silence, and stays silenced when they change") {
  Problem down = slow_reports();
  down.rule = "agent-down";
  down.node = "a";
  model::ProblemSilence silenced = model::silence_of(down);
  model::Rights victim = writer(AclResource::Service, "reports");
  EXPECT(!permit_silence(victim, silenced).ok());
  down.kind = "host";
  down.service.clear();
  EXPECT(covers(silenced, down));
  silenced.service = "reports";
  EXPECT(!permit_silence(victim, silenced).ok());
}

TEST_CASE("only the owner of the service or hosts, or an operator, manages and sees a silence") {
  const auto may = [](model::Rights rights, const Problem& problem) {
    const bool permitted = model::permit(rights, {}, model::make_command(silence(problem))).ok();
    EXPECT_EQ(visible_silence(rights, model::silence_of(problem)).has_value(), permitted);
    return permitted;
  };
  EXPECT(may(writer(AclResource::Service, "reports"), slow_reports()));
  EXPECT(may(writer(AclResource::Operator, ""), slow_reports()));
  EXPECT(!may(writer(AclResource::Service, "web"), slow_reports()));
  Problem host;
  host.node = "a";
  EXPECT(may(writer(AclResource::Node, "a"), host));
  host.named_nodes = {"a", "b"};
  EXPECT(!may(writer(AclResource::Node, "a"), host));
  model::Rights owner = writer(AclResource::Service, "reports");
  EXPECT_EQ(visible_silence(owner, model::silence_of(slow_reports())).value().services.size(), 1U);
  Problem denied = slow_reports();
  denied.title = "Calls from web to reports are denied";
  EXPECT_EQ(visible_silence(owner, model::silence_of(denied)).value().title, "A problem of reports");
}

TEST_CASE("the silence of a failing check ends when it fails on another host") {
  Problem check = slow_reports();
  check.kind = "check";
  check.rule = "check";
  check.named_nodes = {check.node = "a"};
  const model::ProblemSilence silenced = model::silence_of(check);
  EXPECT(covers(silenced, check));
  check.named_nodes.emplace_back("b");
  EXPECT(!covers(silenced, check));
  model::Rights owner = writer(AclResource::Service, "reports");
  EXPECT(visible_silence(owner, silenced).value().nodes.empty());
}

}  // namespace mesh::server::silences_test
