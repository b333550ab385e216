#include "daemon/gateway_thread.h"

#include "agent/proxy/limits/proxy_limits.h"
#include "model/catalog/catalog.h"

namespace mesh::daemon {

GatewayThread::GatewayThread(std::unique_ptr<net::Loop> loop, MetricRegistry& metrics,
                             federation::MeshGatewayOptions options, bool io_uring)
    : thread_(std::move(loop)), gateway_(thread_.loop(), pool_, metrics, guard_server(std::move(options))) {
  thread_.loop().limit_socket_buffers(proxy::kSocketBufferBytesMax);
  if (io_uring) (void)thread_.loop().batch_sends();  // the proxy logs it if the kernel lacks io_uring
}

federation::MeshGatewayOptions GatewayThread::guard_server(federation::MeshGatewayOptions options) {
  if (!options.on_control) return options;
  options.on_control = [this, handler = options.on_control](federation::InboundControl connection) {
    if (has_server_) handler(std::move(connection));
  };
  return options;
}

// An inherited listener may have connections waiting, so the catalog comes before the first loop iteration.
Result<net::Endpoint> GatewayThread::start(const net::Endpoint& where, const model::Catalog& catalog,
                                           std::shared_ptr<const net::TlsIdentity> identity) {
  MESH_TRY(local, gateway_.listen(where));
  gateway_.update(catalog, std::move(identity));
  MESH_TRY_STATUS(thread_.try_start());
  return local;
}

void GatewayThread::update(const model::Catalog& catalog, std::shared_ptr<const net::TlsIdentity> identity) {
  thread_.loop().post([this, catalog, node = std::move(identity)] { gateway_.update(catalog, node); });
}

void GatewayThread::retire() {
  thread_.loop().post([this] {
    gateway_.retire([this](std::optional<std::size_t> tunnels) {
      draining_tunnels_ = tunnels.value_or(0);
      drained_ = !tunnels;
    });
  });
}

}  // namespace mesh::daemon
