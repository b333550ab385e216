#include "daemon/steer/client/steering.h"

#include "daemon/steer/trouble.h"
#include "tests/test.h"

namespace mesh::daemon::steering_test {

using Link = SteerState::Link;

SteerState answered(steer::Mode mode, steer::Fault fault, std::string message, std::string hint) {
  SteerState state{.link = Link::Answered, .socket_path = "/run/meshd/steer.sock"};
  state.answer.mode = mode;
  state.answer.fault = fault;
  state.answer.message = std::move(message);
  state.answer.hint = std::move(hint);
  return state;
}

TEST_CASE("each state of the helper gives one mode, a reason and what to try") {
  const Steering best = decide_steering(answered(steer::Mode::SkLookup, steer::Fault::None, "", ""));
  EXPECT_EQ(best.mode, SteeringMode::SkLookup);
  EXPECT_EQ(best.reason, "mesh addresses are steered by sk_lookup");
  EXPECT(best.hint.empty());

  const Steering second =
      decide_steering(answered(steer::Mode::Nftables, steer::Fault::KernelTooOld, "kernel 5.4 has no sk_lookup programs", "newer"));
  EXPECT_EQ(second.mode, SteeringMode::Nftables);
  EXPECT_NE(second.reason.find("sk_lookup is not used: kernel 5.4"), std::string::npos);
  EXPECT_EQ(second.hint, "newer");

  const Steering third = decide_steering(answered(steer::Mode::None, steer::Fault::NoPermission, "not permitted", "be root"));
  EXPECT_EQ(third.mode, SteeringMode::Listeners);
  EXPECT_NE(third.reason.find("meshd-steer cannot steer: not permitted"), std::string::npos);
  EXPECT_EQ(third.hint, "be root");
}

TEST_CASE("without a helper only declared upstreams are reachable, and the hint says how to start it") {
  const SteerState state{.link = Link::NoHelper, .socket_path = "/run/meshd/steer.sock", .failure = "it is not running"};
  const Steering steering = decide_steering(state);
  EXPECT_EQ(steering.mode, SteeringMode::Listeners);
  EXPECT(steering.settled);
  EXPECT_NE(steering.reason.find("it is not running"), std::string::npos);
  EXPECT_NE(steering.hint.find("systemctl enable --now meshd-steer"), std::string::npos);
  SteerState refused = state;
  refused.link = Link::Refused;
  EXPECT_NE(decide_steering(refused).hint.find("--user"), std::string::npos);
}

TEST_CASE("nothing is settled before the helper has answered") {
  for (const Link link : {Link::Idle, Link::Waiting}) EXPECT_FALSE(decide_steering({.link = link}).settled);
}

TEST_CASE("a helper that went leaves the mode in force and is mentioned") {
  SteerState state = answered(steer::Mode::SkLookup, steer::Fault::None, "", "");
  state.link = Link::NoHelper;
  const Steering steering = decide_steering(state);
  EXPECT_EQ(steering.mode, SteeringMode::SkLookup);
  EXPECT_NE(steering.reason.find("not running now"), std::string::npos);
}

TEST_CASE("a rejection by the verifier quotes the end of its log and is not blamed on permissions") {
  const steer::Trouble trouble = steer::verifier_trouble(
      "the program", "1: a\n2: b\n3: c\n\n4: d\nattempt to corrupt spilled pointer on stack\nprocessed 4 insns\n");
  EXPECT(trouble.message.ends_with("the program: 2: b | 3: c | 4: d | attempt to corrupt spilled pointer on stack"));
  EXPECT(trouble.fault == steer::Fault::Failed);
  EXPECT(trouble.hint.find("CAP_BPF") == std::string::npos);
}

}  // namespace mesh::daemon::steering_test
