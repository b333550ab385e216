// The data plane's metrics and what a connection needs of them. Labels hold authenticated names only: a connection whose
// caller is not known (yet) counts with empty ones. For all ends of a direction: accepted = closed + open, until series
// expire.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "agent/proxy/telemetry/mesh_tax.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "model/telemetry/call_result.h"
#include "model/telemetry/connection.h"
#include "model/reason_code.h"

namespace mesh::proxy {

enum class Direction : std::uint8_t { Outbound, Inbound };
[[nodiscard]] std::string_view direction_name(Direction direction);
[[nodiscard]] model::ConnectionSide side_of(Direction direction);  // as logs and meshctl say it

inline constexpr std::size_t kPairSeriesMax = 2'000;     // per family, over all reasons
inline constexpr std::size_t kPairHandlesMax = 4'096;    // remembered per worker; more: looked up anew
inline constexpr Duration kSeriesExpiry = hours(1);      // a series that nothing uses goes after one to three of these

class TurnHandles;

// By source and destination, which is the backend.
struct GatewayMetrics {
  CounterFamily requests;  // also by result
  HistogramFamily seconds;
  CounterFamily sent_bytes;
  CounterFamily received_bytes;
};

struct ProxyMetrics {
  explicit ProxyMetrics(MetricRegistry& registry);

  CounterFamily accepted;            // direction
  GaugeFamily open;                  // direction
  CounterFamily closed;              // direction, source, destination, reason
  CounterFamily calls;               // direction, source, destination, result
  CounterFamily audited;             // source, destination, reason
  CounterFamily sent_bytes;          // direction, source, destination: towards the destination
  CounterFamily received_bytes;      // direction, source, destination: towards the source
  CounterFamily handshake_failures;  // direction, reason
  Counter graced;                    // callers whose certificate has expired
  Counter http_rests;
  Gauge pooled;
  Counter reused;
  Counter reuse_failures;
  CounterFamily attempt_failures;    // destination, reason
  CounterFamily ejections;           // destination, cause
  HistogramFamily setup_seconds;     // direction: from accept to relay
  CounterFamily http_requests;       // direction, source, destination, code; 499: given up by the client; 0: not answered
  CounterFamily http_failures;       // direction, source, destination, reason
  HistogramFamily http_seconds;      // direction, source, destination: from its head to the end of its answer
  HistogramFamily http_times;        // source, destination, part: mesh, application, network
  HistogramFamily turn_seconds;      // direction, source, destination
  CounterFamily replies;             // direction, source, destination, result
  HistogramFamily round_trips;       // node
  CounterFamily grpc_calls;          // direction, source, destination, code
  CounterFamily http_retries;        // destination, granted
  CounterFamily http_hedged;         // destination, answered
  CounterFamily http_rate_limited;   // source, destination
  CounterFamily http_faults_injected;  // source, destination, kind
  CounterFamily http_mirrored;       // destination: the mirror; answered
  CounterFamily http_authorized;     // destination, result
  CounterFamily tokens_checked;      // provider, result
  CounterFamily limited;             // source, destination, limit
  CounterFamily inbound_limited;     // source, destination
  CounterFamily client_limited;      // source, listener, limit
  CounterFamily ingress_accepted;    // source, listener, stage
  GatewayMetrics gateway;
  CounterFamily udp_datagrams;       // direction, source, destination, kind
  CounterFamily udp_dropped;         // direction, source, destination, reason
  GaugeFamily udp_flows;             // direction
  Gauge panics;                      // services all of whose instances are used since too few are healthy
  Gauge binds_failed;                // listeners of upstreams that could not be opened
  std::atomic<std::size_t> open_now{0};  // both directions of `open`, for who has to read it
  mutable std::atomic<bool> any_bind_failed{false};
};

// Handles for one direction and pair of names.
struct PairHandles {
  Counter sent_bytes;
  Counter received_bytes;
};

// Those of its HTTP requests; a series is made with the first that it counts.
class HttpHandles {
 public:
  HttpHandles(const ProxyMetrics& metrics, Direction direction, std::string source, std::string destination, PairHandles pair);

  void count_status(int status) { count(by_status_, metrics_.http_requests, status); }
  void count_grpc(int status) { count(by_grpc_status_, metrics_.grpc_calls, status); }
  void count_call(model::CallResult result);
  void observe(const TimeShares& shares);  // mesh_tax.h

  const PairHandles bytes;
  const Histogram seconds;

 private:
  using ByCode = std::vector<std::pair<int, Counter>>;
  struct Times {
    Histogram mesh;
    Histogram application;
    Histogram network;
  };
  void count(ByCode& known, const CounterFamily& family, int code) const;

  const ProxyMetrics& metrics_;
  const Direction direction_;
  const std::string source_;
  const std::string destination_;
  ByCode by_status_;
  ByCode by_grpc_status_;
  std::optional<Counter> by_result_[3];
  std::optional<Times> times_;
};

struct GatewayRequestEnd {
  model::CallResult result;
  Duration took;
  std::uint64_t sent;
  std::uint64_t received;
};

// A worker's handles, so that a connection costs no lock but for its first of a kind. Worker loop only.
class WorkerMetrics {
 public:
  explicit WorkerMetrics(ProxyMetrics& metrics);

  void accepted(Direction direction) const;
  void closed(Direction direction, const std::string& source, const std::string& destination,
              model::ReasonCode reason);
  void tcp_call(Direction direction, const std::string& source, const std::string& destination, model::CallResult result);
  void gateway_request(const std::string& gateway, const std::string& backend, const GatewayRequestEnd& end);
  void audited(const std::string& source, const std::string& destination, model::ReasonCode reason);
  void attempt_failed(const std::string& destination, model::ReasonCode reason) const;
  void ejected(const std::string& destination, std::string_view cause) const;
  void handshake_failed(Direction direction, model::ReasonCode reason) const;
  void set_up(Direction direction, Duration took) const;
  [[nodiscard]] PairHandles pair(Direction direction, const std::string& source, const std::string& destination);
  [[nodiscard]] std::shared_ptr<HttpHandles> http(Direction direction, const std::string& source, const std::string& destination);
  [[nodiscard]] std::shared_ptr<TurnHandles> turns(Direction direction, const std::string& source, const std::string& destination);
  // So that series which no connection uses may expire.
  void forget_handles();
  [[nodiscard]] const ProxyMetrics& families() const { return metrics_; }

 private:
  struct Side {
    Counter accepted;
    Gauge open;
    Histogram setup;
  };
  struct BackendHandles {
    Counter requests;  // with one result
    Histogram seconds;
    PairHandles bytes;
  };
  [[nodiscard]] const Side& side(Direction direction) const { return sides_[static_cast<std::size_t>(direction)]; }

  ProxyMetrics& metrics_;
  Side sides_[2];
  std::unordered_map<std::string, PairHandles> pairs_;
  std::unordered_map<std::string, std::shared_ptr<HttpHandles>> http_;
  std::unordered_map<std::string, std::shared_ptr<TurnHandles>> turns_;
  std::unordered_map<std::string, Counter> closed_;
  std::unordered_map<std::string, Counter> tcp_calls_;
  std::unordered_map<std::string, Counter> audited_;
  std::unordered_map<std::string, BackendHandles> backends_;
  std::string backend_key_;  // reused, so that a lookup does not allocate
};

}  // namespace mesh::proxy
