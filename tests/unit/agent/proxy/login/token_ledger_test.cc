#include "agent/proxy/login/token_ledger.h"

#include "tests/test.h"

namespace mesh::proxy::token_ledger_test {

struct Rig {
  TokenLedger ledger;
  MonoTime now{hours(1)};
  int serial = 0;

  TokenGrant grant(GrantType type, std::uint64_t client) {
    return {"corp", type, std::to_string(++serial), {client, false}};
  }
  TokenLedger::Begun begin(const TokenGrant& of) {
    TokenLedger::Waiter waiter = [](const GrantResult&) {};
    return ledger.begin(of, waiter, now);
  }
  std::size_t finish(const TokenGrant& of, Result<GrantedTokens> result) {
    return ledger.finish(of, std::make_shared<const Result<GrantedTokens>>(std::move(result)), now).size();
  }
  // Returns whether the request was sent.
  bool exchange(GrantType type, std::uint64_t client, const Result<GrantedTokens>& result) {
    const TokenGrant one = grant(type, client);
    return begin(one).send && finish(one, result) == 1;
  }
};

const Result<GrantedTokens> kIssued = GrantedTokens{};
const Result<GrantedTokens> kForged = error(Code::Unauthenticated, "invalid_grant");

TEST_CASE("concurrent and late requests share one refresh") {
  Rig rig;
  const TokenGrant refresh = rig.grant(GrantType::Refresh, 1);
  EXPECT(rig.begin(refresh).send);
  for (int i = 0; i < 99; ++i) EXPECT_FALSE(rig.begin(refresh).send);
  EXPECT_EQ(rig.finish(refresh, kIssued), 100U);
  rig.now += kRefreshMemory - seconds(1);
  const GrantResult late = rig.begin(refresh).result;
  EXPECT((late != nullptr && late->ok()));
  rig.now += seconds(1);
  EXPECT(rig.begin(refresh).send);
  rig.finish(refresh, error(Code::Unavailable, "down"));
  EXPECT_FALSE(rig.begin(refresh).send);
  rig.now += kRefreshFailureMemory;
  EXPECT(rig.begin(refresh).send);
}

TEST_CASE("forged callbacks limit only their own address") {
  Rig rig;
  int sent = 0;
  for (int i = 0; i < 1000; ++i) sent += rig.exchange(GrantType::Code, 1, kForged) ? 1 : 0;
  EXPECT_EQ(sent, kClientGrantRate.burst);
  for (int i = 0; i < 1000; ++i) REQUIRE(rig.exchange(GrantType::Code, 2, kIssued));
  rig.now += kClientGrantRate.interval;
  EXPECT(rig.exchange(GrantType::Code, 1, kForged));
  EXPECT_FALSE(rig.exchange(GrantType::Code, 1, kForged));
}

TEST_CASE("forged callbacks from many addresses are bounded and do not stop refreshes") {
  Rig rig;
  int sent = 0;
  for (std::uint64_t client = 0; client < 1000; ++client)
    sent += rig.exchange(GrantType::Code, client, kForged) ? 1 : 0;
  EXPECT_EQ(sent, kTotalGrantRate.burst);
  EXPECT(rig.exchange(GrantType::Refresh, 1, kIssued));
}

TEST_CASE("token requests in flight and remembered results are bounded") {
  Rig rig;
  for (std::size_t i = 0; i <= kGrantsInFlightMax; ++i) {
    rig.now += seconds(1);
    EXPECT_EQ(rig.begin(rig.grant(GrantType::Code, 1)).send, i < kGrantsInFlightMax);
  }
  GrantedTokens large;
  large.id_token.resize(kRefreshMemoryBytesMax / 2);
  const TokenGrant first = rig.grant(GrantType::Refresh, 1);
  REQUIRE(rig.begin(first).send);
  rig.finish(first, large);
  EXPECT(rig.exchange(GrantType::Refresh, 1, large));
  EXPECT(rig.begin(first).send);
}

}  // namespace mesh::proxy::token_ledger_test
