// NodeHealth: what a leader makes of its own gossip: the check `serfHealth` of each node that joined. Nodes that were put
// into the catalog by hand (no member of that id) get none. Pure: no clock, no I/O; the driver is HealthDuty.
//
//   alive, suspect    passing
//   failed            critical, unless this server has just begun, or doubts itself
//   left              critical: its agent was stopped, and nothing of it is reached through the mesh
//   unknown           after absent_grace critical; until then as it is
//
// A second verdict of silence ends the grace that the first one began (model/catalog/silence_grace.h). A new leader does not know
// when a grace began, and ends it immediately.
//
// Doubt: when most of the pool seems to have failed, at least doubt_min members at once, it may be this server that is cut
// off. Then failures wait for `doubt`; recoveries never wait. Which members count: those whose nodes are in the catalog.
//
// Thread: one. A call of decide visits the nodes that are not known to be healthy, those passed to recheck(), and the
// next kHealthScanMembers of all members. A complete scan would stall the Raft loop of a large cluster.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/persistent_map.h"
#include "base/time.h"
#include "gossip/member.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

inline constexpr std::size_t kHealthScanMembers = 512;
// Between two batches of a routine scan, if the members do not fit into one.
inline constexpr Duration kHealthScanInterval = seconds(1);

struct NodeHealthOptions {
  Duration settle = seconds(5);         // of this server's gossip, before a failure counts
  Duration absent_grace = seconds(30);  // of leadership and of a node, before it counts that gossip does not know the node
  Duration doubt = seconds(30);
  std::size_t doubt_min = 3;
};

class NodeHealth {
 public:
  // self: this server's own node id, which is well as long as it can say so.
  NodeHealth(const NodeHealthOptions& options, std::string self) : options_(options), self_(std::move(self)) {}

  // Until then nothing is decided: a server without gossip knows nothing of anybody.
  void gossip_started(MonoTime now) { gossip_since_ = now; }
  void on_member(const gossip::MemberEvent& event);
  void lead();
  // The node's row or gossip state has changed.
  void recheck(std::string node_id) { unsettled_.insert(std::move(node_id)); }
  // Any node may have changed. Failures wait until all members were scanned, which next_deadline() hastens.
  void rescan();
  [[nodiscard]] std::size_t unsettled() const { return unsettled_.size(); }

  // What the catalog lacks or has wrong, at most kVerdictsMax. REQUIRES lead().
  [[nodiscard]] std::vector<model::NodeVerdict> decide(MonoTime now, const State& state);
  // When decide() may say something else by time alone.
  [[nodiscard]] MonoTime next_deadline() const { return deadline_; }
  [[nodiscard]] bool doubting() const { return doubt_since_ != kNever; }

  // What gossip currently reports, before any grace period.
  enum class Standing : std::uint8_t { Well, Failed, Left, Unknown };
  [[nodiscard]] Standing standing_of(const std::string& node_id) const;
  // By node ID. The difference between two copies names the nodes whose standing may have changed.
  using GossipStates = PersistentMap<std::string, gossip::MemberState>;
  [[nodiscard]] const GossipStates& gossip_states() const { return members_; }

 private:
  struct Node {
    const std::string* id;
    Standing standing;
    const model::Check* check;  // as it is; null: none
  };

  void scan(MonoTime now, const State& state);
  [[nodiscard]] std::vector<Node> look(const State& state);
  void note_absent(MonoTime now, const std::vector<Node>& nodes);
  void note_doubt(MonoTime now, const std::vector<Node>& nodes);
  [[nodiscard]] std::optional<model::CheckStatus> verdict(MonoTime now, const Node& node);
  [[nodiscard]] bool reached(MonoTime now, MonoTime when);

  NodeHealthOptions options_;
  std::string self_;
  std::optional<MonoTime> gossip_since_;
  GossipStates members_;
  std::map<std::string, MonoTime, std::less<>> absent_since_;
  std::map<std::string, MonoTime, std::less<>> grace_until_;
  std::set<std::string, std::less<>> unsettled_;
  std::string scan_from_;
  MonoTime next_scan_{};
  std::size_t scanned_nodes_ = 0;     // in the current round
  std::optional<std::size_t> nodes_;  // by the last complete round
  MonoTime doubt_since_ = kNever;
  MonoTime deadline_ = kNever;
};

}  // namespace mesh::server
