// The whole state out and in over HTTP, and who leads.
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/v1/snapshot_archive.h"
#include "model/catalog/snapshot_file.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::snapshot_test {

constexpr const char* kClusterId = "c1a00000-0000-4000-8000-000000000001";

std::vector<Bytes> some_state(int records) {
  model::SnapshotHead head;
  head.cluster_id = kClusterId;
  model::SnapshotWriter writer;
  std::vector<Bytes> pieces{writer.begin(head)};
  for (int i = 0; i < records; ++i) pieces.push_back(writer.rows({{model::kTableKv, fmt::format("{:04}", i), Bytes(200'000, 'v')}}));
  pieces.push_back(writer.end());
  return pieces;
}

Bytes joined(const std::vector<Bytes>& pieces) {
  Bytes out;
  for (const Bytes& piece : pieces) out += piece;
  return out;
}

net::HttpResponse restore(ApiFixture& at, Bytes body) { return at.put("/v1/snapshot", std::move(body)); }

TEST_CASE("a saved state is what the servers stream, with Consul's headers") {
  ApiFixture at;
  at.open_like_dev();
  at.saved = some_state(20);
  const net::HttpResponse answer = at.get("/v1/snapshot?raw");
  EXPECT_EQ(answer.status, 200);
  EXPECT(answer.body == joined(at.saved));
  EXPECT_EQ(header_of(answer, "X-Consul-Index"), "42");
  EXPECT_EQ(header_of(answer, "X-Consul-KnownLeader"), "true");
  EXPECT_EQ(header_of(answer, "X-Consul-LastContact"), "0");
}

TEST_CASE("a saved state comes in an archive, and goes back in it only whole") {
  ApiFixture at;
  at.open_like_dev();
  at.saved = some_state(3);
  const Bytes archive = at.get("/v1/snapshot").body;
  ArchiveReader reader;
  Bytes state;
  for (const char& byte : archive) {
    reader.feed({&byte, 1});
    for (Bytes piece; !(piece = reader.next().value()).empty();) state += piece;
  }
  EXPECT(state == joined(at.saved));
  EXPECT_EQ(restore(at, archive).status, 200);
  EXPECT_EQ(at.commands.size(), 4);
  Bytes flipped = archive;
  flipped[archive.size() - 6] ^= 1;  // of the last CRC
  net::Gzip gzip;
  ArchiveWriter writer;
  Bytes crumbs = writer.begin(1);
  for (const char& byte : ByteView(state).substr(0, 100)) crumbs += writer.add({&byte, 1});
  crumbs += writer.add(state.substr(100));
  for (const Bytes& bad : {flipped, archive + "m", archive + "more", gzip.compress(Bytes(1 << 20, '\0')), crumbs + writer.end()}) EXPECT_EQ(restore(at, bad).status, 400);
  for (std::size_t size = 1; size < archive.size(); ++size) {
    ArchiveReader of_a_part;
    of_a_part.feed(ByteView(archive).substr(0, size));
    while (!of_a_part.next().value().empty()) continue;
    EXPECT_FALSE(of_a_part.finish().ok());
  }
  EXPECT_EQ(restore(at, archive.substr(0, archive.size() - 1)).status, 400);
  EXPECT_EQ(std::ranges::count_if(at.commands, [](const model::Command& one) { return one.restore()->op == model::RestoreOp::Commit; }), 1);
}

TEST_CASE("a save that is refused says why; one that breaks off is no whole answer") {
  ApiFixture at;
  at.open_like_dev();
  at.save_ends = error(Code::Denied, "saving the whole state needs a token");
  const net::HttpResponse refused = at.get("/v1/snapshot");
  EXPECT_EQ(refused.status, 403);
  EXPECT(refused.body.starts_with("saving the whole state"));
  at.saved = some_state(3);
  at.saved.pop_back();
  at.save_ends = error(Code::Unavailable, "the server is stopping");
  const auto pending = at.start("/v1/snapshot");
  REQUIRE(at.wait([&] { return pending->done; }));
  EXPECT_FALSE(pending->response.ok());
}

TEST_CASE("the whole state is not for everybody who may read") {
  ApiFixture at;
  at.saved = some_state(1);
  at.set_default(model::IntentionAction::Deny);
  EXPECT_EQ(at.get("/v1/snapshot").status, 403);
  net::HttpHeaders token;
  token.add("X-Consul-Token", std::string(kGoodToken));
  EXPECT_EQ(at.call({.target = "/v1/snapshot", .headers = token}).status, 200);
  EXPECT_EQ(at.call({.method = net::HttpMethod::Put, .target = "/v1/snapshot", .body = joined(at.saved)}).status, 403);
  EXPECT(at.commands.empty());
  EXPECT_EQ(at.call({.method = net::HttpMethod::Put, .target = "/v1/snapshot", .body = joined(at.saved), .headers = token}).status, 200);
  EXPECT_EQ(at.command_token, kGoodToken);
}

TEST_CASE("a state comes back record by record, and the last command makes it count") {
  ApiFixture at;
  at.open_like_dev();
  EXPECT_EQ(restore(at, joined(some_state(20))).status, 200);
  REQUIRE_EQ(at.commands.size(), 21);
  for (std::size_t i = 0; i < 20; ++i) {
    EXPECT(at.commands[i].restore()->op == model::RestoreOp::Rows);
    EXPECT_EQ(at.commands[i].restore()->sequence, i);
    EXPECT_EQ(at.commands[i].restore()->cluster_id, kClusterId);
  }
  EXPECT(at.commands.back().restore()->op == model::RestoreOp::Commit);
  EXPECT_EQ(at.commands.back().restore()->sequence, 20);
  EXPECT_EQ(at.commands.back().restore()->hashes.size(), 1);
}

TEST_CASE("records that are larger than a Raft entry are restored in smaller commands") {
  ApiFixture at;
  at.open_like_dev();
  model::SnapshotHead head;
  head.cluster_id = kClusterId;
  model::SnapshotWriter writer;
  Bytes file = writer.begin(head);
  file += writer.rows({{model::kTableInstances, "a", Bytes(200'000, 'v')}, {model::kTableInstances, "b", Bytes(900'000, 'v')}});
  file += writer.rows({{model::kTableKv, "c", "v"}, {model::kTableHistory, "d", Bytes(1'800'000, 'v')}});
  file += writer.end();
  EXPECT_EQ(restore(at, file).status, 200);
  std::string keys;
  for (const model::Command& command : at.commands) {
    EXPECT(encode(command).size() < 1024 * 1024);
    const auto batch = decode<model::ChangeSet>(command.restore()->rows);
    REQUIRE(batch.ok());
    for (const model::RowChange& row : batch->rows) keys += row.key;
  }
  EXPECT_EQ(keys, "abc");
}

TEST_CASE("a damaged, cut or empty file is refused with the place, and never counts") {
  ApiFixture at;
  at.open_like_dev();
  const Bytes good = joined(some_state(5));
  Bytes damaged = good;
  damaged[700'000] = static_cast<char>(damaged[700'000] ^ 1);
  const net::HttpResponse answer = restore(at, damaged);
  EXPECT_EQ(answer.status, 400);
  EXPECT(answer.body.find("corrupt at byte") != std::string::npos);
  EXPECT(restore(at, good.substr(0, good.size() - 1)).body.find("truncated") != std::string::npos);
  EXPECT_EQ(restore(at, "not a state at all").status, 400);
  EXPECT_EQ(restore(at, "").status, 400);
  REQUIRE(at.wait([&] { return !at.commands.empty() && at.commands.back().restore()->op == model::RestoreOp::Abort; }));
  for (const model::Command& command : at.commands) EXPECT(command.restore()->op != model::RestoreOp::Commit);
}

TEST_CASE("what the servers say to a restore is the answer") {
  ApiFixture at;
  at.open_like_dev();
  at.next_result.code = static_cast<std::uint32_t>(Code::Precondition);
  at.next_result.message = "the saved state is of another cluster";
  const net::HttpResponse answer = restore(at, joined(some_state(2)));
  EXPECT_EQ(answer.status, 500);
  EXPECT(answer.body.starts_with("the saved state is of another cluster"));
}

TEST_CASE("leadership is handed over by Consul's call") {
  ApiFixture at;
  at.open_like_dev();
  const net::HttpResponse answer = at.call({.method = net::HttpMethod::Post, .target = "/v1/operator/raft/transfer-leader?id=host-b"});
  EXPECT_EQ(answer.status, 200);
  EXPECT_EQ(json_of(answer).find("Success")->boolean(), true);
  EXPECT_EQ(at.transfer.server, "host-b");
}

TEST_CASE("how many servers may fail follows from those that are well") {
  model::StatusResponse status;
  status.commit_index = 1000;
  for (std::uint64_t id = 1; id <= 5; ++id) {
    model::ServerStatus& server = status.servers.emplace_back();
    server.server_id = id;
    server.role = id == 1 ? model::ServerRole::Leader : model::ServerRole::Voter;
    if (id != 1) server.last_contact = milliseconds(20);
  }
  EXPECT(autopilot_health(status).healthy);
  EXPECT_EQ(autopilot_health(status).failure_tolerance, 2);
  for (const auto& [trouble, tolerance] : std::map<std::string, std::uint64_t>{
           {"not catching up", 1}, {"log damaged", 1}, {"full disk", 1}, {"slow disk", 2}, {"older release", 2}}) {
    status.servers[4].trouble = trouble;
    EXPECT_EQ(autopilot_health(status).failure_tolerance, tolerance);
    EXPECT_EQ(autopilot_health(status).healthy, tolerance == 2);
  }
  status.servers[4].last_contact = seconds(60);
  EXPECT_FALSE(autopilot_health(status).healthy);
  EXPECT_EQ(autopilot_health(status).failure_tolerance, 1);
  status.servers[3].lag = 900;
  EXPECT_EQ(autopilot_health(status).failure_tolerance, 0);
  EXPECT_EQ(autopilot_health(status).servers[3].last_index, 100);
  EXPECT_EQ(autopilot_health(status).servers[4].serf_status, "failed");
  status.autopilot = {.last_contact_threshold = minutes(2), .max_trailing_logs = 900};
  EXPECT(autopilot_health(status).healthy);
  status.autopilot->last_contact_threshold = milliseconds(10);
  EXPECT_FALSE(autopilot_health(status).servers[1].healthy);
  EXPECT_EQ(autopilot_health(status).servers[1].serf_status, "alive");
}

}  // namespace mesh::agent::snapshot_test
