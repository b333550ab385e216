// The policy changes that the catalog cache has not saved yet (docs/internals/formats/catalog-cache.md).
//
// The log always ends with the index and hash of the newest policy, even if the changes did not fit. A reader
// can therefore either rebuild that policy from the cached catalog, or tell that it cannot. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "agent/state/record_file.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

inline constexpr std::size_t kPolicyLogBytesMax = std::size_t{512} << 10;

// Covers the tables that decide whether a call or an API request is allowed.
[[nodiscard]] std::uint64_t logged_policy_hash(const model::Catalog& catalog);

// clang-format off
#define MESH_POLICY_ENTRY_FIELDS(F)                                                        \
  F(1, std::string, cluster_id, "ClusterID", "")                                           \
  F(2, std::uint64_t, generation, "Generation", "grows whenever the log starts again")     \
  F(3, std::uint64_t, index, "Index", "of the catalog")                                    \
  F(4, std::uint64_t, hash, "Hash", "logged_policy_hash() of the catalog")                        \
  F(5, ListOf<model::RowChange>, rows, "Rows", "changed and deleted rows, oldest first")
// clang-format on
struct PolicyEntry {
  MESH_MESSAGE(PolicyEntry, MESH_POLICY_ENTRY_FIELDS)
};

class PolicyLog {
 public:
  // `generation` is the highest that earlier processes used.
  PolicyLog(std::string cluster_id, std::uint64_t generation);

  // Logs the policy of `newer` as a change from `older`, at `index`. Without `older`, logs only the hash.
  void add(const model::Catalog* older, const model::Catalog& newer, std::uint64_t index);
  // The cache has saved a catalog that was the newest when version() returned this value.
  void on_saved(std::uint64_t version);

  [[nodiscard]] std::uint64_t version() const { return version_; }
  [[nodiscard]] bool is_saved() const { return saved_version_ == version_; }
  // Whether the cache and this log together lack part of the policy.
  [[nodiscard]] bool has_gap() const { return saved_version_ < gap_version_; }

  // Within a generation, bytes are only appended. At most kPolicyLogBytesMax.
  [[nodiscard]] ByteView bytes() const { return bytes_; }
  [[nodiscard]] std::uint64_t generation() const { return generation_; }

 private:
  struct Unsaved {
    std::uint64_t version = 0;
    std::optional<Bytes> value;
  };

  [[nodiscard]] bool append(PolicyEntry& entry);
  [[nodiscard]] bool restart(PolicyEntry& entry);

  std::string cluster_id_;
  std::uint64_t generation_;
  std::uint64_t version_ = 0;
  std::uint64_t saved_version_ = 0;
  std::uint64_t gap_version_ = 0;
  std::map<std::pair<model::TableId, Bytes>, Unsaved> unsaved_;
  Bytes bytes_;
  std::uint64_t entries_ = 0;  // 0: the next entry starts a generation
};

// The last intact entry, with the rows of all entries up to it. Empty if there is none.
[[nodiscard]] std::optional<PolicyEntry> parse_policy_log(RecordSource source);

// `cached` with the logged policy, or unchanged if it is newer. Empty if that policy cannot be rebuilt.
[[nodiscard]] std::optional<model::Catalog> replay_policy(const model::Catalog& cached,
                                                          const PolicyEntry& logged);

}  // namespace mesh::agent
