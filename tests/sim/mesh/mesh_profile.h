// What one run of servers and agents is made of, drawn from its seed. What happens to the servers' Raft and to the network
// is drawn as for a run of Raft alone (tests/sim/profile.h), without the faults of disks; one run in eight is calm. Values.
#pragma once

#include <string>

#include "base/rng.h"
#include "server/rpc/watch_hub.h"
#include "tests/sim/cuts.h"
#include "tests/sim/profile.h"

namespace mesh::sim {

struct MeshProfile {
  Profile cluster;                     // servers and, behind them, agents are the hosts
  HostId agents = 4;
  Duration change_every{};             // what runs on some agent's host changes
  Duration meddle_every{};             // somebody else writes to the rows of an agent's node; zero: never
  Duration break_every{};              // a connection breaks; zero: never
  std::uint32_t slow_ppm = 0;          // chance of an agent to take messages slowly
  Duration slow_pace{};                // such an agent: one message in this time
  std::uint32_t cache_lost_ppm = 0;    // chance of an agent to start without its last catalog
  std::size_t stream_bytes = 0;        // under way on a stream before its sender must wait
  bool subscriptions = false;          // whether operators change the replication setting
  server::WatchHub::Limits watch;
};

[[nodiscard]] MeshProfile draw_mesh_profile(Rng& rng);
[[nodiscard]] std::string describe(const MeshProfile& profile);
[[nodiscard]] Cuttable cuttable(MeshProfile& profile);

}  // namespace mesh::sim
