// Repeats server discovery, with exponential backoff, while no known server responds. A healthy host runs no
// commands and sends no queries. Agent loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "agent/identity/server_lookup.h"
#include "base/backoff.h"
#include "base/rng.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kDiscoveryIntervalMin = seconds(2);
inline constexpr Duration kDiscoveryIntervalMax = seconds(30);

class ServerDiscovery {
 public:
  using OnFound = UniqueFunction<void(const agent::DiscoveredServers&)>;

  // on_found receives the current candidates. Each call replaces the previous list.
  ServerDiscovery(net::Loop& loop, agent::DiscoverySources sources, Rng rng, OnFound on_found);

  // Whether this host reaches a server that has a leader. Initially false.
  void set_connected(bool connected);

  // Sources that failed in the last round. Empty while connected.
  [[nodiscard]] const std::vector<std::string>& errors() const { return errors_; }

 private:
  void schedule();
  void start_round();
  void round_done(const agent::DiscoveredServers& found);

  net::Loop& loop_;
  agent::DiscoverySources sources_;
  Rng rng_;
  OnFound on_found_;
  bool connected_ = false;
  Backoff backoff_{kDiscoveryIntervalMin, kDiscoveryIntervalMax};
  std::vector<std::string> errors_;
  agent::Killed killed_;
  std::unique_ptr<agent::ServerLookup> lookup_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
