// The agent part of a process: local state and its sync on the agent loop, HTTP API and DNS on the API loop, and, on a host
// that has joined a mesh, its data plane. The same in `agent`, `server` and `dev`; they differ in how it reaches the servers.
//
// Thread: the main thread, which runs the agent loop between start() and stop(). To add a loop of the agent, start here.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/agent.h"
#include "agent/drain/drain_watch.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/rng.h"
#include "agent/reports/harm_checks.h"
#include "agent/reports/host_reports.h"
#include "agent/reports/path_checks.h"
#include "daemon/agent_services.h"
#include "daemon/clone_guard.h"
#include "daemon/api_loop.h"
#include "daemon/container_part.h"
#include "daemon/doctor.h"
#include "daemon/doctor_run.h"
#include "agent/membership/gossip_keys.h"
#include "agent/membership/gossip_part.h"
#include "daemon/server_discovery.h"
#include "model/config/config.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"

namespace mesh::daemon {

class AgentPart {
 public:
  // What only a host that has joined has.
  struct Membership {
    net::HandshakePool* pool;
    agent::NodeFiles files;
    agent::NodeIdentity node;
    UniqueFunction<void(const proxy::Identities&)> on_identities;
    UniqueFunction<void(const std::vector<std::string>&)> on_servers;
    UniqueFunction<void(const gossip::MemberEvent&)> on_member_event;  // may be empty
    UniqueFunction<void(const Error&)> on_removed;  // see Agent::set_on_removed
    UniqueFunction<std::string()> describe_link;  // how the connection to the servers is; on the agent loop
    std::vector<proxy::HandedConnection> handed;    // of the process before this one
    CloneGuard* clones = nullptr;  // required
    UniqueFunction<std::optional<agent::LostAddressFact>()> lost_address = {};  // required
  };
  struct Options {
    model::Config config;         // with the node's name filled in
    agent::AgentOptions agent{};
    std::optional<Membership> membership = {};
    UniqueFunction<agent::ReloadResult()> reload = {};  // reads the configuration again; on the agent loop; may be empty
    ConfigReader read_config = {};  // for the doctor, on its thread; may be empty
    std::function<std::vector<model::CallActivity>()> inherited_calls{};  // of replaced processes; may be empty
    federation::InboundControlHandler on_peer_connection{};  // set only on a server
  };
  // A channel to the servers, for one loop. Called from open(), once for each loop that needs one.
  using Connect = UniqueFunction<std::unique_ptr<net::RpcChannel>(net::Loop&)>;

  // on_serving: on the agent loop, once: clients are served and the catalog knows this node.
  AgentPart(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_serving);
  ~AgentPart() { stop(); }
  AgentPart(const AgentPart&) = delete;
  AgentPart& operator=(const AgentPart&) = delete;

  // Builds and binds everything. Errors: ApiLoop::open's.
  Status open(Options options, Connect connect, Rng rng);
  // Subscribes, registers the configured services, opens the data plane. Errors: a service that cannot be registered;
  // AgentServices::open's.
  Status start();
  // Opens the data plane of `meshd dev`. After an error the agent continues without one. REQUIRES start(), a data
  // directory and no membership.
  Status open_dev_proxy(net::HandshakePool& pool, UniqueFunction<void(const proxy::Identities&)> on_identities);
  // What local applications still need before they can use mesh names; empty if nothing. REQUIRES start().
  [[nodiscard]] std::string_view pending_startup() const;
  // Calls `done` on the agent loop once the API loop has processed everything sent to it so far.
  void flush_api(UniqueFunction<void()> done);

  struct PreparedReload {
    model::Config config;
    agent::LocalConfig local;
    ApiLoop::PreparedReload api;
  };
  // Does everything that can fail, and changes nothing. Commit in the same loop iteration.
  [[nodiscard]] Result<PreparedReload> prepare_reload(model::Config config) const;
  void commit_reload(PreparedReload prepared);

  // Says good-bye to the pool; then new connections are refused, open ones may end until the deadline. on_drained: on the agent
  // loop.
  void drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  // As AgentServices::hand_over.
  void hand_over(MonoTime deadline, UniqueFunction<void(std::vector<proxy::HandedConnection>)> done);
  void stop();

  // See GossipPart::suspect. Nothing happens on a host that has not joined.
  void suspect(std::string_view node_id);

  [[nodiscard]] const ApiLoop& api() const { return api_; }
  [[nodiscard]] ApiLoop& api() { return api_; }
  // REQUIRES start() on a host that has joined.
  [[nodiscard]] AgentServices& services() { return *services_; }

 private:
  Status open_gossip();
  Status open_services(AgentServices::Options options, net::HandshakePool& pool);
  void open_containers();
  void servers_told(const std::vector<std::string>& servers);
  void servers_seen(const std::vector<std::string>& servers);
  void tell_servers();
  void follow_allowed_services(const std::vector<std::string>& patterns);
  void start_discovery();
  void on_view(agent::AgentViewPtr view);
  [[nodiscard]] agent::DoctorFacts facts();
  [[nodiscard]] DoctorInput doctor_input();
  // Runs `task` once the proxy has loaded the service or given up.
  void when_loaded(const std::string& service, UniqueFunction<void()> task);
  // Completes an explanation with what the proxy's tables do not show.
  void add_host_causes(const model::ExplainQuestion& question, agent::doctor::Findings& steps) const;

  // The API loop calls the methods below through a net::LoopCall, so they run on the agent loop.
  [[nodiscard]] agent::doctor::ReachabilityTest network_test(const std::set<std::string>* hosts);  // null: a sample
  void open_reports();
  [[nodiscard]] agent::HostParts api_calls();
  template <class T>
  using Done = UniqueFunction<void(Result<T>)>;
  void fire_event(gossip::UserEvent event, Done<gossip::UserEvent> done);
  void list_connections(std::string source, std::string destination, bool waiting, Done<model::LiveConnections> done);
  void watch_drain(std::string target, UniqueFunction<void(model::DrainEvidence)> done);
  void explain(const model::ExplainQuestion& question, agent::ExamineDone done);
  void probe(const model::ExplainQuestion& question, agent::ExamineDone done);
  void identify(uid_t uid, std::optional<std::uint64_t> cgroup, Done<model::ProcessIdentity> done);
  void run_as(const std::string& service, std::optional<std::uint64_t> cgroup, Done<model::RunOrigin> done);
  void open_tap(model::TapFilter filter, Done<std::unique_ptr<proxy::Taps::Tap>> done);
  void certify_person(std::string name, std::string secret, UniqueFunction<void(Status)> done);
  void forward(proxy::ForwardedClient client);
  void reload(UniqueFunction<void(agent::ReloadResult)> done) { done(options_.reload()); }
  void readiness(UniqueFunction<void(Status)> done);

  net::Loop& loop_;
  MetricRegistry& metrics_;
  UniqueFunction<void()> on_serving_;
  Options options_;
  ApiLoop api_;
  std::unique_ptr<net::RpcChannel> channel_;
  std::unique_ptr<agent::Agent> agent_;
  std::unique_ptr<GossipPart> gossip_;
  std::unique_ptr<GossipKeys> gossip_keys_;
  std::unique_ptr<AgentServices> services_;  // null while there is no proxy
  std::unique_ptr<agent::HostReports> host_reports_;  // likewise
  std::unique_ptr<agent::HarmChecks> harm_checks_;    // likewise
  std::unique_ptr<agent::PathChecks> path_checks_;    // likewise
  std::unique_ptr<agent::DrainWatch> drains_;         // created on first use
  std::unique_ptr<ContainerPart> containers_;  // null unless the host has joined
  dns::Server::SteeredSockets dns_;
  std::vector<std::string> servers_told_;  // by servers, or at the join
  std::vector<std::string> servers_seen_;  // by gossip
  std::vector<std::string> servers_discovered_;
  std::unique_ptr<ServerDiscovery> discovery_;
  std::vector<net::Endpoint> http_at_;
  std::vector<net::Address> dns_at_;
  bool server_ = false;
  Doctor doctor_;
  Rng rng_;
  MapOf<std::string> builtin_meta_;  // node metadata that the `meta` key cannot override
  MonoTime opened_at_{};
  bool api_open_ = false;
};

}  // namespace mesh::daemon
