// The response of GET /v1/mesh/people (docs/reference/mesh-api.md). Values; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

class Catalog;

// Expiry is what ends a person's access while the servers are unreachable.
inline constexpr Duration kPersonTokenLifeDefault = hours(8);

#define MESH_LISTED_LOGIN_FIELDS(F)             \
  F(1, std::string, accessor, "AccessorID", "") \
  F(2, std::optional<WallTime>, expires_at, "ExpirationTime", "")
struct ListedLogin {
  MESH_MESSAGE(ListedLogin, MESH_LISTED_LOGIN_FIELDS)
};

#define MESH_LISTED_PRINCIPAL_FIELDS(F)                                                 \
  F(1, std::string, name, "Name", "person/NAME or group/NAME")                          \
  F(2, std::string, issuer, "Issuer", "empty: an operator issues this person's tokens") \
  F(3, std::string, subject, "Subject", "")                                             \
  F(4, ListOf<std::string>, groups, "Groups", "of the latest login", kOmitEmpty)        \
  F(5, ListOf<ListedLogin>, logins, "Logins", "the live tokens", kOmitEmpty)
struct ListedPrincipal {
  MESH_MESSAGE(ListedPrincipal, MESH_LISTED_PRINCIPAL_FIELDS)
};

#define MESH_PEOPLE_LIST_FIELDS(F)                                               \
  F(1, ListOf<ListedPrincipal>, principals, "Principals", "groups, then people") \
  F(2, ListOf<std::string>, hosts, "Hosts", "that may forward: names, or IDs if they have no node")
struct PeopleList {
  MESH_MESSAGE(PeopleList, MESH_PEOPLE_LIST_FIELDS)
};

// Unsupported until the servers use the command level of people.
[[nodiscard]] Status check_people_supported(const Catalog& catalog);
// Adds person/ to a name that has neither prefix.
[[nodiscard]] std::string principal_name(std::string_view text);
// Of every principal, or of the one with this name. `now` is by the servers' clock.
[[nodiscard]] PeopleList list_people(const Catalog& catalog, std::string_view name, WallTime now);

}  // namespace mesh::model
