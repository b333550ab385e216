// Checks that the writer of an API registration may use everything that it newly claims. Agent loop, so that
// two registrations cannot take the same claim.
#pragma once

#include "agent/claims/claim_table.h"

namespace mesh::agent {

// What the host knows about the names in process rules.
struct ProcessNames {
  std::map<std::string, std::optional<uid_t>> users{};
  std::string cgroup_root{};
  std::map<std::string, std::string> unit_paths{};  // of the new rule's running units, below the root
};
// Looks up the rule's names, and the users in `known` that have no ID yet. Blocks.
[[nodiscard]] ProcessNames find_process_names(const model::ProcessMatch& rule, ProcessNames known);

// For one request. Errors: Denied, Conflict for a listener, and Invalid for a reserved path.
class ClaimAdmission {
 public:
  // `view` has the state before the request. `snapshot`, which may be null, supplies inferred process rules
  // and resolved host names.
  ClaimAdmission(const AgentView& view, const model::Rights& writer, proxy::ProxySnapshotPtr snapshot,
                 const LocalService& service);

  // Both return the record to store with the service.
  [[nodiscard]] Result<ClaimRecord> admit_service(const std::vector<model::CheckDefinition>& checks,
                                                  const ReservedPaths& reserved, const ProcessNames& names);
  [[nodiscard]] Result<ClaimRecord> admit_check(const model::CheckDefinition& check);

 private:
  void add_check(const model::CheckDefinition& check, std::vector<Claim>& claims);
  bool may_share(const LocalService& holder);
  void renew_approvals(const std::vector<model::CheckDefinition>& checks);
  Status check_rival(const Claim& wanted, const HeldClaim& rival);
  Status check_claims(const std::vector<Claim>& claims);
  Status check_daemon_port(const Claim& wanted);
  Status check_listener(const Claim& wanted, const Claim& held, const LocalService& holder);
  Status check_port(const Claim& wanted, Claim held, const LocalService& holder);
  Status check_process(const ProcessNames& names);

  const AgentView& view_;
  const model::Rights& writer_;
  proxy::ProxySnapshotPtr snapshot_;
  const LocalService& service_;
  const LocalService* old_;
  bool restricted_;
  std::set<Claim> had_;
  ClaimRecord record_;
};

}  // namespace mesh::agent
