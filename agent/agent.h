// The agent loop's part of a node: local state, its sync with the catalog, the replica, and the views that other loops
// read. AgentControl is how another loop changes local state.
//
// With a data directory it starts from what it kept there: services registered through the API, what checks found, and
// the last known catalog, so that it serves before and without any server.
//
// Thread: the agent loop, and a disk thread of its own. Ownership: the channel must outlive the agent. Destroying it
// writes what is to be kept. Completions: control.h.
//
// Limits: kControlWaitersMax callers may wait for a sync; more are answered at once (their change is kept, but an unsaved one is an error).
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/agent_metrics.h"
#include "agent/state/catalog_cache.h"
#include "agent/state/catalog_link.h"
#include "agent/checks/alias_index.h"
#include "agent/checks/external.h"
#include "agent/checks/runner.h"
#include "agent/claims/probe_guard.h"
#include "agent/checks/sidecar_health.h"
#include "agent/containers/registrations.h"
#include "agent/control.h"
#include "agent/state/local_config.h"
#include "agent/state/local_state.h"
#include "agent/state/local_store.h"
#include "agent/state/protection_store.h"
#include "agent/proxy/snapshot/socket_guard.h"
#include "agent/reports/rollout_reports.h"
#include "agent/rpc/server_client.h"
#include "agent/rpc/status_poll.h"
#include "agent/view.h"
#include "base/os/reserved_paths.h"
#include "base/rng.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::proxy {
struct ProxySnapshot;
}

namespace mesh::agent {

struct ProcessNames;

inline constexpr std::size_t kControlWaitersMax = 4096;
inline constexpr Duration kLeaveTimeout = seconds(8);  // less than meshctl waits; a server leaves Raft as well
inline constexpr Duration kLeftGrace = seconds(30);   // for whoever asked to leave, to end this process
inline constexpr Duration kClockCallMax = seconds(2);        // a slower answer says nothing about the clock

struct AgentOptions {
  model::Node node;  // with id, name, address, datacenter
  std::string domain;
  std::string data_dir = {};    // empty: nothing is kept
  std::string cluster_id = {};  // whose catalog the data directory may hold
  std::vector<std::string> services_allowed = {};  // name patterns that the node may run; none: not known, all
  MetricRegistry* metrics = nullptr;
  model::ScriptChecks scripts = model::ScriptChecks::Off;
  std::string script_socket{};  // see CheckRunner
  std::function<Status()> may_leave{};  // its error rejects a leave request; may be empty
  bool legacy_sidecars = false;         // use only the registered address of a service, as 0.1.0 did
  std::shared_ptr<const Monitor<model::Catalog>> shared_catalog{};  // of the server in this process, if any
  std::string run_dir{};  // for the policy log; may be empty
  CatalogPredecessor predecessor{};
  SidecarSettings sidecars{};
  ReservedPaths reserved_paths{};  // where API clients may not bind sockets
  std::function<std::shared_ptr<const proxy::ProxySnapshot>()> snapshot = [] { return nullptr; };  // the proxy's latest
  std::function<void(const model::CheckDefinition&)> on_slow_check{};  // see CheckRunner
};

class Agent {
 public:
  using OnView = UniqueFunction<void(AgentViewPtr)>;

  // on_view: on the agent loop, for each new version.
  Agent(net::Loop& loop, net::RpcChannel& channel, Rng rng, const AgentOptions& options, OnView on_view);
  ~Agent();
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  // Loads what was kept (blocks), subscribes and registers this node with the configured services and further checks. One that the node may
  // not run is left out and logged. Errors: a service that cannot be registered.
  Status start(const std::vector<model::ServiceDefinition>& services, const std::vector<model::CheckDefinition>& checks = {},
               const std::vector<model::ServiceDefinition>& settings = {});

  // The requests of control.h, on the agent loop.
  void register_service(const AgentControl::ServiceRegistration& registration, AgentControl::Done done);
  void deregister_service(const std::string& service_id, AgentControl::Done done);
  void register_check(const model::CheckDefinition& definition, const model::Rights& writer, AgentControl::Done done);
  void deregister_check(const std::string& check_id, AgentControl::Done done);
  void report_check(const AgentControl::CheckReport& report, AgentControl::Done done);
  void maintain(const AgentControl::Maintenance& maintenance, AgentControl::Done done);
  void leave(AgentControl::Done done);

  // A reload has two steps, called in the same loop iteration. The first changes nothing, and fails if a
  // service or check cannot be registered.
  [[nodiscard]] Result<LocalConfig> prepare_reload(const std::vector<model::ServiceDefinition>& services,
                                                   const std::vector<model::CheckDefinition>& checks,
                                                   const std::vector<model::ServiceDefinition>& settings = {}) const;
  void commit_reload(LocalConfig prepared, model::ScriptChecks scripts);
  void set_check_tls(const model::Config::CheckTls& settings);

  // Replaces the services of containers. Call it before start() too, so that they keep their catalog entries
  // and check results across a restart.
  containers::Rejections set_containers(const std::vector<model::ServiceDefinition>& services);

  // Replaces the states of all sidecar listeners in this place. It takes effect in a later loop iteration,
  // so it may be called while a view is being published.
  void report_listeners(ListenerPlace place, ListenerStates states);
  void set_host_names(HostNames names);
  void set_found_addresses(AddressesByInstance found);

  [[nodiscard]] AgentViewPtr view() const { return view_; }
  // The servers say that this node is no member any more, and nobody ends this process: on the agent loop, once, with what a
  // person should do.
  void set_on_removed(UniqueFunction<void(const Error&)> fn) { on_removed_ = std::move(fn); }
  // The servers report other allowed services than before. Local services that they exclude are gone already.
  void set_on_allowed_services(UniqueFunction<void(const std::vector<std::string>&)> fn) { on_allowed_services_ = std::move(fn); }
  // For the next views.
  void set_members(MembersPtr members);
  void set_listening(ListenAddresses addresses);
  // One was heard: if it is meant for this node, the next views have it.
  void hear_event(const gossip::UserEvent& event);
  [[nodiscard]] ServerClient& servers() { return servers_; }

 private:
  struct Waiter {
    std::uint64_t revision;        // to be in the catalog
    std::uint64_t saved_revision;  // to be on disk
    MonoTime since;
    AgentControl::Done done;
  };

  [[nodiscard]] Status check_allowed(const std::string& service, const model::ServiceProxy& proxy) const;
  [[nodiscard]] Status check_sidecar_allowed(const model::ServiceDefinition& definition) const;
  Status add_service(const AgentControl::ServiceRegistration& registration, const ProcessNames& names);
  void restore();
  void leave_out_forbidden();
  [[nodiscard]] model::Command leave_command() const;
  void registered(Status status, AgentControl::Done done);
  void changed(std::uint64_t saved_revision, AgentControl::Done done);
  void add_waiter(std::uint64_t saved_revision, AgentControl::Done done);
  void local_changed();
  void local_state_changed();
  void catalog_changed();
  void check_result(const std::string& check_id, model::CheckStatus status, std::string_view output);
  [[nodiscard]] bool may_hold(const model::CheckDefinition& check) const;
  void pass_on_result(const std::string& check_id, model::CheckStatus before);
  bool follow_aliases(const AliasIndex::CheckIds& ids);
  [[nodiscard]] const LocalService* allocation_checked_by(const LocalCheck& check) const;
  [[nodiscard]] std::string sidecar_problem(const LocalCheck& alias) const;
  void follow_listeners();
  bool end_drains();
  bool follow_withdrawals();
  bool follow_protections();
  [[nodiscard]] WallTime servers_now() const;
  void check_expired(const model::CheckDefinition& check);
  void take_status(const StatusSample* sample);
  void told_removed();
  void take_allowed_services(const std::vector<std::string>& patterns);
  void take_clock(WallTime servers, Duration took);
  void refresh();
  void publish();
  [[nodiscard]] Status save_status(std::uint64_t revision) const;
  [[nodiscard]] MonoTime deadline_of(const Waiter& waiter) const;
  void release_waiters();
  void arm_timer();

  net::Loop& loop_;
  AgentOptions options_;
  OnView on_view_;
  LocalState local_;
  ServerClient servers_;
  CatalogLink link_;
  ProbeGuard probe_guard_;
  proxy::SocketGuard socket_guard_{options_.reserved_paths};
  CheckRunner checks_;
  ExternalChecks external_;
  RolloutReports rollout_;
  std::unique_ptr<net::WorkQueue> disk_;  // with store_ and cache_, from start(): only with a data directory
  std::unique_ptr<LocalStore> store_;
  std::unique_ptr<CatalogCache> cache_;
  ProtectionStore protections_{loop_.now()};
  AgentMetrics metrics_;
  containers::Registrations containers_;
  bool started_ = false;
  AliasIndex aliases_;
  std::vector<std::string> own_checks_;    // of the configuration, outside of its services
  MembersPtr members_;
  std::shared_ptr<const ListenAddresses> listening_;
  UserEventsPtr user_events_;
  std::optional<Duration> clock_ahead_;
  std::uint64_t kv_bytes_ = 0, kv_bytes_max_ = 0;  // as the view has them
  MonoTime leaving_until_{};
  UniqueFunction<void(const Error&)> on_removed_;
  UniqueFunction<void(const std::vector<std::string>&)> on_allowed_services_;
  AgentViewPtr view_;
  std::deque<Waiter> waiters_;
  net::Timer waiter_timer_;
  StatusPoll status_;
  SidecarHealth sidecar_health_;
  MonoTime listener_grace_end_{};
  std::map<std::string, MonoTime, model::NameLess> drain_deadlines_;  // by service ID
  net::Timer listener_timer_;
  std::map<std::string, std::optional<uid_t>> users_;  // of process rules, as last looked up
  std::unique_ptr<net::WorkQueue> lookups_;            // created on first use
};

}  // namespace mesh::agent
