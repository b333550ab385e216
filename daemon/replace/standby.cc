#include "daemon/replace/standby.h"

#include "agent/membership/gossip_part.h"
#include "base/telemetry/log.h"
#include "daemon/process/seed.h"
#include "net/socket/kept_sockets.h"

namespace mesh::daemon {

StandbyDns::StandbyDns(std::unique_ptr<net::Loop> loop, const ApiLoop::DnsState& state,
                       std::vector<UniqueFd> sockets)
    : thread_(std::move(loop)),
      server_(thread_.loop(), state.config.settings, {.seed = random_rng().next()}) {
  net::set_kept_sockets(std::move(sockets));
  if (const Status opened = open(state); !opened.ok())
    LOG_WARN("DNS queries wait for the new process", {"why", opened.error()});
  net::drop_kept_sockets();
}

Status StandbyDns::open(const ApiLoop::DnsState& state) {
  server_.set_zone(state.zone);
  for (const net::Address& address : state.addresses) MESH_TRY_STATUS(server_.listen(address));
  MESH_TRY_STATUS(server_.listen_steered());
  MESH_TRY_STATUS(server_.configure(state.config.settings, state.config.forwarder));
  return thread_.try_start();
}

StandbyGossip::StandbyGossip(std::unique_ptr<net::Loop> loop, const model::Config& config,
                             std::vector<UniqueFd> sockets)
    : thread_(std::move(loop)) {
  net::set_kept_sockets(std::move(sockets));
  if (const Status opened = open(config); !opened.ok())
    LOG_WARN("gossip pauses until the new process starts", {"why", opened.error()});
  net::drop_kept_sockets();
}

Status StandbyGossip::open(const model::Config& config) {
  MESH_TRY(node, agent::NodeFiles(config.data_dir).read());  // the keys may have been rotated since startup
  MESH_TRY(options, gossip_driver_options(config, node));
  MESH_TRY(started, gossip::Driver::start(thread_.loop(), std::move(options), metrics_, *this));
  driver_ = std::move(started);
  return thread_.try_start();
}

}  // namespace mesh::daemon
