// The connections that bypass the mesh, as this host has seen them: those to its counted and closed ports by
// client address, and those of its own processes to watched addresses by unit. It does no I/O; one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "agent/capture/direct_counts.h"
#include "agent/reports/host_ports.h"
#include "model/telemetry/caller_record.h"

namespace mesh::agent {

inline constexpr std::size_t kDirectRowsMax = 1024;  // in each direction
// A reboot resets the kernel's counters. If they were last read longer ago than this, counting starts again.
inline constexpr Duration kRebootPauseMax = minutes(5);
// nftables forgets a client after this long without a connection.
inline constexpr Duration kIdleCounterLifetime = hours(7 * 24);

// The latest process of one user in one unit that connected to a service.
#define MESH_DIRECT_CALLER_FIELDS(F)        \
  F(1, model::DirectFlow, flow, "Flow", "") \
  F(2, std::string, cgroup, "Cgroup", "")   \
  F(3, std::uint32_t, uid, "UID", "")       \
  F(4, std::string, address, "Address", "that it dialed")
struct DirectCaller {
  MESH_MESSAGE(DirectCaller, MESH_DIRECT_CALLER_FIELDS)
};

#define MESH_COUNTING_FIELDS(F)      \
  F(1, WallTime, since, "Since", "") \
  F(2, std::uint64_t, hash, "Hash", "ServicePortState::counting_hash")
struct Counting {
  MESH_MESSAGE(Counting, MESH_COUNTING_FIELDS)
};

#define MESH_STORED_DIRECT_RECORD_FIELDS(F)                                       \
  F(1, ListOf<model::DirectFlow>, clients, "Clients", "")                         \
  F(2, ListOf<DirectCaller>, callers, "Callers", "")                              \
  F(3, ListOf<InboundCount>, counters, "Counters", "the kernel's, as last added") \
  F(4, MapOf<Counting>, counting, "Counting", "by service")                       \
  F(5, ListOf<model::WatchedAddress>, watched, "Watched", "")                     \
  F(6, std::uint64_t, watched_hash, "WatchedHash", "")                            \
  F(7, WallTime, lost_at, "LostAt", "")                                           \
  F(8, std::string, boot_id, "BootID", "to which Counters belong")                \
  F(9, WallTime, sampled_at, "SampledAt", "when Counters were last read")
struct StoredDirectRecord {
  MESH_MESSAGE(StoredDirectRecord, MESH_STORED_DIRECT_RECORD_FIELDS)
};

using WatchedServices = std::map<net::Address, std::set<std::string>>;

class DirectRecord {
 public:
  explicit DirectRecord(StoredDirectRecord stored = {});
  [[nodiscard]] StoredDirectRecord stored() const;

  void set_watched(std::vector<model::WatchedAddress> addresses, std::uint64_t hash);
  [[nodiscard]] WatchedServices watched() const;  // without invalid entries
  [[nodiscard]] std::uint64_t watched_hash() const { return watched_hash_; }

  // Call this before each add_counters(). If the kernel may have dropped counters that were never read, the
  // counted period of every service starts again. `boot_id` is empty if it is unknown.
  void begin_sample(const std::string& boot_id, const GuardedServices& services, WallTime now);
  // Adds what the kernel has counted since the previous call.
  void add_counters(const std::vector<InboundCount>& counters, const GuardedServices& services,
                    const std::set<std::uint32_t>& denied, WallTime now);
  void add_dials(std::span<const Dials> dials, const WatchedServices& services, WallTime now);
  // Each replaces the connections that were open before.
  void set_open_clients(std::span<const DirectClient> clients, const GuardedServices& services, WallTime now);
  void set_open_calls(std::span<const Dials> calls, const WatchedServices& services, WallTime now);

  // Sets the node, source and capture of each caller's row. A row is listed only once it has a source.
  void identify(const std::function<void(DirectCaller&)>& update);
  // Sets counted_since. Unless `confirmed`, an open port may be one that meshd-steer has yet to report.
  void date_counting(std::vector<ServicePortState>& states, bool confirmed, WallTime now);
  void note_loss(WallTime now);
  void forget(WallTime before);

  // A unit has one row for each destination and source, and another if it also calls its own host.
  [[nodiscard]] std::vector<model::DirectFlow> rows() const;
  [[nodiscard]] WallTime lost_at() const { return lost_at_; }
  [[nodiscard]] std::uint64_t revision() const { return revision_; }
  // The revision of the last change that a crash must not lose, such as a new row.
  [[nodiscard]] std::uint64_t added_at() const { return added_at_; }

 private:
  using ClientKey = std::pair<std::string, std::string>;  // destination and address
  using CallerKey =
      std::tuple<std::string, std::string, std::uint32_t, bool>;  // destination, unit, user and same_host

  model::DirectFlow& see_client(const ClientKey& key, WallTime now);
  model::DirectFlow& see_caller(const std::string& service, const Dials& dials, WallTime now);
  void see(model::DirectFlow& flow, WallTime now);
  void set_open(model::DirectFlow& flow, std::uint64_t open);
  template <class Rows>
  void make_room(Rows& rows, WallTime now);

  std::map<ClientKey, model::DirectFlow> clients_;
  std::map<CallerKey, DirectCaller> callers_;
  std::vector<InboundCount> counters_;
  MapOf<Counting> counting_;
  std::vector<model::WatchedAddress> watched_;
  std::uint64_t watched_hash_ = 0;
  WallTime lost_at_{};
  std::string boot_id_;
  WallTime sampled_at_{};
  std::uint64_t revision_ = 0;
  std::uint64_t added_at_ = 0;
};

}  // namespace mesh::agent
