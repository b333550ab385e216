#include "net/loop/callback_scope.h"

#include "tests/test.h"

namespace mesh::net::callback_scope_test {

TEST_CASE("destroying a callback scope cancels its callbacks and watches") {
  auto scope = std::make_unique<CallbackScope>();
  int sum = 0;
  const auto add = scope->bind([&sum](int number) { sum += number; });
  const auto alive = scope->watch();
  add(1);
  EXPECT(alive());
  scope.reset();
  add(2);
  EXPECT(!alive());
  EXPECT_EQ(sum, 1);
}

TEST_CASE("cancelling a callback scope does not affect later callbacks") {
  CallbackScope scope;
  std::unique_ptr<int> result;
  auto earlier = scope.bind([&result] { result.reset(); });
  scope.cancel();
  auto later =
      scope.bind([&result, owned = std::make_unique<int>()]() mutable { result = std::move(owned); });
  later();
  earlier();
  EXPECT(result != nullptr);
}

TEST_CASE("nested stack watches see the scope's destruction, but not a cancellation") {
  auto scope = std::make_unique<CallbackScope>();
  const CallbackScope::StackWatch outer(*scope);
  {
    const CallbackScope::StackWatch finished(*scope);
    scope->cancel();
    EXPECT(finished());
  }
  const CallbackScope::StackWatch inner(*scope);
  EXPECT(outer());
  scope.reset();
  EXPECT(!inner());
  EXPECT(!outer());
}

}  // namespace mesh::net::callback_scope_test
