// Follows the protections in the catalog, and stores them in DATA_DIR/protection. A protected port therefore
// stays closed when the agent starts without servers, and with a missing or outdated catalog cache.
// Agent loop; the file is written on the disk thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "agent/capture/direct_connections.h"
#include "agent/capture/protected_exposure.h"
#include "agent/state/local_state.h"
#include "model/catalog/catalog.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

// For this long after a start, a server's catalog may be older than the file, because the server is catching
// up. Later, a lower index means that the cluster was restored from a backup.
inline constexpr Duration kLaggingServerWait = seconds(30);

class ProtectionStore {
 public:
  explicit ProtectionStore(MonoTime now) : trusted_from_(now + kLaggingServerWait) {}

  // Reads the file, and blocks. Without this call, nothing is stored. `disk` must outlive this object.
  void open(net::WorkQueue& disk, const std::string& data_dir, std::string cluster_id);
  // Returns whether protections() has changed. `fresh_at` is when the catalog was last current.
  bool follow(const model::Catalog& catalog, MonoTime fresh_at);
  [[nodiscard]] const ProtectionsPtr& protections() const { return protections_; }
  // Gives `local` those of its protected_addresses() that lead to this host, and returns whether they have
  // changed. One that did so before still counts while a name is unresolved or an IP address is unassigned,
  // as during a boot.
  bool locate(LocalState& local, MonoTime now);

 private:
  [[nodiscard]] bool is_local(const LocalState& local, const std::string& address, MonoTime now);
  void save();

  MonoTime trusted_from_;
  net::WorkQueue* disk_ = nullptr;
  std::string path_;
  std::string cluster_id_;
  ProtectionsPtr protections_ = std::make_shared<const Protections>();
  std::uint64_t index_ = 0;                       // of the catalog in which they last changed
  std::optional<std::uint64_t> intentions_hash_;  // of the catalog that was last read
  LocalAddresses local_addresses_;
  OwnAddresses own_{std::set<net::IpAddress>()};
  std::optional<MonoTime> own_read_at_;
  bool unsaved_ = false;
};

}  // namespace mesh::agent
