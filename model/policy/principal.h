// People and groups as callers, and the hosts that forward their connections (docs/people.md). Values; any
// thread.
//
// A rule names a principal, such as person/alice@example.com or group/dba. The principal's row binds that
// name to an issuer and a subject, so a user who changes a claim keeps the name and cannot take another's.
// These rows have tables of their own, which released agents skip. No release accepted a rule with such a
// source.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/schema/message.h"
#include "model/ids.h"
#include "model/row.h"

namespace mesh::model {

class Catalog;

inline constexpr std::string_view kPersonPrefix = "person/";
inline constexpr std::string_view kGroupPrefix = "group/";
inline constexpr std::string_view kAnyPerson = "person/*";
// A binding rule for this templated policy makes the logins that it matches people.
inline constexpr std::string_view kPersonTemplate = "builtin/person";

inline constexpr std::size_t kPrincipalsMax = 10'000;
inline constexpr std::size_t kPrincipalsBytesMax = std::size_t{8} << 20;  // of all rows' text
inline constexpr std::size_t kPrincipalNameBytesMax = 128;                // without the prefix
inline constexpr std::size_t kPrincipalTextBytesMax = 512;                // an issuer, subject or group
inline constexpr std::size_t kPersonGroupsMax = 1024;
inline constexpr std::size_t kPersonLoginsMax = 64;

// The key is the folded name.
#define MESH_PRINCIPAL_FIELDS(F)                                                                       \
  F(1, std::string, name, "Name", "as the source of a rule")                                           \
  F(2, std::string, id, "ID", "UUID, which a person's certificates carry", kOutput)                    \
  F(3, std::string, issuer, "Issuer", "empty: an operator issues this person's tokens")                \
  F(4, std::string, subject, "Subject", "the claim sub, or a group's name at the issuer")              \
  F(5, ListOf<std::string>, groups, "Groups", "of the latest login; sorted", kOutput | kOmitEmpty)     \
  F(6, ListOf<std::string>, tokens, "Tokens", "accessors, oldest first; some may have ended", kHidden) \
  MESH_ROW_FIELDS(F)
struct Principal {
  MESH_MESSAGE(Principal, MESH_PRINCIPAL_FIELDS)
};

// A host that may obtain people's certificates. The key is the node ID.
#define MESH_FORWARDER_FIELDS(F)      \
  F(1, NodeId, node_id, "NodeID", "") \
  MESH_ROW_FIELDS(F)
struct Forwarder {
  MESH_MESSAGE(Forwarder, MESH_FORWARDER_FIELDS)
};

// Includes kAnyPerson.
[[nodiscard]] inline bool is_person_source(std::string_view source) {
  return source.starts_with(kPersonPrefix);
}
[[nodiscard]] inline bool is_group_source(std::string_view source) {
  return source.starts_with(kGroupPrefix);
}
[[nodiscard]] inline bool is_principal_source(std::string_view source) {
  return is_person_source(source) || is_group_source(source);
}

// The name that a user gets unless it is taken. It is in lower case, and needs no quotes in a shell.
[[nodiscard]] std::string person_name_for(std::string_view user);
// Invalid unless it can be the name of a person or group.
[[nodiscard]] Status check_principal_name(std::string_view name);
// The same for a whole row in a command.
[[nodiscard]] Status check_principal(const Principal& principal);
[[nodiscard]] bool is_member_of(const Principal& person, const Principal& group);
// The groups of this person that have a row, as group/NAME. Empty for any other source.
[[nodiscard]] std::vector<std::string> group_sources_of(const Catalog& catalog, std::string_view source);

}  // namespace mesh::model
