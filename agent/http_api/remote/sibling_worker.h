// Processes siblings' large responses on a thread that starts on first use, so that they do not delay DNS.
// API loop only.
#pragma once

#include <deque>

#include "base/byte_quota.h"
#include "base/result.h"
#include "net/loop/blocking_worker.h"

namespace mesh::agent {

inline constexpr std::size_t kInlineSiblingBytesMax = std::size_t{16} << 10;
inline constexpr std::size_t kQueuedSiblingBytesMax = std::size_t{128} << 20;

class SiblingWorker {
 public:
  using Job = UniqueFunction<Status()>;  // must own what it uses
  using Done = UniqueFunction<void(Status)>;

  explicit SiblingWorker(net::Loop& loop) : loop_(loop) {}

  // `size` is that of the response. `done` runs on the loop, and inside this call if the response is small or
  // the sibling has too much queued (Overloaded).
  void run(const std::string& alias, std::size_t size, Job job, Done done);

 private:
  struct Queued {
    Job job;
    Done done;
    FairQuota::Slot slot;
  };

  void start_next();

  net::Loop& loop_;
  ByteQuota quota_{kQueuedSiblingBytesMax};
  std::deque<Queued> queue_;  // the first one is running
  std::unique_ptr<net::BlockingWorker> worker_;
};

}  // namespace mesh::agent
