// `meshd agent`.
#include "base/telemetry/log.h"
#include "base/telemetry/log_writer.h"
#include "daemon/commands/node.h"
#include "daemon/node_process.h"
#include "agent/rpc/server_links.h"

namespace mesh::daemon {
namespace {

Status serve_as_agent(const ConfigReader& read_config, Reexec& reexec) {
  const LogWriter log_writer;  // outlives the threads that log
  NodeProcess node(read_config, reexec);
  MESH_TRY_STATUS(node.prepare());
  if (node.record().kind == model::JoinKind::Server)
    return error(Code::Precondition, "this host is a server, which includes the agent; run 'meshd server' (meshd-server.service)");
  agent::ServerChannelOptions options;
  options.datacenter = node.record().datacenter;
  options.trust_domain = agent::trust_domain_of(node.record());
  options.redial.channel.metrics = &node.process().metrics();
  ServerLinks servers(node.pool(), node.fork_rng(), std::move(options));
  const auto take_servers = [&servers](const std::vector<std::string>& addresses) {
    if (const Status set = servers.set_servers(addresses); !set.ok())
      LOG_WARN("received invalid server addresses", {"why", set.error()});
  };
  MESH_TRY_STATUS(node.open([&servers](net::Loop& loop) { return servers.connect(loop); },
                            {.on_identities = [&servers](const proxy::Identities& identities) {
                               servers.set_identities(identities);
                             },
                             .on_servers = take_servers,
                             .describe_link = [&servers, &loop = node.process().loop()] { return servers.describe(loop); }}));
  take_servers(node.record().servers);
  proxy::Identities own;
  own.node = node.identity().identity;
  own.trust = node.identity().trust;
  servers.set_identities(own);
  const Status status = node.run();
  node.stop();
  return status.ok() ? node.finish() : status;
}

}  // namespace

Status run_agent(const ConfigReader& read_config) {
  Reexec reexec;
  MESH_TRY_STATUS(serve_as_agent(read_config, reexec));
  return reexec.run_if_requested();
}

}  // namespace mesh::daemon
