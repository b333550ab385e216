// Prints what each protection is worth, as docs/resilience.md has it: one row for each trouble, without and with what helps against it.
#include <fmt/format.h>

#include <string_view>

#include "tests/sim/calls/calls.h"
#include "tests/sim/calls/shared_rate.h"

namespace {

using mesh::milliseconds;
using mesh::seconds;
using mesh::sim::CalledInstance;
using mesh::sim::CallPlan;
using mesh::sim::RatePlan;

constexpr std::uint64_t kByChance = std::uint64_t{1} << 40;  // so many clients that none comes twice

CallPlan with(CalledInstance bad) {
  CallPlan plan;
  plan.instances.front() = bad;
  return plan;
}

// Neither load nor failures are looked at.
CallPlan by_chance(CallPlan plan) {
  plan.clients = kByChance;
  plan.candidates.enforced_percent = 0;
  return plan;
}

CallPlan by_load(CallPlan plan) {
  plan.candidates.enforced_percent = 0;
  return plan;
}

CallPlan sticky(CallPlan plan, std::uint32_t enforced_percent) {
  plan.clients = 1000;
  plan.candidates.enforced_percent = enforced_percent;
  return plan;
}

void row(std::string_view trouble, std::string_view protection, const CallPlan& plan) {
  const auto figures = mesh::sim::run_calls(plan);
  const auto ms = [](mesh::Duration time) { return static_cast<double>(time.count()) / 1e6; };
  fmt::print("| {} | {} | {:.2f} % | {:.0f} ms | {:.0f} ms |\n", trouble, protection, figures.answered, ms(figures.p50), ms(figures.p99));
}

void one_bad_instance(std::string_view trouble, const CalledInstance& bad) {
  const CallPlan plan = with(bad);
  row(trouble, "none: by chance", by_chance(plan));
  row("", "load", by_load(plan));
  row("", "load, ejection", plan);
  row("", "clients stick, no ejection", sticky(plan, 0));
  row("", "clients stick, ejection", sticky(plan, 100));
}

// Seven tenths of what the service can do, then it stands still for five seconds.
CallPlan standstill() {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.rate = 700;
  plan.stops_at = mesh::MonoTime{seconds(10)};
  plan.stops_for = seconds(5);
  return plan;
}

void overload() {
  CallPlan plan = standstill();
  row("all stand still for 5 s of 60", "no retries", plan);
  plan.retries = 2;
  plan.budget = false;
  row("", "2 retries without a budget", plan);
  plan.budget = true;
  row("", "2 retries by the budget", plan);
  plan.requests_max = 200;
  row("", "the same, MaxConcurrentRequests 200", plan);
}

// Instances stand still now and then, as programs do that collect garbage.
void stalls() {
  CallPlan plan;
  for (CalledInstance& one : plan.instances) one.stalls = 0.02;
  row("2 in 100 requests take 500 ms longer", "none", plan);
  plan.hedge_percentile = 95;
  row("", "Hedge, Percentile 95", plan);
}

// 1,000 requests a second is all that it can do.
void too_many() {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.rate = 1500;
  row("half as many requests again as it can do", "none", plan);
  plan.requests_max = 200;
  row("", "MaxConcurrentRequests 200", plan);
  plan.requests_max.reset();
  plan.adaptive = true;
  row("", "Adaptive", plan);
  plan.rate = 900;
  row("nine tenths of what it can do", "Adaptive", plan);
  plan.adaptive = false;
  row("", "none", plan);
}

// The same, and half of the requests can wait: what becomes of the others.
void priorities() {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.rate = 1500;
  plan.requests_max = 200;
  plan.low = 0.5;
  plan.low_is_known = false;
  row("half as many again, and every second one matters: these", "MaxConcurrentRequests 200", plan);
  plan.low_is_known = true;
  row("", "the same, the others with Priority low", plan);
}

void panic() {
  CallPlan plan;
  for (std::size_t n = 1; n < plan.instances.size(); ++n) plan.instances[n].healthy = false;
  row("checks of 4 in 5 fail, programs work", "none", plan);
  for (CalledInstance& one : plan.instances) one.healthy = true;  // what agent/proxy_config/proxy_feed makes of them
  row("", "PanicThreshold 50", plan);
}

void rate_row(std::string_view what, const RatePlan& plan) {
  const auto figures = mesh::sim::run_shared_rate(plan);
  fmt::print("| {} | {:.0f} % | {:.0f} % | {:.0f} % | {} s | {:.0f} % |\n", what, figures.before, figures.too_much, figures.too_little, figures.settled / seconds(1), figures.after);
}

RatePlan ten_hosts(double first, double others) {
  RatePlan plan;
  plan.hosts.assign(10, {others, others});
  plan.hosts.front() = {first, first};
  return plan;
}

void shared_rates() {
  const mesh::MonoTime half = mesh::MonoTime{seconds(30)};
  fmt::print("\n| load of 10 hosts, limit 1,000 a second | passes | too much | too little | for | then |\n| --- | --- | --- | --- | --- | --- |\n");
  rate_row("200 each", ten_hosts(200, 200));
  rate_row("3,000 at one, 20 at the others", ten_hosts(3000, 20));
  RatePlan moves = ten_hosts(2000, 20);
  moves.changes_at = half;
  moves.hosts[0].rate_later = 20;
  moves.hosts[1].rate_later = 2000;
  rate_row("2,000 move from one to another", moves);
  RatePlan starts = ten_hosts(20, 20);
  starts.changes_at = half;
  starts.hosts[0].rate_later = 2000;
  rate_row("2,000 come to one, before 20 each", starts);
  RatePlan leader = ten_hosts(2000, 20);
  leader.leader_lost_at = half;
  rate_row("2,000 at one; no leader for 2 s", leader);
  leader.leaderless = mesh::minutes(1);
  rate_row("2,000 at one; no leader any more", leader);
  RatePlan cut = ten_hosts(2000, 200);
  cut.cut_off_at = half;
  cut.cut_off = 3;
  rate_row("2,000 at one, 200 at the others; it and two more are cut off", cut);
}

}  // namespace

int main() {
  fmt::print("| trouble | protection | answered | p50 | p99 |\n| --- | --- | --- | --- | --- |\n");
  row("none", "all", CallPlan{});
  one_bad_instance("1 of 5 takes 10 times as long", {.takes = milliseconds(100), .at_a_time = 32});
  one_bad_instance("1 of 5 fails at once", {.fails = 1});
  one_bad_instance("1 of 5 fails with a third", {.fails = 0.33});
  one_bad_instance("1 of 5 is silent", {.silent = true});
  overload();
  stalls();
  too_many();
  priorities();
  panic();
  shared_rates();
}
