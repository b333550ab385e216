// ImportScheduler: owns the leader's importers and paces their writes, so that peers cannot delay local
// writes. At most one command is in flight, and peers take turns. It also finishes deletions. No I/O.
#pragma once

#include "base/token_bucket.h"
#include "server/peering/importer.h"

namespace mesh::server {

// For all peers together. A single peer gets a quarter.
inline constexpr std::size_t kImportRowsPerSecondMax = 10'000;
inline constexpr std::size_t kImportBytesPerSecondMax = std::size_t{2} << 20;
inline constexpr std::size_t kImportWritesPerSecondMax = 100;

class ImportScheduler {
 public:
  // Adds and removes importers to match the catalog. Call it before next() whenever the catalog has changed.
  void update(const model::Catalog& catalog, MonoTime now);
  // Null unless the peering is trusted. Valid until the next update().
  [[nodiscard]] Importer* importer(std::string_view peering_id);

  [[nodiscard]] std::optional<model::Command> next(const model::Catalog& catalog, MonoTime now,
                                                   WallTime wall);
  void finished(const Status& status, MonoTime now);
  // When pacing next releases a peer; kNever if it holds none back.
  [[nodiscard]] MonoTime next_release(MonoTime now) const;

 private:
  struct Entry {
    std::string alias;
    std::unique_ptr<Importer> importer;  // null while the peering is being deleted
    TokenBucket throttle;
  };

  std::map<std::string, Entry, std::less<>> entries_;  // by peering ID
  std::string last_;                                   // the peering of the last command
  std::optional<MonoTime> proposed_at_;
  TokenBucket throttle_;
};

}  // namespace mesh::server
