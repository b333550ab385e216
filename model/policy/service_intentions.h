// Consul's configuration entry service-intentions: all rules for those who call one service, as files and Consul's
// clients have them. The catalog has a row for each rule (model/policy/intention.h). Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "base/result.h"
#include "model/policy/intention.h"

namespace mesh::model {

inline constexpr std::string_view kServiceIntentions = "service-intentions";
inline constexpr std::uint64_t kSourcePositionGap = 1024;  // lets a later write insert a source without moving others

#define MESH_INTENTION_SOURCE_FIELDS(F)                                                                      \
  F(1, std::string, name, "Name", "service, *, node/NAME, node/*, person/NAME, person/* or group/NAME")      \
  F(2, std::optional<IntentionAction>, action, "Action", "allow, deny or audit; none with permissions")      \
  F(3, ListOf<Permission>, permissions, "Permissions", "the first that matches decides", kOmitEmpty | kConsulSecurity) \
  F(4, std::string, description, "Description", "for people", kOmitEmpty)                                    \
  F(5, std::optional<JwtRequirement>, jwt, "JWT", "every request needs such a token, too", kOmitEmpty | kConsulSecurity) \
  F(6, bool, audit, "Audit", "with Action allow: as Action audit", kOmitEmpty)                               \
  F(7, std::uint32_t, precedence, "Precedence", "as of the intention", kOutput | kOmitEmpty)                 \
  F(8, std::string, type, "Type", "consul", kOmitEmpty)                                                      \
  F(9, std::string, legacy_id, "LegacyID", "Consul prints these four; not kept", kOutput | kOmitEmpty)       \
  F(10, MapOf<std::string>, legacy_meta, "LegacyMeta", "", kOutput | kOmitEmpty)                             \
  F(11, std::string, legacy_create_time, "LegacyCreateTime", "", kOutput | kOmitEmpty)                       \
  F(12, std::string, legacy_update_time, "LegacyUpdateTime", "", kOutput | kOmitEmpty)                       \
  F(13, std::string, peer, "Peer", "the caller's cluster; empty: this one", kOmitEmpty | kConsulSecurity)    \
  F(14, std::string, sameness_group, "SamenessGroup", "instead of Peer", kOmitEmpty | kConsulSecurity)
struct IntentionSource {
  MESH_MESSAGE(IntentionSource, MESH_INTENTION_SOURCE_FIELDS)
};
#define MESH_SERVICE_INTENTIONS_FIELDS(F)                                                                    \
  F(1, std::string, kind, "Kind", "service-intentions")                                                      \
  F(2, std::string, name, "Name", "the service called, or *")                                                \
  F(3, ListOf<IntentionSource>, sources, "Sources", "", kConsulSecurity)                                     \
  F(4, std::optional<JwtRequirement>, jwt, "JWT", "for every source without one of its own", kOmitEmpty | kConsulSecurity) \
  F(5, MapOf<std::string>, meta, "Meta", "free pairs", kOmitEmpty)                                           \
  F(6, std::uint64_t, create_index, "CreateIndex", "", kOutput)                                              \
  F(7, std::uint64_t, modify_index, "ModifyIndex", "", kOutput)
struct ServiceIntentions {
  MESH_MESSAGE(ServiceIntentions, MESH_SERVICE_INTENTIONS_FIELDS)
};

// The rule that a source of the entry stands for. Invalid: what is wrong with it, with both names.
[[nodiscard]] Result<Intention> intention_of(const ServiceIntentions& entry, const IntentionSource& source);

// The order of an entry's sources: by precedence, then as they were written.
[[nodiscard]] bool is_listed_before(const Intention& a, const Intention& b);
// Sets the positions that list `rules` in this order, and reuses stored positions where they fit.
// `stored` has the current version of each rule, or null. A write with position 0 keeps the stored one.
void assign_positions(std::vector<Intention>& rules, const std::vector<const Intention*>& stored);

// The entry's ModifyIndex, or 0 if there are no rules. A deletion leaves no row to carry its index, so the
// servers store that in `entry_index` of a remaining rule.
[[nodiscard]] std::uint64_t entry_index(const std::vector<const Intention*>& rules);

// All rules for callers of one destination. REQUIRES at least one.
[[nodiscard]] ServiceIntentions service_intentions_of(const std::vector<const Intention*>& rules);

}  // namespace mesh::model
