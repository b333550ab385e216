// Scrub: reads the state tables from the disk, a piece at a time and over and over, so that rows that rotted are found while
// other servers still have them. Every row's checksum is verified by the store as it is read.
//
// Thread: the raft loop; the reading is done by the worker. What Parts names outlives it, and the worker is stopped first.
#pragma once

#include <functional>
#include <memory>

#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/time.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "raft/storage.h"

namespace mesh::server {

class Scrub {
 public:
  static constexpr ByteCount kPieceBytes{256 * 1024};
  static constexpr Duration kPieceEvery = milliseconds(250);  // a megabyte a second

  struct Parts {
    net::Loop& loop;
    net::WorkQueue& worker;
    raft::TableStore& tables;
    std::function<void(const Error&)> damaged;  // a row failed its checksum; the scrub rests until begin()
    Duration every;                             // from the end of one pass to the next
    MetricRegistry* metrics;                    // may be null
  };
  explicit Scrub(Parts parts);

  // Ends a pass that is under way and begins the next in due time. Also when the tables were replaced.
  void begin();

 private:
  // Shared with jobs on the worker, which alone look into it.
  using Reading = std::shared_ptr<std::unique_ptr<raft::TableSnapshot>>;

  void read_piece();
  void on_piece(const Reading& reading, const Result<std::size_t>& rows);
  void close();

  Parts parts_;
  Counter passes_;
  Reading reading_;
  net::Timer timer_;
};

}  // namespace mesh::server
