// Failed connections and requests, grouped by source, destination and reason, for `meshctl doctor`.
// Any thread. Successful traffic never takes the lock.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/monitor.h"
#include "model/reason_code.h"

namespace mesh::proxy {

inline constexpr std::size_t kRecentFailuresMax = 64;  // groups; the least recent is dropped
inline constexpr Duration kRecentFailureAge = minutes(5);

struct RecentFailure {
  bool inbound = false;
  std::string source{};
  std::string destination{};  // a service, or the dialed address if it belongs to none
  model::ReasonCode reason = model::ReasonCode::Internal;
  std::uint64_t count = 0;  // since the group was last quiet for kRecentFailureAge
  MonoTime last{};
  bool udp = false;  // `count` is then the number of seconds with dropped datagrams
};

class RecentFailures {
 public:
  struct Event {
    bool inbound;
    std::string_view source;
    std::string_view destination;
    model::ReasonCode reason;
    bool udp = false;
  };

  // Ignores events without a source or destination, such as port scans.
  void record(const Event& event, MonoTime now);
  // The most recent group comes first.
  [[nodiscard]] std::vector<RecentFailure> list(MonoTime now) const;

 private:
  using Groups = Monitor<std::vector<RecentFailure>>;
  Groups groups_;
};

}  // namespace mesh::proxy
