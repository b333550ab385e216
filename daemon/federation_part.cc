#include "daemon/federation_part.h"

#include <algorithm>

#include "base/os/resources.h"
#include "base/telemetry/log.h"
#include "daemon/process/descriptors.h"
#include "daemon/process/memory_limit.h"
#include "federation/gateway_metrics.h"

namespace mesh::daemon {
namespace {

constexpr Duration kGatewayRetry = seconds(5);
constexpr Duration kGatewayWritePause = milliseconds(250);

bool same_gateway_report(const model::MeshGateway& a, const model::MeshGateway& b) {
  return a.address == b.address && a.external_addresses == b.external_addresses &&
         a.dedicated == b.dedicated && a.incarnation == b.incarnation &&
         std::is_permutation(a.linked_peers.begin(), a.linked_peers.end(), b.linked_peers.begin(),
                             b.linked_peers.end());
}

}  // namespace

FederationPart::FederationPart(net::Loop& loop, net::RpcChannel& servers, MetricRegistry& metrics,
                               const model::Config& config, federation::InboundControlHandler on_control,
                               Rng rng)
    : loop_(loop),
      metrics_(metrics),
      config_(config),
      on_control_(std::move(on_control)),
      rng_(rng),
      servers_(loop, servers, rng_.fork()) {
  if (on_control_) federation::register_gateway_metrics(metrics);
}

void FederationPart::on_view(const agent::AgentViewPtr& view) {
  if (!view->replica_ready) return;
  const bool peered = view->catalog.peering_rows().size() != 0 && view->catalog.cluster() != nullptr;
  view_ = peered ? view : nullptr;
  reconcile();
}

void FederationPart::set_identity(std::shared_ptr<const net::TlsIdentity> identity) {
  identity_ = std::move(identity);
  reconcile();
}

std::unique_ptr<GatewayThread> FederationPart::release() {
  if (gateway_ != nullptr) gateway_->detach_server();
  return std::move(gateway_);
}

void FederationPart::reconcile() {
  const bool is_gateway =
      (on_control_ || config_.peering_gateway) && config_.ports.gateway != model::kPortOff;
  if (view_ == nullptr || !is_gateway) {
    gateway_.reset();
    gateway_callbacks_.cancel();
    linked_.reset();
  } else if (gateway_ != nullptr) {
    gateway_->update(view_->catalog, identity_);
  } else if (start_retry_.deadline() == kNever) {
    if (const Status started = start_gateway(); !started.ok()) {
      if (is_resource_shortage(started.error()))
        LOG_ERROR("cannot start the mesh gateway; retrying", {"error", started.error()});
      else
        LOG_ERROR("cannot start the mesh gateway; free its port or change ports.gateway",
                  {"error", started.error()});
      start_retry_.start_after(kGatewayRetry);
    }
  }
  publish_row();
}

Status FederationPart::start_gateway() {
  MESH_TRY(bind, net::IpAddress::parse(config_.bind));
  MESH_TRY(advertise, net::IpAddress::parse(config_.advertise));
  gateway_callbacks_.cancel();
  federation::MeshGatewayOptions options{.cluster_id = view_->catalog.cluster()->id,
                                         .node_id = view_->local.node().id.text(),
                                         .seed = rng_.next(),
                                         .tunnels_max = allow_descriptors() / 4,
                                         .on_control = on_control_};
  // As in the proxy, slow readers are reset only at twice the budget.
  options.peer_buffer_bytes_max = 2 * queued_bytes_within(usable_memory(), config_.buffer_mib);
  options.on_linked = [this, back = loop_.ref(),
                       running = gateway_callbacks_.watch()](std::vector<std::string> peers) {
    (void)back.post([this, running, linked = std::move(peers)] {
      if (!running()) return;
      linked_ = linked;
      publish_row();
    });
  };
  MESH_TRY(loop, net::Loop::create("gateway"));
  auto gateway =
      std::make_unique<GatewayThread>(std::move(loop), metrics_, std::move(options), config_.io_uring);
  MESH_TRY(local, gateway->start({bind, static_cast<std::uint16_t>(config_.ports.gateway)}, view_->catalog,
                                 identity_));
  gateway_ = std::move(gateway);
  address_ = net::Address{advertise, local.address().port}.to_string();
  LOG_INFO("the mesh gateway is listening", {"address", local.to_string()});
  return {};
}

// Comparing with the catalog also repairs the row after a snapshot restore.
void FederationPart::publish_row() {
  if (view_ == nullptr || writing_ || !view_->connected || view_->leader.empty()) return;
  const model::MeshGateway* current = view_->catalog.mesh_gateway(view_->local.node().id);
  if (gateway_ == nullptr ? current == nullptr : !linked_) return;
  model::MeshGatewayPutCommand put;
  put.gateway.node_id = view_->local.node().id;
  put.remove = gateway_ == nullptr;
  if (!put.remove) {
    put.gateway.address = address_;
    put.gateway.incarnation = incarnation_;
    put.gateway.external_addresses = config_.peering_advertise;
    put.gateway.dedicated = config_.peering_gateway;
    put.gateway.linked_peers = *linked_;
    if (current != nullptr && same_gateway_report(*current, put.gateway)) return;
  }
  writing_ = true;
  servers_.apply(model::make_command(std::move(put)), loop_.now() + kGatewayRetry,
                 [this](const Result<model::CommandResult>& result) {
                   if (!result.ok()) LOG_WARN("cannot register this mesh gateway", {"error", result.error()});
                   const bool rejected = !result.ok() && result.error().code != Code::Timeout &&
                                         result.error().code != Code::Unavailable;
                   write_pause_.start_after(rejected ? kGatewayRetry : kGatewayWritePause);
                 });
}

}  // namespace mesh::daemon
