// Runs this host's mesh gateway while the cluster has a peering, and maintains its catalog row. Agent loop.
#pragma once

#include "agent/rpc/server_client.h"
#include "agent/service.h"
#include "daemon/gateway_thread.h"
#include "model/config/config.h"
#include "net/loop/callback_scope.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

class FederationPart final : public agent::AgentService {
 public:
  // `on_control` is set only on a server.
  FederationPart(net::Loop& loop, net::RpcChannel& servers, MetricRegistry& metrics,
                 const model::Config& config, federation::InboundControlHandler on_control, Rng rng);

  void on_view(const agent::AgentViewPtr& view) override;
  void set_identity(std::shared_ptr<const net::TlsIdentity> identity);
  // Null if no gateway runs. REQUIRES that the agent loop never runs again.
  [[nodiscard]] std::unique_ptr<GatewayThread> release();

 private:
  void reconcile();
  [[nodiscard]] Status start_gateway();
  void publish_row();

  net::Loop& loop_;
  MetricRegistry& metrics_;
  const model::Config& config_;
  federation::InboundControlHandler on_control_;
  Rng rng_;
  // A replaced process leaves the agent loop before its successor starts, so only one writes the row.
  std::uint64_t incarnation_ = rng_.next();
  agent::ServerClient servers_;
  agent::AgentViewPtr view_;  // null while the cluster has no peering
  std::shared_ptr<const net::TlsIdentity> identity_;
  std::unique_ptr<GatewayThread> gateway_;
  std::string address_;
  std::optional<std::vector<std::string>> linked_;  // no value before the gateway's first report
  net::CallbackScope gateway_callbacks_;
  bool writing_ = false;
  net::Timer start_retry_{loop_, [this] { reconcile(); }};
  net::Timer write_pause_{loop_, [this] {
                            writing_ = false;
                            publish_row();
                          }};
};

}  // namespace mesh::daemon
