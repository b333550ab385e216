// Keeps a restart from bringing back older policy than the agent has enforced.
//
// The catalog cache lags by seconds, and indefinitely on a full disk. Each policy change is therefore logged
// twice: in run_dir, which is normally in memory, before the change is enforced; and in the data directory
// immediately afterwards, for a reboot. Belongs to the agent loop.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "agent/state/policy_log.h"
#include "agent/state/reserved_file.h"

namespace mesh::net {
class WorkQueue;
}

namespace mesh::agent {

class PolicyStore {
 public:
  struct Options {
    std::string directory;  // of the catalog cache
    std::string run_dir;    // may be empty
    std::string cluster_id;
  };
  // `disk` is the queue that writes the catalog cache.
  PolicyStore(net::WorkQueue& disk, Options options);

  struct Restored {
    std::optional<model::Catalog> catalog;  // empty if the last policy cannot be rebuilt
    std::uint64_t index = 0;                // an older catalog may have older policy
    bool from_run_dir = false;
  };
  // Adds the logged changes to the cached catalog, which may be null. Blocks; call it once, at startup.
  [[nodiscard]] Restored restore(const model::Catalog* cached);

  // See PolicyLog::add. Call it before enforcing `newer`.
  void record(const model::Catalog* older, const model::Catalog& newer, std::uint64_t index);
  // The cache has saved the catalog of this PolicyLog::version().
  void on_saved(std::uint64_t version) { log_.on_saved(version); }
  // Retries a failed write to the data directory.
  void retry();

  [[nodiscard]] const PolicyLog& log() const { return log_; }
  // This file marks the cache as outdated. It is created if the log in the data directory cannot be written.
  [[nodiscard]] std::string outdated_path() const { return options_.directory + "/outdated"; }

 private:
  void write_to_disk();

  net::WorkQueue& disk_;
  Options options_;
  PolicyLog log_;
  std::optional<ReservedFile> volatile_;
  std::shared_ptr<ReservedFile> durable_;  // shared with the queue's jobs
  bool volatile_failing_ = false;
  std::shared_ptr<bool> durable_failing_ = std::make_shared<bool>();  // the queue may outlive this object
};

}  // namespace mesh::agent
