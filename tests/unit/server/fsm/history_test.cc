#include "model/catalog/history.h"

#include "tests/unit/server/command_maker.h"

namespace mesh::server::history_test {

using model::HistoryPart;

struct WithHistory : Applier {
  WithHistory() {
    model::InitCommand init = first_init();
    init.level = 2;
    run(init);
  }
};

std::vector<model::HistoryEntry> entries_of(const State& state, HistoryPart part) {
  std::vector<model::HistoryEntry> all;
  for (model::HistoryRequest request{part};;) {
    const model::HistoryResponse page = state.history().page(request);
    all.insert(all.end(), page.entries.begin(), page.entries.end());
    if (page.next.empty()) return all;
    request.from = page.next;
  }
}

std::map<std::pair<model::TableId, Bytes>, Bytes> kept_rows(const State& state) {
  std::map<std::pair<model::TableId, Bytes>, Bytes> rows;
  for (model::RowCursor cursor; !cursor.done;)
    for (model::RowChange& row : state.next_rows(cursor, 1 << 20))
      if (model::history_part(row.table_id)) rows[{row.table_id, row.key}] = *row.value;
  return rows;
}

TEST_CASE("undoing the history gives every earlier state") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Rng rng(seed);
    WithHistory a;
    std::vector<State> states{State(), a.state()};  // by index
    for (int i = 0; i < 200; ++i) a.run(random_command(rng)), states.push_back(a.state());
    auto rows = kept_rows(a.state());
    for (std::uint64_t index = a.index; index > 1; --index) {
      for (const HistoryPart part : {HistoryPart::Policy, HistoryPart::Catalog}) {
        for (const model::HistoryEntry& entry : entries_of(a.state(), part)) {
          if (entry.index != index) continue;
          EXPECT(model::subject_of(entry).ok());
          if (entry.before) rows[{entry.table_id, entry.key}] = *entry.before;
          else rows.erase({entry.table_id, entry.key});
        }
      }
      REQUIRE(rows == kept_rows(states[index - 1]));
    }
  }
}

TEST_CASE("churn of instances stays in its bound and pushes out no change of policy; age does") {
  WithHistory a;
  model::Command allow = model::make_command(model::IntentionUpsertCommand{{.source = "web", .destination = "db"}});
  allow.by = "ann";
  a.run(allow);
  const WallTime begun = a.time;
  for (int i = 0; i < 200; ++i) {
    model::RegisterCommand body = registration("n", "web");
    body.services[0].tags = {std::string(40'000, static_cast<char>('a' + i % 2))};
    a.time += seconds(1);
    a.run(body);
    REQUIRE(a.state().history().bytes(HistoryPart::Catalog) <= model::kHistoryBytesMax);
  }
  EXPECT(a.state().history().page({HistoryPart::Catalog}).start > begun);
  EXPECT(a.state().history().page({HistoryPart::Catalog}).start < entries_of(a.state(), HistoryPart::Catalog).front().time);
  EXPECT_EQ(entries_of(a.state(), HistoryPart::Policy).back().by, "ann");
  a.time += model::kHistoryKept;
  a.run(registration("m"));
  EXPECT(entries_of(a.state(), HistoryPart::Policy).empty());
}

TEST_CASE("the output of a check is no change, its status is; below level 2 nothing is kept") {
  WithHistory a;
  model::RegisterCommand body = registration("n");
  body.checks = {{.check_id = "c"}};
  a.run(body);
  a.run(model::CheckUpdateCommand{"n", "c", model::CheckStatus::Critical, "other words"});
  EXPECT_EQ(entries_of(a.state(), HistoryPart::Catalog).size(), 2);
  a.run(model::CheckUpdateCommand{"n", "c", model::CheckStatus::Passing, "fine"});
  EXPECT_EQ(entries_of(a.state(), HistoryPart::Catalog).at(2).node, "n");
  Applier old;
  old.run(first_init());
  old.run(body);
  EXPECT_EQ(old.state().history().rows().size(), 0);
}

}  // namespace mesh::server::history_test
