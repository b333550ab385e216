// SnapshotDuty: each server keeps saved states of its own, at regular times: whichever hosts are lost, the others have them.
//
//   due -> a read that a leader confirms, so that the state is not an old one -> the file, on a thread of its own -> due again
//
// Thread: the raft loop. A failure is logged, counted and tried again after kRetry. The first one comes kFirst after the start.
#pragma once

#include <memory>

#include "net/loop/callback_scope.h"
#include "net/loop/work_queue.h"
#include "net/loop/timer.h"
#include "server/backup/snapshot_folder.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class SnapshotDuty final : public Service {
 public:
  static constexpr Duration kFirst = seconds(20);
  static constexpr Duration kRetry = minutes(1);

  struct Options {
    Duration interval{};  // zero: none are kept
    SnapshotFolder folder{};
    Duration first = kFirst;
  };
  SnapshotDuty(ServiceParts parts, Options options);

 private:
  void begin();
  void write();
  void on_written(const Result<KeptState>& kept);

  ServiceParts parts_;
  Options options_;
  Gauge last_success_;
  Gauge bytes_;
  Counter failures_;
  net::CallbackScope callbacks_;
  net::Timer timer_;
  std::unique_ptr<net::WorkQueue> worker_;
};

}  // namespace mesh::server
