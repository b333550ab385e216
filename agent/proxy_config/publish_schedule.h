// Decides when the agent builds a snapshot for the data plane. A core: no clock and no I/O.
//
// There are two stages. An update passes a new view to the snapshot's sources (certificates, caller rules,
// TLS files), and a publish combines those sources. Each stage is throttled in proportion to its cost, so
// that a burst of changes is batched and cannot monopolize the agent loop.
#pragma once

#include <cstddef>

#include "base/time.h"

namespace mesh::agent {

class PublishSchedule {
 public:
  struct Sources {
    bool has_catalog = false;
    bool loading = false;  // some source has not produced its first result
  };

  // The earliest time for the next update.
  [[nodiscard]] MonoTime next_update() const { return next_update_; }
  void on_updated(MonoTime started, Duration cost, std::size_t instances);

  // Lifts the throttle once, because calls depend on a service that was just loaded or registered.
  void expedite() { next_update_ = next_publish_ = {}; }

  // The earliest time for the next publish; kNever until the sources change.
  [[nodiscard]] MonoTime next_publish(const Sources& sources) const;
  void on_published(MonoTime started, Duration cost);

  // When to rebuild a snapshot whose rules expire at `expiry` on the servers' clock.
  [[nodiscard]] static MonoTime rebuild_time(MonoTime now, WallTime server_now, WallTime expiry);

 private:
  MonoTime next_update_{};
  MonoTime next_publish_{};
  bool published_ = false;
};

}  // namespace mesh::agent
