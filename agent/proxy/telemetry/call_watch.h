// Records when each caller last began a call to a local instance, as evidence for a drain. It records nothing
// unless a report was requested within model::kDrainWatchTime, so a call normally costs one comparison.
// Worker loop only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>

#include "agent/proxy/snapshot/snapshot.h"
#include "model/service/drain_evidence.h"

namespace mesh::proxy {

// Further callers are recorded without their names.
inline constexpr std::size_t kWatchedCallersMax = 4'096;

template <class Text>
struct BasicWatchedCall {
  model::CallKind kind = model::CallKind::Connection;
  Text target{};  // as in model::CallerActivity
  Text caller{};
  Text node_id{};  // empty for this host
  bool outside = false;

  [[nodiscard]] auto key() const {
    return std::tuple(kind, std::string_view(target), std::string_view(caller), std::string_view(node_id),
                      outside);
  }
};
using WatchedCall = BasicWatchedCall<std::string_view>;

// A call from a client of an ingress or gateway listener.
[[nodiscard]] inline WatchedCall outside_call(model::CallKind kind, const CallerName& listener_owner) {
  return {.kind = kind, .target = listener_owner.text(), .outside = true};
}

struct WatchedCallLess {
  using is_transparent = void;
  bool operator()(const auto& left, const auto& right) const { return left.key() < right.key(); }
};
template <class Value>
using ByWatchedCall = std::map<BasicWatchedCall<std::string>, Value, WatchedCallLess>;

class OpenCalls {
 public:
  void add(const WatchedCall& call, std::uint64_t count = 1);
  [[nodiscard]] const ByWatchedCall<std::uint64_t>& counts() const { return counts_; }

 private:
  ByWatchedCall<std::uint64_t> counts_;
};

class CallWatch {
 public:
  void begin(const WatchedCall& call, MonoTime now) {
    if (now < until_) record(call, now);
  }
  // Starts or prolongs the recording.
  [[nodiscard]] model::CallActivity report(const OpenCalls& open, const ProxySnapshot& snapshot,
                                           MonoTime now);

 private:
  void record(WatchedCall call, MonoTime now);

  MonoTime since_{};
  MonoTime until_{};
  ByWatchedCall<MonoTime> last_begun_;
};

}  // namespace mesh::proxy
