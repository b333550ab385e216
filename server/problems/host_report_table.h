// The latest report of each member's agent. No I/O. A copy is O(1), and another thread may read it.
#pragma once

#include "model/problems/problem_list.h"
#include "server/problems/problem_finder.h"
#include "server/state/state.h"

namespace mesh::server {

inline constexpr std::size_t kProblemFindingsMax = 1024;                    // of all hosts, in one evaluation
inline constexpr Duration kHostSilenceMax = 2 * model::kHostReportRefresh;  // with the shortest refresh
inline constexpr std::size_t kHostReportsPerSecond = 50;

// How often hosts are to repeat an unchanged report.
[[nodiscard]] Duration host_report_refresh(std::size_t members);

class HostReportTable {
 public:
  struct Contents {
    std::vector<HostFinding> findings;
    std::vector<model::ProblemEvent> restarts;
    model::ResourcesByNode resources;
    std::vector<std::string> unreported_nodes;  // sorted
    bool truncated = false;                     // findings beyond kProblemFindingsMax are missing
  };

  // Returns false if the report only repeats that the host has nothing to report.
  // The host counts as silent after twice `refresh`.
  bool add(const model::Member& member, model::HostReport report, WallTime now,
           Duration refresh = model::kHostReportRefresh);
  // Frees the reports that were not refreshed. Only one call a minute visits them.
  void forget_stale(WallTime now);
  // Covers the live members only. Ignores reports that were not refreshed.
  [[nodiscard]] Contents read(const State& state, WallTime now) const;
  // Whether every live host reached this leader before the end of the traffic step that begins at `start`,
  // and has not restarted since `start`. Ignores the hosts that cannot report or that joined during the step.
  [[nodiscard]] bool covers_step(const State& state, WallTime start) const;

 private:
  struct Host {
    std::string name;
    bool enabled = false;
    WallTime first_received;
    WallTime received;
    Duration silence_max = kHostSilenceMax;
    WallTime started;
    bool restarted = false;  // `started` is not the first start after joining
    std::vector<HostFinding> findings;
    std::vector<model::InstanceRestart> restarts;  // with their age when `received`

    [[nodiscard]] bool is_silent(WallTime now) const {
      return std::chrono::abs(now - received) > silence_max;
    }
    [[nodiscard]] bool is_uneventful(WallTime now) const;
    void remove_from(model::ResourcesByNode& resources) const;
  };

  static void add_contents(Contents& contents, const State& state, const model::Member& member,
                           const Host* host, WallTime now);

  PersistentMap<std::string, Host> hosts_;  // by node ID
  model::ResourcesByNode resources_;
  WallTime swept_{};
};

}  // namespace mesh::server
