// The addresses at which every agent records the direct connections of its host's processes: those of the
// services that are observed, are protected, or have `exposure: count`. No I/O; one thread at a time.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/telemetry/caller_record.h"

namespace mesh::server {

// Observed services come first. The callers of any further address appear only by their own addresses.
inline constexpr std::size_t kWatchedAddressesSentMax = 4'096;

class WatchedAddressList {
 public:
  // After the first call, the cost follows what has changed.
  void update(const model::Catalog& catalog);

  [[nodiscard]] const std::vector<model::WatchedAddress>& addresses() const { return addresses_; }
  // Zero for an empty list. Every leader computes the same hash.
  [[nodiscard]] std::uint64_t hash() const { return hash_; }

 private:
  bool update_service(const model::Catalog& catalog, const std::string& service);
  void flatten();

  std::optional<model::Catalog> catalog_;
  std::map<std::string, model::ProtectionStage> stages_;      // by folded name
  std::map<std::string, std::vector<std::string>> services_;  // the same
  std::vector<model::WatchedAddress> addresses_;
  std::uint64_t hash_ = 0;
};

}  // namespace mesh::server
