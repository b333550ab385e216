#include "server/problems/acl_capacity.h"

#include <algorithm>
#include <map>

#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

struct AclUsage {
  std::size_t objects = 0;
  std::size_t bytes = 0;
  std::map<std::string, std::size_t> permanent_logins{};  // by auth method

  [[nodiscard]] std::size_t percent() const {
    return std::max(100 * objects / model::kAclObjectsMax, 100 * bytes / model::kAclBytesMax);
  }
};

// Expired tokens do not count, because the next write deletes them.
AclUsage acl_usage(const model::Catalog& catalog, WallTime now) {
  AclUsage usage{.objects = catalog.acl_rows().size(), .bytes = catalog.acl_bytes()};
  if (usage.percent() < kAclWarningShare) return usage;
  catalog.acl_rows().each({}, [&](const Bytes&, const model::AclObject& row) {
    if (row.kind != model::AclKind::Token) return;
    if (!row.expires_at && !row.auth_method.empty()) ++usage.permanent_logins[row.auth_method];
    if (!row.has_expired(now)) return;
    --usage.objects;
    usage.bytes -= std::min(usage.bytes, encode(row).size());
  });
  return usage;
}

}  // namespace

void AclCapacityProblem::add_to(std::vector<model::Problem>& problems, const model::Catalog& catalog,
                                WallTime now) {
  const AclUsage usage = acl_usage(catalog, now);
  if (usage.percent() < kAclWarningShare) return since_.reset();
  if (!since_) since_ = std::chrono::floor<seconds>(now);
  model::Problem& problem = problems.emplace_back();
  problem.id = "cluster/acl-capacity";
  // The last login that fits may leave the total just below its share.
  const bool full = usage.percent() + 1 >= model::kAclLoginsShare && !usage.permanent_logins.empty();
  problem.severity = full ? model::ProblemSeverity::Critical : model::ProblemSeverity::Warning;
  problem.kind = "cluster";
  problem.rule = "acl-capacity";
  problem.since = *since_;
  problem.title = fmt::format("ACL objects use {}% of their capacity", usage.percent());
  problem.cause = fmt::format(
      "The limit is {} tokens, policies and roles, or {} MiB. At {}%, logins without MaxTokenTTL fail.",
      model::kAclObjectsMax, model::kAclBytesMax >> 20, model::kAclLoginsShare);
  problem.actions.push_back(command_action("Find unused tokens, and delete them.", "acl token list"));
  const auto most =
      std::ranges::max_element(usage.permanent_logins, {}, [](const auto& entry) { return entry.second; });
  if (most == usage.permanent_logins.end()) return;
  problem.evidence.push_back(
      fmt::format("The auth method {} has issued {} tokens that never expire.", most->first, most->second));
  problem.actions.push_back(advice_action(
      fmt::format("Set MaxTokenTTL on the auth method {}, or make its clients log out.", most->first)));
  std::ranges::stable_sort(problems, std::greater(), &model::Problem::severity);
}

}  // namespace mesh::server
