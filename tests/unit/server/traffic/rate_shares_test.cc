// Shares of cluster-wide rate limits: who gets which part, and the call that asks for it.
#include "server/traffic/rate_shares.h"

#include <cmath>
#include <limits>

#include "base/rng.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::rate_shares_test {

struct Host {
  std::string name;
  double wanted;
  double held = 0;
};

// Hosts with an instance each, of so many, that ask in turn each second; what they hold after some rounds.
struct Pool {
  explicit Pool(double of) : equal(1 / of) {}
  void rounds(int count, std::vector<Host>& hosts) {
    for (int n = 0; n < count; ++n) {
      double sum = 0;
      for (Host& host : hosts) host.held = shares.take(host.name, {"web", "", host.wanted, host.held, equal}, now).value();
      for (const Host& host : hosts) sum += host.held;
      if (n > 2) EXPECT_LE(sum, 1 + model::kRateReserve);
      now += model::kRateReportEvery;
    }
  }
  const double equal;
  MonoTime now = MonoTime{} + hours(1);
  RateShares shares{MonoTime{}};
};

TEST_CASE("who is asked for little gets that, the others the same, and what nobody asks for is shared") {
  const struct {
    double instances;
    std::vector<double> wanted;
    std::vector<double> held;
  } rows[] = {
      {1, {5}, {1}},
      {2, {5, 5}, {0.5, 0.5}},
      {3, {0.1, 9, 9}, {0.1, 0.45, 0.45}},
      {4, {0.1, 0.1, 0.1, 0.1}, {0.25, 0.25, 0.25, 0.25}},
      {2, {0.7, 0.1}, {0.8, 0.2}},
      {10, {5}, {0.955}},          // a part is kept for nine hosts that nobody asks
      {10, {0.01, 5}, {0.01, 0.95}},
  };
  for (const auto& row : rows) {
    Pool pool(row.instances);
    std::vector<Host> hosts;
    for (const double wanted : row.wanted) hosts.push_back({std::to_string(hosts.size()), wanted});
    pool.rounds(5, hosts);
    for (std::size_t i = 0; i < hosts.size(); ++i) {
      CAPTURE(row.instances);
      CAPTURE(hosts[i].held);
      CAPTURE(row.held[i]);
      EXPECT(std::abs(hosts[i].held - row.held[i]) < 0.01);
    }
  }
}

TEST_CASE("a host gets more once the others know that they have less; who is silent has an equal part, then none; who needs nothing gives it back") {
  Pool pool(2);
  std::vector<Host> hosts = {{"a", 5}, {"b", 0.01}};
  pool.rounds(5, hosts);
  EXPECT_GT(hosts[0].held, 0.9);
  hosts[1].wanted = 5;
  const double at_once = pool.shares.take("b", {"web", "", 5, hosts[1].held, 0.5}, pool.now).value();
  EXPECT_LT(at_once, 0.1);
  pool.rounds(2, hosts);
  EXPECT(std::abs(hosts[1].held - 0.5) < 0.01);
  EXPECT_EQ(pool.shares.size(), 2u);

  std::vector<Host> alone = {{"b", 5, 0.5}};
  pool.rounds(7, alone);
  EXPECT(std::abs(alone[0].held - 0.5) < 0.01);  // "a" may go on with an equal part
  pool.rounds(5, alone);
  EXPECT_GT(alone[0].held, 0.95);
  EXPECT_EQ(pool.shares.size(), 1u);
  EXPECT(pool.shares.take("b", {"web", "", 0, 0.9, 0.5}, pool.now).ok());
  EXPECT_EQ(pool.shares.size(), 0u);
}

TEST_CASE("a leader that has just begun leaves everybody what he holds, and refuses what is no part") {
  RateShares shares(MonoTime{} + hours(1));
  const MonoTime now = MonoTime{} + hours(1);
  EXPECT_EQ(shares.take("a", {"web", "", 5, 0.8, 0.5}, now).value(), 0.8);
  EXPECT_EQ(shares.take("b", {"web", "", 5, 0.2, 0.5}, now + seconds(1)).value(), 0.2);
  EXPECT_LT(shares.take("a", {"web", "", 5, 0.8, 0.5}, now + seconds(2)).value(), 0.51);
  for (const double wrong : {-1.0, 2.0, std::numeric_limits<double>::quiet_NaN()})
    EXPECT(shares.take("a", {"web", "", 5, wrong, 0.5}, now).error().code == Code::Invalid);
}

TEST_CASE("hosts that come and go within a moment have no more than the limit together") {
  RateShares shares(MonoTime{});
  MonoTime now = MonoTime{} + hours(1);
  Rng rng(1);
  std::vector<double> held(50);
  for (int step = 0; step < 5000; ++step, now += milliseconds(1)) {
    const std::uint64_t host = rng.below(held.size());
    const double wanted = rng.below(4) == 0 ? 0 : 5;
    held[host] = shares.take(std::to_string(host), {"web", "", wanted, held[host], 0.02}, now).value();
    double sum = 0;
    for (const double part : held) sum += part;
    REQUIRE(sum <= 1 + 2 * model::kRateReserve);
  }
}

TEST_CASE("one host has so many parts at most, with names of some length") {
  RateShares shares(MonoTime{});
  const MonoTime now = MonoTime{} + hours(1);
  for (std::size_t n = 0; n < RateShares::kOfHostMax; ++n) REQUIRE(shares.take("a", {"web", std::to_string(n), 5, 0, 1}, now).ok());
  EXPECT(shares.take("a", {"web", "more", 5, 0, 1}, now).error().code == Code::Overloaded);
  EXPECT(shares.take("a", {"web", "0", 5, 0, 1}, now).ok());
  EXPECT(shares.take("b", {"web", "more", 5, 0, 1}, now).ok());
  EXPECT(shares.take("b", {"web", std::string(RateShares::kNameBytesMax, 'x'), 5, 0, 1}, now).error().code == Code::Invalid);
  REQUIRE(shares.take("a", {"web", "0", 0, 0, 1}, now).ok());
  EXPECT(shares.take("a", {"web", "more", 5, 0, 1}, now).ok());
}

TEST_CASE("an agent gets parts of the limits of services that run there, whatever else it asks for") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  REQUIRE(f.rig.register_as_agent("web").ok());
  model::RateReport report;
  for (const char* service : {"db", "web", "WEB"}) report.needs.push_back({service, "", 5, 0.3, 1e-3});
  report.needs.push_back({"web", std::string(RateShares::kNameBytesMax, 'x'), 5, 0.3, 0.5});
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  const auto grants = f.rig.call<model::RateGrants>(model::kRateReportPath, report);
  REQUIRE(grants.ok());
  EXPECT_EQ(grants->parts, std::vector<double>{-1, 0.3, 0.3, -1});  // it has only begun to lead
  f.rig.act_as({Kind::Joining, ""});
  EXPECT(f.rig.call<model::RateGrants>(model::kRateReportPath, report).error().code == Code::Denied);
}

}  // namespace mesh::server::rate_shares_test
