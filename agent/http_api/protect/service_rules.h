// The intentions of one service at each stage of `meshctl protect`. Pure; any thread.
//
// The stage is stored in the rule `* -> SERVICE`. That rule takes precedence over those of the form `CALLER
// -> *`, so each of them that it would override is copied to `CALLER -> SERVICE`. A rule that was added here
// is recognized by its description, until somebody changes that or its action.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/names.h"
#include "model/policy/authorize.h"
#include "model/protect/plan.h"

namespace mesh::agent {

// Whether a connection, or at least some requests, can be allowed.
[[nodiscard]] bool admits(const model::IntentionRules& rules, std::string_view source,
                          std::string_view service);
// Whether a service without a rule of its own may make any call.
[[nodiscard]] bool admits_every_service(const model::IntentionRules& rules, std::string_view service);
// The wildcard ("*" or "node/*") for callers that are admitted without a rule of their own. Empty: none are.
[[nodiscard]] std::string_view admitted_wildcard(const model::IntentionRules& rules,
                                                 std::string_view service);

[[nodiscard]] std::vector<model::PlannedChange> describe_changes(const model::IntentionBatchCommand& batch);

class ServiceRules {
 public:
  using Rules = std::map<std::string, model::Intention, model::NameLess>;  // by source

  // The catalog outlives this object.
  ServiceRules(const model::Catalog& catalog, std::string service);

  [[nodiscard]] const Rules& stored() const { return stored_; }
  [[nodiscard]] model::Protection protection() const;
  // Whether a rule that names this caller denies all of its calls.
  [[nodiscard]] bool denies_by_name(const std::string& source) const;

  // As they were before the observation, apart from the operators' later changes.
  [[nodiscard]] Rules restored() const;
  // Every caller is treated as before, except that with `may_audit` those that only the default denies are
  // audited.
  [[nodiscard]] Rules observed(model::Protection protection, bool may_audit) const;
  // Callers are denied unless a rule names them.
  [[nodiscard]] Rules enforced(model::Protection protection) const;
  // Adds a rule that gives the caller the access that it had during the observation.
  void allow(Rules& rules, const std::string& source) const;

  [[nodiscard]] model::IntentionRules compiled(const Rules& rules) const;
  // Conditional on all the stored rules of the service.
  [[nodiscard]] model::IntentionBatchCommand batch_to(const Rules& wanted) const;

 private:
  [[nodiscard]] model::Intention wildcard_rule(const Rules& earlier, model::Protection protection) const;
  [[nodiscard]] bool only_the_default_denies() const;
  void copy_overridden(Rules& rules, const model::Intention& wildcard) const;
  void retain_copies(Rules& rules) const;
  void retain_allowed(Rules& rules) const;

  const model::Catalog& catalog_;
  std::string service_;
  Rules stored_;
};

}  // namespace mesh::agent
