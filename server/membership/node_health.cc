#include "server/membership/node_health.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/mutant.h"
#include "model/catalog/silence_grace.h"
#include "server/rpc/validate.h"
#include "server/state/silent_nodes.h"

namespace mesh::server {

namespace {

constexpr std::string_view kWell = "Agent alive and reachable";  // in Consul's words
constexpr std::string_view kStopped = model::kAgentStoppedOutput;

// Null unless the node has joined and is in the catalog.
const model::Node* joined_node(const State& state, const model::Member* member) {
  return member == nullptr || member->revoked_at ? nullptr : state.catalog().node(member->node_id);
}

}  // namespace

void NodeHealth::on_member(const gossip::MemberEvent& event) {
  const std::string id = event.member.id.to_string();
  if (event.kind == gossip::MemberEventKind::Forgotten) members_.erase(id);
  else members_.set(id, event.member.state);
}

void NodeHealth::lead() {
  if (MESH_MUTANT(HealthForgotten)) members_.clear();
  absent_since_.clear();
  grace_until_.clear();
  doubt_since_ = kNever;
  unsettled_.clear();
  rescan();
}

void NodeHealth::rescan() {
  scan_from_.clear();
  scanned_nodes_ = 0;
  nodes_.reset();
}

std::vector<model::NodeVerdict> NodeHealth::decide(MonoTime now, const State& state) {
  std::vector<model::NodeVerdict> out;
  deadline_ = kNever;
  if (!gossip_since_) return out;
  scan(now, state);
  if (!nodes_) deadline_ = now;
  const std::vector<Node> nodes = look(state);
  note_absent(now, nodes);
  note_doubt(now, nodes);
  std::erase_if(grace_until_, [now](const auto& entry) { return entry.second <= now; });
  for (const Node& node : nodes) {
    const bool in_grace = node.check != nullptr && model::is_in_grace(*node.check);
    auto status = verdict(now, node);
    if (in_grace && !status) status = model::CheckStatus::Critical;  // no doubt prolongs a grace
    if (!status || out.size() == kVerdictsMax) continue;
    std::string_view output = kWell;
    if (*status != model::CheckStatus::Passing) output = node.standing == Standing::Left ? kStopped : kSilentOutput;
    if (node.check != nullptr && node.check->status == *status && node.check->output == output) {
      if (node.standing == Standing::Well) unsettled_.erase(*node.id);
      if (!in_grace) continue;
      if (const auto until = grace_until_.find(*node.id); until != grace_until_.end() && !reached(now, until->second)) continue;
    }
    if (output == kSilentOutput && !in_grace) grace_until_.insert_or_assign(*node.id, now + model::kSilenceGrace);
    out.push_back({model::NodeId(*node.id), *status, std::string(output)});
  }
  return out;
}

void NodeHealth::scan(MonoTime now, const State& state) {
  const auto& rows = state.members().rows();
  if (nodes_ && rows.size() > kHealthScanMembers && now < next_scan_) return;
  next_scan_ = now + kHealthScanInterval;
  auto next = rows.lower_bound(scan_from_);
  for (std::size_t count = 0; count < kHealthScanMembers && next != rows.end(); ++count, ++next) {
    if (joined_node(state, next->second.value.get()) == nullptr) continue;
    ++scanned_nodes_;
    unsettled_.insert(next->first);
  }
  scan_from_ = next == rows.end() ? std::string() : next->first;
  if (next == rows.end()) nodes_ = std::exchange(scanned_nodes_, 0);
}

std::vector<NodeHealth::Node> NodeHealth::look(const State& state) {
  std::vector<Node> out;
  for (auto id = unsettled_.begin(); id != unsettled_.end();) {
    const model::Node* node = joined_node(state, state.member(*id));
    if (node != nullptr) out.push_back({&node->id.text(), standing_of(*id), state.catalog().check(node->id, model::kSerfHealth)});
    id = node != nullptr ? std::next(id) : unsettled_.erase(id);
  }
  return out;
}

NodeHealth::Standing NodeHealth::standing_of(const std::string& node_id) const {
  if (node_id == self_) return Standing::Well;
  const gossip::MemberState* member = members_.find(node_id);
  if (member == nullptr) return Standing::Unknown;
  switch (*member) {
    case gossip::MemberState::Alive:
    case gossip::MemberState::Suspect:
      return Standing::Well;
    case gossip::MemberState::Failed:
      return Standing::Failed;
    case gossip::MemberState::Left:
      break;
  }
  return Standing::Left;
}

void NodeHealth::note_absent(MonoTime now, const std::vector<Node>& nodes) {
  std::map<std::string, MonoTime, std::less<>> absent;
  for (const Node& node : nodes) {
    if (node.standing != Standing::Unknown) continue;
    if (auto before = absent_since_.extract(*node.id)) absent.insert(absent.end(), std::move(before));
    else absent.emplace_hint(absent.end(), *node.id, now);
  }
  absent_since_ = std::move(absent);
}

void NodeHealth::note_doubt(MonoTime now, const std::vector<Node>& nodes) {
  const auto failed = static_cast<std::size_t>(std::count_if(nodes.begin(), nodes.end(), [](const Node& node) {
    return node.standing == Standing::Failed || node.standing == Standing::Unknown;
  }));
  if (!nodes_) return;
  const bool most = failed >= options_.doubt_min && 2 * failed > *nodes_;
  if (!most) doubt_since_ = kNever;
  else if (doubt_since_ == kNever) doubt_since_ = now;
}

// None: as it is.
std::optional<model::CheckStatus> NodeHealth::verdict(MonoTime now, const Node& node) {
  switch (node.standing) {
    case Standing::Well:
      return model::CheckStatus::Passing;
    case Standing::Left:
      return model::CheckStatus::Critical;
    case Standing::Failed:
      if (!reached(now, *gossip_since_ + options_.settle)) return std::nullopt;
      break;
    case Standing::Unknown:
      if (!reached(now, absent_since_.at(*node.id) + options_.absent_grace)) return std::nullopt;
      break;
  }
  if (!nodes_) return std::nullopt;  // doubt needs the size of the pool
  const Duration doubt = MESH_MUTANT(HealthDoubtsForEver) ? hours(1) : options_.doubt;
  if (doubting() && !reached(now, doubt_since_ + doubt)) return std::nullopt;
  return model::CheckStatus::Critical;
}

// Whether a time has come; if not, it is a deadline.
bool NodeHealth::reached(MonoTime now, MonoTime when) {
  if (now >= when) return true;
  deadline_ = std::min(deadline_, when);
  return false;
}

}  // namespace mesh::server
