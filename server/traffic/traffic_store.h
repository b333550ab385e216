// A server's traffic history on disk: one file per step, in tiers of increasing step length
// (docs/internals/formats/traffic.md). A file that cannot be read or written costs only its own step.
//
// Blocking; one thread at a time.
#pragma once

#include "server/traffic/traffic_file.h"

namespace mesh::server {

struct TrafficTier {
  Duration step;
  Duration query_max;       // longer queries use the next tier
  std::size_t files_max;    // a count, not an age, so that a clock jump erases nothing
  std::size_t unsaved_max;  // files that stay in memory if they cannot be written
};
inline constexpr std::array kTrafficTiers = {
    TrafficTier{model::kTrafficStep, model::kTrafficFinePeriod, 90, 31},
    TrafficTier{minutes(1), hours(2), 130, 1}, TrafficTier{minutes(10), model::kTrafficPeriodMax, 146, 1}};
inline constexpr std::uint64_t kTrafficDiskReserve = std::uint64_t{256} << 20;  // left free for Raft

inline constexpr std::string_view kTrafficPullPath = "/mesh.Server/TrafficPull";

#define MESH_TRAFFIC_PULL_FIELDS(F) \
  F(1, ListOf<std::int64_t>, after, "After", "by tier, the start of the follower's last step in Unix seconds")
struct TrafficPull {
  MESH_MESSAGE(TrafficPull, MESH_TRAFFIC_PULL_FIELDS)
};

#define MESH_TRAFFIC_PULL_RESPONSE_FIELDS(F)                                 \
  F(1, WallTime, until, "Until", "the end of the leader's last closed step") \
  F(2, std::uint32_t, tier, "Tier", "")                                      \
  F(3, std::int64_t, start, "Start", "Unix seconds")                         \
  F(4, Bytes, file, "File", "empty if After is later than Until", kBytes)
struct TrafficPullResponse {
  MESH_MESSAGE(TrafficPullResponse, MESH_TRAFFIC_PULL_RESPONSE_FIELDS)
};

class TrafficStore {
 public:
  explicit TrafficStore(std::string folder, std::uint64_t disk_reserve = kTrafficDiskReserve)
      : folder_(std::move(folder)), disk_reserve_(disk_reserve) {}

  // Lists the existing files. Call it first.
  void open();
  // Stores a step that this server closed, and rolls up the periods that have ended.
  void record(const model::TrafficStep& step);
  // `until` is the end of the last closed step. REQUIRES a query whose times are not before 1970.
  [[nodiscard]] model::TrafficHistory query(const model::TrafficQuery& query, model::Rights rights,
                                            WallTime until) const;
  // The first readable step of the finest tier that starts in [from, to), or null.
  [[nodiscard]] model::TrafficStepPtr first_step(WallTime from, WallTime to) const;

  // Replication: a follower sends its position(), the leader responds with next(), and the follower calls
  // accept(). next() returns nothing if the follower is up to date. accept() returns a valid step of the
  // finest tier, or null.
  [[nodiscard]] TrafficPull position(WallTime until) const;
  [[nodiscard]] std::optional<TrafficPullResponse> next(const TrafficPull& pull, WallTime until) const;
  model::TrafficStepPtr accept(TrafficPullResponse response);

 private:
  using Files = std::map<WallTime, Bytes>;  // by start; the content only if it is not on disk

  [[nodiscard]] std::string path(std::size_t tier, WallTime start) const;
  [[nodiscard]] Result<Bytes> read(std::size_t tier, WallTime start) const;
  [[nodiscard]] Result<model::TrafficStep> load(std::size_t tier, WallTime start, TrafficDetail detail,
                                                const TakeSlices& take = nullptr) const;
  [[nodiscard]] Status write(const std::string& file, ByteView content) const;
  void put(std::size_t tier, WallTime start, Bytes content, WallTime now);
  void erase(std::size_t tier, WallTime start);
  void roll_up(std::size_t tier, WallTime now);
  void collect(std::size_t tier, WallTime start, WallTime to, TrafficDetail detail,
               model::TrafficAggregator& out) const;

  std::string folder_;
  std::uint64_t disk_reserve_;
  std::array<Files, kTrafficTiers.size()> tiers_;
  bool failing_ = false;  // the last write failed
};

}  // namespace mesh::server
