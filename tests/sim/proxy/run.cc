#include "tests/sim/proxy/run.h"

#include <algorithm>
#include <cerrno>
#include <list>

#include "tests/sim/proxy/agents.h"
#include "tests/sim/proxy/application.h"
#include "tests/sim/proxy/checker.h"
#include "tests/sim/proxy/client.h"
#include "tests/sim/proxy/invariant.h"
#include "tests/sim/proxy/keep_alive.h"
#include "tests/sim/proxy/kernel.h"
#include "tests/sim/proxy/warm_start.h"

namespace mesh::proxy_sim {
namespace {

constexpr Duration kRunTimeMax = minutes(20);     // more than all delays of a scenario together
constexpr Duration kKeepaliveTime = seconds(45);  // until TCP gives up on a lost host
constexpr Duration kSettleTime = seconds(1);
constexpr Duration kReportTime = milliseconds(200);  // of a delivery, apart from the network
constexpr Duration kDrainTimeMax = minutes(2);

class Run {
 public:
  explicit Run(std::uint64_t seed);

  RunReport execute();

 private:
  void begin(const Trouble& trouble);
  void end(const Trouble& trouble);
  void settle();
  void check_retention() const;
  void check_resources(bool connections) const;

  const Scenario scenario_;
  Clock clock_;
  Network network_;
  Kernel kernel_{network_, scenario_.turn_max};
  History history_;
  const World world_{scenario_, clock_, network_, history_};
  std::deque<Application> applications_;  // the instances come first
  Agents agents_{world_};
  Client client_{world_, [this] { agents_.stop(); }};
};

Run::Run(std::uint64_t seed)
    : scenario_(with_keep_alive(with_warm_start(generate_scenario(seed), seed), seed)),
      network_(clock_, Rng(~seed), scenario_.socket_buffer_bytes) {
  if (sim::trace().on())
    for (const std::string& line : describe(scenario_)) fmt::print("scenario: {}\n", line);
  for (std::size_t instance = 0; instance < scenario_.instances.size(); ++instance)
    applications_.emplace_back(world_, Application::Role::Instance, instance);
  if (scenario_.settings.mirrors) applications_.emplace_back(world_, Application::Role::Mirror);
  if (scenario_.settings.has_authorizer) applications_.emplace_back(world_, Application::Role::Authorizer);
  for (std::size_t host = 1; host < scenario_.hosts; ++host) {
    Path path{scenario_.network_delay};
    for (const Trouble& trouble : scenario_.troubles)
      if (trouble.target == host &&
          (trouble.kind == Trouble::Kind::Gap || trouble.kind == Trouble::Kind::Lost))
        path.gaps.push_back(trouble.during);
    network_.add_path(mesh_address(host).ip, std::move(path));
  }
  for (const Trouble& trouble : scenario_.troubles) {
    clock_.at(trouble.during.from, [this, &trouble] { begin(trouble); });
    clock_.at(trouble.during.until, [this, &trouble] { end(trouble); });
  }
  if (std::ranges::all_of(scenario_.troubles, &Trouble::is_of_instance))
    for (const int second : {1, 2, 4}) clock_.at(seconds(second), [this] { check_retention(); });
}

void Run::begin(const Trouble& trouble) {
  using enum Trouble::Kind;
  PROXY_TRACE(clock_, "{}", describe(trouble));
  const std::uint32_t ip = mesh_address(trouble.target).ip;
  if (trouble.is_of_instance()) applications_[trouble.target].begin(trouble.kind);
  if (trouble.kind == Unhealthy || trouble.kind == Denied) agents_.publish();
  if (trouble.kind == Cut) network_.break_connections(ip, ECONNRESET);
  if (trouble.kind == Lost)
    clock_.after(kKeepaliveTime, [this, ip] { network_.break_connections(ip, ETIMEDOUT); });
  if (trouble.kind == Drain) agents_.drain(trouble.target, trouble.during.until);
}

void Run::end(const Trouble& trouble) {
  if (trouble.during.until != trouble.during.from) PROXY_TRACE(clock_, "over: {}", describe(trouble));
  if (trouble.is_of_instance()) applications_[trouble.target].end(trouble.kind);
  if (trouble.kind == Trouble::Kind::Unhealthy || trouble.kind == Trouble::Kind::Denied) agents_.publish();
}

// Lets the news of the last client's end reach the applications, and the applications read it.
void Run::settle() {
  Time until = clock_.now();
  for (const Trouble& trouble : scenario_.troubles) {
    const bool lost = trouble.kind == Trouble::Kind::Lost;
    if (lost || trouble.kind == Trouble::Kind::Gap || trouble.kind == Trouble::Kind::QueueFull)
      until =
          std::max(until, lost ? trouble.during.from + kKeepaliveTime : trouble.during.until + kRedialTime);
  }
  do {
    agents_.run(until + kSettleTime - clock_.now());
    until = clock_.now();
  } while (!agents_.resources_in_use(false).empty() && until < kRunTimeMax);
}

// The source keeps a large body only until it learns that an application has it.
void Run::check_retention() const {
  const Time known = clock_.now() - 2 * scenario_.network_delay - kReportTime;
  const auto is_delivered = [known](const Call& call) {
    if (call.upload.offered == 0 || call.responded_at <= known) return true;
    if (call.arrivals.empty()) return false;
    const Arrival& last = call.arrivals.back();
    return last.request_ended_at <= known && last.over_at() == kNoTime && !last.was_refused();
  };
  if (std::ranges::all_of(history_.calls, is_delivered) && agents_.retains_a_body())
    report_broken(Invariant::Leak, "a body is still retained after its delivery");
}

void Run::check_resources(bool connections) const {
  for (const std::string& what : agents_.resources_in_use(connections))
    report_broken(Invariant::Leak, what + " is still in use");
}

RunReport Run::execute() {
  agents_.run(kRunTimeMax);
  settle();
  check_history({scenario_, history_, agents_.counts()});
  check_resources(false);
  client_.close_connections();
  if (!agents_.drain_all(kDrainTimeMax))
    report_broken(Invariant::Leak, "an agent without calls does not drain");
  agents_.run(milliseconds(1));
  check_resources(true);
  clock_.stop();

  RunReport report{network_.fingerprint(), clock_.now(), history_.calls.size()};
  for (const Call& call : history_.calls) {
    report.failures += call.end == Call::End::Broken || !call.reason.empty() ? 1 : 0;
    report.repeats += std::max<std::size_t>(call.arrivals.size(), 1) - 1;
  }
  return report;
}

}  // namespace

RunReport run_seed(std::uint64_t seed) { return Run(seed).execute(); }

}  // namespace mesh::proxy_sim
