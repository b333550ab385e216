// The list of agent services, and the data plane and snapshot builder that they share. Services are called in
// the order of registration and destroyed in reverse, before the proxy stops. Agent loop.
#pragma once

#include <memory>
#include <vector>

#include "agent/checks/sidecar_health.h"
#include "agent/identity/certificate_keeper.h"
#include "agent/proxy/listeners/handed_connection.h"
#include "daemon/data_plane.h"
#include "daemon/steering_service.h"
#include "model/service/run_origin.h"

namespace mesh::agent {
class CallerWatch;
class GrpcServer;
class PersonCertificates;
class QuotaReports;
class TraceExporter;
class TrafficReports;
}  // namespace mesh::agent

namespace mesh::daemon {

class FederationPart;

class AgentServices {
 public:
  struct Options {
    const model::Config& config;  // with bind filled in; outlives this object
    agent::NodeFiles files;
    agent::NodeIdentity node;
    // Called from open(), and for each change of the node's certificate or the trusted roots.
    UniqueFunction<void(const proxy::Identities&)> on_identities;
    UniqueFunction<void(const std::vector<std::string>&)> on_servers{};  // see CertificateKeeper
    std::vector<proxy::HandedConnection> handed{};                       // by the previous process
    SteeringService::Dns dns{};
    // `meshd dev`: no steering, and listeners only on loopback. One user typically runs every service, so the
    // upstream listener identifies the caller unless its service has a `process` rule.
    bool dev = false;
    federation::InboundControlHandler on_peer_connection{};         // set only on a server
    UniqueFunction<void(agent::ListenerStates)> on_direct_ports{};  // whether those on the host are open
    UniqueFunction<void(agent::HostNames)> on_host_names{};
    UniqueFunction<void(agent::AddressesByInstance)> on_addresses{};
  };

  AgentServices(net::Loop& loop, const agent::NodeRecord& node);
  ~AgentServices() {
    while (!services_.empty()) services_.pop_back();
  }

  // Binds the listeners and starts the workers. The other methods require its success.
  [[nodiscard]] Status open(Options options, net::HandshakePool& pool, MetricRegistry& metrics,
                            net::RpcChannel& servers, Rng rng);
  void update(const agent::AgentViewPtr& view);
  void reload(const model::Config& config);
  void add_facts(agent::DoctorFacts& facts) const;

  // For `meshctl run`. The origin is confirmed once every worker identifies `cgroup` as the service, and the
  // service has a certificate. REQUIRES a snapshot.
  void confirm_run(const std::string& service, std::optional<std::uint64_t> cgroup,
                   UniqueFunction<void(Result<model::RunOrigin>)> done);

  // Drains inbound connections, then outbound ones. Neither this nor hand_over() is for `meshd dev`.
  void drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  void hand_over(MonoTime deadline, UniqueFunction<void(std::vector<proxy::HandedConnection>)> done);
  // Sends the counts that the leader does not have yet. drain() and hand_over() end with this.
  void flush_traffic(UniqueFunction<void()> done);
  // Lets the proxy outlive this object. REQUIRES that the agent loop never runs again.
  [[nodiscard]] std::unique_ptr<DataPlane> release_data_plane();

  [[nodiscard]] DataPlane& data_plane() const { return *data_plane_; }
  [[nodiscard]] agent::SnapshotBuilder& builder() { return builder_; }
  [[nodiscard]] const proxy::ProxySnapshotPtr& snapshot() const { return builder_.snapshot(); }
  [[nodiscard]] agent::CertificateKeeper& keeper() const { return *keeper_; }
  [[nodiscard]] agent::TrafficReports& traffic() { return *traffic_; }
  [[nodiscard]] agent::PersonCertificates* people() const { return people_; }  // null without ports.forward
  [[nodiscard]] SteeringService* steering() { return steering_; }
  [[nodiscard]] const SteeringService* steering() const { return steering_; }  // null in `meshd dev`

 private:
  template <class Service, class... Args>
  Service& add(Args&&... args);
  [[nodiscard]] Status open_library_mode(const model::Config& config, MetricRegistry& metrics,
                                         net::RpcChannel& servers, Rng rng);
  void add_caller_record(const model::Config& config, MetricRegistry& metrics, net::RpcChannel& servers,
                         const agent::CallerWatch& callers);
  void add_traffic_reports(const model::Config& config, MetricRegistry& metrics, net::RpcChannel& servers);

  net::Loop& loop_;
  std::unique_ptr<DataPlane> data_plane_ = std::make_unique<DataPlane>();
  agent::SnapshotBuilder builder_;
  UniqueFunction<void(const proxy::Identities&)> on_identities_;
  std::vector<std::unique_ptr<agent::AgentService>> services_;
  agent::GrpcServer* grpc_ = nullptr;  // null unless library mode is enabled
  agent::CallerWatch* callers_ = nullptr;
  agent::TraceExporter* traces_ = nullptr;
  agent::TrafficReports* traffic_ = nullptr;
  agent::QuotaReports* quotas_ = nullptr;
  SteeringService* steering_ = nullptr;
  FederationPart* federation_ = nullptr;
  agent::CertificateKeeper* keeper_ = nullptr;
  agent::PersonCertificates* people_ = nullptr;
};

}  // namespace mesh::daemon
