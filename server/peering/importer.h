// Importer: the leader's view of one peer. It turns a watch stream into commands that update the peer's
// stored site, rows and status. It lives for one term of leadership. No I/O.
#pragma once

#include <deque>

#include "base/backoff.h"
#include "base/token_bucket.h"
#include "model/peering/peer_messages.h"
#include "model/rpc/command.h"
#include "server/peering/import_expansion.h"
#include "server/peering/import_steps.h"
#include "server/peering/site_rows.h"

namespace mesh::server {

inline constexpr Duration kPeerProbeInterval = seconds(2);
inline constexpr Duration kPeerRetryMin = milliseconds(100);
inline constexpr Duration kPeerRetryMax = seconds(2);
inline constexpr Duration kPeerRejectedRetry = seconds(10);     // after invalid data or a rejected import
inline constexpr Duration kPeerRowUpdateInterval = seconds(1);  // every agent receives the peering's row
inline constexpr std::size_t kPeerSiteBytesPerSecondMax = std::size_t{8} << 10;
inline constexpr Duration kPeerSiteBurst = minutes(2);  // lets occasional revocations through without delay

class Importer {
 public:
  Importer(const model::Peering& peering, MonoTime now);

  // --- The stream. After an error from receive() or check(), it counts as closed and the driver drops it.
  [[nodiscard]] bool wants_stream(MonoTime now) const { return !open_ && now >= reopen_at_; }
  [[nodiscard]] model::PeerWatchRequest open(const model::Peering& peering, MonoTime now);
  [[nodiscard]] Status receive(ByteView message, MonoTime now);
  [[nodiscard]] Status check(const model::Peering& peering, MonoTime now);
  void closed(const Error& why, MonoTime now);
  [[nodiscard]] std::optional<model::PeerProbe> next_probe(MonoTime now);

  // --- Commands, one at a time. The catalog must reflect all finished ones.
  [[nodiscard]] std::optional<model::Command> next_command(const model::Catalog& catalog,
                                                           const model::Peering& peering, MonoTime now,
                                                           WallTime wall);
  void finished(const Status& status, MonoTime now);

  // Once stored_probe() reaches the result, everything that the peer committed before this call is stored.
  [[nodiscard]] std::uint64_t request_barrier();
  [[nodiscard]] std::uint64_t stored_probe() const { return stored_.probe; }

  struct Statistics {
    std::optional<MonoTime> last_heartbeat{};
    std::optional<MonoTime> last_receive{};
    std::optional<MonoTime> last_send{};
    std::uint64_t rejected_rows = 0;
    std::string last_rejection{};
  };
  [[nodiscard]] const Statistics& statistics() const { return statistics_; }

 private:
  // A complete state of the peer's export, and the last probe that it is known to follow.
  struct Version {
    SiteRows rows{};
    std::uint64_t probe = 0;
    MonoTime confirmed_at{};
  };
  enum class Writing : std::uint8_t { Site, Rows, State };

  [[nodiscard]] Status apply(ByteView message, MonoTime now);
  [[nodiscard]] Status apply_rows(const model::PeerUpdate& update);
  void answered(MonoTime now);
  [[nodiscard]] std::optional<model::Command> site_command(const model::Catalog& catalog,
                                                           const model::Peering& peering, MonoTime now);
  void plan_batches(const model::Catalog& imported, const model::Peering& peering, MonoTime now);
  [[nodiscard]] bool stage(const model::Catalog& imported, const model::Peering& peering, ImportOrder order);
  [[nodiscard]] model::PeeringStatus status_at(const model::PeeringStatus& old, MonoTime now,
                                               WallTime wall) const;

  std::string alias_;
  model::ImportQuota quota_;
  Statistics statistics_;

  bool open_ = false;
  MonoTime active_at_{};  // the stream was opened or delivered a message
  MonoTime reopen_at_{};
  Backoff backoff_{kPeerRetryMin, kPeerRetryMax};
  SiteRows received_;

  std::uint64_t probe_ = 0;
  bool probe_pending_ = false;
  MonoTime probe_at_{};
  std::deque<Duration> round_trips_;

  std::optional<model::PeerSite> site_;
  Version wanted_;  // there is none while its probe is 0
  Version staged_;
  Version stored_;
  ImportExpansion staged_expansion_;
  ImportExpansion stored_expansion_;
  std::deque<model::PeerImportCommand> batches_;
  ImportOrder order_ = ImportOrder::AdditionsFirst;
  Writing writing_ = Writing::State;
  MonoTime site_at_{};  // the earliest time for the next write of each kind
  MonoTime rows_at_{};
  MonoTime status_at_{};
  TokenBucket site_throttle_{kPeerSiteBurst};  // separate, so that neither kind of write starves the other
  TokenBucket status_throttle_{kPeerSiteBurst};

  std::string stream_error_;
  std::string quota_error_;
  std::string site_error_;
  std::optional<Error> rows_error_;
};

}  // namespace mesh::server
