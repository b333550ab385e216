#include "server/clock/clock_survey.h"

#include <algorithm>
#include <vector>

#include "model/rpc/protocol.h"

namespace mesh::server {

namespace {

constexpr WallTime kClockSampleMax{hours(250 * 365 * 24)};  // leaves room for adding lifetimes
constexpr std::size_t kConfirmingServersMin = 3;

bool clocks_agree(WallTime a, WallTime b) { return std::chrono::abs(a - b) <= kClockTolerance; }

}  // namespace

void ClockSurvey::record(raft::ServerId server, WallTime clock, MonoTime received) {
  if (clock >= WallTime() && clock <= kClockSampleMax) samples_[server] = {clock, received};
}

void ClockSurvey::prune(MonoTime now, const raft::Configuration& members) {
  std::erase_if(samples_, [&](const auto& entry) {
    return now - entry.second.received > kClockSampleLife || !members.contains(entry.first);
  });
}

WallTime ClockSurvey::agreed(const Reading& now) const {
  if (samples_.empty()) return now.wall;
  std::vector<WallTime> clocks;
  clocks.reserve(samples_.size() + 1);
  clocks.push_back(now.wall);
  for (const auto& [server, sample] : samples_) clocks.push_back(sample.at(now.mono));
  std::ranges::sort(clocks);
  const WallTime earlier = clocks[(clocks.size() - 1) / 2];
  const WallTime later = clocks[clocks.size() / 2];
  const WallTime passed = now.command_time - model::kClockErrorMin;
  const WallTime median = earlier < passed && passed <= later ? later : earlier;
  return clocks_agree(now.wall, median) ? now.wall : median;
}

std::optional<Duration> ClockSurvey::ahead(raft::ServerId server, const Reading& now) const {
  const auto found = samples_.find(server);
  if (found == samples_.end()) return std::nullopt;
  return found->second.at(now.mono) - agreed(now);
}

bool ClockSurvey::is_confirmed(const Reading& now, std::size_t servers) const {
  const WallTime time = agreed(now);
  std::size_t agreeing = clocks_agree(now.wall, time) ? 1 : 0;
  for (const auto& [server, sample] : samples_)
    if (clocks_agree(sample.at(now.mono), time)) ++agreeing;
  return servers >= kConfirmingServersMin && agreeing > servers / 2;
}

}  // namespace mesh::server
