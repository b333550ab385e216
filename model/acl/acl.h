// Access control of the HTTP API, in Consul's terms (docs/reference/acl.md). Every agent has all of it, so that it decides by itself, and goes on
// deciding without servers. Plain values and pure functions; any thread.
//
// Glossary: rule = some access to a resource of one name, or of all with a prefix; policy = named rules; role = named policies;
// token = a secret with policies and roles, publicly known by its accessor; identity, templated policy = rules made from a name.
// What they come to for one caller: rights.h.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "model/acl/auth_method.h"
#include "model/row.h"

namespace mesh::model {

// What becomes of a request that no rule decides. Migrating: it is allowed, and logged.
#define MESH_ACL_MODE_VALUES(E) E(0, Deny, "deny") E(1, Allow, "allow") E(2, Migrating, "migrating")
MESH_ENUM(AclMode, std::uint8_t, MESH_ACL_MODE_VALUES)

// Those before Agent have no names. Intention: of the service that is called; written inside a service's rule.
#define MESH_ACL_RESOURCE_VALUES(E)                                                                                \
  E(0, Acl, "acl") E(1, Keyring, "keyring") E(2, Mesh, "mesh") E(3, Operator, "operator") E(4, Peering, "peering") \
  E(5, Agent, "agent") E(6, Event, "event") E(7, Key, "key") E(8, Node, "node") E(9, Query, "query")               \
  E(10, Service, "service") E(11, Session, "session") E(12, Intention, "intention")
MESH_ENUM(AclResource, std::uint8_t, MESH_ACL_RESOURCE_VALUES)
[[nodiscard]] constexpr bool has_names(AclResource resource) { return resource >= AclResource::Agent; }

// Of two rules for the same thing the later one here wins; but for Deny, each includes those before it.
#define MESH_ACL_ACCESS_VALUES(E) E(0, Read, "read") E(1, List, "list") E(2, Write, "write") E(3, Deny, "deny")
MESH_ENUM(AclAccess, std::uint8_t, MESH_ACL_ACCESS_VALUES)

#define MESH_ACL_RULE_FIELDS(F)               \
  F(1, AclResource, resource, "Resource", "") \
  F(2, AclAccess, access, "Access", "")       \
  F(3, std::string, name, "Name", "")         \
  F(4, bool, prefix, "Prefix", "of all names that begin so")
struct AclRule {
  MESH_MESSAGE(AclRule, MESH_ACL_RULE_FIELDS)
};

#define MESH_ACL_LINK_FIELDS(F)   \
  F(1, std::string, id, "ID", "") \
  F(2, std::string, name, "Name", "in a request: instead of the id; empty in a row")
struct AclLink {
  MESH_MESSAGE(AclLink, MESH_ACL_LINK_FIELDS)
};

#define MESH_ACL_SERVICE_IDENTITY_FIELDS(F)  \
  F(1, std::string, name, "ServiceName", "") \
  F(2, ListOf<std::string>, datacenters, "Datacenters", "where it counts; none: everywhere", kOmitEmpty | kConsulSecurity)
struct AclServiceIdentity {
  MESH_MESSAGE(AclServiceIdentity, MESH_ACL_SERVICE_IDENTITY_FIELDS)
};

#define MESH_ACL_NODE_IDENTITY_FIELDS(F)  \
  F(1, std::string, name, "NodeName", "") \
  F(2, std::string, datacenter, "Datacenter", "where it counts")
struct AclNodeIdentity {
  MESH_MESSAGE(AclNodeIdentity, MESH_ACL_NODE_IDENTITY_FIELDS)
};

#define MESH_ACL_TEMPLATED_POLICY_FIELDS(F)                          \
  F(1, std::string, name, "TemplateName", "of acl_templates()")      \
  F(2, AclVariables, variables, "TemplateVariables", "", kOmitEmpty) \
  F(3, ListOf<std::string>, datacenters, "Datacenters", "where it counts; none: everywhere", kOmitEmpty | kConsulSecurity)
struct AclTemplatedPolicy {
  MESH_MESSAGE(AclTemplatedPolicy, MESH_ACL_TEMPLATED_POLICY_FIELDS)
};

#define MESH_ACL_KIND_VALUES(E) E(0, Token, "token") E(1, Policy, "policy") E(2, Role, "role") E(3, AuthMethod, "auth-method") E(4, BindingRule, "binding-rule")
MESH_ENUM(AclKind, std::uint8_t, MESH_ACL_KIND_VALUES)

// A token, policy, role, auth method or binding rule: a row of the catalog. JSON is Consul's, but that a token's id is written as AccessorID by who shows it.
#define MESH_ACL_OBJECT_FIELDS(F)                                                                                      \
  F(1, AclKind, kind, "Kind", "", kHidden)                                                                             \
  F(2, std::string, id, "ID|AccessorID", "UUID, public", kOmitEmpty)                                                   \
  F(3, std::string, name, "Name", "of a policy, role or auth method; unique", kOmitEmpty)                              \
  F(4, std::string, description, "Description", "for people")                                                          \
  F(5, std::string, text, "Rules", "of a policy: HCL or JSON", kOmitEmpty)                                             \
  F(6, ListOf<std::string>, datacenters, "Datacenters|ValidDatacenters", "where a policy counts; none: everywhere", kOmitEmpty | kConsulSecurity) \
  F(7, ListOf<AclLink>, policies, "Policies", "of a token or role", kOmitEmpty)                                        \
  F(8, ListOf<AclLink>, roles, "Roles", "of a token", kOmitEmpty)                                                      \
  F(9, ListOf<AclServiceIdentity>, services, "ServiceIdentities", "of a token or role", kOmitEmpty)                    \
  F(10, ListOf<AclNodeIdentity>, nodes, "NodeIdentities", "likewise", kOmitEmpty)                                      \
  F(11, ListOf<AclTemplatedPolicy>, templated, "TemplatedPolicies", "likewise", kOmitEmpty)                            \
  F(12, ListOf<AclRule>, rules, "ParsedRules", "rules_of() it, by the leader: all servers and agents read it alike", kHidden) \
  F(13, Bytes, secret_hash, "SecretHash", "of a token: SHA-256", kBytes | kHidden)                                     \
  F(14, bool, local, "Local", "of a token: it grants nothing in a request to any peer", kOmitEmpty | kConsulSecurity)  \
  F(15, std::optional<WallTime>, expires_at, "ExpirationTime", "of a token", kConsulSecurity)                          \
  F(16, WallTime, created_at, "CreateTime", "of a token: command time", kOutput | kOmitEmpty)                          \
  F(17, std::string, auth_method, "AuthMethod", "of a binding rule; that has made a token", kOmitEmpty)                \
  F(18, std::optional<AuthMethod>, method, "Method", "of an auth method")                                              \
  F(19, std::optional<BindingRule>, binding, "Binding", "of a binding rule")                                           \
  F(20, std::string, user, "User", "of a token from single sign-on", kOutput | kOmitEmpty)                             \
  F(99, bool, imported, "Imported", "copied from Consul by a migration", kHidden) \
  MESH_ROW_FIELDS(F)
struct AclObject {
  MESH_MESSAGE(AclObject, MESH_ACL_OBJECT_FIELDS)
  [[nodiscard]] bool has_expired(WallTime now) const { return expires_at && *expires_at <= now; }
};
using AclObjectPtr = std::shared_ptr<const AclObject>;

inline constexpr std::size_t kAclObjectsMax = 10'000;                 // tokens, policies and roles together
inline constexpr std::size_t kAclLoginsShare = 90;                    // per cent of both limits, from which on nobody logs in
inline constexpr std::size_t kAclTextBytesMax = 64 * 1024;            // of one policy
inline constexpr std::size_t kAclBytesMax = std::size_t{8} << 20;     // of all objects, encoded
inline constexpr std::size_t kAclListMax = 64;                        // each list of an object
inline constexpr Duration kAclTokenLifeMin = minutes(1);

// Built in, with Consul's ids where it has them. Of these only the anonymous token can be changed.
inline constexpr std::string_view kManagementPolicyId = "00000000-0000-0000-0000-000000000001";
inline constexpr std::string_view kDiscoveryPolicyId = "00000000-0000-0000-0000-00000000000d";
inline constexpr std::string_view kAnonymousAccessor = "00000000-0000-0000-0000-000000000002";
inline constexpr std::string_view kAnonymousSecret = "anonymous";  // stands for a caller without a token
[[nodiscard]] std::span<const AclObjectPtr> built_in_acl();

// Its key in the table.
[[nodiscard]] Bytes acl_key(AclKind kind, std::string_view id);

struct AclTemplate {
  std::string_view name;
  std::string_view description;
  std::string_view text;  // rules, with {{.Name}} if it needs one
};
[[nodiscard]] std::span<const AclTemplate> acl_templates();
// The rules as text. Invalid: no such template, or no fitting name.
[[nodiscard]] Result<std::string> render_template(const AclTemplatedPolicy& policy);

// Invalid, with line and column.
[[nodiscard]] Result<std::vector<AclRule>> parse_acl_rules(std::string_view text);
// Those of its own, without linked ones, that count in this datacenter. Invalid: all that is wrong with the object.
[[nodiscard]] Result<std::vector<AclRule>> rules_of(const AclObject& object, std::string_view datacenter);

}  // namespace mesh::model
