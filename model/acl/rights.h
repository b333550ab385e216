// Rights: what the holder of one token may do, by one version of the catalog (acl.h). Made for one request, whose refusals it notes.
// It keeps alive what it needs; one thread. No I/O.
//
// As Consul decides: of the rules for a resource one for the very name wins, else that with the longest prefix; of equals, the one that
// is later in AclAccess. Without any the cluster's mode decides. Names of keys and events have case, others have none. Mesh and peering
// without a rule go by operator.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/acl/acl.h"
#include "model/catalog/catalog.h"

namespace mesh::model {

// What something needs of its caller.
struct Need {
  enum class Of : std::uint8_t { Name, All, Some };  // the last two: of the names that begin with `name`

  AclResource resource = AclResource::Acl;
  AclAccess access = AclAccess::Write;
  std::string_view name{};
  Of of = Of::Name;
  bool by_rule = false;  // no mode allows it, unless the cluster has never had a token: it makes identity, or tells secrets
  std::string_view gateway{};  // after a migration, this service must be readable too
};
[[nodiscard]] constexpr Need to_read(AclResource resource, std::string_view name = {}) { return {resource, AclAccess::Read, name}; }
[[nodiscard]] constexpr Need to_write(AclResource resource, std::string_view name = {}) { return {resource, AclAccess::Write, name}; }
[[nodiscard]] constexpr Need by_rule(Need need) { return need.by_rule = true, need; }
// Of the intentions to this service, or to "*".
[[nodiscard]] Need intentions_to(std::string_view destination, AclAccess access);

class Rights {
 public:
  // Of whoever may do everything.
  Rights() = default;
  // Of the token with this accessor; one that is gone or has expired has none at all.
  Rights(const Catalog& catalog, std::string_view accessor, WallTime now);

  // The token's permissions for a request to this peer. `Datacenters` is compared with the peer's name
  // instead of ours, and a local token has no permissions.
  [[nodiscard]] Rights in_datacenter(std::string_view peer) const;
  // Exactly what these rules grant, whatever the ACL mode.
  [[nodiscard]] static Rights of_rules(std::vector<AclRule> granted);
  // What both the role and `caller` allow. A null role stands for the anonymous token.
  [[nodiscard]] static Rights of_sibling(const Catalog& catalog, const AclObjectPtr& role, Rights caller);
  [[nodiscard]] std::vector<AclRule> rules() const;
  [[nodiscard]] bool is_unrestricted() const { return all_; }

  // Denied: who lacks what, and the command that would grant it.
  [[nodiscard]] Status require(const Need& need);
  // For a permission that Consul requires and the mesh otherwise does not. It applies after a migration from
  // a Consul cluster with ACLs, so that no token gains access by the move.
  [[nodiscard]] Status require_if_migrated(const Need& need) { return migrated_ ? require(need) : Status(); }
  [[nodiscard]] bool is_migrated() const { return migrated_; }
  // For the rows of a list.
  [[nodiscard]] bool shows(const Need& need);
  // Notes nothing.
  [[nodiscard]] bool allows(const Need& need) const { return holds(need, mode_ != AclMode::Deny); }

  // The first thing that was refused, or would have been but for migrating; empty: none.
  [[nodiscard]] const std::string& refusal() const { return refusal_; }
  [[nodiscard]] bool refused() const { return refused_; }
  [[nodiscard]] bool filtered() const { return filtered_; }  // shows() has said no
  [[nodiscard]] const AclObject* token() const { return sources_.empty() ? nullptr : sources_.front().get(); }

 private:
  void add(AclObjectPtr source);
  [[nodiscard]] bool holds(const Need& need, bool by_default) const;
  [[nodiscard]] bool hides_gateway(const Need& need, bool by_default) const;
  [[nodiscard]] const AclRule* rule_for(AclResource resource, std::string_view name, bool prefixes_only) const;
  [[nodiscard]] std::string explain(const Need& need) const;

  bool all_ = true;
  bool never_had_tokens_ = false;
  bool migrated_ = false;
  AclMode mode_ = AclMode::Deny;
  std::vector<AclObjectPtr> sources_;  // the token first
  std::shared_ptr<const Rights> remote_caller_;  // set by of_sibling()
  std::string refusal_;
  bool refused_ = false;
  bool filtered_ = false;
};

// Whether the cluster was migrated, or is being migrated, from a Consul cluster with ACLs.
[[nodiscard]] bool has_migrated_acls(const Catalog& catalog);
// If false, an unknown token counts as none. Consul rejects it whatever its default policy is.
[[nodiscard]] bool rejects_unknown_tokens(const Catalog& catalog);

// Consul's words for a secret that is no token's; its clients look for them.
[[nodiscard]] Error acl_not_found();

}  // namespace mesh::model
