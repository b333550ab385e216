// Serves xDS on the agent's gRPC server, and keeps the services that its clients use loaded. Agent loop.
#pragma once

#include <memory>

#include "agent/library/grpc_server.h"
#include "agent/service.h"
#include "base/telemetry/metrics.h"

namespace mesh::agent::xds {

struct XdsMetrics {
  explicit XdsMetrics(MetricRegistry& registry);

  Gauge streams;
  Counter responses;
  Counter rejections;
};

struct Streams;

class XdsService final : public AgentService {
 public:
  // It may be destroyed before or after the server.
  XdsService(net::Loop& loop, GrpcServer& server, const XdsMetrics& metrics);

  void add_facts(DoctorFacts& facts) const override;

 private:
  std::shared_ptr<Streams> streams_;
};

}  // namespace mesh::agent::xds
