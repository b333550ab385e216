// Decides when to write a check whose output has changed but whose status has not. No I/O; the agent loop.
//
// Every write goes to each host that holds the service, so a fixed interval would cost the square of the
// cluster's size. Both waits therefore grow: that between a host's rounds with the number of nodes, and that
// of one check with an estimate of the hosts that receive it. The cluster's rate of such writes is
// then constant. A wait that has grown is random, between a half and one and a half of its nominal length,
// but that between rounds is never below kSyncOutputInterval.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/rng.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/names.h"

namespace mesh::agent {

// From a host's last round to one for outputs alone: at least the interval, and this much for each node.
inline constexpr Duration kSyncOutputInterval = seconds(60);
inline constexpr Duration kOutputIntervalPerNode = milliseconds(100);
// How long a changed output is held back, for each receiving host, if that exceeds kSyncOutputInterval.
inline constexpr Duration kOutputHoldPerReceiver = seconds(1);

class OutputSchedule {
 public:
  explicit OutputSchedule(Rng rng) : rng_(std::move(rng)) {}

  // The catalog has another output. A check that is already waiting keeps its time.
  void add(MonoTime now, const model::Check& check, const model::Catalog& catalog);
  void remove(const std::string& check_id);
  // Removes and returns the check that has been due for longest. Any round may carry it.
  [[nodiscard]] std::optional<std::string> take_due(MonoTime now);
  [[nodiscard]] MonoTime first_due() const { return queue_.empty() ? kNever : queue_.begin()->first; }
  // The least time from a round to the next one for outputs alone.
  [[nodiscard]] Duration draw_interval(const model::Catalog& catalog);

 private:
  Rng rng_;
  std::map<std::string, MonoTime, model::NameLess> due_;
  std::set<std::pair<MonoTime, std::string>> queue_;  // the entries of due_, earliest first
};

}  // namespace mesh::agent
