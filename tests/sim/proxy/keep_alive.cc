#include "tests/sim/proxy/keep_alive.h"

#include <array>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "tests/sim/proxy/body.h"

namespace mesh::proxy_sim {
namespace {

constexpr std::size_t kBurstRequests = 4;  // for each instance
constexpr Duration kBurstReplyDelay = milliseconds(15);
constexpr int kIntervalRequests = 16;

Request small_request(Time start, Duration reply_delay) {
  Request request;
  request.start = start;
  Reply& reply = request.replies.emplace_back();
  reply.delay = reply_delay;
  reply.body.pieces = {{{}, kMessageBytes}};
  return request;
}

// Overlapping requests prove that an application serves several connections.
std::vector<Request> burst_at(Time start, const Scenario& scenario) {
  std::vector<Request> burst(kBurstRequests * scenario.instances.size(),
                             small_request(start, kBurstReplyDelay));
  int user = 3000;  // not one of the scenario's
  if (scenario.settings.sticky)
    for (Request& request : burst) request.user = ++user;
  return burst;
}

Scenario after_burst(Scenario scenario) {
  delay_scenario(scenario, seconds(3));
  const std::vector<Request> burst = burst_at(milliseconds(1), scenario);
  scenario.requests.insert(scenario.requests.begin(), burst.begin(), burst.end());
  return scenario;
}

Scenario around_idle_timeout(Scenario scenario, Rng rng) {
  constexpr std::array kTimeouts{seconds(2), seconds(5), seconds(20)};
  const Duration timeout = scenario.keep_alive_timeout = kTimeouts[rng.below(kTimeouts.size())];
  scenario.announces_keep_alive = rng.chance(1, 2);
  scenario.instances = {scenario.hosts - 1};
  scenario.settings = {};
  scenario.troubles.clear();
  Time start = milliseconds(1);
  scenario.requests = burst_at(start, scenario);
  for (int count = 0; count < kIntervalRequests; ++count) {
    start += rng.chance(1, 3) ? timeout + rng.between(Duration{}, 4 * scenario.turn_max)
                              : rng.between(milliseconds(100), timeout);
    const std::vector<Request> next =
        rng.chance(1, 5) ? burst_at(start, scenario) : std::vector{small_request(start, {})};
    for (Request request : next) {
      if (rng.chance(2, 3)) request.method = "POST";
      scenario.requests.push_back(std::move(request));
    }
  }
  return scenario;
}

}  // namespace

Scenario with_keep_alive(Scenario scenario, std::uint64_t seed) {
  if (seed % 8 != 1 || scenario.protocol != Protocol::Http1) return scenario;
  return seed % 32 == 1 ? around_idle_timeout(std::move(scenario), Rng(seed))
                        : after_burst(std::move(scenario));
}

}  // namespace mesh::proxy_sim
