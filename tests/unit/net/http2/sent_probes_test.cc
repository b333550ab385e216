#include "net/http2/sent_probes.h"

#include "tests/test.h"

namespace mesh::net::sent_probes_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

TEST_CASE("sent probes: input releases only probes that have no separate acknowledgment") {
  const Http2Probe probe = std::make_shared<int>();
  SentProbes application;
  application.add(1, probe, kStart);
  application.on_input();
  EXPECT_EQ(probe.use_count(), 1);
  EXPECT(application.deadline() == kNever);

  SentProbes agent;
  agent.add(1, probe, kNever);
  agent.add(3, probe, kNever);
  agent.on_input();
  agent.release(1);
  EXPECT_FALSE(agent.contains(1));
  EXPECT_EQ(probe.use_count(), 2);
  agent.release_all();
  EXPECT(agent.empty());
}

TEST_CASE("sent probes: each expires at its first deadline, and is not released by expiring") {
  const Http2Probe first = std::make_shared<int>();
  const Http2Probe second = std::make_shared<int>();
  SentProbes probes;
  probes.add(1, first, kStart);
  probes.add(3, nullptr, kStart + seconds(1));
  probes.replace(1, second);
  EXPECT_EQ(first.use_count(), 1);
  EXPECT(probes.deadline() == kStart);
  EXPECT(probes.expire(kStart) == std::vector{1});
  EXPECT_EQ(second.use_count(), 2);
  EXPECT(probes.deadline() == kStart + seconds(1));
}

TEST_CASE("sent probes: after a pause of this process, the peer gets more time") {
  SentProbes probes;
  probes.add(1, nullptr, kStart);
  EXPECT(probes.expire(kStart + seconds(1)).empty());
  EXPECT(probes.deadline() == kStart + milliseconds(1500));
  EXPECT(probes.expire(probes.deadline()) == std::vector{1});
}

}  // namespace mesh::net::sent_probes_test
