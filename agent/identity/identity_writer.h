// Saves and deletes certificate files in the background, so that a slow or full disk delays no certificate.
//
// Only the latest change to each file is kept. Failed changes are retried, and the destructor queues those
// that remain. Agent loop only; the queue must outlive the writer.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "agent/identity/service_file.h"
#include "base/backoff.h"
#include "net/loop/callback_scope.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

inline constexpr std::size_t kIdentityFilesPerBatch = 64;

class IdentityWriter {
 public:
  IdentityWriter(net::Loop& loop, net::WorkQueue& disk);
  ~IdentityWriter();
  IdentityWriter(const IdentityWriter&) = delete;
  IdentityWriter& operator=(const IdentityWriter&) = delete;

  // Records that an earlier run may have left this file.
  void adopt(const std::string& path) { on_disk_.insert(path); }
  void save(const std::string& path, IdentityText text);
  void remove(const std::string& path);
  // Drops an unsaved change, because the file is about to be replaced in another way.
  void forget(const std::string& path) { pending_.erase(path); }

 private:
  struct Change {
    std::optional<IdentityText> text;  // empty to delete the file
    std::uint64_t version = 0;
  };
  using Changes = std::map<std::string, Change>;  // by path
  struct Outcome {
    Changes applied;
    Status last_error;
  };

  [[nodiscard]] static Outcome apply(Changes changes);
  void start_batch();
  void finish_batch(const Outcome& outcome);

  net::WorkQueue& disk_;
  Changes pending_;
  std::set<std::string> on_disk_;  // files that may exist
  std::string last_path_;          // the next batch starts after it
  std::uint64_t version_ = 0;
  bool busy_ = false;  // writing, or waiting to retry
  Backoff backoff_{seconds(1), minutes(1)};
  net::Timer retry_;
  net::CallbackScope callbacks_;
};

}  // namespace mesh::agent
