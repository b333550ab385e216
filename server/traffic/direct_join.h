// Joins the two views of direct connections: the addresses that a service's hosts saw, and the units that the
// callers' hosts saw. Pure; any thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "model/names.h"
#include "model/telemetry/caller_record.h"

namespace mesh::server {

// Two hosts may date the same connection this differently, because of their clocks and sampling.
inline constexpr Duration kDirectClockSlack = seconds(20);
// A caller's host reports its counts within this time.
inline constexpr Duration kDirectReportDelay = seconds(75);
// The callers' hosts begin to watch a service within this time after its hosts begin to count.
inline constexpr Duration kDirectWatchDelay = minutes(2);

struct CallerHost {
  WallTime reported_at{};     // zero unless its reports are current
  bool misses_short = false;  // it sees only the connections that stay open
};

struct DirectJoinInput {
  // A row with a source has its host's name and address. A row without has the node with its address, if any.
  std::vector<model::DirectFlow> rows{};
  std::map<std::string, CallerHost, model::NameLess> hosts{};        // by node name
  std::map<std::string, WallTime, model::NameLess> counted_since{};  // by service: the latest of its hosts
  WallTime now{};
};

struct DirectJoin {
  // The rows with a source, and the part of each other row that they do not explain; by destination.
  std::vector<model::DirectFlow> rows;
  // By service. Before that time, a known caller's host was not watching yet, so its connections from before
  // were attributed to its units without evidence.
  std::map<std::string, WallTime, model::NameLess> watched_since;
};

[[nodiscard]] DirectJoin join_direct_flows(const DirectJoinInput& input);

}  // namespace mesh::server
