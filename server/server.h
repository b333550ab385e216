// Server: the server part of a process as one piece: stores in a data directory, state machine, Raft host, connections to
// the other servers, RPC handlers. The daemon makes one on its raft loop and connects transports to rpc().
//
// Thread: the raft loop (open may run before the loop does). The loop outlives it. One process per data
// directory. End: stop(), wait for its completion, destroy. Destroying it without that is a crash as far as
// the disk goes.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/silence.h"
#include "base/os/file.h"
#include "base/function.h"
#include "base/monitor.h"
#include "base/result.h"
#include "federation/inbound_control.h"
#include "model/rpc/command.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"
#include "net/tls/identity.h"
#include "server/ca/ca.h"
#include "server/bootstrap/identity.h"
#include "server/consensus/raft_host.h"
#include "server/consensus/raft_peers.h"
#include "server/auth/keyring_service.h"
#include "server/auth/late_refusals.h"
#include "server/kv/kv_limit.h"
#include "server/membership/cluster_service.h"
#include "server/membership/health_duty.h"
#include "server/membership/membership_plan.h"
#include "server/consensus/rpc_transport.h"
#include "server/backup/snapshot_duty.h"
#include "server/fsm/state_machine.h"
#include "storage/posix_disk.h"

namespace mesh::server {

class ExpiredServers;
class PeeringService;
class ProblemService;
class LoopMetrics;
class StateFeed;
class WatchHub;
struct FeedQueue;

struct ServerOptions {
  std::string data_dir;
  std::string rpc_address;  // ADDRESS:PORT, as other servers and agents reach it
  std::uint64_t seed = 0;   // from the system's generator
  raft::CoreOptions raft;
  bool lease_reads = true;  // RaftHostOptions
  Duration refusal_delay = LateRefusals::kRefusalDelay;  // of wrong secrets
  Duration hold_max = LeaderCalls::kHoldMax;             // how long a call waits for a leader
  Duration keyring_settle = KeyringService::kSettleMax;  // how long a key change waits for the hosts
  NodeHealthOptions health{};
  Duration silence_timeout = kSilenceTimeout;  // until a silent node's sessions end
  // For connections to other servers; outlives the server. Null: there are none (a cluster of one).
  net::HandshakePool* pool = nullptr;
  std::string trust_domain;            // of the mesh; with pool
  MetricRegistry* metrics = nullptr;   // outlives the server
  SnapshotDuty::Options snapshots{};   // saved states that it keeps
  MembershipOptions membership{};      // which servers vote; the leader's count
  std::uint64_t kv_bytes_max = kKvBytesMax;  // the leader's counts
  bool keeps_membership = true;        // false: Raft's configuration is changed by hand only (tests)
  std::shared_ptr<Monitor<model::Catalog>> shared_catalog{};  // see WatchHub::share_with
  std::string acme_dns_hook{};  // empty: no DNS-01
  std::string problem_recording{};  // see ProblemRecorder
};

class Server final : private RaftHostObserver, private StateObserver {
 public:
  // on_fatal: a store failed for good; the process should end. Errors: of the identity (Precondition: not a
  // server's directory), Conflict (another process has it), of the stores.
  [[nodiscard]] static Result<std::unique_ptr<Server>> open(net::Loop& loop, const ServerOptions& options,
                                                            UniqueFunction<void(const Error&)> on_fatal);
  ~Server() override;
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  [[nodiscard]] net::Loop& loop() const { return loop_; }
  [[nodiscard]] net::RpcServer& rpc() { return rpc_; }
  [[nodiscard]] const ServerIdentity& identity() const { return identity_; }
  [[nodiscard]] const RaftHost& host() const { return *host_; }
  [[nodiscard]] RaftHost& host() { return *host_; }
  [[nodiscard]] const State& state() const { return machine_.state(); }

  [[nodiscard]] RpcTransport& transport() { return transport_; }
  [[nodiscard]] ExpiredServers& expired_servers() { return *expired_; }
  // For WatchHub::Source. The function may be called on any thread.
  [[nodiscard]] const std::function<model::ServerNotice()>& notice_source() const { return notice_source_; }

  // Constructs S(ServiceParts, args...), registers its methods and subscribes it to events. Services are
  // destroyed in reverse order, so a service may refer to earlier ones. Must not be called from an event.
  template <class S, class... Args>
  S& add_service(Args&&... args) {
    return static_cast<S&>(install(std::make_unique<S>(service_parts(), std::forward<Args>(args)...)));
  }

  // See ApiReadService. Once, before the loop runs.
  void relay_reads(std::unique_ptr<net::RpcChannel> local_agent);

  // From now on a Frontend serves the remote agents, and gets the state through `queue`. Once, before the loop runs.
  [[nodiscard]] StateFeed& start_feed(std::shared_ptr<FeedQueue> queue);

  // Who we are to other servers, and whom we believe, from now on; nothing is dialled before. `identity` may be null.
  void set_identity(std::shared_ptr<const net::TlsIdentity> identity, std::shared_ptr<const net::TrustBundle> trust);

  // Serves a connection from another cluster's server.
  void accept_peer(federation::InboundControl connection);

  // What this host's gossip tells: that it runs, and each event of a member.
  void gossip_started() { health_->gossip_started(); }
  void on_member(const gossip::MemberEvent& event);
  // fn hears which agents' watch streams end by themselves: a sign, sooner than any probe, that the agent is gone.
  void set_on_stream_end(UniqueFunction<void(const std::string& node_id)> fn) { on_stream_end_ = std::move(fn); }
  void on_stream_end(const std::string& node_id) {
    if (on_stream_end_) on_stream_end_(node_id);
  }

  // fn hears that the cluster was recovered without this server (server_left_behind): it should end.
  void set_on_left_behind(UniqueFunction<void(const Error&)> fn) { on_left_behind_ = std::move(fn); }

  // Calls that have no answer yet.
  [[nodiscard]] std::size_t under_way() const { return calls_->under_way(); }

  // A leader hands over first, and calls under way get their answers from the next one, for kHandOverMax at most; then as
  // RaftHost::stop. Connections stay usable meanwhile.
  void stop(UniqueFunction<void()> on_stopped);
  static constexpr Duration kHandOverMax = seconds(2);

 private:
  Server(net::Loop& loop, const ServerOptions& options, ServerIdentity identity, FileLock lock,
         UniqueFunction<void(const Error&)> on_fatal);

  [[nodiscard]] RpcTransport::Parts transport_parts(const ServerOptions& options);
  enum class DialFor : std::uint8_t { Raft, Witness };
  [[nodiscard]] decltype(RpcTransport::Parts::dialer) dialers(const ServerOptions& options, DialFor purpose);
  void drain();
  [[nodiscard]] Status check_damage() const;
  [[nodiscard]] ServiceParts service_parts();
  Service& install(std::unique_ptr<Service> service);
  void make_services(const ServerOptions& options);
  void on_role(const raft::RoleChange& change) override;
  void on_fatal(const Error& error) override {
    failed_ = true;
    on_fatal_(error);
  }
  // The log says where the others are, which the tables did not.
  void on_no_state(std::span<const raft::Entry> log) override { transport_.expect(raft_peers_in(log)); }
  void on_state_lost() override {
    for (const auto& service : services_) service->on_state_lost();
  }
  void on_changes(const model::ChangeSet& changes, const State& /*state*/) override {
    for (const auto& service : services_) service->on_changes(changes);
  }
  void on_loaded(const State& /*state*/) override {
    for (const auto& service : services_) service->on_loaded();
  }
  void init_cluster();
  void on_init(const Status& status);

  net::Loop& loop_;
  std::string data_dir_;
  std::optional<model::Command> init_;  // waits for the first leadership
  ServerIdentity identity_;
  FileLock lock_;
  UniqueFunction<void(const Error&)> on_fatal_;
  UniqueFunction<void(const std::string&)> on_stream_end_;
  UniqueFunction<void(const Error&)> on_left_behind_;
  std::function<model::ServerNotice()> notice_source_;
  storage::PosixDisk disk_;
  StateMachine machine_;
  std::shared_ptr<const net::TlsIdentity> tls_identity_;
  std::shared_ptr<const net::TrustBundle> trust_;
  RpcTransport transport_;
  net::RpcServer rpc_;
  std::unique_ptr<RaftHost> host_;
  std::unique_ptr<Ca> ca_;
  MetricRegistry* metrics_ = nullptr;
  std::optional<LeaderCalls> calls_;
  std::optional<RaftSource> source_;
  std::optional<RpcService> dispatch_;
  std::unique_ptr<LoopMetrics> loop_metrics_;
  std::optional<ClusterClock> clock_;
  std::vector<std::unique_ptr<Service>> services_;
  WatchHub* watches_ = nullptr;        // in services_
  ClusterService* cluster_ = nullptr;  // in services_
  HealthDuty* health_ = nullptr;       // in services_
  PeeringService* peering_ = nullptr;  // in services_
  ExpiredServers* expired_ = nullptr;  // in services_
  ProblemService* problems_ = nullptr;  // in services_
  net::Timer drain_timer_;
  MonoTime drain_until_ = kNever;
  bool failed_ = false;  // nothing here hears of a next leader any more
  UniqueFunction<void()> on_stopped_;  // while it drains
};

}  // namespace mesh::server
