#include "model/catalog/history.h"

#include "model/acl/attribution.h"
#include "model/peering/history_records.h"
#include "server/state/peer_history.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::history_test {

using model::HistoryPart;

struct WithHistory : Applier {
  explicit WithHistory(std::uint32_t level = 2) {
    model::InitCommand init = first_init();
    init.level = level;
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

TEST_CASE("from level 5, a full history evicts its heaviest writer, whatever name that writer claims") {
  for (const std::uint32_t level : {4U, 5U}) {
    WithHistory a(level);
    const auto write = [&a](const std::string& by, std::string destination, std::size_t bytes) {
      model::IntentionUpsertCommand body{{.source = "web", .destination = std::move(destination)}};
      body.intention.description.assign(bytes, 'x');
      model::Command command = model::make_command(body);
      command.by = by;
      a.time += seconds(1);
      a.run(command);
      REQUIRE(a.state().history().bytes(HistoryPart::Policy) <= model::kHistoryBytesMax);
    };
    write("uid 0 on a", "db", 300'000);
    const WallTime first = a.time;
    for (int i = 0; i < 40; ++i)
      write(model::without_attribution(fmt::format("uid 7 ({0} on h{0}, with token {0})", i)) + " on a", fmt::format("s{}", i), 240'000);
    EXPECT_EQ(std::ranges::count(entries_of(a.state(), HistoryPart::Policy), "uid 0 on a", &model::HistoryEntry::by), level == 5 ? 1 : 0);
    EXPECT(a.state().history().page({HistoryPart::Policy}).start > first);
  }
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

struct WithPeer : Applier {
  std::string id;
  model::NodeId gateway{"00000002-0000-4000-8000-000000000000"};

  explicit WithPeer(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    run(init);
    id = run(join_site("west", 1)).id;
  }
  void set_state(model::PeeringState state, std::uint32_t rtt_ms = 0) {
    time += seconds(1);
    const model::PeeringStatus status{.state = state, .error = std::string(500, 'e'), .rtt_ms = rtt_ms};
    REQUIRE(run(model::PeeringUpdateCommand{"west", id, {}, status}).applied);
  }
  void admit_gateway() {
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.uses_left = 1;
    put.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(put).code, 0);
    model::AdmitCommand admit{.token_id = "token", .secret_hash = "hash", .command_level = model::kPeerHistoryLevel};
    admit.member.node_id = gateway;
    admit.member.name = "gateway";
    admit.leaf = {.serial = "f2", .node_id = gateway, .not_after = WallTime(hours(24))};
    REQUIRE_EQ(run(admit).code, 0);
  }
  void report_links(std::vector<std::string> peers) {
    REQUIRE(run(model::MeshGatewayPutCommand{.gateway = {.node_id = gateway, .linked_peers = std::move(peers)}}).applied);
  }
  void import_from(const Applier& site) {
    REQUIRE(run(model::PeerImportCommand{"west", id, missing_rows(*catalog().imported("west"), site.catalog())}).applied);
  }
};

TEST_CASE("only a link that was up is recorded as down") {
  WithPeer a(model::kPeerHistoryLevel);
  a.admit_gateway();
  for (int round = 0; round < 2; ++round) {
    a.set_state(model::PeeringState::Active);  // before the gateway's report
    a.report_links({"west"});
    a.report_links({});
    a.set_state(model::PeeringState::Failing);
  }
  std::string changes;
  for (const model::HistoryEntry& entry : entries_of(a.state(), HistoryPart::Links))
    changes += fmt::format("{}>{} ", decode<model::PeerLinkRecord>(*entry.before).value().status,
                           decode<model::PeerLinkRecord>(*entry.after).value().status);
  EXPECT_EQ(changes, "connecting>up up>down down>failing failing>up up>down down>failing ");
}

TEST_CASE("a flapping link stays in its bound and pushes out no other change") {
  WithPeer a(model::kPeerHistoryLevel);
  const model::HistoryEntry created = entries_of(a.state(), HistoryPart::Policy).back();
  EXPECT_EQ(model::subject_of(created).value().kind, "peering");
  EXPECT(created.after->find(a.catalog().peering("west")->tunnel_key) == Bytes::npos);
  a.admit_gateway();
  a.report_links({"west"});
  const auto policy = a.state().history().page({HistoryPart::Policy}), catalog = a.state().history().page({HistoryPart::Catalog});
  for (int i = 0; i < 2500; ++i) a.set_state(i % 2 == 0 ? model::PeeringState::Failing : model::PeeringState::Active);
  EXPECT(a.state().history().bytes(HistoryPart::Links) <= model::kPeerHistoryBytesMax);
  const auto links = entries_of(a.state(), HistoryPart::Links);
  EXPECT(links.size() < 2500);
  EXPECT_EQ(links.back().index, a.index);
  a.set_state(model::PeeringState::Active, 50);
  EXPECT(entries_of(a.state(), HistoryPart::Links) == links);
  EXPECT(a.state().history().page({HistoryPart::Policy}) == policy);
  EXPECT(a.state().history().page({HistoryPart::Catalog}) == catalog);
}

TEST_CASE("the failure of an imported node records a limited number of its instances") {
  WithPeer a(model::kPeerHistoryLevel);
  Applier site;
  site.run(first_init());
  model::RegisterCommand body = registration("n");
  body.checks = {{.check_id = "c", .status = model::CheckStatus::Passing}};
  site.run(body);
  for (std::size_t i = 0; i <= kHistoryImportedInstancesMax; ++i) site.run(registration("n", fmt::format("s{}", i)));
  a.import_from(site);
  site.run(model::CheckUpdateCommand{"n", "c", model::CheckStatus::Critical, ""});
  a.import_from(site);
  const auto entries = entries_of(a.state(), HistoryPart::Imports);
  REQUIRE(entries.size() == 2 * kHistoryImportedInstancesMax);
  EXPECT_EQ(entries.back().node, "peer/west/n");
  EXPECT(decode<model::ImportedInstanceRecord>(*entries.back().before).value().status == model::CheckStatus::Passing);
  EXPECT(decode<model::ImportedInstanceRecord>(*entries.back().after).value().status == model::CheckStatus::Critical);
}

TEST_CASE("a time reset corrects the dates of links and imports too") {
  WithPeer a(model::kPeerHistoryLevel);
  const WallTime real = a.time;
  a.time += hours(48);
  a.set_state(model::PeeringState::Failing);
  Applier site;
  site.run(first_init());
  site.run(registration("n", "web"));
  a.import_from(site);
  a.time = real;
  REQUIRE(a.run(model::TimeResetCommand{.to = real}).applied);
  for (const HistoryPart part : {HistoryPart::Links, HistoryPart::Imports}) {
    const auto entries = entries_of(a.state(), part);
    REQUIRE(!entries.empty());
    EXPECT(entries.back().time == real);
  }
}

TEST_CASE("below level 4 the history has nothing about peers") {
  WithPeer a(model::kPeerHistoryLevel - 1);
  a.set_state(model::PeeringState::Failing);
  for (const HistoryPart part : {HistoryPart::Policy, HistoryPart::Catalog, HistoryPart::Links})
    for (const model::HistoryEntry& entry : entries_of(a.state(), part)) EXPECT(entry.table_id < model::kTablePeerings);
}

}  // namespace mesh::server::history_test
