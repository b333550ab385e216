// What can be simulated: how one seed runs, and what the reports of many say together. To add a subject: a struct here, its
// line in main.cc. For main.cc only.
#pragma once

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/gossip_pool.h"
#include "tests/sim/member_cluster.h"
#include "tests/sim/mesh/mesh_cluster.h"
#include "tests/sim/peering/scenarios.h"
#include "tests/sim/raft_cluster.h"

namespace mesh::sim {

// Milliseconds: median, 99 of 100, the longest.
inline std::string spread(std::vector<Duration> times) {
  if (times.empty()) return "-";
  std::sort(times.begin(), times.end());
  const auto at = [&](std::size_t percent) { return to_millis(times[(times.size() - 1) * percent / 100]); };
  return fmt::format("{} / {} / {}", at(50), at(99), at(100));
}

struct RaftSubject {
  static constexpr std::string_view kName = "raft";
  using Report = RunReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return RaftCluster(seed, cuts).run(); }

  std::uint64_t operations = 0;
  std::uint64_t answered = 0;
  std::uint64_t committed = 0;
  std::uint64_t leaders = 0;
  std::uint64_t led_in_two_timeouts = 0;
  Duration leader_after_max{};
  Duration converged_after_max{};

  void add(const Report& report) {
    operations += report.operations_total;
    answered += report.answered_total;
    committed += report.committed_total;
    leaders += report.leaders_total;
    led_in_two_timeouts += report.elected_after <= raft::CoreOptions{}.election_timeout * 2 ? 1 : 0;
    leader_after_max = std::max(leader_after_max, report.leader_after);
    converged_after_max = std::max(converged_after_max, report.converged_after);
  }
  void print() const {
    fmt::print("{} operations, {} answered, {} entries committed, {} leaders\n", operations, answered, committed, leaders);
    fmt::print("after the faults: a leader within {} ms, within two election timeouts in {} seeds; equal state within {} ms\n",
               to_millis(leader_after_max), led_in_two_timeouts, to_millis(converged_after_max));
  }
};

struct MemberSubject {
  static constexpr std::string_view kName = "members";
  using Report = MemberReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return MemberCluster(seed, cuts).run(); }

  std::uint64_t joined = 0;
  std::uint64_t removed = 0;
  std::uint64_t changes = 0;
  std::uint64_t leaders = 0;
  Duration settled_after_max{};
  Duration left_after_max{};

  void add(const Report& report) {
    joined += report.joined;
    removed += report.removed;
    changes += report.changes;
    leaders += report.leaders;
    settled_after_max = std::max(settled_after_max, report.settled_after);
    left_after_max = std::max(left_after_max, report.left_after);
  }
  void print() const {
    fmt::print("{} servers joined, {} were removed, {} changes of Raft's configuration, {} leaders; settled within {} ms, a leave then within {} ms\n",
               joined, removed, changes, leaders, to_millis(settled_after_max), to_millis(left_after_max));
  }
};

// The same servers, with programs on the other nodes that hold locks.
struct LockSubject {
  static constexpr std::string_view kName = "locks";
  using Report = MemberReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return MemberCluster(seed, cuts, MemberLoad::Locks).run(); }

  std::uint64_t locks = 0;
  std::uint64_t ended = 0;
  std::uint64_t leaders = 0;
  Duration settled_after_max{};

  void add(const Report& report) {
    locks += report.locks;
    ended += report.sessions_ended;
    leaders += report.leaders;
    settled_after_max = std::max(settled_after_max, report.settled_after);
  }
  void print() const {
    fmt::print("{} locks taken, {} sessions ended while they were used, {} leaders; each lock taken again within {} ms\n", locks, ended, leaders,
               to_millis(settled_after_max));
  }
};

struct GossipSubject {
  static constexpr std::string_view kName = "gossip";
  using Report = GossipReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return GossipPool(seed, cuts).run(); }

  std::uint64_t hosts = 0;
  std::uint64_t messages = 0;
  std::uint64_t false_failures = 0;
  std::vector<Duration> agreed, killed, reported, back, left, events;

  void add(const Report& report) {
    hosts += report.hosts;
    messages += report.messages_total;
    false_failures += report.false_failures;
    agreed.push_back(report.agreed_after);
    killed.push_back(report.killed_after);
    reported.push_back(report.reported_after);
    back.push_back(report.back_after);
    events.push_back(report.event_after);
    if (report.hosts > 2) left.push_back(report.left_after);
  }
  void print() const {
    fmt::print("{} members, {} messages, {} failures told of members that ran (cut off or not), during the faults\n", hosts, messages,
               false_failures);
    fmt::print("all know, ms, median / 99 % / most: agreement after the faults {}, a killed member {}, a killed and "
               "reported one {}, a restarted one {}, a leave {}, a user event {}\n",
               spread(agreed), spread(killed), spread(reported), spread(back), spread(left), spread(events));
  }
};

struct MeshSubject {
  static constexpr std::string_view kName = "mesh";
  using Report = MeshReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return MeshCluster(seed, cuts).run(); }

  std::uint64_t agents = 0;
  std::uint64_t changes = 0;
  std::uint64_t leaders = 0;
  std::vector<Duration> settled, known;

  void add(const Report& report) {
    agents += report.agents;
    changes += report.changes;
    leaders += report.leaders;
    settled.push_back(report.settled_after);
    known.push_back(report.known_after);
  }
  void print() const {
    fmt::print("{} agents, {} changes of the catalog, {} leaders\n", agents, changes, leaders);
    fmt::print("ms, median / 99 % / most: catalog, copies and hosts agree after the faults {}, all know of a service {}\n", spread(settled), spread(known));
  }
};

struct PeeringSubject {
  static constexpr std::string_view kName = "peering";
  using Report = PeeringReport;
  static Report run(std::uint64_t seed, const Cuts& cuts) { return run_peering(seed, cuts); }

  std::uint64_t writes = 0;
  std::vector<Duration> healed, imported, waits;

  void add(const Report& report) {
    writes += report.import_writes;
    (report.many_peers ? imported : healed).push_back(report.converged_after);
    waits.push_back(report.longest_local_wait);
  }
  void print() const {
    fmt::print("{} import writes\n", writes);
    fmt::print("ms, median / 99 % / most: a partition heals {}, 16 peers converge {}, a local write waits {}\n",
               spread(healed), spread(imported), spread(waits));
  }
};

}  // namespace mesh::sim
