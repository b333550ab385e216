#include "net/loop/loop_call.h"

#include "tests/unit/net/net_fixture.h"

namespace mesh::net::loop_call_test {

struct Adder {
  void add(std::unique_ptr<int> a, const int& b, UniqueFunction<void(std::unique_ptr<int>)> done) {
    ++calls;
    done(std::make_unique<int>(*a + b));
  }
  int calls = 0;
};

TEST_CASE("a loop call runs on the callee's loop and completes on the caller's") {
  Loop caller("caller");
  Loop callee("callee");
  Adder adder;
  UniqueFunction<void(std::unique_ptr<int>, int, UniqueFunction<void(std::unique_ptr<int>)>)> add =
      LoopCall(caller, callee).bind(adder, &Adder::add);
  int sum = 0;
  add(std::make_unique<int>(2), 3, [&sum](std::unique_ptr<int> result) { sum = *result; });
  EXPECT_EQ(adder.calls, 0);
  REQUIRE(wait_for(callee, [&adder] { return adder.calls == 1; }));
  EXPECT_EQ(sum, 0);
  REQUIRE(wait_for(caller, [&sum] { return sum != 0; }));
  EXPECT_EQ(sum, 5);
}

}  // namespace mesh::net::loop_call_test
