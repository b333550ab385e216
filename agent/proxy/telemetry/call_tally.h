// Counts one worker's calls by service pair and by each dimension of model/telemetry/traffic_slice.h.
//
// A call costs a hash lookup for its pair and for each dimension. Only a new value allocates. Names of
// hosts and the texts of slices are derived in take(). Worker loop only.
#pragma once

#include <unordered_map>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/telemetry/link_tally.h"
#include "model/telemetry/call_result.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::proxy {

// Values beyond these limits count as kOtherSlices. A quarter of each limit is reserved for errors.
inline constexpr std::size_t kTalliedInstancesMax = 256;  // per pair
inline constexpr std::size_t kTalliedValuesMax = 64;      // per pair and other dimension
inline constexpr std::size_t kTalliedRowsMax = 16'384;    // per worker

inline constexpr Duration kStuckCallTime = seconds(5);       // without response headers
inline constexpr Duration kTimedRequestMax = minutes(5);     // a longer wait is not timed
inline constexpr std::size_t kTalliedConnectionsMax = 8192;  // inspected per worker and report

// The instance that a call or an attempt went to. Empty if there was none.
struct TalliedInstance {
  TalliedInstance() = default;
  TalliedInstance(const ServiceName& name, const MeshEndpoint* endpoint);

  const ServiceName* service = nullptr;
  std::string_view node_id;
  std::string_view id;
  std::string_view zone;
  const net::Address* agent = nullptr;  // set if the call went to the agent of another host in this site
};

struct TalliedCall {
  const CallerName& source;
  const ServiceName& destination;
  const model::CallEnd& end;
  model::CallResult result = model::CallResult::Succeeded;
  TalliedInstance instance{};
  std::string_view subset{};
  std::string_view path{};  // normalized
  // A gateway's metrics name its listener instead of the backend, so the tally also counts what they would.
  bool via_gateway = false;
  std::uint64_t sent = 0;
  std::uint64_t received = 0;
  bool direct = false;               // to a direct port, so no source agent counts it
  std::optional<Duration> waited{};  // HTTP: from the end of the request to the response headers
  Duration tallied{};                // the part of it that count_in_flight() has had
};

// A connection to a direct port that has ended. The bytes of HTTP requests are counted with those.
struct TalliedConnection {
  model::ReasonCode reason = model::ReasonCode::Connected;
  std::uint64_t sent = 0;
  std::uint64_t received = 0;
};

// As in model::TrafficColumn.
struct TalliedTimes {
  std::uint64_t timed = 0;
  Duration time{};
  std::uint64_t replies = 0;
  std::uint64_t error_replies = 0;

  void add(const TalliedTimes& more);
  [[nodiscard]] bool empty() const { return timed == 0 && time == Duration{} && replies == 0; }
};

// The state of open connections and requests when a report is taken.
struct TalliedFlight {
  std::uint64_t stuck = 0;
  std::uint64_t sent = 0;  // bytes since the previous report
  std::uint64_t received = 0;

  [[nodiscard]] bool empty() const { return stuck == 0 && sent == 0 && received == 0; }
};

class CallTally {
 public:
  // Callers check enabled() first, so that a host that does not report pays nothing.
  void enable() { enabled_ = true; }
  [[nodiscard]] bool enabled() const { return enabled_; }

  void count(const TalliedCall& call);
  // A failed attempt that another attempt followed.
  void count_retry(const CallerName& source, const ServiceName& destination, const TalliedInstance& instance,
                   model::ReasonCode reason);
  // A pair with a long-lived connection is reported even while it is idle. If count_open() returns true,
  // count_closed() must follow.
  [[nodiscard]] bool count_open(const CallerName& source, const ServiceName& destination);
  void count_closed(const CallerName& source, const ServiceName& destination);
  void count_direct(const CallerName& source, const ServiceName& destination, const TalliedConnection& ended);
  // `waited` is the time of an HTTP request since the previous report.
  void count_in_flight(const CallerName& source, const ServiceName& destination,
                       const TalliedInstance& instance, const TalliedFlight& flight, Duration waited = {});
  void count_turns(const CallerName& source, const ServiceName& destination, const TalliedInstance& instance,
                   const TalliedTimes& times, bool direct);
  [[nodiscard]] LinkTally& links() { return links_; }
  [[nodiscard]] bool has_calls() const;  // since take(), ended or in flight

  // The slices and the columns from Latency on, since the previous call. A pair may have several
  // slices with the same value, which the caller adds up.
  [[nodiscard]] std::vector<model::PairCounts> take(const ProxySnapshot& snapshot);

 private:
  static constexpr std::size_t kBuckets = model::kTrafficLatencyBounds.size() + 1;
  struct Counts {
    std::uint32_t calls = 0;
    std::uint32_t errors = 0;
    std::uint32_t retried = 0;
    std::uint32_t client_errors = 0;
    std::array<std::uint32_t, kBuckets> latencies{};
    TalliedTimes times;

    void add(bool error, std::size_t bucket);  // kBuckets: the call has no latency
    [[nodiscard]] bool has_calls() const { return calls != 0 || retried != 0; }
    [[nodiscard]] bool empty() const { return !has_calls() && times.empty(); }
    [[nodiscard]] model::TrafficSlice slice(model::TrafficDimension dimension, std::string value) const;
  };
  struct Location {
    ServiceName service;
    std::string node_id;
    std::string zone;
    net::Address agent;  // port 0: none
    TalliedFlight flight;
  };
  struct Row {
    Counts counts;
    std::string text;                    // of an instance, subset or path
    std::unique_ptr<Location> location;  // of an instance
    std::uint8_t reports_kept = 0;       // of a path that has worked: until it is forgotten
    bool has_worked = false;             // of a path: before this report

    [[nodiscard]] bool works() const { return counts.calls > counts.errors + counts.client_errors; }
  };
  struct Dimension {
    std::unordered_map<std::uint64_t, Row> rows;  // by status or reason code, or by the hash of the text
    Row other;
  };
  // What the metrics lack for the pair: all of a gateway's requests, and failures without an error status.
  struct ExtraCounts {
    std::uint64_t requests = 0;
    std::uint64_t failed = 0;
    std::uint64_t rejected = 0;
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
    std::uint32_t connections = 0;  // to direct ports, like the next two
    std::uint32_t not_connected = 0;
    std::uint32_t denied = 0;
  };
  struct Pair {
    CallerName source;
    ServiceName destination;
    Counts total;
    ExtraCounts extra;
    std::uint64_t turns = 0;
    std::size_t open = 0;
    bool has_direct_calls = false;  // their callers may be on any host
    bool has_flights = false;
    Dimension instances, subsets, paths, statuses, reasons;
  };

  [[nodiscard]] Pair* find_pair(const CallerName& source, const ServiceName& destination);
  [[nodiscard]] Row& row(Dimension& dimension, std::uint64_t key, bool error, std::string_view text = {},
                         std::size_t limit = kTalliedValuesMax);
  [[nodiscard]] Row& instance_row(Pair& pair, const TalliedInstance& instance, bool error);
  [[nodiscard]] Row& path_row(Pair& pair, const TalliedCall& call, bool error);
  void count_client_error(Pair& pair, const TalliedCall& call);
  // Adds the round trips to `caller` too.
  void list_instances(const Pair& pair, const ProxySnapshot& snapshot, model::PairCounts& out,
                      model::TrafficSlice& caller);
  static void list_values(const Dimension& values, model::TrafficDimension dimension, model::PairCounts& out);
  [[nodiscard]] model::PairCounts list(const Pair& pair, const ProxySnapshot& snapshot);
  void reset(Dimension& dimension);

  bool enabled_ = false;
  std::unordered_map<std::uint64_t, Pair> pairs_;  // by the hash of both names
  std::size_t rows_ = 0;
  std::string path_;  // reused for each template
  LinkTally links_;
};

}  // namespace mesh::proxy
