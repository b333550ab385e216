// What the traffic of all pairs shows about the network between hosts. No I/O; one thread at a time.
#pragma once

#include <map>
#include <set>

#include "server/problems/hop_history.h"
#include "server/problems/symptom.h"

namespace mesh::server {

class HostLinks {
 public:
  void add_step(const model::TrafficStep& step);
  void note_blocked(const Breakdown& calls);
  // For each host whose links have retransmitted for 30 s, unless a worse host explains that.
  [[nodiscard]] std::vector<model::Problem> packet_loss() const;
  // The problem of the host, among these, whose links have slowed most or lose most.
  [[nodiscard]] std::optional<model::Problem> slowest(const std::set<std::string>& hosts) const;
  [[nodiscard]] std::optional<model::Problem> lossiest(const std::set<std::string>& hosts) const;

  // The hosts that completed calls with other hosts in the latest step, and those that could not.
  std::set<std::string> destinations;
  std::set<std::string> callers;
  std::set<std::pair<std::string, std::string>> blocked;  // the caller's host and the instance's
  std::map<std::string, std::set<std::string>> zones;  // by service: where it served a caller without errors

 private:
  struct Loss {
    float segments = 0;  // these two decay
    float retransmits = 0;
    WallTime since;
    int steps = 0;  // rises in a lossy step, and falls in another
    float own = 0;  // retransmits on the links on which it is the worst host
    [[nodiscard]] float score() const { return retransmits * retransmits / std::max(1.0F, segments); }
  };
  struct RoundTrip {  // in seconds
    float usual = 0;
    float raised = 0;  // in the last two minutes, or zero
    WallTime last_raised;
    WallTime last_usual;
    WallTime seen;
  };
  struct Delay {  // sums over a host's links
    float links = 0;
    float raised_links = 0;
    float usual = 0;  // of the raised ones
    float raised = 0;
    // The other end of a slow link also has links that are not slow, or has fewer.
    [[nodiscard]] float score() const { return (raised - usual) / (links + 0.5F); }
  };

  void block(std::string_view from, std::string_view to);
  void add_round_trips(const model::TrafficStep& step);
  void add_round_trip(std::pair<std::string, std::string> ends, float time, WallTime start);
  [[nodiscard]] model::Problem loss_problem(const std::string& host, const Loss& loss) const;

  std::map<std::string, Loss, std::less<>> losses_;  // by host, for both directions
  // By the caller's host and the instance's. One of them is empty if the figure is a mean over several.
  std::map<std::pair<std::string, std::string>, RoundTrip> round_trips_;
  std::map<std::string, Delay> delays_;  // by host; empty unless a link is slow
};

}  // namespace mesh::server
