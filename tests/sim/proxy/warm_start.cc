#include "tests/sim/proxy/warm_start.h"

#include <utility>
#include <vector>

#include "tests/sim/proxy/body.h"

namespace mesh::proxy_sim {

Scenario with_warm_start(Scenario scenario, std::uint64_t seed) {
  if (seed % 4 != 3 || scenario.protocol == Protocol::Tcp || scenario.hosts == 1) return scenario;
  delay_scenario(scenario, seed % 8 == 3 ? seconds(2) : seconds(8));
  std::vector<Request> first(scenario.instances.size());
  Time start = milliseconds(1);
  int user = 2000;  // not one of the scenario's
  for (Request& request : first) {
    request.start = std::exchange(start, start + milliseconds(200));
    if (scenario.settings.sticky) request.user = ++user;
    request.replies.emplace_back().body.pieces = {{{}, kMessageBytes}};
    if (scenario.protocol != Protocol::Grpc) continue;
    request.method = "POST";
    request.http2 = request.has_body = true;
  }
  scenario.requests.insert(scenario.requests.begin(), first.begin(), first.end());
  return scenario;
}

}  // namespace mesh::proxy_sim
