// The state of a migration from Consul (docs/reference/migration.md). Plain values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "model/service/node.h"

namespace mesh::model {

#define MESH_MIGRATION_PHASE_VALUES(E) E(0, None, "none") E(1, Copying, "copying") E(2, Complete, "complete")
MESH_ENUM(MigrationPhase, std::uint8_t, MESH_MIGRATION_PHASE_VALUES)

#define MESH_MIGRATION_FIELDS(F)                                                                       \
  F(1, MigrationPhase, phase, "Phase", "while copying, key and session writes are rejected")           \
  F(2, std::string, source, "Source", "Consul's address, or the snapshot file")                        \
  F(3, std::uint64_t, source_index, "SourceIndex", "Consul's key index at the last complete copy")     \
  F(4, MapOf<std::uint64_t>, counts, "Counts", "copied objects by kind")                               \
  F(5, std::uint64_t, consul_hosts, "ConsulHosts", "hosts whose services are still on a Consul agent") \
  F(6, std::string, problem, "Problem", "why the last copy was incomplete")                            \
  F(7, std::optional<WallTime>, started_at, "StartedAt", "")                                           \
  F(8, std::optional<WallTime>, synced_at, "SyncedAt", "time of the last report")                      \
  F(9, std::optional<WallTime>, completed_at, "CompletedAt", "")                                       \
  F(10, std::uint64_t, cutover_index, "CutoverIndex", "Raft index of the cutover", kHidden)
struct Migration {
  MESH_MESSAGE(Migration, MESH_MIGRATION_FIELDS)
  // Whether Consul had ACLs enabled. It is assumed until the first import has finished.
  [[nodiscard]] bool has_acls() const { return !synced_at || counts.contains("token"); }
};

inline constexpr std::size_t kMigrationItemsMax = 128;  // in one command
inline constexpr std::size_t kMigrationKeysMax = 1024;  // in one command
inline constexpr std::size_t kMigrationReportBytesMax = 8192;

// Added to the indexes that clients see once a migration has begun. It is above any index of Consul's, and
// small enough for clients that parse JSON numbers as doubles.
inline constexpr std::uint64_t kMigrationIndexOffset = std::uint64_t{1} << 40;

// The Raft index for a client's blocking query. An index from Consul becomes 0, which does not block.
[[nodiscard]] constexpr std::uint64_t without_offset(std::uint64_t index, std::uint64_t offset) {
  return index > offset ? index - offset : 0;
}

// This node metadata marks a copy and names its origin, so that no copy is copied back.
inline constexpr const char* kMigrationMeta = "meshd-migration";
inline constexpr std::string_view kFromConsulAgent = "agent";
inline constexpr std::string_view kFromConsulCatalog = "external";
inline constexpr std::string_view kFromHold = "hold";
inline constexpr std::string_view kFromMesh = "mesh";

// Empty if the node is not a copy.
[[nodiscard]] inline std::string_view migration_origin(const Node& node) {
  const auto found = node.meta.find(kMigrationMeta);
  return found == node.meta.end() || !node.version.empty() ? std::string_view() : found->second;
}

}  // namespace mesh::model
