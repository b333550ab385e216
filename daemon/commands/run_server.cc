// `meshd server`: the server part, and the agent part of the same host.
#include <algorithm>
#include <cstdlib>

#include "base/telemetry/log_writer.h"
#include "daemon/host_config.h"
#include "daemon/commands/node.h"
#include "daemon/node_process.h"
#include "daemon/server_part.h"

namespace mesh::daemon {
namespace {

// Test builds tolerate a busy machine. The lease keeps its length, so servers with different factors are safe together.
void scale_for_tests([[maybe_unused]] raft::CoreOptions& options) {
#ifdef MESH_DCHECK
  const char* factor = std::getenv("MESH_TEST_TIME_SCALE");
  if (factor == nullptr) return;
  const Duration added = options.election_timeout * (std::clamp(std::strtol(factor, nullptr, 10), 1L, 10L) - 1);
  options.election_timeout += added;
  options.lease_margin += added;
#endif
}

Status open_server(NodeProcess& node, ServerPart& server) {
  server::ServerOptions options;
  options.data_dir = node.config().data_dir;
  options.rpc_address = rpc_address(node.config());
  options.seed = node.fork_rng().next();
  options.pool = &server.server_handshakes();
  options.trust_domain = agent::trust_domain_of(node.record());
  options.metrics = &node.process().metrics();
  options.lease_reads = node.config().lease_reads;
  scale_for_tests(options.raft);
  const model::Config::Snapshots& snapshots = node.config().snapshots;
  options.snapshots.interval = snapshots.interval;
  options.snapshots.folder.path = snapshots.dir.empty() ? server::snapshot_folder(options.data_dir) : snapshots.dir;
  options.snapshots.folder.keep = snapshots.keep;
  options.acme_dns_hook = node.config().acme_dns_hook;
  if (const char* path = std::getenv("MESHD_RECORD_PROBLEMS")) options.problem_recording = path;
  options.membership.autopilot = node.config().autopilot;
  options.silence_timeout = node.config().silence_timeout;
  options.membership.reap = node.config().reap;
  options.membership.remove_dead_after = node.config().remove_dead_servers_after;
  options.membership.command_level_max = node.config().command_level_max;
  options.kv_bytes_max = std::uint64_t{node.config().kv_mib} << 20;
  MESH_TRY_STATUS(server.open(options, [&node](const Error& reason) { node.process().fail(reason); }));
  return server.listen(node.config(), node.record(), node.pool());
}

Status serve_as_server(const ConfigReader& read_config, Reexec& reexec) {
  const LogWriter log_writer;  // outlives the threads that log
  NodeProcess node(read_config, reexec);
  MESH_TRY_STATUS(node.prepare());
  ServerPart server(node.process().metrics());
  MESH_TRY_STATUS(open_server(node, server));
  MESH_TRY_STATUS(node.open([&server](net::Loop& loop) { return server.connect(loop); },
                            {.on_identities = [&server](const proxy::Identities& identities) {
                               server.set_identities(identities);
                             },
                             .on_servers = {},
                             .on_member_event = [&server](const gossip::MemberEvent& event) { server.on_member(event); },
                             .describe_link = [] { return "the server is in this process"; },
                             .shared_catalog = server.shared_catalog(),
                             .on_peer_connection = server.peer_handler()}));
  server.relay_reads([&node](net::Loop& loop) { return node.api().serve_reads(loop); });
  server.gossip_started();
  server.server().set_on_stream_end([&node](const std::string& node_id) {
    node.process().loop().post([&node, node_id] { node.suspect(node_id); });
  });
  server.server().set_on_left_behind([&node](const Error& why) { node.process().fail(why); });
  server.start();
  const Status status = node.run();
  node.stop();
  server.stop();
  return status.ok() ? node.finish() : status;
}

}  // namespace

Status run_server(const ConfigReader& read_config) {
  Reexec reexec;
  MESH_TRY_STATUS(serve_as_server(read_config, reexec));
  return reexec.run_if_requested();
}

}  // namespace mesh::daemon
