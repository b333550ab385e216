#include "net/tls/handshake_schedule.h"

#include "tests/test.h"

namespace mesh::net::handshake_schedule_test {

using Schedule = HandshakeSchedule;
using Id = Schedule::Id;
using Step = Schedule::Step;

constexpr auto kClient = HandshakeSide::Client;
constexpr auto kServer = HandshakeSide::Server;

MonoTime at(std::int64_t ms) { return MonoTime(milliseconds(ms)); }

// A schedule whose handshakes are let go of by the test.
struct Fixture {
  explicit Fixture(const HandshakeScheduleOptions& options = {}) : schedule(options) {}

  Id enter(HandshakeSide side, std::int64_t now, std::int64_t deadline = 6'000) {
    return schedule.enter({.side = side, .deadline = at(deadline)}, at(now)).id;
  }
  Id enter_for(const std::string& party, std::int64_t now) {
    return schedule.enter({.side = kServer, .deadline = at(6'000), .party = party}, at(now)).id;
  }
  // 0: nothing to run.
  Id pick(std::int64_t now) {
    last = schedule.pick(at(now));
    return last.run.value_or(0);
  }
  // Picks `id`, which takes `took` ms of a thread and then waits for its peer.
  void run(Id id, std::int64_t now, std::int64_t took = 1) {
    REQUIRE(pick(now) == id);
    schedule.ran(id, Step::NeedsBytes, milliseconds(took), at(now + took));
  }

  Schedule schedule;
  Schedule::Pick last;
};

TEST_CASE("a later step goes before every first step, of the handshake that began first") {
  Fixture f;
  const Id a = f.enter(kServer, 0);
  const Id b = f.enter(kServer, 0);
  f.run(a, 1);
  f.run(b, 2);
  const Id waiting = f.enter(kServer, 3);
  f.schedule.ready(b);
  f.schedule.ready(a);
  EXPECT_EQ(f.schedule.steps_ready(), 2u);
  EXPECT_EQ(f.pick(4), a);
  EXPECT_EQ(f.pick(4), b);
  EXPECT_EQ(f.pick(4), waiting);
  EXPECT_EQ(f.pick(4), 0u);
}

TEST_CASE("handshakes begin in the order in which they came, and the newest first once the oldest has waited long") {
  Fixture f;
  const Id first = f.enter(kServer, 0);
  const Id second = f.enter(kServer, 10);
  const Id third = f.enter(kServer, 20);
  const Id newest = f.enter(kServer, 450);
  EXPECT_EQ(f.pick(499), first);
  EXPECT_EQ(f.pick(510), newest);
  EXPECT_EQ(f.pick(515), third);
  EXPECT_EQ(f.pick(516), second);
}

TEST_CASE("while threads are busy no more than begun_max are under way each way; what ends makes room") {
  Fixture f({.begun_max = 2});
  const Id a = f.enter(kServer, 0);
  const Id b = f.enter(kServer, 0);
  const Id c = f.enter(kServer, 0);
  f.run(a, 0, 0);
  f.run(b, 0, 0);
  EXPECT_EQ(f.pick(0), 0u);
  EXPECT_EQ(f.schedule.waiting(), 1u);
  EXPECT_EQ(f.schedule.begun(), 2u);
  f.schedule.ready(a);
  REQUIRE(f.pick(1) == a);
  f.schedule.ran(a, Step::Done, milliseconds(8), at(1));
  EXPECT_EQ(f.pick(1), c);
  f.schedule.leave(b);
  f.schedule.leave(b);
  EXPECT_EQ(f.schedule.begun(), 1u);
  f.schedule.ready(b);  // of one that has left: nothing
  EXPECT_EQ(f.schedule.steps_ready(), 0u);
}

TEST_CASE("the ways do not hold each other up, and take turns") {
  Fixture f({.begun_max = 1});
  const Id server = f.enter(kServer, 0);
  const Id server_next = f.enter(kServer, 0);
  f.run(server, 0, 0);
  const Id client = f.enter(kClient, 1);
  EXPECT_EQ(f.pick(1), client);
  f.schedule.leave(server);
  f.schedule.leave(client);
  const Id client_next = f.enter(kClient, 2);
  EXPECT_EQ(f.pick(2), server_next);
  EXPECT_EQ(f.pick(2), client_next);
}

TEST_CASE("an idle thread begins more than begun_max, faster than the pool can do them but not at once, up to sessions_max") {
  Fixture f({.threads = 2, .begun_max = 1, .sessions_max = 3});
  std::vector<Id> ids;
  for (int n = 0; n < 5; ++n) ids.push_back(f.enter(kClient, 0));
  f.run(ids[0], 0, 0);
  EXPECT_EQ(f.pick(0), 0u);
  EXPECT(f.last.again == at(1));  // 8 ms by two threads, four times as fast
  f.run(ids[1], 1, 0);
  f.schedule.ready(ids[0]);
  EXPECT_EQ(f.pick(8), ids[0]);  // there is other work
  EXPECT_EQ(f.pick(8), ids[2]);
  EXPECT_EQ(f.pick(100), 0u);
  EXPECT(f.last.again == at(1'001));  // when the second one's peer has been silent for too long
}

TEST_CASE("what is past its deadline is dropped before a thread has it, begun or not") {
  Fixture f;
  const Id begun = f.enter(kServer, 0, 100);
  f.run(begun, 0);
  const Id waiting = f.enter(kServer, 50, 150);
  const Id good = f.enter(kServer, 60, 5'000);
  f.schedule.ready(begun);
  EXPECT_EQ(f.pick(200), good);
  EXPECT_EQ(f.last.gone, std::vector<Id>{begun, waiting});
  EXPECT_EQ(f.schedule.dropped_total(), 2u);
  EXPECT_EQ(f.schedule.begun(), 1u);
  const Id late = f.enter(kServer, 300, 400);
  f.schedule.expire(late);  // its owner's timer was faster
  EXPECT_EQ(f.schedule.dropped_total(), 3u);
  f.schedule.expire(good);  // runs: not dropped
  EXPECT_EQ(f.schedule.dropped_total(), 3u);
}

TEST_CASE("what has less time left than handshakes take of late does not begin, but one that has just come always does") {
  Fixture f;
  const Id slow = f.enter(kClient, 0, 9'000);
  f.run(slow, 0);
  f.schedule.ready(slow);
  REQUIRE(f.pick(2'000) == slow);
  f.schedule.ran(slow, Step::Done, milliseconds(8), at(2'000));  // 2 s from begin to end
  const Id late = f.enter(kClient, 2'000, 6'000);  // an eighth of 4 s would do
  const Id fresh = f.enter(kClient, 5'400, 5'800);
  EXPECT_EQ(f.pick(5'510), fresh);
  EXPECT_EQ(f.pick(5'510), 0u);
  EXPECT_EQ(f.last.gone, std::vector<Id>{late});
}

TEST_CASE("when too many wait the one that has waited longest is refused") {
  Fixture f({.waiting_max = 2});
  const Id a = f.enter(kServer, 0);
  const Id b = f.enter(kServer, 1);
  const auto c = f.schedule.enter({.side = kServer, .deadline = at(6'000)}, at(2));
  EXPECT(c.refused == a);
  EXPECT_EQ(f.schedule.refused_total(), 1u);
  EXPECT_FALSE(f.schedule.enter({.side = kClient, .deadline = at(6'000)}, at(2)).refused.has_value());
  EXPECT_EQ(f.schedule.waiting(), 3u);
  EXPECT_EQ(f.schedule.dropped_total(), 0u);
  (void)b;
}

TEST_CASE("at sessions_max the one whose peer is silent for longest makes room, once that is long") {
  Fixture f({.begun_max = 2, .sessions_max = 2});
  const Id silent = f.enter(kServer, 0);
  const Id slow = f.enter(kServer, 0);
  f.run(silent, 0, 0);
  f.run(slow, 100, 0);
  const Id next = f.enter(kServer, 900);
  const Id last = f.enter(kServer, 901);
  EXPECT_EQ(f.pick(950), 0u);
  EXPECT(f.last.again == at(1'000));
  f.schedule.ready(slow);
  REQUIRE(f.pick(960) == slow);
  f.schedule.ran(slow, Step::NeedsBytes, milliseconds(8), at(961));
  EXPECT_EQ(f.pick(1'000), next);
  EXPECT_EQ(f.last.gone, std::vector<Id>{silent});
  EXPECT_EQ(f.schedule.refused_total(), 1u);
  EXPECT_EQ(f.pick(1'000), 0u);
  EXPECT(f.last.again == at(1'961));
  f.schedule.ready(silent);  // its bytes came just then
  f.schedule.leave(slow);
  EXPECT_EQ(f.pick(1'001), last);
}

TEST_CASE("parties take turns, in beginning and in later steps") {
  Fixture f;
  const Id first = f.enter_for("much", 0), second = f.enter_for("much", 0), third = f.enter_for("much", 0);
  f.run(first, 1);
  const Id other = f.enter_for("little", 2);
  f.run(other, 3);
  f.run(second, 4);
  for (const Id id : {first, second, other}) f.schedule.ready(id);
  EXPECT_EQ(f.pick(5), other);
  EXPECT_EQ(f.pick(5), first);
  const Id late = f.enter_for("little", 600);
  EXPECT_EQ(f.pick(601), second);  // a later step goes before every first one
  EXPECT_EQ(f.pick(601), late);
  EXPECT_EQ(f.pick(601), third);
}

TEST_CASE("when too many wait it is the party with most of them that loses one") {
  Fixture f({.waiting_max = 3});
  const Id modest = f.enter_for("little", 0);
  const Id oldest = f.enter_for("much", 1);
  f.enter_for("much", 2);
  const auto entered = f.schedule.enter({.side = kServer, .deadline = at(6'000), .party = "another"}, at(3));
  EXPECT(entered.refused == oldest);
  EXPECT_EQ(f.pick(4), modest);
}

TEST_CASE("silent peers of one party make room for another one at once") {
  Fixture f({.begun_max = 3, .sessions_max = 3});
  std::vector<Id> silent;
  for (int n = 0; n < 3; ++n) silent.push_back(f.enter_for("much", 0));
  for (const Id id : silent) f.run(id, 1, 0);
  f.enter_for("much", 2);
  EXPECT_EQ(f.pick(10), 0u);  // its own have to wait
  const Id other = f.enter_for("little", 11);
  EXPECT_EQ(f.pick(12), other);
  EXPECT_EQ(f.last.gone, std::vector<Id>{silent[0]});
  EXPECT_EQ(f.schedule.refused_total(), 1u);
}

// Handshakes from an origin, each as another party, one after the other for ten seconds, each step of 1 ms; returns how many began.
int begun_in_ten_seconds(Fixture& f, const std::string& origin, Step result) {
  int begun = 0;
  for (std::int64_t now = 0; now < 10'000; ++now, ++begun) {
    const Id id = f.schedule.enter({.side = kServer, .party = std::to_string(now), .origin = origin}, at(now)).id;
    if (f.pick(now) == 0) {
      now = to_millis(f.last.again - at(0));
      REQUIRE(f.pick(now) == id);
    }
    f.schedule.ran(id, result, milliseconds(1), at(now + 1));
    f.schedule.leave(id);
  }
  return begun;
}

TEST_CASE("an origin that never ends a handshake gets a fiftieth of a thread, and delays nobody") {
  for (const Step result : {Step::Failed, Step::NeedsBytes}) {
    Fixture f;
    const int begun = begun_in_ten_seconds(f, "stranger", result);
    EXPECT_GE(begun, 220);
    EXPECT_LE(begun, 222);
    f.schedule.enter({.side = kServer, .party = "a", .origin = "stranger"}, at(10'002));
    const Id other = f.schedule.enter({.side = kServer, .party = "b", .origin = "other"}, at(10'002)).id;
    EXPECT_EQ(f.pick(10'002), other);
    EXPECT_EQ(f.pick(10'002), 0u);
  }
}

TEST_CASE("later steps that were saved up rest their origin for a second at most") {
  Fixture f;
  std::vector<Id> ids;
  for (int n = 0; n < 60; ++n) f.run(ids.emplace_back(f.schedule.enter({.side = kServer, .origin = "host"}, at(0)).id), 0, 0);
  for (const Id id : ids) f.schedule.ready(id);
  for (const Id id : ids) f.run(id, 0, 10);
  f.schedule.enter({.side = kServer, .origin = "host"}, at(10));
  EXPECT_EQ(f.pick(10), 0u);
  EXPECT(f.last.again == at(1'010));
}

TEST_CASE("an origin that has ended one handshake is not limited, however many fail afterwards, until it is forgotten") {
  Fixture f;
  const Id good = f.schedule.enter({.side = kServer, .origin = "host"}, at(0)).id;
  REQUIRE(f.pick(0) == good);
  f.schedule.ran(good, Step::Done, milliseconds(100), at(0));
  EXPECT_EQ(begun_in_ten_seconds(f, "host", Step::Failed), 10'000);
  for (std::size_t n = 0; n < kStandingsMax; ++n) f.schedule.leave(f.schedule.enter({.side = kServer, .origin = std::to_string(n)}, at(0)).id);
  EXPECT_LT(begun_in_ten_seconds(f, "host", Step::Failed), 300);
}

TEST_CASE("time_begun counts from the begin on and ends no later than the deadline") {
  Fixture f;
  const auto enter = [&](std::int64_t time) {
    return f.schedule.enter({.side = kClient, .deadline = at(6'000), .time_begun = milliseconds(time)}, at(0)).id;
  };
  const Id brief = enter(100);
  const Id whole = enter(60'000);
  f.run(brief, 400);
  f.run(whole, 400);
  f.schedule.ready(brief);
  f.schedule.ready(whole);
  EXPECT_EQ(f.pick(501), whole);
  EXPECT_EQ(f.last.gone, std::vector<Id>{brief});
  const Id forever = f.schedule.enter({.side = kClient}, at(600)).id;
  EXPECT_EQ(f.pick(700), forever);
}

TEST_CASE("one caller's flood queues at the client, not at the server") {
  Fixture f;
  const auto enter = [&](const char* party, const char* peer) {
    return f.schedule.enter({.side = kClient, .party = party, .peer = peer}, at(0)).id;
  };
  const Id first = enter("flood", "a");
  f.run(first, 0, 0);
  for (std::size_t n = 1; n < kHandshakesPerPeer; ++n) f.run(enter("flood", "a"), 0, 0);
  const Id queued = enter("flood", "a");
  const Id last = enter("flood", "a");
  EXPECT_EQ(f.pick(1), 0u);
  f.run(enter("web", "a"), 2);
  f.run(enter("flood", "b"), 3);

  f.schedule.ready(first);
  EXPECT_EQ(f.pick(100), first);
  f.schedule.ran(first, Step::Done, milliseconds(1), at(101));
  f.run(queued, 101);

  // A server that stops responding no longer holds the queue back.
  EXPECT_EQ(f.pick(599), 0u);
  EXPECT_EQ(f.last.again, at(600));
  EXPECT_EQ(f.pick(600), last);
}

}  // namespace mesh::net::handshake_schedule_test
