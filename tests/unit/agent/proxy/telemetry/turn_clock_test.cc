#include "agent/proxy/telemetry/turn_clock.h"

#include <fmt/format.h>

#include "tests/test.h"

namespace mesh::proxy::turn_clock_test {

// One connection. Times are in milliseconds.
struct Timeline {
  Timeline(TurnHabits& habits, TurnRule with) : clock(habits), rule(with) {}

  static MonoTime at(int time) { return MonoTime(hours(10) + milliseconds(time)); }
  void client(int time, std::size_t bytes = 20) { clock.on_client(at(time), bytes, rule); }
  void server(int time) { (void)clock.on_server(at(time), rule); }
  void client_end(int time) { (void)clock.on_client_end(at(time), rule); }
  void close(int time) { (void)clock.on_close(at(time), rule); }
  void exchange(int time) {
    client(time);
    server(time + 1);
  }
  // "TURNS MILLISECONDS"
  std::string take(int time) {
    const TurnTimes times = clock.take(at(time), rule);
    return fmt::format("{} {}", times.turns, to_millis(times.time));
  }

  TurnClock clock;
  TurnRule rule;
};

TEST_CASE("turns: a greeting, the rest of a response and idle time do not count") {
  TurnHabits habits;
  Timeline line(habits, TurnRule::Unknown);
  line.server(5);
  line.client(100);
  line.server(104);
  line.server(300);
  line.exchange(5000);
  EXPECT_EQ(line.take(10'000), "2 5");
  EXPECT_EQ(line.take(20'000), "0 0");
}

TEST_CASE("turns: an open turn counts as far as it has run, and only once") {
  TurnHabits habits;
  Timeline line(habits, TurnRule::Unknown);
  line.exchange(0);
  line.client(7000);
  EXPECT_EQ(line.take(10'000), "1 3001");
  EXPECT_EQ(line.take(20'000), "0 10000");
  Timeline fresh(habits, TurnRule::Unknown);  // the kernel accepts connections for a hung server
  fresh.client(21'000);
  line.server(22'000);
  EXPECT_EQ(line.take(30'000), "1 2000");
  EXPECT_EQ(fresh.take(30'000), "0 9000");
}

TEST_CASE("turns: an upload counts from its last bytes, and a pipeline from its first") {
  TurnHabits habits;
  for (const TurnRule rule : {TurnRule::Unknown, TurnRule::Replies, TurnRule::Pipelines}) {
    Timeline upload(habits, rule);
    for (int time = 0; time <= 3000; time += 10) upload.client(time, 16'384);
    upload.server(3007);
    EXPECT_EQ(upload.take(10'000), "1 7");
  }
  Timeline pipeline(habits, TurnRule::Pipelines);
  for (int time = 0; time <= 6000; time += 100) pipeline.client(time);
  pipeline.server(6001);
  EXPECT_EQ(pipeline.take(10'000), "1 6001");
}

TEST_CASE("turns: a one-way stream is not measured") {
  TurnHabits habits;
  Timeline line(habits, TurnRule::Unknown);
  line.client(0);
  EXPECT_EQ(line.take(10'000), "0 0");
  line.exchange(10'000);  // with a handshake, its third message gives it away
  for (const int time : {11'000, 12'000, 13'000}) line.client(time);
  EXPECT_EQ(line.take(20'000), "1 1");
  line.close(25'000);
  EXPECT_EQ(line.take(30'000), "0 0");
}

TEST_CASE("turns: after a message without a response, a pair's idle connections do not look slow") {
  TurnHabits habits;
  Timeline line(habits, TurnRule::Unknown);
  Timeline other(habits, TurnRule::Unknown);
  for (Timeline* each : {&line, &other}) {
    each->exchange(0);
    each->client(2);  // such as MySQL's COM_STMT_CLOSE
  }
  line.exchange(500);
  line.client(502);
  EXPECT_EQ(line.take(10'000), "2 2");
  EXPECT_EQ(other.take(10'000), "1 1");
  line.client(11'000);
  line.server(24'000);
  EXPECT_EQ(line.take(30'000), "1 13000");
}

TEST_CASE("turns: a last acknowledgement looks like a request for five minutes, and only once") {
  TurnHabits habits;
  Timeline line(habits, TurnRule::Unknown);
  line.exchange(0);
  line.client(1000);
  EXPECT_EQ(line.take(301'000), "1 300001");
  EXPECT_EQ(line.take(311'000), "0 0");
  line.server(400'000);
  line.client(400'001);
  EXPECT_EQ(line.take(410'000), "0 0");
}

TEST_CASE("turns: a client that gives up has waited, but one that says goodbye has not") {
  TurnHabits habits{.responds = true};
  Timeline goodbye(habits, TurnRule::Unknown);
  goodbye.client(0);
  goodbye.client_end(1);
  EXPECT_EQ(goodbye.take(10'000), "0 0");
  goodbye.close(15'000);
  EXPECT_EQ(goodbye.take(20'000), "0 0");

  Timeline timeout(habits, TurnRule::Unknown);
  timeout.client(0);
  timeout.client(2000);  // such as TLS's close_notify
  timeout.client_end(2001);
  timeout.server(5000);
  EXPECT_EQ(timeout.take(10'000), "1 2000");

  Timeline half_close(habits, TurnRule::Unknown);
  half_close.client(0);
  half_close.client_end(1);
  half_close.server(700);
  EXPECT_EQ(half_close.take(10'000), "1 700");
}

TEST_CASE("turns: a blocking read and a public client's unanswered bytes do not count") {
  TurnHabits habits{.responds = true};
  Timeline worker(habits, TurnRule::Pipelines);
  worker.clock.on_untimed_message();
  worker.client(100);  // it waits behind the blocking command
  EXPECT_EQ(worker.take(10'000), "0 0");
  worker.server(15'000);
  worker.exchange(15'001);
  EXPECT_EQ(worker.take(20'000), "1 1");

  Timeline stranger(habits, TurnRule::Untrusted);
  stranger.client(0);
  EXPECT_EQ(stranger.take(10'000), "0 0");
  stranger.close(12'000);
  EXPECT_EQ(stranger.take(20'000), "0 0");
}

TEST_CASE("turns: an open turn continues in another process") {
  TurnHabits habits;
  Timeline before(habits, TurnRule::Replies);
  before.client(0);
  EXPECT_EQ(before.take(4000), "0 4000");
  Timeline after(habits, TurnRule::Replies);
  after.clock.resume(Timeline::at(4000), before.clock.waited(Timeline::at(4000), before.rule).value());
  before.clock.hand_over();
  before.close(4001);
  EXPECT_EQ(before.take(4001), "0 0");
  EXPECT(after.clock.on_server(Timeline::at(5000), after.rule) == seconds(5));
  EXPECT_EQ(after.take(10'000), "1 1000");
}

}  // namespace mesh::proxy::turn_clock_test
