#include "server/problems/join_token_problems.h"

#include <fmt/ranges.h>

#include "base/ascii.h"
#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "model/rpc/protocol.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

// Joins that are further apart show that the token is in a template, and was not created for one batch.
constexpr Duration kJoinBatchMax = hours(24);
constexpr std::uint64_t kJoinUsesLeftShare = 20;  // percent
// Counting the joins visits every member, so each multiple of this defers the next count by a second.
constexpr std::size_t kJoinCountMembers = 500;

std::string whole_second_text(WallTime time) { return format_time(std::chrono::floor<seconds>(time)); }

std::vector<JoinTokenUsage> join_token_usages(const State& state) {
  std::map<std::string_view, JoinTokenUsage> by_token;
  state.members().each({}, [&](const Bytes&, const model::Member& member) {
    JoinTokenUsage& usage = by_token[member.token_id];
    usage.first = ++usage.joins == 1 ? member.joined_at : std::min(usage.first, member.joined_at);
    usage.last = std::max(usage.last, member.joined_at);
  });
  const auto settings = [](const model::JoinToken& token) {
    return fmt::format("{} {} {} {} {}", enum_text(token.kind), token.ephemeral, token.auth_method,
                       fmt::join(token.services, ","), token.description);
  };
  std::vector<JoinTokenUsage> usages;
  std::map<std::string, WallTime> newest;  // creation time, by settings
  for (auto& [id, usage] : by_token) {
    usage.token = state.join_tokens().share(id);
    if (usage.token == nullptr || usage.joins + usage.token->uses_left < 2) continue;
    WallTime& created = newest[settings(*usage.token)];
    created = std::max(created, usage.token->created_at);
    usages.push_back(std::move(usage));
  }
  for (JoinTokenUsage& usage : usages) usage.replaced = newest[settings(*usage.token)] > usage.last;
  return usages;
}

bool is_in_ongoing_use(const JoinTokenUsage& usage) {
  return usage.token->ephemeral || usage.last - usage.first > kJoinBatchMax;
}

// The end of the problem's title. Empty while the token is far from its end.
std::string_view join_token_condition(const JoinTokenUsage& usage, WallTime now) {
  const model::JoinToken& token = *usage.token;
  if (token.uses_left == 0) return "is used up";
  if (token.expires_at <= now) return "has expired";
  if (token.expires_at - now <=
      std::min<Duration>(kJoinTokenNotice, (token.expires_at - token.created_at) / 4))
    return "expires soon";
  const std::uint64_t left = token.uses_left;
  return 100 * left <= kJoinUsesLeftShare * (left + usage.joins) ? "is nearly used up" : "";
}

bool is_probably_needed(const JoinTokenUsage& usage, WallTime now) {
  const WallTime end = usage.token->uses_left == 0 ? usage.last : usage.token->expires_at;
  return is_in_ongoing_use(usage) && !usage.replaced && now - end < kJoinTokenNotice &&
         std::min(now, end) - usage.last <= kJoinTokenIdleMax;
}

model::ProblemAction replacement_action(const JoinTokenUsage& usage) {
  const model::JoinToken& token = *usage.token;
  const std::string text =
      "Create a new token, and put it into the template or secret from which hosts join.";
  const std::string services = fmt::format("{}", fmt::join(token.services, ","));
  // `token join` has no flag for an auth method.
  if (!token.auth_method.empty() || std::ranges::any_of(services + token.description, is_control_byte))
    return advice_action(text);
  const Duration life = std::chrono::round<hours>(token.expires_at - token.created_at);
  std::string options = fmt::format(
      "{}{}--uses {} --life {}h --services={}", token.kind == model::JoinKind::Server ? "--server " : "",
      token.ephemeral ? "--ephemeral " : "",
      std::min<std::uint64_t>(usage.joins + token.uses_left, model::kJoinTokenUsesMax),
      std::clamp(life, model::kJoinTokenLifeDefault, model::kJoinTokenLifeMax) / hours(1),
      shell_word(services));
  if (!token.description.empty()) options += " --description=" + shell_word(token.description);
  return command_action(text, "token join", {}, options);
}

std::optional<model::Problem> join_token_problem(const JoinTokenUsage& usage,
                                                 const RejectedJoins::Series* rejected, WallTime now) {
  const model::JoinToken& token = *usage.token;
  const std::string_view condition = join_token_condition(usage, now);
  if (condition.empty() || (rejected == nullptr && !is_probably_needed(usage, now))) return std::nullopt;
  std::string cause =
      fmt::format("It expires at {}. Uses left: {}. After that, new hosts cannot join with it.",
                  whole_second_text(token.expires_at), token.uses_left);
  if (token.uses_left == 0)
    cause = "It has no uses left, so new hosts cannot join with it.";
  else if (token.expires_at <= now)
    cause = fmt::format("It expired at {}, so new hosts cannot join with it.",
                        whole_second_text(token.expires_at));
  model::Problem problem = cluster_problem("cluster/join-token/" + token.id, "join-token",
                                           fmt::format("Join token {} {}", token.id, condition), cause, now);
  if (rejected != nullptr) {
    if (is_in_ongoing_use(usage)) problem.severity = model::ProblemSeverity::Critical;
    problem.evidence.push_back(fmt::format("Joins that the leader rejected: {}, the latest at {}.",
                                           rejected->count, whole_second_text(rejected->latest)));
  }
  problem.evidence.push_back(fmt::format("Hosts on record that joined with it: {}, the latest at {}.",
                                         usage.joins, whole_second_text(usage.last)));
  if (!token.description.empty()) problem.evidence.push_back("Its description is: " + token.description);
  problem.actions = {
      replacement_action(usage),
      command_action("Revoke the old token once it is no longer needed. Its hosts remain members.",
                     "token revoke", token.id)};
  trim_problem(problem);
  return problem;
}

}  // namespace

// Every join changes its token's row.
void JoinTokenProblems::refresh(const State& state, WallTime now) {
  const Duration rest = seconds(static_cast<std::int64_t>(state.members().size() / kJoinCountMembers));
  if (tokens_.rows().same_version(state.join_tokens().rows()) || std::chrono::abs(now - refreshed_) < rest)
    return;
  tokens_ = state.join_tokens();
  refreshed_ = now;
  usages_ = join_token_usages(state);
}

void JoinTokenProblems::add_to(std::vector<model::Problem>& problems, const State& state,
                               const RejectedJoins& rejected, WallTime now) {
  refresh(state, now);
  std::vector<model::Problem> found;
  for (JoinTokenUsage usage : usages_) {
    usage.token = state.join_tokens().share(usage.token->id);  // the counts may lag, but the token must not
    if (usage.token == nullptr) continue;
    if (auto problem = join_token_problem(usage, rejected.recent(usage.token->id, now), now))
      found.push_back(std::move(*problem));
  }
  std::ranges::stable_sort(found, std::greater(), &model::Problem::severity);
  found.resize(std::min(found.size(), kJoinTokenProblemsMax));
  std::ranges::move(found, std::back_inserter(problems));
}

}  // namespace mesh::server
