// Prepared queries: a selection of instances that is kept under a name, for the HTTP API and for DNS (NAME.query). A row of the catalog,
// which each agent runs by itself. JSON is Consul's. Plain values and pure functions; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_QUERY_TARGET_FIELDS(F)   \
  F(1, std::string, peer, "Peer", "") \
  F(2, std::string, datacenter, "Datacenter", "unless Peer is set")
struct QueryTarget {
  MESH_MESSAGE(QueryTarget, MESH_QUERY_TARGET_FIELDS)

  [[nodiscard]] const std::string& site() const { return peer.empty() ? datacenter : peer; }
};

#define MESH_QUERY_FAILOVER_FIELDS(F)          \
  F(1, std::uint32_t, nearest, "NearestN", "") \
  F(2, ListOf<std::string>, datacenters, "Datacenters", "", kEmptyNull) \
  F(3, ListOf<QueryTarget>, targets, "Targets", "instead of NearestN and Datacenters", kOmitEmpty)
struct QueryFailover {
  MESH_MESSAGE(QueryFailover, MESH_QUERY_FAILOVER_FIELDS)
};

#define MESH_SERVICE_QUERY_FIELDS(F)                                                                     \
  F(1, std::string, service, "Service", "required")                                                      \
  F(2, QueryFailover, failover, "Failover", "peers to try if no instance is healthy")                    \
  F(3, bool, only_passing, "OnlyPassing", "else instances with a warning count, too")                    \
  F(4, ListOf<std::string>, ignored_checks, "IgnoreCheckIDs", "", kEmptyNull)                            \
  F(5, std::string, near, "Near", "nearest to this node first; _agent or _ip: to the one that is asked") \
  F(6, ListOf<std::string>, tags, "Tags", "that an instance has; with ! before: has not", kEmptyNull)    \
  F(7, MapOf<std::string>, node_meta, "NodeMeta", "pairs that its node has", kEmptyNull)                 \
  F(8, MapOf<std::string>, service_meta, "ServiceMeta", "pairs that it has", kEmptyNull)                 \
  F(9, bool, connect, "Connect", "of Catalog::connect_instances_of")                                     \
  F(10, std::string, peer, "Peer", "query this peer's instances", kOmitEmpty)                            \
  F(11, std::string, sameness_group, "SamenessGroup", "query its members in order", kOmitEmpty)
struct ServiceQuery {
  MESH_MESSAGE(ServiceQuery, MESH_SERVICE_QUERY_FIELDS)
};

#define MESH_QUERY_TEMPLATE_FIELDS(F)                                                                                  \
  F(1, std::string, type, "Type", "name_prefix_match: it stands for every name that begins with its own; empty: no template") \
  F(2, std::string, regexp, "Regexp", "of the name that is asked for; its groups are ${match(N)}")                     \
  F(3, bool, remove_empty_tags, "RemoveEmptyTags", "")
struct QueryTemplate {
  MESH_MESSAGE(QueryTemplate, MESH_QUERY_TEMPLATE_FIELDS)
};

#define MESH_QUERY_DNS_FIELDS(F) F(1, std::string, ttl, "TTL", "a duration; empty: that of the service")
struct QueryDns {
  MESH_MESSAGE(QueryDns, MESH_QUERY_DNS_FIELDS)
};

#define MESH_PREPARED_QUERY_FIELDS(F)                                                                             \
  F(1, std::string, id, "ID", "UUID, drawn by the leader")                                                        \
  F(2, std::string, name, "Name", "unique, without case; may be empty")                                           \
  F(3, std::string, session, "Session", "it goes with this one")                                                  \
  F(4, Bytes, token_hash, "TokenHash", "SHA-256 of a secret: it runs with that token's rights", kBytes | kHidden) \
  F(5, QueryTemplate, pattern, "Template", "")                                                                    \
  F(6, ServiceQuery, selection, "Service", "")                                                                    \
  F(7, QueryDns, dns, "DNS", "")                                                                                  \
  F(99, bool, imported, "Imported", "copied from Consul by a migration", kHidden) \
  MESH_ROW_FIELDS(F)
struct PreparedQuery {
  MESH_MESSAGE(PreparedQuery, MESH_PREPARED_QUERY_FIELDS)

  [[nodiscard]] bool is_template() const { return !pattern.type.empty(); }
};

inline constexpr std::size_t kQueriesMax = 1024;
inline constexpr std::size_t kQueryBytesMax = 4096;  // of one, encoded

// Whether it sets Peer, SamenessGroup or Failover.Targets, which release 0.1 skips.
[[nodiscard]] bool has_peer_fields(const PreparedQuery& query);

// Invalid names the field.
[[nodiscard]] Status check_query(const PreparedQuery& query);

// What it is when it is asked for by this name: a template with ${name.full}, ${name.prefix}, ${name.suffix} and ${match(N)} filled in.
// Invalid: another variable.
[[nodiscard]] Result<PreparedQuery> render_query(const PreparedQuery& query, std::string_view name);

}  // namespace mesh::model
