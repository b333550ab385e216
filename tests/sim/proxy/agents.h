// The product under test: one proxy worker for each host, all on one event loop. They know the scenario
// only through their snapshots. REQUIRES a Kernel.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

class Agents {
 public:
  explicit Agents(const World& world);
  ~Agents();

  // Runs the simulation until stop() or for this long.
  void run(Duration at_most);

  // These take effect in the loop's next turn, so actions of the clock may call them.
  void stop();
  // Publishes the health and the intentions that the troubles imply now.
  void publish();
  void drain(std::size_t host, Time deadline);

  // Drains every host that is not draining yet, and runs until all have finished or the time has passed.
  [[nodiscard]] bool drain_all(Duration at_most);

  // The budgets and slots that are in use. With `connections`, those of idle connections count too.
  [[nodiscard]] std::vector<std::string> resources_in_use(bool connections) const;
  [[nodiscard]] bool retains_a_body() const;  // the source does
  [[nodiscard]] SourceCounts counts() const;

 private:
  struct Host;
  struct Parts;

  const World world_;
  std::unique_ptr<Parts> parts_;
};

}  // namespace mesh::proxy_sim
