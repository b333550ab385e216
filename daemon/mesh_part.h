// What makes an agent's host part of the mesh: certificates of the node and its services, the data plane on threads of its
// own, steering of mesh addresses to it.
//
// Thread: the main thread, which runs the agent loop; update() on the agent loop.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "agent/callers/caller_watch.h"
#include "agent/reports/canary_reports.h"
#include "agent/dns/server.h"
#include "agent/reports/flow_history.h"
#include "agent/identity/certificate_keeper.h"
#include "agent/proxy_config/dev_listeners.h"
#include "agent/proxy_config/gateway_keys.h"
#include "agent/proxy_config/outside_names.h"
#include "agent/proxy/handed_connection.h"
#include "agent/proxy/proxy.h"
#include "agent/proxy/service_loader.h"
#include "agent/proxy_config/publish_schedule.h"
#include "agent/proxy_config/proxy_feed.h"
#include "agent/reports/rate_reports.h"
#include "agent/proxy_config/tls_files.h"
#include "agent/proxy_config/token_keys.h"
#include "agent/reports/trace_exporter.h"
#include "agent/reports/traffic_reports.h"
#include "agent/view.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/rng.h"
#include "daemon/process/burst_memory.h"
#include "agent/callers/caller_proof.h"
#include "daemon/data_plane.h"
#include "daemon/federation_part.h"
#include "daemon/steer/client/egress_log.h"
#include "daemon/process/loop_thread.h"
#include "agent/capture/registered_writer.h"
#include "daemon/steer/client/steer_client.h"
#include "model/config/config.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {

class MeshPart {
 public:
  struct Options {
    const model::Config& config;  // with bind filled in; outlives this object
    agent::NodeFiles files;
    agent::NodeIdentity node;
    // On the agent loop, for each change of the node's certificate or the trusted roots, and once from open().
    UniqueFunction<void(const proxy::Identities&)> on_identities;
    UniqueFunction<void(const std::vector<std::string>&)> on_servers;  // see CertificateKeeper
    std::vector<proxy::HandedConnection> handed;     // of the process before this one
    dns::Server::SteeredSockets dns;                 // for meshd-steer; open as long as this object
    UniqueFunction<void(UniqueFd)> on_dns_answers;  // see SteerClient
    // `meshd dev`: no steering, and listeners only on loopback. One user typically runs every service, so the
    // upstream listener identifies the caller unless its service has a `process` rule.
    bool dev = false;
    federation::InboundControlHandler on_peer_connection{};  // set only on a server
  };

  MeshPart(net::Loop& loop, net::HandshakePool& pool, MetricRegistry& metrics);
  ~MeshPart() { stop(); }
  MeshPart(const MeshPart&) = delete;
  MeshPart& operator=(const MeshPart&) = delete;

  // Binds the listeners and starts the workers. Errors: Proxy::start's.
  Status open(Options options, net::RpcChannel& servers, Rng rng);
  void update(const agent::AgentViewPtr& view);
  void set_container_listeners(std::shared_ptr<const std::vector<proxy::ServiceBind>> listeners);
  // The configuration was read again. REQUIRES open().
  void reload(const model::Config& config);
  // First the connections to this host's services end, then those of its programs, all by the deadline. on_drained: on the agent loop.
  void drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  // Proxy::hand_over on the agent loop. What meshd-steer does stays as it is: the sockets live on.
  void hand_over(MonoTime deadline, UniqueFunction<void(std::vector<proxy::HandedConnection>)> done);
  // Lets the proxy outlive this object. REQUIRES that the agent loop never runs again.
  [[nodiscard]] std::unique_ptr<DataPlane> release_data_plane();
  void stop();

  // If true, there is no steering to query, and reload(), drain() and hand_over() must not be called.
  [[nodiscard]] bool is_dev() const { return dev_.has_value(); }
  // REQUIRES open().
  [[nodiscard]] const proxy::Proxy& proxy() const { return *proxy_; }
  [[nodiscard]] proxy::Proxy& proxy() { return *proxy_; }
  [[nodiscard]] const agent::AgentViewPtr& view() const { return view_; }
  // What the data plane knows; null: nothing yet.
  [[nodiscard]] const proxy::ProxySnapshotPtr& snapshot() const { return published_; }
  // Calls `done` once snapshot() has the service and its route targets, or loading them has timed out.
  void load_service(const std::string& destination, UniqueFunction<void()> done);
  // Who such a process is when it calls. Unavailable: nothing is known yet. REQUIRES open().
  [[nodiscard]] Result<model::ProcessIdentity> identify(const proxy::CallerFacts& facts) const;
  // How local programs reach mesh addresses. REQUIRES open().
  [[nodiscard]] Steering steering() const { return decide_steering(steer_->state()); }
  // Policies for egress, and what they did; none while meshd-steer has not told.
  [[nodiscard]] const steer::EgressReport& egress() const { return egress_.last(); }
  // REQUIRES open().
  [[nodiscard]] const agent::TraceExporter& traces() const { return *traces_; }
  // REQUIRES open().
  [[nodiscard]] std::vector<agent::TokenKeys::Fault> token_key_faults() const { return token_keys_->faults(); }
  // It keeps them in force for programs that start. REQUIRES open().
  [[nodiscard]] bool helper_runs() const { return steer_->state().link == SteerState::Link::Answered; }
  // Whether questions to 127.128.0.53 reach this agent. REQUIRES open().
  [[nodiscard]] bool steers_dns() const;
  // As CertificateKeeper's. REQUIRES open().
  [[nodiscard]] std::vector<agent::CertificateFact> certificates() const { return keeper_->certificates(); }
  [[nodiscard]] WallTime authority_ends() const { return keeper_->authority_ends(); }
  [[nodiscard]] const std::vector<std::string>& servers() const { return keeper_->servers(); }
  void set_server_candidates(std::vector<std::string> servers) { keeper_->set_server_candidates(std::move(servers)); }

 private:
  static constexpr Duration kLastCallsTime = seconds(2);  // of a drain, kept for the second half

  void drain_calls(MonoTime deadline, UniqueFunction<void()> on_drained);
  void update_when_due();
  void update_sources(const agent::AgentViewPtr& view);
  void publish();
  void expire_series();
  void refresh_token_keys();
  void configure_traces(const model::Config& config);
  void steer(Options& options);

  net::Loop& loop_;
  net::HandshakePool& pool_;
  MetricRegistry& metrics_;
  UniqueFunction<void(const proxy::Identities&)> on_identities_;
  std::string datacenter_;
  std::string trust_domain_;
  std::unique_ptr<KernelCallerProof> proof_;
  mutable MonoTime next_whoami_walk_{};
  std::list<LoopThread> workers_;
  std::unique_ptr<proxy::Proxy> proxy_;
  std::unique_ptr<FederationPart> federation_;
  std::unique_ptr<agent::CanaryReports> canaries_;
  std::unique_ptr<agent::FlowHistory> flows_;
  std::unique_ptr<agent::TrafficReports> traffic_;
  std::unique_ptr<agent::RateReports> rates_;
  std::unique_ptr<BurstMemory> burst_memory_;
  std::unique_ptr<agent::CallerWatch> callers_;
  std::unique_ptr<agent::OutsideNames> names_;
  std::unique_ptr<agent::TlsFiles> tls_files_;
  std::unique_ptr<agent::GatewayKeys> gateway_keys_;
  agent::GatewayView gateway_view_;
  std::unique_ptr<agent::TokenKeys> token_keys_;
  std::unique_ptr<agent::TraceExporter> traces_;
  std::optional<agent::DevListeners> dev_;
  agent::ProxyFeed feed_;
  std::vector<std::string> domains_;  // of mesh names
  std::shared_ptr<const std::vector<proxy::ServiceBind>> container_listeners_;
  net::Timer expiry_timer_{loop_, [this] { expire_series(); }};
  net::Timer publish_timer_;  // until a grant is over, or changes have waited long enough
  agent::PublishSchedule schedule_;
  agent::AgentViewPtr newest_view_;  // ahead of view_ while updates are throttled
  net::Timer update_timer_{loop_, [this] { update_when_due(); }};
  agent::AgentViewPtr view_;
  proxy::ProxySnapshotPtr published_;
  proxy::ServiceLoader loader_{published_};
  std::list<std::unique_ptr<proxy::ServiceWait>> loads_;
  std::unique_ptr<agent::CertificateKeeper> keeper_;
  EgressLog egress_;
  std::unique_ptr<SteerClient> steer_;
  std::unique_ptr<RegisteredWriter> registered_;
  dns::Server::SteeredSockets dns_;
};

}  // namespace mesh::daemon
