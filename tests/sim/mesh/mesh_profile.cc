#include "tests/sim/mesh/mesh_profile.h"

#include <fmt/core.h>

namespace mesh::sim {
namespace {

constexpr std::uint32_t kTwoThirds = 666'667;

Profile draw_cluster(Rng& rng) {
  Profile out = draw_profile(rng);
  while (out.play != Play::None) out = draw_profile(rng);
  out.clients = 0;
  out.spares = 0;
  out.faults.disk_full_every = out.faults.sync_error_every = out.faults.rot_every = out.faults.clock_jump_every = out.faults.clock_back_every = Duration(0);
  out.faults.member_change_every = Duration(0);
  out.faults.rot_ppm = 0;
  return out;
}

// Small enough to be met all the time.
server::WatchHub::Limits draw_limits(Rng& rng) {
  server::WatchHub::Limits out;
  if (rng.chance_ppm(kTwoThirds)) out.queue_deltas = rng.between(3, 60);
  if (rng.chance_ppm(kTwoThirds)) out.history_bytes = rng.between(0, 50'000);
  if (rng.chance_ppm(kTwoThirds)) out.snapshot_piece_bytes = rng.between(100, 5'000);
  if (rng.chance_ppm(kTwoThirds)) out.snapshot_burst_bytes = rng.between(100, 5'000);
  out.subscriptions_threshold = rng.between(1, 12);
  return out;
}

}  // namespace

MeshProfile draw_mesh_profile(Rng& rng) {
  MeshProfile out;
  out.cluster = draw_cluster(rng);
  out.agents = static_cast<HostId>(rng.between(2, 7));
  out.change_every = rng.between(milliseconds(20), milliseconds(1'000));
  out.stream_bytes = rng.between(1, 50'000);
  out.watch = draw_limits(rng);
  out.subscriptions = rng.below(2) == 0;
  if (rng.chance_ppm(kTwoThirds)) out.meddle_every = rng.between(milliseconds(100), seconds(3));
  if (out.cluster.calm) return out;
  if (rng.chance_ppm(kTwoThirds)) out.break_every = rng.between(milliseconds(50), seconds(4));
  if (rng.chance_ppm(kTwoThirds)) {
    out.slow_ppm = 400'000;
    out.slow_pace = rng.between(milliseconds(1), milliseconds(400));
  }
  out.cache_lost_ppm = 200'000;
  return out;
}

Cuttable cuttable(MeshProfile& profile) {
  Cuttable out = cuttable(profile.cluster);
  out.clients = nullptr;
  out.agents = &profile.agents;
  out.foreign_writes = &profile.meddle_every;
  out.breaks = &profile.break_every;
  out.slow_agents = &profile.slow_ppm;
  return out;
}

std::string describe(const MeshProfile& p) {
  return fmt::format("{} agents, a change every {} ms, foreign writes every {} ms, breaks every {} ms, slow agents {} ppm at {} ms a message, "
                     "{} B on a stream, {} deltas waiting, {} B of history, pieces of {} B; {}",
                     p.agents, to_millis(p.change_every), to_millis(p.meddle_every), to_millis(p.break_every), p.slow_ppm,
                     to_millis(p.slow_pace), p.stream_bytes, p.watch.queue_deltas, p.watch.history_bytes, p.watch.snapshot_piece_bytes,
                     describe(p.cluster));
}

}  // namespace mesh::sim
