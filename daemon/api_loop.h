// The API and DNS loop of an agent: HTTP API, DNS, and their way to the servers. It reads immutable views and never
// waits for another loop.
//
// Thread: made, started, stopped and destroyed by the main thread (LoopThread); publish() from the agent loop.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "agent/agent.h"
#include "agent/dns/catalog_zone.h"
#include "agent/dns/reverse_index.h"
#include "agent/dns/server.h"
#include "agent/dns/server_lookups.h"
#include "agent/grace_limit.h"
#include "agent/http_api/api.h"
#include "agent/rpc/server_client.h"
#include "base/os/open_file.h"
#include "base/telemetry/metrics.h"
#include "daemon/https_files.h"
#include "daemon/process/line_log.h"
#include "daemon/process/loop_thread.h"
#include "model/config/config.h"
#include "net/http/server.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {

class ForwardListener;
class MetricsListener;

class ApiLoop {
 public:
  explicit ApiLoop(MetricRegistry& metrics);
  ~ApiLoop();
  ApiLoop(const ApiLoop&) = delete;
  ApiLoop& operator=(const ApiLoop&) = delete;

  [[nodiscard]] net::Loop& loop() { return thread_.loop(); }

  // Builds and binds everything: HTTP over TCP and, unless run_dir is empty, over RUN_DIR/agent.sock; DNS. The channel
  // belongs to loop(). Errors: an address in use (says by whom), a bad recursor; the process should end.
  Status open(const model::Config& config, std::unique_ptr<net::RpcChannel> servers, agent::Agent& agent,
              net::Loop& agent_loop, agent::HostParts host, Rng rng);
  void start() { thread_.start(); }
  // Refuses new requests, lets running ones end for a moment, then ends the thread.
  void stop();

  void publish(agent::AgentViewPtr view);
  // See HttpApi::serve_reads. REQUIRES open(), before start().
  [[nodiscard]] std::unique_ptr<net::RpcChannel> serve_reads(net::Loop& server_loop) { return api_->serve_reads(server_loop); }

  struct DnsConfig {
    dns::Settings settings;
    dns::ForwarderOptions forwarder;
  };
  struct PreparedReload {
    std::optional<HttpsFiles::Contents> https;
    std::optional<DnsConfig> dns;  // absent if unchanged
    model::AgentTokens tokens_before;
    model::AgentTokens tokens;
  };
  // Reads the HTTPS files and validates the DNS settings; changes nothing. Blocks; agent loop.
  [[nodiscard]] Result<PreparedReload> prepare_reload(const model::Config& running, const model::Config& next) const;
  // Takes effect before anything that is posted to loop() afterwards. Agent loop.
  void commit_reload(PreparedReload prepared);

  // What another DNS server needs to give the same responses.
  struct DnsState {
    DnsConfig config;
    std::vector<net::Address> addresses;
    std::shared_ptr<const dns::Zone> zone;  // null: no catalog yet
  };
  // Waits for the API loop. REQUIRES start().
  [[nodiscard]] DnsState dns_state();

  // For the questions that meshd-steer brings. REQUIRES open(), before start(); called once.
  [[nodiscard]] Result<dns::Server::SteeredSockets> listen_steered() { return dns_->listen_steered(); }
  [[nodiscard]] std::shared_ptr<dns::FailedLookups> failed_lookups() const { return dns_->failed_lookups(); }
  void answer_steered_through(UniqueFd raw);
  void set_container_sockets(dns::Server::ContainerSockets sockets);
  // While this is on, containers may use the host's name servers through the agent.
  void set_containers_enabled(bool enabled);

  // Whether ACLs hide this node from DNS queries. Any thread.
  [[nodiscard]] bool dns_denied() const { return dns_denied_; }

  // After open().
  [[nodiscard]] std::vector<net::Endpoint> http_endpoints() const { return http_->endpoints(); }
  [[nodiscard]] std::vector<net::Address> dns_addresses() const { return dns_addresses_; }

 private:
  void show_view();
  void show_zone();
  [[nodiscard]] std::shared_ptr<const dns::Zone> make_zone(model::Rights rights, dns::Sources sources, bool has_leader) const;
  Status open_http(const model::Config& config);
  void show_http_metrics();
  Status open_http_socket(const model::Config& config);
  Status open_https(const model::Config& config);
  Status open_dns(const model::Config& config, std::uint64_t seed);
  [[nodiscard]] Result<DnsConfig> prepare_dns(const model::Config& config) const;
  void commit_dns(DnsConfig config);
  void follow_resolv_conf();

  MetricRegistry& metrics_;
  LoopThread thread_;
  std::unique_ptr<LineLog> audit_;  // null: no file or socket
  std::unique_ptr<net::RpcChannel> channel_;
  std::unique_ptr<agent::ServerClient> servers_;
  std::unique_ptr<agent::HttpApi> api_;
  agent::AgentViewPtr view_;
  agent::GraceLimit grace_limit_;
  net::Timer grace_timer_;
  std::unique_ptr<net::HandshakePool> handshakes_;  // null without HTTPS
  std::unique_ptr<HttpsFiles> https_files_;         // likewise
  std::unique_ptr<net::HttpOriginServer> http_;
  std::unique_ptr<MetricsListener> metrics_listener_;  // null without ports.metrics
  std::unique_ptr<ForwardListener> forward_listener_;  // null without ports.forward
  std::unique_ptr<dns::ServerLookups> lookups_;
  std::unique_ptr<dns::ReverseIndex> reverse_index_;
  std::unique_ptr<dns::Server> dns_;
  std::vector<net::Address> dns_addresses_;  // constant after open()
  dns::Settings dns_settings_;
  dns::ForwarderOptions forwarder_;  // its recursors are the configured ones, or those of the host's resolv.conf
  std::unique_ptr<net::Timer> follow_again_;
  std::vector<std::optional<FileVersion>> resolver_versions_;  // when the files were last read
  bool containers_enabled_ = false;
  std::atomic<bool> dns_denied_ = false;
};

}  // namespace mesh::daemon
