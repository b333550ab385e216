// Intentions: who may call whom. JSON is Consul's; source and destination are service names, "*", or as a source
// "node/NAME" or "node/*" for processes that are no service. Plain values; any thread.
//
// The action "audit" (a denial that lets through, and tells) is a word of people and requests. A row has Allow, which is what
// happens, and `audit` beside: that is what Consul's clients and older agents make sense of.
#pragma once

#include <optional>
#include <string_view>

#include "base/schema/message.h"
#include "model/policy/jwt_provider.h"
#include "model/policy/protection.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_INTENTION_ACTION_VALUES(E) E(0, Deny, "deny") E(1, Allow, "allow") E(2, Audit, "audit")
MESH_ENUM(IntentionAction, std::uint8_t, MESH_INTENTION_ACTION_VALUES)

// A test of one header; exactly one of present .. regex is set.
#define MESH_HEADER_MATCH_FIELDS(F)                                                                          \
  F(1, std::string, name, "Name", "compared without case", 0, kSince<2>)                                     \
  F(2, bool, present, "Present", "any value", kOmitEmpty, kSince<2>)                                         \
  F(3, std::string, exact, "Exact", "", kOmitEmpty, kSince<2>)                                               \
  F(4, std::string, prefix, "Prefix", "", kOmitEmpty, kSince<2>)                                             \
  F(5, std::string, suffix, "Suffix", "", kOmitEmpty, kSince<2>)                                             \
  F(6, std::string, contains, "Contains", "", kOmitEmpty, kSince<2>)                                         \
  F(7, std::string, regex, "Regex", "the whole value, RE2 syntax", kOmitEmpty, kSince<2>)                    \
  F(8, bool, invert, "Invert", "the test must not hold", kOmitEmpty | kConsulSecurity, kSince<2>)            \
  F(9, bool, ignore_case, "IgnoreCase", "not for regex", kOmitEmpty, kSince<2>)
struct HeaderMatch {
  MESH_VERSIONED_MESSAGE(HeaderMatch, MESH_HEADER_MATCH_FIELDS)
};

// A test of one parameter of the query; exactly one of present, exact and regex is set.
#define MESH_QUERY_MATCH_FIELDS(F)                                                                           \
  F(1, std::string, name, "Name", "", 0, kSince<2>)                                                          \
  F(2, bool, present, "Present", "any value", kOmitEmpty, kSince<2>)                                         \
  F(3, std::string, exact, "Exact", "", kOmitEmpty, kSince<2>)                                               \
  F(4, std::string, regex, "Regex", "the whole value, RE2 syntax", kOmitEmpty, kSince<2>)
struct QueryMatch {
  MESH_VERSIONED_MESSAGE(QueryMatch, MESH_QUERY_MATCH_FIELDS)
};

// A test of one request; all that is set must hold. At most one of the paths is set.
#define MESH_HTTP_MATCH_FIELDS(F)                                                                            \
  F(1, std::string, path_exact, "PathExact", "", kOmitEmpty | kConsulSecurity, kSince<2>)                    \
  F(2, std::string, path_prefix, "PathPrefix", "", kOmitEmpty | kConsulSecurity, kSince<2>)                  \
  F(3, std::string, path_regex, "PathRegex", "the whole path, RE2 syntax", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(4, ListOf<std::string>, methods, "Methods", "empty: all", kOmitEmpty | kConsulSecurity, kSince<2>)       \
  F(5, ListOf<HeaderMatch>, header, "Header", "", kOmitEmpty | kConsulSecurity, kSince<2>)                   \
  F(6, ListOf<QueryMatch>, query_param, "QueryParam", "of routes only", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(7, bool, case_insensitive, "CaseInsensitive", "PathExact and PathPrefix, of routes only", kOmitEmpty, kSince<2>)
struct HttpMatch {
  MESH_VERSIONED_MESSAGE(HttpMatch, MESH_HTTP_MATCH_FIELDS)
};

#define MESH_PERMISSION_FIELDS(F)                                                                            \
  F(1, IntentionAction, action, "Action", "")                                                                \
  F(2, HttpMatch, http, "HTTP", "", kConsulSecurity)                                                         \
  F(3, std::optional<JwtRequirement>, jwt, "JWT", "of one that allows: it matches requests with such a token only", kOmitEmpty | kConsulSecurity)
struct Permission {
  MESH_MESSAGE(Permission, MESH_PERMISSION_FIELDS)
};

#define MESH_INTENTION_FIELDS(F)                                                                             \
  F(1, std::string, id, "ID", "UUID, chosen by the leader")                                                  \
  F(2, std::string, description, "Description", "for people", kOmitEmpty)                                    \
  F(3, std::string, source, "SourceName", "")                                                                \
  F(4, std::string, destination, "DestinationName", "")                                                      \
  F(5, IntentionAction, action, "Action", "without permissions; with them the default decides on what none matches")                                  \
  F(6, ListOf<Permission>, permissions, "Permissions", "the first that matches decides", kOmitEmpty | kConsulSecurity) \
  F(7, MapOf<std::string>, meta, "Meta", "free pairs")                                                       \
  F(8, std::uint32_t, precedence, "Precedence", "the highest that matches decides", kOutput)                 \
  F(9, WallTime, created_at, "CreatedAt", "time of the leader", kOutput)                                     \
  F(10, WallTime, updated_at, "UpdatedAt", "time of the leader", kOutput)                                    \
  F(11, bool, audit, "Audit", "with Action allow: it would be denied, and that is counted and logged", kOmitEmpty) \
  F(12, std::string, updated_by, "UpdatedBy", "who made it what it is, as a kernel and the servers know", kOutput | kOmitEmpty) \
  F(13, std::optional<JwtRequirement>, jwt, "JWT", "every request needs such a token, too", kOmitEmpty | kConsulSecurity) \
  F(14, std::optional<bool>, all_nodes, "AllNodes", "true: node/* is a wildcard; see is_inactive", kOmitEmpty) \
  F(15, std::uint64_t, position, "Position", "orders the sources of service-intentions; 0: last", kHidden, kOptionalSince4) \
  F(16, std::optional<Protection>, protection, "Protection", "with the source *; a write that omits it retains the stored one", kOmitEmpty) \
  F(17, std::uint64_t, entry_index, "EntryIndex", "see entry_index() in service_intentions.h", kHidden) \
  F(99, bool, imported, "Imported", "copied from Consul by a migration", kHidden) \
  MESH_ROW_FIELDS(F)
struct Intention {
  MESH_MESSAGE(Intention, MESH_INTENTION_FIELDS)
};

inline constexpr std::string_view kAnyService = "*";
inline constexpr std::string_view kAnyNode = "node/*";
inline constexpr std::size_t kPermissionsMax = 64;  // of one intention
inline constexpr std::size_t kHttpTestsMax = 32;    // of headers and parameters, in one HttpMatch

// Consul's order: exact to exact 9, any to exact 8, exact to any 6, any to any 5.
[[nodiscard]] std::uint32_t intention_precedence(std::string_view source, std::string_view destination);

// Orders writes so that an exception is stored before the rule that it overrides: highest first.
[[nodiscard]] std::uint32_t specificity(const Intention& intention);

[[nodiscard]] bool denies_everything(const Intention& intention);

// Release 0.1 stored rules for node/* but never matched them. Such a rule has no `all_nodes`. Unless it
// denies everything it is still ignored, so that neither an upgrade nor a restore widens access.
[[nodiscard]] bool is_inactive(const Intention& intention);

}  // namespace mesh::model
