// The local state on disk: services and checks that were registered through the API, and what all checks last found, so
// that a restart of the agent loses no registration and takes no healthy service out of DNS.
// docs/internals/formats/catalog-cache.md ("services/local", "services/draining").
//
// encode, parse and restore are pure (any thread). LocalStore belongs to the agent loop; bytes are made and written on
// the disk thread from a copy of the state, one write at a time: changes that come meanwhile share the next one.
//
// If the file cannot be replaced, as on a full disk, the state goes into preallocated space and the write is retried.
//
// Limits: kLocalStoreBytesMax; a larger state fails to be saved, a larger file ignored.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/state/local_state.h"
#include "agent/state/record_file.h"
#include "base/bytes.h"
#include "base/function.h"
#include "base/schema/message.h"
#include "base/result.h"
#include "base/time.h"
#include "net/loop/timer.h"

namespace mesh::net {
class WorkQueue;
class Loop;
}  // namespace mesh::net

namespace mesh::agent {

inline constexpr std::size_t kLocalStoreBytesMax = std::size_t{256} << 20;
inline constexpr Duration kLocalStoreStatusDelay = seconds(5);  // until a changed status is written
inline constexpr Duration kStoredStatusAgeMax = minutes(5);     // of a check that the agent runs; TTL checks: their TTL

#define MESH_LOCAL_RECORD_FIELDS(F)                                                                      \
  F(1, std::optional<model::ServiceInstance>, service, "Service", "registered through the API")          \
  F(2, std::optional<model::CheckDefinition>, check, "Check", "")                                        \
  F(3, bool, from_api, "FromApi", "of a check: to be restored; else only its status counts")             \
  F(4, model::CheckStatus, status, "Status", "of the check")                                             \
  F(5, std::string, output, "Output", "of the check")                                                    \
  F(6, std::optional<WallTime>, reported_at, "ReportedAt", "of a TTL check")                             \
  F(7, WallTime, registered_at, "RegisteredAt", "of the service")                                        \
  F(20, std::optional<model::ServiceInstance>, sidecar, "Sidecar", "of the service") \
  F(21, std::uint32_t, sidecar_use, "SidecarUse", "a SidecarUse") \
  F(22, bool, in_allocation, "InAllocation", "the service runs in a Nomad allocation's namespace") \
  F(23, std::optional<ClaimRecord>, claims, "Claims", "of the service, or of the one named by ConfiguredID") \
  F(24, std::string, configured_id, "ConfiguredID", "a service from a file or a container") \
  F(30, std::optional<bool>, preserve_client_ip, "PreserveClientIP", "of the service") \
  F(120, std::optional<model::ServiceAddress>, sidecar_target, "SidecarTarget", "of the service") \
  F(121, std::string, ignored_fields, "IgnoredFields", "of the service")
struct LocalRecord {
  MESH_MESSAGE(LocalRecord, MESH_LOCAL_RECORD_FIELDS)
};

#define MESH_LOCAL_STORE_RESERVE_FIELDS(F)                                                \
  F(1, std::uint64_t, generation, "Generation", "the slot with the higher one is newer")  \
  F(2, std::uint64_t, replaces, "Replaces", "hash of the regular file that it overrides") \
  F(3, std::string, file, "File", "what the regular file should contain; empty: no override", kBytes)
struct LocalStoreReserve {
  MESH_MESSAGE(LocalStoreReserve, MESH_LOCAL_STORE_RESERVE_FIELDS)
};

struct StoredLocal {
  WallTime saved_at{};
  std::vector<LocalRecord> records;
  std::vector<LocalRecord> draining{};  // deregistered services and sidecars of allocations
  bool from_earlier_boot = false;
};

// boot_id identifies the current boot of the host, and is empty if unknown.
[[nodiscard]] std::string read_boot_id();
[[nodiscard]] Bytes encode_local_store(const LocalState& local, WallTime saved_at, std::string_view boot_id = {});
// Errors: Corrupt, Unsupported (another layout), Precondition (of another node).
[[nodiscard]] Result<StoredLocal> parse_local_store(ByteView file, const model::NodeId& node_id, std::string_view boot_id = {});
// Reads one slot of the reserve. Errors: Corrupt, Unsupported, and those of the source.
[[nodiscard]] Result<LocalStoreReserve> parse_store_reserve(RecordSource slot);

// Adds to what the configuration has put into `local`, which wins where ids are equal. What cannot be added any more is
// left out and returned, each as "service web: why".
[[nodiscard]] std::vector<std::string> restore_local(const StoredLocal& stored, WallTime now, LocalState& local);

class LocalStore {
 public:
  struct Counts {
    std::uint64_t writes_total = 0;
    std::uint64_t failures_total = 0;
  };

  // on_saved: on the loop, after each write, also one that failed (then logged): outcome() may have changed.
  LocalStore(net::Loop& loop, net::WorkQueue& disk, const std::string& data_dir, UniqueFunction<void()> on_saved);
  // Does not write: call flush() before.
  ~LocalStore() = default;
  LocalStore(const LocalStore&) = delete;
  LocalStore& operator=(const LocalStore&) = delete;

  // What was kept; none if there is no file or a useless one (then logged). Blocks; for the start.
  [[nodiscard]] std::optional<StoredLocal> load(const model::NodeId& node_id);

  // A registration changed: written at once, or with the next write if one is under way.
  void changed(LocalState local);
  // The status of a check changed: written within kLocalStoreStatusDelay.
  void status_changed(LocalState local);
  // Hands the newest state to the disk thread. For the end: the caller waits for the disk thread.
  void flush(LocalState local);

  // Ok if this local revision would survive a restart, or the error of its write. None while that is pending.
  [[nodiscard]] std::optional<Status> outcome(std::uint64_t revision) const;
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  class Files;
  struct Written {
    Status file;
    bool reserved = false;  // the file failed, but the reserve has the state
  };

  void write();
  void written(LocalState local, Written result);

  net::WorkQueue& disk_;
  std::shared_ptr<Files> files_;  // shared with the queue's jobs
  UniqueFunction<void()> on_saved_;
  std::optional<LocalState> waiting_;  // newer than what is on disk or on its way there
  bool urgent_ = false;                // waiting_ holds a registration
  bool writing_ = false;
  Status last_write_;  // of the regular file
  std::uint64_t saved_revision_ = 0;
  std::uint64_t attempted_revision_ = 0;
  Counts counts_;
  net::Timer timer_;
};

}  // namespace mesh::agent
