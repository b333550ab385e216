// The releases, and the command level that added each feature. No other code names a release or defines a
// level: it asks cluster_supports() or host_supports(). tests/lint/releases.py enforces that, and compares
// docs/reference/older-releases.md with this file. Pure; any thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace mesh::model {

struct Cluster;
struct Node;

struct ReleaseRow {
  std::string_view version;
  std::uint32_t level;
};

// Oldest first. The version in development has no row.
inline constexpr std::array kReleases = {
    ReleaseRow{"0.1.0", 2},
    ReleaseRow{"0.2.0", 3},
    ReleaseRow{"0.3.0", 4},
    ReleaseRow{"0.4.0", 5},
};

// Each row defines a constant with its level. A new feature takes the level after the last release's.
// A field of a configuration entry states its level in its own row (base/schema/feature.h).
#define MESH_FEATURES(F)                                                                                    \
  F(kAuthorLevel, 2, "intentions record their author")                                                      \
  F(kHistoryLevel, 2, "the change history")                                                                 \
  F(kAclTokensLevel, 2, "management tokens are stored as ACL tokens")                                       \
  F(kJoinTokenPruningLevel, 2, "expired join tokens are deleted")                                           \
  F(kMemberNamesLevel, 2, "a member without a node row retains its name")                                   \
  F(kAgentLevelsSince, 3, "members store the level of their agent")                                         \
  F(kNodeWildcardLevel, 3, "rules for node/*")                                                              \
  F(kRevocationLevel, 3, "certificate revocation")                                                          \
  F(kJwksClusterLevel, 3, "JWKSCluster and UseSNI")                                                         \
  F(kPeeringLevel, 3, "federation")                                                                         \
  F(kPeerFieldsLevel, 3, "rules that name a peer or a sameness group")                                      \
  F(kExtendedCatalogLevel, 3, "kTableExtendedConfig, external nodes' IDs, Proxy objects, on-demand leaves") \
  F(kMigrationLevel, 3, "migration from Consul")                                                            \
  F(kReapLevel, 3, "reaping and ephemeral hosts")                                                           \
  F(kReplicationLevel, 3, "partial catalogs")                                                               \
  F(kTrafficReportsLevel, 3, "traffic reports and remote diagnostics")                                      \
  F(kConsulRulesLevel, 3, "Consul's rules for merging files, addresses and sidecars")                       \
  F(kTls13Level, 3, "TLS 1.3 between hosts")                                                                \
  F(kEntrySettingsLevel, 4, "optional settings of entries, and the order of sources")                       \
  F(kWaitingRoutesLevel, 4, "a route may lack its gateway or listener")                                     \
  F(kLongKeysLevel, 4, "KV keys over kKvShortKeyMax bytes")                                                 \
  F(kOidcLevel, 4, "auth methods of type oidc")                                                             \
  F(kTokenSecretsLevel, 4, "encrypted token secrets")                                                       \
  F(kBoundJoinTokenLevel, 4, "join tokens that require a JWT")                                              \
  F(kJwtSvidLevel, 4, "JWT-SVIDs")                                                                          \
  F(kCaConfigLevel, 4, "the stored CA configuration")                                                       \
  F(kReadBackLevel, 4, "AutopilotExtras and AuthMethod::config_text")                                       \
  F(kCaptureNetworksLevel, 4, "a peer's capture networks")                                                  \
  F(kPeerHistoryLevel, 4, "the history of peerings and imports")                                            \
  F(kCanaryPauseLevel, 4, "pausing a canary, which an older leader would ignore")                           \
  F(kCanaryRestoreLevel, 4, "the state machine checks an entry that comes with a canary status")            \
  F(kQuotaLevel, 4, "consumers' quotas")                                                                    \
  F(kTimeResetLevel, 4, "resetting the command time")                                                       \
  F(kFormerNodesLevel, 4, "a restore erases the nodes of forgotten agents")                                 \
  F(kHostReportsLevel, 4, "agents report their findings")                                                   \
  F(kBrokenEntriesLevel, 5, "a stored entry may be broken (EntryCheck::fault)")                             \
  F(kSilentSessionsLevel, 5, "sessions outlast a short silence of their node")                              \
  F(kSilenceLevel, 5, "silences of problems")                                                               \
  F(kSharedRefreshLevel, 5, "gateways share the refreshes of browser logins")                               \
  F(kPeerRootUpdateLevel, 5, "replacing a peer's RootCert, which an older leader would ignore")             \
  F(kMemberPruningLevel, 5, "Reap names the members to delete")                                             \
  F(kReservedNamesLevel, 5, "reserved names can have certificates and mesh addresses")                      \
  F(kExpiringLoginsLevel, 5, "logins that expire may fill more of the ACL table")                           \
  F(kEndedCredentialsLevel, 5, "a restore omits ended logins and join tokens")                              \
  F(kFairHistoryLevel, 5, "the history evicts by writer")                                                   \
  F(kKvTombstonesLevel, 5, "deleted keys leave tombstones")                                                 \
  F(kUdpLevel, 5, "UDP through the mesh")                                                                   \
  F(kPortRangesLevel, 5, "port ranges")                                                                     \
  F(kPreserveClientIpLevel, 5, "preserve_client_ip")                                                        \
  F(kDirectServicesLevel, 5, "dialed_directly in a service definition")                                     \
  F(kAllowedServicesLevel, 6, "a member's allowed services can be changed")                                 \
  F(kAtomicWritesLevel, 6, "a destination's intentions change in one command, and queries have a cas")      \
  F(kSilenceGraceLevel, 6, "serfHealth marks the first seconds of a silence")                               \
  F(kStoredAddressesLevel, 6, "an instance's mesh address is stored if its hash collides")                  \
  F(kProtectionLevel, 6, "an intention can close its service's ports")                                      \
  F(kPeopleLevel, 6, "people and groups as callers")                                                        \
  F(kCallerRecordLevel, 6, "the record of callers has direct connections, and states its gaps")

#define MESH_FEATURE_CONSTANT(name, level, summary) inline constexpr std::uint32_t name = level;
MESH_FEATURES(MESH_FEATURE_CONSTANT)
#undef MESH_FEATURE_CONSTANT

// The highest level that this program can apply. A cluster that reaches it cannot return to a release below
// it, so it rises only with the first feature that needs it.
#define MESH_FEATURE_NAME(name, level, summary) name,
inline constexpr std::uint32_t kCommandLevel = std::max({MESH_FEATURES(MESH_FEATURE_NAME)});
#undef MESH_FEATURE_NAME

// Up to here, commands and their results, including error messages, must not change.
inline constexpr std::uint32_t kReleasedLevel = kReleases.back().level;
static_assert(kCommandLevel - kReleasedLevel <= 1, "a release adds at most one level");

// Up to here, each check of a configuration entry has its own order and wording.
inline constexpr std::uint32_t kFrozenLevel = 3;
// The first release reports no level.
inline constexpr std::uint32_t kUnreportedAgentLevel = kReleases.front().level;
// For a rollout query without a level. Release 0.3.0 sends none, and withholds its features while any host is
// listed.
inline constexpr std::uint32_t kDefaultRolloutLevel = 4;

// Whether the cluster has reached the feature's level, so that every server has it. False for null.
[[nodiscard]] bool cluster_supports(const Cluster* cluster, std::uint32_t feature);

// False only if the node's agent is of a release without the feature. Servers enforce rules by the
// level that the agent reports instead (server/state/agent_levels.h).
[[nodiscard]] bool host_supports(const Node& node, std::uint32_t feature);

// For messages. The second is empty if every release has the feature.
[[nodiscard]] std::string_view first_release_with(std::uint32_t feature);
[[nodiscard]] std::string_view last_release_without(std::uint32_t feature);

}  // namespace mesh::model
