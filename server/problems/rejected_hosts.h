// Hosts that are alive in gossip but are not members, such as those that joined after a restored backup. They
// can report nothing themselves, because the servers reject them.
//
// No I/O; one thread. It stores a name and an address for each live member of the gossip pool.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/member.h"
#include "model/problems/problem.h"
#include "server/state/state.h"

namespace mesh::server {

// Longer than a host that leaves, or is removed, stays in gossip.
inline constexpr Duration kHostRejectedAfter = seconds(20);

class RejectedHosts {
 public:
  void on_member(const gossip::MemberEvent& event, const State& state, MonoTime now);
  // The node's member row has changed.
  void recheck(std::string_view node_id, const State& state, MonoTime now);
  // The state was replaced.
  void recheck_all(const State& state, MonoTime now);

  // One problem for all hosts that have been rejected for kHostRejectedAfter.
  [[nodiscard]] std::optional<model::Problem> problem(MonoTime now, WallTime wall_time) const;

 private:
  struct Host {
    std::string name;
    gossip::PeerAddress address;
  };

  std::map<std::string, Host, std::less<>> alive_;               // by node ID
  std::map<std::string, MonoTime, std::less<>> rejected_since_;  // a subset
};

}  // namespace mesh::server
