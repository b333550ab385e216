#include "daemon/commands/dev.h"

#include <cstdio>
#include <optional>

#include "agent/ui/files.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/telemetry/log_writer.h"
#include "base/uuid.h"
#include "base/version.h"
#include "daemon/agent_part.h"
#include "daemon/commands/first_server_files.h"
#include "daemon/process/line_log.h"
#include "daemon/process/process.h"
#include "daemon/process/seed.h"
#include "daemon/server_part.h"
#include "model/config/host_markers.h"
#include "net/address.h"
#include "net/crypto/random_uuid.h"
#include "net/socket/tcp_limits.h"
#include "server/bootstrap/create_cluster.h"

namespace mesh::daemon {
namespace {

constexpr std::string_view kAddress = "127.0.0.1";

constexpr std::string_view kNextSteps = R"(
Try this in another terminal, in an empty directory:

  export MESHD_HTTP_ADDR={}
  python3 -m http.server --bind 127.0.0.1 8080 &
  echo 'services: [{{name: api, port: 8080, protocol: http}},
    {{name: web, upstreams: [{{name: api, bind: "127.0.0.1:9080"}}]}}]' > services.yaml
  meshctl services register services.yaml
  curl --retry 3 --retry-connrefused 127.0.0.1:9080   # web calls api
  meshctl intentions deny web api
  meshctl explain web api

docs/quickstart.md has more. Ctrl-C stops the mesh and deletes its data.

)";

// Overrides the settings that could collide with a real agent on this host, or with another `meshd dev`.
model::Config isolated_config(model::Config config, std::string data_dir) {
  config.data_dir = std::move(data_dir);
  config.run_dir.clear();  // no agent.sock
  config.bind = config.advertise = std::string(kAddress);
  config.ports.mesh = 0;
  if (config.ports.gateway == model::kMeshGatewayPort) config.ports.gateway = 0;
  config.proxy_threads = 1;  // see ServiceBind::exclusive
  return config;
}

// The node is the server's, so the server vouches for its health.
agent::AgentOptions agent_options(const model::Config& config, const server::CreatedCluster& cluster) {
  agent::AgentOptions options;
  options.sidecars = {.enabled = config.sidecars_enabled, .mesh_address = config.bind};
  options.node.id = model::NodeId(cluster.node_id);
  options.node.name = cluster.node_name;
  options.node.address = std::string(kAddress);
  options.node.datacenter = config.datacenter;
  options.node.version = std::string(version());
  options.domain = config.domain;
  options.data_dir = config.data_dir;
  return options;
}

class Dev {
 public:
  explicit Dev(model::Config config)
      : config_(std::move(config)), agent_(process_.loop(), process_.metrics(), [this] { tell_ready(); }) {}

  Status start() {
    MESH_TRY(data, TempDir::make("meshd-dev"));
    data_.emplace(std::move(data));
    config_ = isolated_config(config_, data_->file("agent"));
    config_.source_paths.push_back(data_->path());  // reserves the server's directory, too
    MESH_TRY(cluster, start_server());
    AgentPart::Options options{config_, agent_options(config_, cluster)};
    options.config.node = options.agent.node.name;
    options.agent.shared_catalog = server_.shared_catalog();
    options.on_peer_connection = server_.peer_handler();
    return agent_.open(std::move(options), [this](net::Loop& loop) { return server_.connect(loop); }, rng_.fork());
  }

  Status run() {
    server_.start();
    server_.gossip_started();  // with nobody
    Status status = agent_.start();
    if (status.ok()) {
      const auto on_identities = [this](const proxy::Identities& next) { server_.set_identities(next); };
      // Some sandboxes lack the socket diagnostics that the proxy needs. The API and DNS are still useful there.
      if (const Status opened = agent_.open_dev_proxy(pool_, on_identities); !opened.ok())
        LOG_ERROR("cannot start the proxy; serving only the HTTP API and DNS", {"error", opened.error()});
      status = process_.run();
    }
    agent_.stop();
    server_.stop();
    return status;
  }

 private:
  Result<server::CreatedCluster> start_server() {
    server::ServerOptions options;
    options.data_dir = data_->file("server");
    options.rpc_address = fmt::format("{}:{}", kAddress, config_.ports.rpc);
    options.seed = rng_.next();
    options.acme_dns_hook = config_.acme_dns_hook;
    options.metrics = &process_.metrics();
    MESH_TRY(cluster, server::create_cluster({.data_dir = options.data_dir,
                                              .cluster_id = net::random_uuid(),
                                              .datacenter = config_.datacenter,
                                              .node_name = config_.node.empty() ? host_name() : config_.node,
                                              .rpc_address = options.rpc_address,
                                              .default_allow = true,
                                              .bootstrap_open = true}));
    MESH_TRY_STATUS(write_first_server_files(agent::NodeFiles(config_.data_dir), cluster, options.rpc_address));
    MESH_TRY_STATUS(write_file_atomic(model::remote_diagnostics_path(config_.data_dir), ""));
    MESH_TRY_STATUS(write_file_atomic(model::token_import_path(config_.data_dir), ""));
    MESH_TRY_STATUS(server_.open(options, [this](const Error& reason) { process_.fail(reason); }));
    return cluster;
  }

  void tell_ready() {
    auto http = agent_.api().http_endpoints();
    std::stable_partition(http.begin(), http.end(), [](const net::Endpoint& one) { return !one.is_unix(); });
    const auto dns = agent_.api().dns_addresses();
    std::printf("meshd dev: ready; HTTP %s, DNS %s, data %s\n", http.empty() ? "off" : http[0].to_string().c_str(),
                dns.empty() ? "off" : dns[0].to_string().c_str(), data_->path().c_str());
    std::fflush(stdout);
    // Scripts parse stdout, and also stderr if the log is JSON.
    const bool verbose = config_.log_level == "info" || config_.log_level == "debug";
    if (verbose && config_.log_format == "text" && config_.ports.http != model::kPortOff && !http.empty()) {
      if (config_.ui.enabled.value_or(true) && !agent::ui_files().empty())
        std::fputs(fmt::format("\nWeb UI: http://{}/ui/\n", http[0].to_string()).c_str(), stderr);
      std::fputs(fmt::format(kNextSteps, http[0].to_string()).c_str(), stderr);
    }
  }

  model::Config config_;
  Process process_;  // hears signals before there is a folder to remove
  std::optional<TempDir> data_;
  Rng rng_ = random_rng();
  net::HandshakePool pool_;
  ServerPart server_{process_.metrics()};
  AgentPart agent_;
};

// dev lets every caller write, so only this host may call.
Status check_loopback(const model::Config& config) {
  std::vector<std::string> addresses;
  for (const auto& list : {config.http_addresses(), config.https_addresses(), config.dns_addresses()})
    addresses.insert(addresses.end(), list.begin(), list.end());
  for (const std::string& address : addresses) {
    MESH_TRY(ip, net::IpAddress::parse(address).context("client"));
    if (ip.is_loopback()) continue;
    return error(Code::Invalid,
                 "client: {} is not a loopback address; 'meshd dev' lets everyone write, so it listens on 127.0.0.0/8 or ::1: add --client 127.0.0.1",
                 address);
  }
  return {};
}

}  // namespace

Status run_dev(const model::Config& config) {
  MESH_TRY_STATUS(check_loopback(config));
  MESH_TRY_STATUS(set_log(config));
  set_tls(config);
  net::set_silence_timeout(config.silence_timeout);
  MESH_TRY_STATUS(set_forward_proxy(config));
  const LogWriter log_writer;  // outlives the threads that log
  const auto request_log = request_log_of(config);
  Dev dev(config);
  MESH_TRY_STATUS(dev.start());
  return dev.run();
}

}  // namespace mesh::daemon
