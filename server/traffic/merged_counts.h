// The counts of one row of the flow record, merged from the cumulative counts of several hosts.
//
// A host's report replaces its share. Shares exist only in the leader's memory, and are limited. Whatever is
// known without them is a floor under their sum, so the total can be too low but never counts a call twice.
// No I/O; one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <unordered_map>
#include <vector>

#include "server/traffic/flow_file.h"

namespace mesh::server {

using HostKey = std::uint64_t;  // the hash of a node ID

// One row of a host's report. The times are by that host's clock.
struct HostShare {
  HostKey host = 0;
  std::uint32_t report = 0;  // distinguishes the host's latest report from earlier ones
  std::uint32_t open = 0;
  WallTime first_seen{};
  WallTime last_seen{};
  CallCounts counts{};
};

// Limits the shares of a table, and those of each host.
class ShareBudget {
 public:
  ShareBudget(std::size_t total_max, std::size_t host_max) : total_max_(total_max), host_max_(host_max) {}

  [[nodiscard]] bool acquire(HostKey host);
  void release(HostKey host);
  [[nodiscard]] std::size_t held_by(HostKey host) const;

 private:
  std::size_t total_max_;
  std::size_t host_max_;
  std::size_t total_ = 0;
  std::unordered_map<HostKey, std::size_t> held_;
};

class MergedCounts {
 public:
  enum class Taken : std::uint8_t { NewShare, Replaced, Repeated, NoShare };
  // `now` bounds the times. Repeated: the same report already had this row.
  Taken take(const HostShare& share, WallTime now, ShareBudget& budget);
  // Includes counts that may overlap the shares.
  void include(const CallCounts& total, const CallCounts& settled, WallTime first, WallTime last);
  // Adds the total of a row that is about to be erased.
  void absorb(const MergedCounts& other);

  // Keeps the counts of the selected shares, whose hosts will not report them again.
  void settle(const std::function<bool(const HostShare&)>& selects, ShareBudget& budget);
  // Subtracts the host's share, because the host now reports these calls in another row. False if it has
  // none.
  bool withdraw(HostKey host, ShareBudget& budget);
  // Forgets the counts that neither a share nor a settlement supports.
  void clear_floor() { floor_ = {}; }
  void release(ShareBudget& budget);

  [[nodiscard]] CallCounts total() const;
  [[nodiscard]] const CallCounts& settled() const { return settled_; }
  [[nodiscard]] const std::vector<HostShare>& shares() const { return shares_; }
  [[nodiscard]] WallTime first_seen() const { return first_seen_; }
  [[nodiscard]] WallTime last_seen() const { return last_seen_; }

 private:
  WallTime first_seen_ = WallTime::max();
  WallTime last_seen_{};
  CallCounts settled_{};
  CallCounts floor_{};
  std::vector<HostShare> shares_;  // in order of host
};

}  // namespace mesh::server
