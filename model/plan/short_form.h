// The short form of what is mostly said of a service's traffic, and the entries that it stands for (docs/routing.md). A target is the name of a
// service, or SUBSET.SERVICE. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "model/routing/config_entry.h"
#include "model/policy/service_intentions.h"

namespace mesh::model {

#define MESH_SHORT_ROUTE_FIELDS(F)                                                                           \
  F(1, std::string, prefix, "Prefix", "of the path", kSecurity)                                              \
  F(2, std::string, path, "Path", "all of it", kSecurity)                                                    \
  F(3, std::string, regex, "Regex", "likewise", kSecurity)                                                   \
  F(4, ListOf<std::string>, methods, "Methods", "", kSecurity)                                               \
  F(5, MapOf<std::string>, headers, "Headers", "value by name; *: any", kSecurity)                           \
  F(6, ListOf<std::string>, hosts, "Hosts", "", kSecurity)                                                   \
  F(7, ListOf<std::string>, from, "From", "callers", kSecurity)                                              \
  F(8, std::string, to, "To", "a target; none: the service itself")                                          \
  F(9, std::string, rewrite, "Rewrite", "for what prefix or path has matched")                               \
  F(10, Duration, timeout, "Timeout", "")                                                                    \
  F(11, std::uint32_t, retries, "Retries", "")                                                               \
  F(12, std::string, mirror, "Mirror", "a target")
struct ShortRoute {
  MESH_MESSAGE(ShortRoute, MESH_SHORT_ROUTE_FIELDS)
};

#define MESH_SHORT_SERVICE_FIELDS(F)                                                                         \
  F(1, std::string, name, "Name", "")                                                                        \
  F(2, std::optional<model::Protocol>, protocol, "Protocol", "")                                             \
  F(3, MapOf<model::ServiceSubset>, subsets, "Subsets", "filter by name")                                    \
  F(4, ListOf<std::string>, failover, "Failover", "targets")                                                 \
  F(5, MapOf<double>, split, "Split", "percent by target")                                                   \
  F(6, std::optional<model::Canary>, canary, "Canary", "")                                                   \
  F(7, ListOf<ShortRoute>, route, "Route", "the first that matches")                                         \
  F(8, ListOf<std::string>, allow, "Allow", "callers")                                                       \
  F(9, ListOf<std::string>, deny, "Deny", "likewise", kSecurity)
struct ShortService {
  MESH_MESSAGE(ShortService, MESH_SHORT_SERVICE_FIELDS)
};

struct Expanded {
  std::vector<model::ConfigEntry> entries;  // router, splitter
  std::vector<model::ConfigEntry> parts;    // defaults, resolver
  model::ServiceIntentions intentions;
};

// Only those of which it says something. Nothing is checked.
[[nodiscard]] Expanded expand(const ShortService& service);
// What the part says, in place of what the entry does.
[[nodiscard]] model::ConfigEntry with_part(model::ConfigEntry entry, const model::ConfigEntry& part);

}  // namespace mesh::model
