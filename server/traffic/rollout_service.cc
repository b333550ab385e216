#include "server/traffic/rollout_service.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

constexpr Duration kRolloutPauseMin = milliseconds(20);
constexpr Duration kRolloutPauseMax = seconds(3);
constexpr Duration kRolloutDeadlineMargin = milliseconds(500);
constexpr Duration kRequestPausePerMember = microseconds(400);
constexpr Duration kComparePausePerMember = microseconds(50);

}  // namespace

void RolloutService::serve(RpcService& rpc) {
  rpc.add<model::RolloutReport>({model::kRolloutReportPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                                this, &RolloutService::take);
  rpc.add<model::RolloutReport>({model::kRolloutPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                                this, &RolloutService::read);
}

void RolloutService::on_role() {
  if (parts_.host.is_leader()) return;
  request_timer_.stop();
  for (HeldRead& held : std::exchange(held_, {})) held.reply.finish(error(Code::Unavailable, "the leader has changed"));
}

void RolloutService::on_changes(const model::ChangeSet& changes) {
  const auto is_policy = [](const model::RowChange& row) { return model::is_policy_table(row.table_id); };
  if (std::ranges::any_of(changes.rows, is_policy)) policy_index_ = changes.index;
}

// The members include removed hosts, and the nodes include external ones.
bool RolloutService::is_large() const {
  return std::min(parts_.state().members().size(), parts_.state().catalog().node_count()) > model::kEagerRolloutMembersMax;
}

Duration RolloutService::pause(Duration per_member) const {
  return std::clamp(per_member * static_cast<std::int64_t>(parts_.state().members().size()), kRolloutPauseMin, kRolloutPauseMax);
}

void RolloutService::take(const Request<model::RolloutReport>& request, net::RpcReply reply) {
  const std::string& node_id = request.peer.id.empty() ? parts_.node_id : request.peer.id;
  // The agent may have missed a receipt, so a later one does not withdraw the need for requests.
  Told& told = told_[node_id];
  told = {request.message, parts_.loop.now(), told.on_request || is_large()};
  record_level(node_id, std::max(request.message.level, model::kUnreportedAgentLevel),
               encode(model::RolloutReceipt{.on_request = is_large()}), std::move(reply));
}

// An agent repeats a report that fails. Raising the cluster's level changes the policy hash, so every
// agent reports again as soon as levels can be stored.
void RolloutService::record_level(const std::string& node_id, std::uint32_t level, Bytes receipt, net::RpcReply reply) {
  const State& state = parts_.state();
  const model::Member* member = state.member(node_id);
  if (member == nullptr || !cluster_supports(state, model::kAgentLevelsSince) || agent_level(state, *member) == level)
    return reply.finish(std::move(receipt));
  if (const Status able = check_agent_level(state, member->name, level, state.time()); !able.ok())
    LOG_ERROR("a host was downgraded and gets no more service certificates", {"why", able.error()});
  parts_.propose(model::make_command(model::AgentLevelCommand{member->node_id, level}),
                 [receipt = std::move(receipt), reply = std::move(reply)](const Result<Bytes>& result) mutable {
                   reply.finish(result.ok() ? Result<Bytes>(std::move(receipt)) : result.error());
                 });
}

void RolloutService::read(const Request<model::RolloutReport>& request, net::RpcReply reply) {
  model::RolloutReport query = request.message;
  if (query.index == 0 || query.index > policy_index_) query.index = policy_index_;
  const Comparison found = compare(query);
  const bool requests = found.needs_request && !query.outdated_only;
  if (requests) request_reports(query.index);
  // The doctor of 0.3.0 and 0.4.0 has a short deadline, and would omit its findings after a timeout.
  const bool can_wait = parts_.loop.now() < wait_until_ && wait_until_ + kRolloutDeadlineMargin < request.deadline;
  if (!requests || !can_wait || held_.size() >= kHeldRolloutReadsMax) return reply.finish(encode(found.rollout));
  if (held_.empty()) release_timer_.start_after(pause(kComparePausePerMember));
  held_.push_back({query, wait_until_, std::move(reply)});
}

void RolloutService::request_reports(std::uint64_t index) {
  const MonoTime now = parts_.loop.now();
  if (index > wanted_index_) {
    wanted_index_ = index;
    wait_until_ = std::max(now, next_request_) + kRolloutReportWait;
  }
  if (now < next_request_) return request_timer_.start_at(next_request_);
  next_request_ = now + pause(kRequestPausePerMember);
  notices_.request_rollout_reports(wanted_index_);
}

// Compares for one read in each turn of the loop.
void RolloutService::release_read() {
  if (held_.empty()) return;
  const Comparison found = compare(held_.front().query);
  if (found.needs_request && parts_.loop.now() < held_.front().until) return release_timer_.start_after(pause(kComparePausePerMember));
  net::RpcReply reply = std::move(held_.front().reply);
  held_.pop_front();
  if (!held_.empty()) release_timer_.start_after(kRolloutPauseMin);
  reply.finish(encode(found.rollout));
}

RolloutService::Comparison RolloutService::compare(const model::RolloutReport& query) const {
  const State& state = parts_.state();
  const std::uint32_t needed = std::min(level_in_force(state), query.level == 0 ? model::kDefaultRolloutLevel : query.level);
  const std::uint64_t hash = policy_hash(state.catalog());
  // Release 0.1 does not receive this table. rule_beyond() finds the entries that it would have to enforce.
  const std::uint64_t older_hash = hash - state.catalog().table_hash(model::kTableExtendedConfig);
  // Logins may change the policy faster than a large cluster reports it, so a caller can wait for an earlier version.
  const bool is_earlier = query.index < policy_index_;
  const auto is_current = [&](const model::RolloutReport& report) {
    if (is_earlier && report.index >= query.index && report.index <= state.catalog().index()) return true;
    return report.hash == (report.level < model::kExtendedCatalogLevel ? older_hash : hash);
  };
  Comparison found;
  model::Rollout& rollout = found.rollout;
  std::map<std::uint32_t, bool> enforces;  // by agent level: whether it enforces every rule
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at) return;
    ++rollout.nodes;
    const std::uint32_t level = agent_level(state, member);
    if (level < needed) rollout.outdated.push_back(member.name);
    const auto [known, first] = enforces.try_emplace(level);
    if (first) known->second = rule_beyond(state, level, state.time()).empty();
    const auto told = told_.find(id);
    if (told != told_.end() && is_current(told->second.report) && known->second) return void(++rollout.applied);
    const model::Check* health = state.catalog().check(id, model::kSerfHealth);
    model::RolloutNode node{.name = member.name, .alive = health != nullptr && health->status != model::CheckStatus::Critical};
    if (told != told_.end()) node.index = told->second.report.index, node.age = parts_.loop.now() - told->second.at;
    if (told != told_.end() && told->second.on_request && node.alive && known->second) found.needs_request = true;
    rollout.behind.push_back(std::move(node));
  });
  std::sort(rollout.behind.begin(), rollout.behind.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  std::sort(rollout.outdated.begin(), rollout.outdated.end());
  add_entries(state.catalog(), rollout);
  std::erase_if(rollout.entries, [&](const model::RolloutEntry& entry) { return is_earlier && entry.index > query.index; });
  if (is_large()) rollout.index = query.index;
  return found;
}

}  // namespace mesh::server
