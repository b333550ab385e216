// The probes that wait for the peer, by stream ID. Releasing a probe tells its sender that the peer is alive.
// The class does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/time.h"
#include "net/http2/session.h"

namespace mesh::net {

class SentProbes {
 public:
  [[nodiscard]] bool empty() const { return probes_.empty(); }
  [[nodiscard]] bool contains(std::int32_t id) const { return probes_.contains(id); }

  // The deadline is kNever if the peer acknowledges each probe separately. REQUIRES !contains(id).
  void add(std::int32_t id, Http2Probe probe, MonoTime deadline);
  // Releases the stream's earlier probe, but retains its deadline. REQUIRES contains(id).
  void replace(std::int32_t id, Http2Probe probe);
  void release(std::int32_t id) {
    if (!probes_.empty()) probes_.erase(id);
  }
  void release_all() {
    deadline_ = kNever;
    probes_.clear();
  }
  // Any input shows that a peer without separate acknowledgments is alive.
  void on_input() {
    if (deadline_ != kNever) release_all();
  }

  // Not later than that of any probe.
  [[nodiscard]] MonoTime deadline() const { return deadline_; }
  // Returns the streams whose probes have expired, and still holds those probes. REQUIRES now >= deadline().
  [[nodiscard]] std::vector<std::int32_t> expire(MonoTime now);

 private:
  struct Sent {
    Http2Probe probe;
    MonoTime deadline;
  };

  std::map<std::int32_t, Sent> probes_;
  MonoTime deadline_ = kNever;
};

}  // namespace mesh::net
