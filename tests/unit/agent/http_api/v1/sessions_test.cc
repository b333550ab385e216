// Sessions and locks over HTTP, as Consul's clients send and read them.
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::sessions_test {

std::string line(const net::HttpResponse& response) { return fmt::format("{} {}", response.status, response.body); }

model::Session made_by(ApiFixture& at, const char* body) {
  at.next_result.applied = true;
  at.next_result.id = "6e3b";
  EXPECT_EQ(line(at.put("/v1/session/create", body)), R"(200 {"ID":"6e3b"})");
  return at.commands.back().session_create()->session;
}

using Checks = std::vector<std::string>;

TEST_CASE("a session without a body is Consul's default one, on the agent's node") {
  ApiFixture at;
  const model::Session session = made_by(at, "");
  EXPECT_EQ(session.node, at.local.node().id.text());
  EXPECT_EQ(session.node_checks, Checks{"serfHealth"});
  EXPECT(Duration(session.lock_delay) == seconds(15));
  EXPECT(session.behavior == model::SessionBehavior::Release);
  EXPECT_EQ(session.ttl, "");
}

TEST_CASE("the fields of a session have the forms that Consul's clients send") {
  ApiFixture at;
  const model::Session session = made_by(at, R"({"name":"n","Node":"host-b","lockdelay":"5000ms","Behavior":"delete","ttl":"30s",
      "NodeChecks":["serfHealth","disk"],"ServiceChecks":[{"ID":"web-up","Namespace":""}]})");
  EXPECT_EQ(session.name, "n");
  EXPECT_EQ(session.node, "host-b");
  EXPECT(Duration(session.lock_delay) == seconds(5));
  EXPECT(session.behavior == model::SessionBehavior::Delete);
  EXPECT_EQ(session.ttl, "30s");
  EXPECT_EQ(model::check_ids(session), Checks{"serfHealth", "disk", "web-up"});
  const struct {
    const char* body;
    Duration delay;
  } delays[] = {{R"({"LockDelay":20})", seconds(20)},  // a number below 1000 is seconds, else nanoseconds
                {R"({"LockDelay":20000000000})", seconds(20)},
                {R"({"LockDelay":0})", Duration(0)},
                {R"({"LockDelay":"5m"})", seconds(60)}};
  for (const auto& row : delays) EXPECT(Duration(made_by(at, row.body).lock_delay) == row.delay);
  const struct {
    const char* body;
    Checks checks;
  } checks[] = {{R"({"Checks":[]})", {}},
                {R"({"NodeChecks":[]})", {}},
                {R"({"Checks":["serfHealth"]})", {"serfHealth"}},
                {R"({"Checks":["disk"]})", {"serfHealth", "disk"}},
                {R"({"NodeChecks":["disk"]})", {"disk"}}};
  for (const auto& row : checks) EXPECT_EQ(made_by(at, row.body).node_checks, row.checks);
}

TEST_CASE("a session is renewed, looked at and ended") {
  ApiFixture at;
  model::Session session;
  session.id = "6e3b";
  session.node = "host-a";
  session.lock_delay = Duration(seconds(15)).count();
  session.ttl = "30s";
  session.node_checks = {"serfHealth"};
  at.sessions = {session};
  const std::string shown = R"([{"ID":"6e3b","Name":"","Node":"host-a","LockDelay":15000000000,"Behavior":"release","TTL":"30s",)"
                            R"("NodeChecks":["serfHealth"],"ServiceChecks":null,"CreateIndex":0,"ModifyIndex":0}])";
  EXPECT_EQ(line(at.put("/v1/session/renew/6e3b")), "200 " + shown);
  EXPECT_EQ(line(at.put("/v1/session/renew/none")), "404 Session id 'none' not found");
  at.kv_answer.index = 42;
  at.kv_answer.sessions = {session};
  const auto info = at.get("/v1/session/info/6e3b?index=7&wait=20s");
  EXPECT_EQ(line(info), "200 " + shown);
  EXPECT_EQ(header_of(info, "X-Consul-Index"), "42");
  EXPECT(at.kv_reads.back().subject == model::KvSubject::Session);
  EXPECT_EQ(at.kv_reads.back().key, "6e3b");
  EXPECT(at.kv_reads.back().wait == seconds(20));
  at.kv_answer.sessions.clear();
  EXPECT_EQ(line(at.get("/v1/session/node/host-a")), "200 []");
  EXPECT(at.kv_reads.back().subject == model::KvSubject::NodeSessions);
  EXPECT_EQ(line(at.get("/v1/session/list?stale")), "200 []");
  EXPECT(at.kv_reads.back().mode == model::ReadMode::Stale);
  at.next_result.applied = true;
  EXPECT_EQ(line(at.put("/v1/session/destroy/6e3b")), "200 true");
  EXPECT_EQ(at.commands.back().session_end()->ids, Checks{"6e3b"});
}

TEST_CASE("a key is locked and given up by a session") {
  ApiFixture at;
  at.next_result.applied = true;
  EXPECT_EQ(line(at.put("/v1/kv/a?acquire=6e3b&flags=9", "me")), "200 true");
  EXPECT(at.commands.back().kv()->op == model::KvOp::Lock);
  EXPECT_EQ(at.commands.back().kv()->session, "6e3b");
  EXPECT_EQ(at.commands.back().kv()->value, "me");
  EXPECT_EQ(at.commands.back().kv()->flags, 9U);
  at.next_result.applied = false;
  EXPECT_EQ(line(at.put("/v1/kv/a?release=6e3b")), "200 false");
  EXPECT(at.commands.back().kv()->op == model::KvOp::Unlock);
  at.next_result.code = static_cast<std::uint32_t>(Code::Precondition);
  at.next_result.message = "invalid session \"6e3b\"";
  EXPECT_EQ(line(at.put("/v1/kv/a?acquire=6e3b")), "500 invalid session \"6e3b\"");  // clients look for both
}

TEST_CASE("wrong sessions and locks are refused by name") {
  ApiFixture at;
  EXPECT(line(at.put("/v1/session/create", R"({"Behavior":"keep"})")).starts_with("400 Behavior"));
  EXPECT(line(at.put("/v1/session/create", R"({"LockDelay":"soon"})")).starts_with("400 LockDelay"));
  EXPECT(line(at.put("/v1/session/create?dc=elsewhere")).starts_with("500 No path to datacenter"));
  EXPECT(line(at.put("/v1/kv/a?acquire=", "v")).starts_with("400 acquire"));
  EXPECT(line(at.put("/v1/kv/a?acquire=1&cas=3", "v")).starts_with("400 cas, acquire and release"));
  EXPECT(at.commands.empty());
}

}  // namespace mesh::agent::sessions_test
