// Counts the datagrams between a caller and a service. For the traffic history, problems and doctor, each
// second with traffic is one call, which fails if a datagram was dropped. Worker loop only.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

struct UdpPair {
  Direction direction = Direction::Outbound;
  CallerName source{};
  ServiceName destination{};                       // empty: there is no route
  std::shared_ptr<const MeshEndpoint> instance{};  // may be null
};

class UdpMeter {
 public:
  UdpMeter(WorkerContext& worker, UdpPair pair);

  void sent(std::size_t bytes) const;
  void replied(std::size_t bytes) const;
  void succeeded() { has_success_ = true; }
  // With a count of 0 the call fails although nothing is lost yet.
  void dropped(const EndReport& report, std::uint64_t count = 1);
  // Only in the metric of drops.
  void count_drops(model::ReasonCode reason, std::uint64_t count);

 private:
  friend class UdpMeters;
  void count_call();

  WorkerContext& worker_;
  const UdpPair pair_;
  PairHandles bytes_;
  Counter sent_;
  Counter replies_;
  std::map<model::ReasonCode, Counter> drops_;
  bool has_success_ = false;
  std::optional<EndReport> failure_;  // the first of this second
  MonoTime used_at_;
  MonoTime next_log_{};
};

class UdpMeters {
 public:
  explicit UdpMeters(WorkerContext& worker) : worker_(worker) {}

  [[nodiscard]] std::shared_ptr<UdpMeter> of(UdpPair pair);

 private:
  void count_calls();

  WorkerContext& worker_;
  std::map<std::string, std::shared_ptr<UdpMeter>> meters_;
  net::Timer timer_{worker_.loop(), [this] { count_calls(); }};
};

}  // namespace mesh::proxy
