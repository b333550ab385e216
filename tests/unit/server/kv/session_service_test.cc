// Sessions at a whole server: what is refused, renewed and read, and what ends by itself.
#include "server/kv/session_service.h"

#include "tests/unit/server/server_rig.h"

namespace mesh::server::session_service_test {

struct Rig {
  TempDir dir = TempDir::make().value();
  ServerRig at{new_cluster(dir)};

  Rig() { REQUIRE(at.apply(registration("host-a")).ok()); }

  static model::SessionCreateCommand session(std::string ttl) {
    model::SessionCreateCommand body;
    body.session.node = "host-a";
    body.session.ttl = std::move(ttl);
    return body;
  }
  // Past what agents may ask for: so that a test need not wait long.
  std::string make_short(std::string ttl, Duration lock_delay) {
    model::SessionCreateCommand body = session(std::move(ttl));
    body.session.lock_delay = lock_delay.count();
    model::Command command = model::make_command(std::move(body));
    command.random = Bytes(model::kCommandRandomBytes, 'r');
    std::optional<Result<Bytes>> made;
    at.server->host().propose(model::encode_command(command), [&](Result<Bytes> result) { made = std::move(result); });
    REQUIRE(at.wait([&] { return made.has_value(); }));
    return decode<model::CommandResult>(**made)->id;
  }
  Result<model::CommandResult> lock(const std::string& key, const std::string& by) {
    model::KvCommand body = kv_command(model::KvOp::Lock, key);
    body.session = by;
    return at.apply(body);
  }
  Result<model::SessionRenewResponse> renew(const std::string& id) {
    model::SessionRenewRequest request;
    request.id = id;
    return at.call<model::SessionRenewResponse>(model::kSessionRenewPath, request);
  }
  [[nodiscard]] const SessionTable& sessions() const { return at.server->state().sessions(); }
};

TEST_CASE("a session's time is 10 seconds to a day, in Consul's words") {
  Rig rig;
  for (const char* ttl : {"9s", "25h"}) {
    const auto refused = rig.at.apply(Rig::session(ttl));
    EXPECT(outcome_of(refused) == Code::Precondition);
    EXPECT(refused.error().message.starts_with("Invalid Session TTL"));
  }
  EXPECT(outcome_of(rig.at.apply(Rig::session("soon"))) == Code::Invalid);
  for (const char* ttl : {"10s", "24h", "0s", ""}) EXPECT(rig.at.apply(Rig::session(ttl)).ok());
  model::SessionEndCommand body;
  body.delays.emplace_back().key = "k";
  EXPECT(outcome_of(rig.at.apply(body)) == Code::Denied);  // the leader's word
}

TEST_CASE("a session is renewed by its id, and read with the name of its node") {
  Rig rig;
  const std::string id = rig.at.apply(Rig::session("10s"))->id;
  EXPECT_EQ(rig.renew(id)->session.node, "host-a");
  EXPECT(outcome_of(rig.renew("none")) == Code::NotFound);
  model::KvReadRequest request;
  request.subject = model::KvSubject::NodeSessions;
  request.key = "host-a";
  auto read = rig.at.call<model::KvReadResponse>(model::kKvReadPath, request);
  REQUIRE_EQ(read->sessions.size(), 1);
  EXPECT_EQ(read->sessions[0].node, "host-a");
  request.subject = model::KvSubject::Session;
  request.key = id;
  request.min_index = read->index;
  request.wait = minutes(1);
  std::optional<Result<Bytes>> ended;
  const auto call = rig.at.channel->call({model::kKvReadPath}, encode(request), rig.at.loop.now() + kPatience,
                                         [&](Result<Bytes> result) { ended = std::move(result); });
  REQUIRE(rig.at.apply(Rig::session("")).ok());  // another one: nothing to tell
  EXPECT_FALSE(ended.has_value());
  model::SessionEndCommand end;
  end.ids = {id};
  REQUIRE(rig.at.apply(end).ok());
  REQUIRE(rig.at.wait([&] { return ended.has_value(); }));
  EXPECT(decode<model::KvReadResponse>(**ended)->sessions.empty());
}

TEST_CASE("a session that nobody renews ends") {
  Rig rig;
  const std::string idle = rig.make_short("40ms", milliseconds(200));
  REQUIRE(rig.at.wait([&] { return rig.sessions().find(idle) == nullptr; }));
  EXPECT(outcome_of(rig.renew(idle)) == Code::NotFound);
}

TEST_CASE("an ended session's lock is free after the delay") {
  Rig rig;
  model::SessionEndCommand end;
  end.ids = {rig.make_short("", milliseconds(200))};
  const std::string other = rig.at.apply(Rig::session(""))->id;
  REQUIRE(rig.lock("k", end.ids[0])->applied);
  REQUIRE(rig.at.apply(end).ok());
  const bool early = rig.lock("k", other)->applied;
  if (rig.at.server->state().lock_delays().size() != 0) EXPECT_FALSE(early);  // else this test was held up
  REQUIRE(rig.at.wait([&] { return rig.at.server->state().lock_delays().size() == 0; }));
  EXPECT(rig.lock("k", other)->applied);
}

}  // namespace mesh::server::session_service_test
