// Gateways' quota ledgers against the real state machine, including the documented bound on overshoot.
#include "agent/proxy/usage/quota_ledger.h"
#include "base/rng.h"
#include "base/text/time_text.h"
#include "model/faults.h"
#include "server/usage/api_traffic_window.h"
#include "server/usage/quota_service.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::quota_test {

using proxy::QuotaLedger;
using Outcome = proxy::QuotaDecision::Outcome;

const std::string kAcme = "partners/acme";

struct QuotaCluster : Applier {
  MonoTime now{hours(1)};

  explicit QuotaCluster(std::string_view start = "2024-02-27T12:00:00Z") { time = *parse_time(start); }
  void pass(Duration duration) { now += duration, time += duration; }
  [[nodiscard]] QuotaLedger ledger(std::uint64_t session) const {
    QuotaLedger made(session);
    made.set_providers({"partners"}, now);
    return made;
  }
  model::QuotaTotals receive(const std::string& node, const model::QuotaReport& report) {
    if (!report.batch.counts.empty()) REQUIRE(run(model::QuotaAddCommand{node, report.batch}).applied);
    return quota_totals(state(), report, time);
  }
  void sync(QuotaLedger& gateway) {
    do {
      const model::QuotaReport report = gateway.next_report();
      gateway.acknowledge(report, receive("a", report), now);
    } while (gateway.has_unrecorded());
  }
  // The gateway's own wall clock is always wrong.
  proxy::QuotaDecision take(QuotaLedger& gateway, const model::ConsumerLimits& limits) const {
    return gateway.take(kAcme, limits, now, WallTime());
  }
  [[nodiscard]] model::QuotaUse recorded() const {
    const model::QuotaRow* row = state().quotas().find(kAcme);
    return row == nullptr ? model::QuotaUse{} : row->use.on(model::quota_day(time));
  }
  // As a new leader that got a snapshot.
  void reload() {
    const State before = state();
    machine.begin_load();
    for (model::RowCursor cursor; !cursor.done;)
      for (const model::RowChange& row : before.next_rows(cursor, 4096))
        REQUIRE(machine.load({row.table_id.value(), row.key, *row.value}).ok());
    REQUIRE(machine.end_load(raft::Index(index)).ok());
    REQUIRE(state().hash() == before.hash());
  }
};

TEST_CASE("quota periods are UTC days and months") {
  const WallTime leap = *parse_time("2024-02-29T23:59:59Z");
  EXPECT(format_time(model::end_of_day(leap)) == "2024-03-01T00:00:00Z");
  EXPECT(format_time(model::end_of_month(leap - hours(600))) == "2024-03-01T00:00:00Z");
  EXPECT(format_time(model::end_of_month(*parse_time("2025-12-01T00:00:00Z"))) == "2026-01-01T00:00:00Z");
  const std::uint32_t day = model::quota_day(leap);
  const model::QuotaUse use{day - 1, 3, 40, 500};
  EXPECT((use.on(day) == model::QuotaUse{day, 0, 40, 500}));
  EXPECT((use.on(day + 1) == model::QuotaUse{day + 1, 0, 0, 40}));
  EXPECT((use.on(day + 32) == model::QuotaUse{day + 32, 0, 0, 0}));
}

TEST_CASE("the default allowance is a hundredth of the smaller quota, but not tiny") {
  EXPECT(model::allowance_of({.daily_quota = 5}) == 1U);
  EXPECT(model::allowance_of({.daily_quota = 50}) == 5U);
  EXPECT(model::allowance_of({.monthly_quota = 500}) == 10U);
  EXPECT(model::allowance_of({.daily_quota = 5000, .monthly_quota = 90000}) == 50U);
  EXPECT(model::allowance_of({.daily_quota = 5000, .allowance = 2}) == 2U);
}

TEST_CASE("limits that cannot work are rejected") {
  const std::vector<model::ConsumerLimits> invalid{{.requests_max_burst = 5},
                                                   {.allowance = 5},
                                                   {.daily_quota = 4, .allowance = 5},
                                                   {.monthly_quota = model::kQuotaMax + 1}};
  for (const model::ConsumerLimits& limits : invalid) {
    model::Faults faults;
    model::consumer_limits_faults("acme", limits, faults);
    EXPECT(faults.take().size() == 1U);
  }
}

TEST_CASE("one gateway admits exactly the quota, by the servers' days and months") {
  QuotaCluster cluster("2024-02-28T23:00:00Z");
  QuotaLedger gateway = cluster.ledger(1);
  const model::ConsumerLimits limits{.daily_quota = 30, .monthly_quota = 50};
  const auto use_up = [&] {
    int admitted = 0;
    for (cluster.sync(gateway); cluster.take(gateway, limits).outcome == Outcome::Admitted; ++admitted)
      cluster.sync(gateway);
    return admitted;
  };
  EXPECT(use_up() == 30);
  EXPECT(cluster.take(gateway, limits).reset == hours(1));
  cluster.pass(hours(2));
  EXPECT(use_up() == 20);
  EXPECT(cluster.take(gateway, limits).monthly);
  cluster.pass(hours(24));
  EXPECT(use_up() == 30);
  EXPECT(cluster.recorded().last_month == 50U);
}

TEST_CASE("without servers a gateway serves its allowance, then waits, then fails") {
  QuotaCluster cluster;
  QuotaLedger gateway = cluster.ledger(1);
  const model::ConsumerLimits limits{.daily_quota = 1000};
  EXPECT(cluster.take(gateway, limits).outcome == Outcome::Wait);
  gateway.fail(cluster.now);
  cluster.pass(proxy::kQuotaLearnMax);
  for (int i = 1; i <= 10; ++i) {
    const proxy::QuotaDecision decision = cluster.take(gateway, limits);
    EXPECT(decision.outcome == Outcome::Admitted);
    EXPECT(decision.report_now == (i == 5));
  }
  EXPECT(cluster.take(gateway, limits).outcome == Outcome::Wait);
  cluster.pass(proxy::kQuotaWaitMax);
  EXPECT(cluster.take(gateway, limits).outcome == Outcome::Unavailable);
  EXPECT(cluster.take(gateway, {.requests_per_second = 1}).outcome == Outcome::Admitted);
  cluster.sync(gateway);
  EXPECT(cluster.take(gateway, limits).remaining == 988U);
}

TEST_CASE("an idle gateway writes nothing, and old rows are erased") {
  QuotaCluster cluster;
  QuotaLedger gateway = cluster.ledger(1);
  (void)gateway.take("partners/gone", {}, cluster.now, cluster.time);
  cluster.sync(gateway);
  cluster.sync(gateway);
  EXPECT(cluster.index == 1U);
  for (int day = 0; day < 40; ++day) {
    cluster.pass(hours(23));
    (void)cluster.take(gateway, {});
    cluster.sync(gateway);
  }
  EXPECT(cluster.state().quotas().find("partners/gone") == nullptr);
  EXPECT(cluster.recorded().last_month != 0U);
}

TEST_CASE("more consumers than fit in one report are all recorded") {
  QuotaCluster cluster;
  QuotaLedger gateway = cluster.ledger(1);
  for (std::size_t i = 0; i <= model::kQuotaCountsMax; ++i)
    (void)gateway.take(fmt::format("partners/{}", i), {}, cluster.now, cluster.time);
  cluster.sync(gateway);
  EXPECT(cluster.index == 2U);
  EXPECT(cluster.state().quotas().size() == model::kQuotaCountsMax + 2);
}

TEST_CASE("the leader recognizes a repeated batch without a commit") {
  QuotaCluster cluster;
  EXPECT(!is_batch_recorded(cluster.state(), "a", {7, 2}));
  (void)cluster.receive("a", {.batch = {{7, 2}, {{kAcme, 1}}}});
  EXPECT(is_batch_recorded(cluster.state(), "a", {7, 1}));
  EXPECT(is_batch_recorded(cluster.state(), "a", {7, 2}));
  EXPECT(!is_batch_recorded(cluster.state(), "a", {7, 3}));
  EXPECT(!is_batch_recorded(cluster.state(), "a", {8, 2}));
  EXPECT(!is_batch_recorded(cluster.state(), "b", {7, 2}));
}

TEST_CASE("a host without such a gateway may not report") {
  const QuotaCluster cluster;
  EXPECT(check_quota_report(cluster.state(), "a", {.providers = {"partners"}}).error().code == Code::Denied);
}

// Three gateways on a network that loses, delays and repeats messages.
class QuotaSimulation {
 public:
  explicit QuotaSimulation(std::uint64_t seed) : rng_(seed), stable_(seed % 2 == 0) {
    limits_ = {.daily_quota = 20 + rng_.below(200), .allowance = 1 + rng_.below(12)};
    for (const char* node : {"a", "b", "c"}) hosts_.push_back({node, cluster_.ledger(++sessions_)});
  }

  void run() {
    for (int i = 0; i < 2500; ++i) {
      step(hosts_[rng_.below(hosts_.size())]);
      REQUIRE(served_ <= limits_.daily_quota + limits_.allowance * (hosts_.size() + extra_allowances_));
    }
    for (const auto& [node, report, call] : network_) (void)cluster_.receive(node, report);
    for (Host& host : hosts_) settle(host);
    const std::uint64_t recorded = cluster_.recorded().today;
    REQUIRE(recorded <= served_ + lost_refunds_max());
    REQUIRE(recorded + crashes_ * limits_.allowance >= served_);
    // Nothing of the quota is stranded on another gateway.
    for (Host& host = hosts_[0]; cluster_.take(host.ledger, limits_).outcome != Outcome::Exceeded;)
      settle(host);
    settle(hosts_[0]);
    REQUIRE(cluster_.recorded().today == std::max(recorded, limits_.daily_quota));
  }

 private:
  struct Host {
    std::string node;
    QuotaLedger ledger;
    std::optional<model::QuotaReport> sent{};
    std::uint64_t call = 0;
    std::optional<model::QuotaTotals> reply{};
    bool blind = true;  // it has had no response
  };
  struct Packet {
    std::string node;
    model::QuotaReport report;
    std::uint64_t call = 0;
  };

  [[nodiscard]] std::uint64_t lost_refunds_max() const { return crashes_ == 0 ? 0 : refunds_; }

  void step(Host& host) {
    cluster_.pass(milliseconds(rng_.below(100)));
    const std::uint64_t dice = rng_.below(1000);
    if (dice < 450) return request(host);
    if (dice < 600) return send(host);
    if (dice < 780) return deliver();
    if (dice < 950) return finish_call(host, false);
    if (dice < 990) return finish_call(host, true);
    if (dice < 996) return cluster_.reload();
    if (!stable_) restart(host, dice < 998);
  }

  void request(Host& host) {
    if (cluster_.take(host.ledger, limits_).outcome != Outcome::Admitted) return;
    ++served_;
    if (std::exchange(host.blind, false) && host.call != 0 && !stable_) ++extra_allowances_;
    if (rng_.below(10) != 0) return;
    if (rng_.below(2) == 0) send(host);
    host.ledger.refund(kAcme);
    --served_;
    ++refunds_;
  }

  void send(Host& host) {
    if (host.sent) return;
    host.sent = host.ledger.next_report();
    host.call = ++calls_;
    network_.push_back({host.node, *host.sent, host.call});
  }

  void deliver() {
    if (network_.empty()) return;
    const auto at = network_.begin() + static_cast<std::ptrdiff_t>(rng_.below(network_.size()));
    const Packet packet = *at;  // NOLINT(performance-unnecessary-copy-initialization): erased below
    if (rng_.below(8) != 0) network_.erase(at);
    if (rng_.below(8) == 0) return;
    const model::QuotaTotals totals = cluster_.receive(packet.node, packet.report);
    for (Host& host : hosts_)
      if (host.sent && host.call == packet.call && !host.reply) host.reply = totals;
  }

  void finish_call(Host& host, bool timeout) {
    if (!host.sent || (!timeout && !host.reply)) return;
    timeout ? host.ledger.fail(cluster_.now) : host.ledger.acknowledge(*host.sent, *host.reply, cluster_.now);
    host.blind &= timeout;
    host.sent.reset();
    host.reply.reset();
  }

  void restart(Host& host, bool crash) {
    Host next{host.node, cluster_.ledger(++sessions_), {}, ++calls_};
    crashes_ += crash ? 1 : 0;
    extra_allowances_ += crash ? 1 : 0;
    for (std::optional<model::QuotaBatch> batch; !crash && (batch = host.ledger.next_batch());) {
      next.ledger.inherit(*batch);
      host.ledger.handed_over(cluster_.now, cluster_.time);
    }
    host = std::move(next);
  }

  void settle(Host& host) {
    do {
      const model::QuotaReport report = host.ledger.next_report();
      host.ledger.acknowledge(report, cluster_.receive(host.node, report), cluster_.now);
    } while (host.ledger.has_unrecorded());
  }

  Rng rng_;
  const bool stable_;  // no restarts
  QuotaCluster cluster_;
  model::ConsumerLimits limits_;
  std::vector<Host> hosts_;
  std::vector<Packet> network_;
  std::uint64_t sessions_ = 0, calls_ = 0;
  std::uint64_t served_ = 0, refunds_ = 0, crashes_ = 0, extra_allowances_ = 0;
};

TEST_CASE("overshoot and lost counts stay within the documented bounds") {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) QuotaSimulation(seed).run();
}

TEST_CASE("the traffic window adds up reports and forgets them after its period") {
  MonoTime now{hours(5)};
  ApiTrafficWindow window(now);
  model::ApiTrafficReport report{
      {{false, "shop", "getPet", ListOf<std::uint64_t>(model::ApiColumn::End + 3)}}};
  report.rows[0].counts[model::ApiColumn::Requests] = 2;
  report.rows[0].counts[model::api_latency_column(milliseconds(20))] = 2;
  for (int minute = 0; minute < 90; ++minute, now += minutes(1)) window.add(report, now);
  const auto figures = [&](Duration period) {
    return model::api_figures(window.sum(period, now).rows[{false, "shop", "getPet"}]);
  };
  EXPECT(figures(minutes(5)).requests == 10U);
  EXPECT(figures(hours(1)).requests == 120U);
  EXPECT((figures(hours(1)).median > 0.01 && figures(hours(1)).median <= 0.025));
  EXPECT(window.sum(hours(1), now).from == now - hours(1));
  now += hours(2);
  EXPECT(figures(hours(1)).requests == 0U);
}

}  // namespace mesh::server::quota_test
