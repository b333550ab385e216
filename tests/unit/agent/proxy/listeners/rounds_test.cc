#include "agent/proxy/listeners/rounds.h"

#include <memory>

#include "tests/unit/net/net_fixture.h"

namespace mesh::proxy::rounds_test {

struct Guest final : Rounds::Visited {
  Duration visit(MonoTime) override {
    ++visits;
    if (leaves != nullptr) leaves->leave(*this);
    return pause;
  }
  int visits = 0;
  Duration pause = hours(1);
  Rounds* leaves = nullptr;
};

TEST_CASE("each is visited when it is due, also when others leave during a round") {
  net::Loop loop("test");
  Rounds rounds(loop);
  std::vector<std::unique_ptr<Guest>> guests;
  for (int n = 0; n < 100; ++n) {
    guests.push_back(std::make_unique<Guest>());
    if (n % 3 == 0) guests.back()->leaves = &rounds;
    if (n % 3 == 1) guests.back()->pause = milliseconds(1);
    rounds.join(*guests.back(), loop.now());
  }
  Guest later;
  rounds.join(later, loop.now() + hours(1));
  REQUIRE(net::wait_for(loop, [&] { return guests[1]->visits == 3; }));
  for (int n = 0; n < 100; ++n) EXPECT_EQ(guests[static_cast<std::size_t>(n)]->visits, n % 3 == 1 ? 3 : 1);
  EXPECT_EQ(later.visits, 0);
  for (const auto& guest : guests) rounds.leave(*guest);
  rounds.leave(later);
}

TEST_CASE("a round has a bound, and who is left out comes next, also when the others are due again") {
  net::Loop loop("test");
  Rounds rounds(loop);
  std::vector<std::unique_ptr<Guest>> guests;
  for (std::size_t n = 0; n < kRoundVisitsMax + 10; ++n) {
    guests.push_back(std::make_unique<Guest>());
    guests.back()->pause = {};
    rounds.join(*guests.back(), loop.now());
  }
  REQUIRE(net::wait_for(loop, [&] { return guests.front()->visits == 1; }));
  EXPECT_EQ(guests.back()->visits, 0);
  REQUIRE(net::wait_for(loop, [&] { return guests.back()->visits == 1; }));
  EXPECT_EQ(guests[kRoundVisitsMax - 1]->visits, 1);
}

}  // namespace mesh::proxy::rounds_test
