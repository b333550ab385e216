#include "server/server.h"

#include <utility>

#include "base/telemetry/log.h"
#include "base/uuid.h"
#include "model/identity/spiffe.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_tls.h"
#include "server/acme/duty.h"
#include "server/auth/gateway_key_service.h"
#include "server/bootstrap/create_cluster.h"
#include "server/peering/peering_admin.h"
#include "server/rpc/api_read_service.h"
#include "server/rpc/lookup_service.h"
#include "server/rpc/relay_service.h"
#include "server/state/levels.h"
#include "server/state/members.h"
#include "server/rpc/peer.h"
#include "server/bootstrap/server_folder.h"
#include "server/auth/identity_service.h"
#include "server/auth/login_service.h"
#include "server/auth/oidc_service.h"
#include "server/auth/refresh_service.h"
#include "server/auth/token_secret_service.h"
#include "server/ca/ca_service.h"
#include "server/ca/jwt_service.h"
#include "server/ca/person_service.h"
#include "server/consensus/loop_metrics.h"
#include "server/forwarding/forward_service.h"
#include "server/frontend/state_feed.h"
#include "server/forwarding/policy_read_service.h"
#include "server/kv/session_service.h"
#include "server/membership/expired_servers.h"
#include "server/membership/own_row.h"
#include "server/membership/reap_duty.h"
#include "server/rpc/notice_service.h"
#include "server/rpc/read_service.h"
#include "server/rpc/write_service.h"
#include "server/traffic/canary_duty.h"
#include "server/traffic/flow_service.h"
#include "server/problems/problem_service.h"
#include "server/traffic/overview_service.h"
#include "server/traffic/rate_duty.h"
#include "server/usage/api_usage_service.h"
#include "server/usage/quota_service.h"
#include "server/traffic/rollout_service.h"
#include "server/traffic/traffic_service.h"
#include "storage/rocks_tables.h"
#include "storage/segment_log.h"

namespace mesh::server {

namespace {

void tell_of_log(const storage::LogOpenReport& report) {
  if (report.torn) LOG_WARN("truncated a torn write at the end of the Raft log", {"segment", report.torn->segment}, {"offset", report.torn->offset}, {"bytes", report.torn->bytes});
  if (report.damage) LOG_ERROR("the Raft log is corrupt", {"segment", report.damage->segment}, {"offset", report.damage->offset}, {"from_entry", report.damage->from});
}

}  // namespace

Result<std::unique_ptr<Server>> Server::open(net::Loop& loop, const ServerOptions& options,
                                             UniqueFunction<void(const Error&)> on_fatal) {
  MESH_TRY(identity, read_identity(options.data_dir));
  MESH_TRY(lock, FileLock::acquire(options.data_dir + "/server.lock"));
  MESH_TRY(cluster_id, Uuid::parse(identity.cluster_id));
  MESH_TRY(has_log, holds_log(options.data_dir));
  if (!has_log)
    return error(Code::Corrupt, "{} is missing, so this server has lost its Raft votes and log entries; {}", log_folder(options.data_dir),
                 damaged_server_remedy(options.data_dir));
  MESH_TRY(init, read_init_command(options.data_dir));
  MESH_TRY(ca_key, read_ca_key(options.data_dir));
  if (!ca_key) LOG_WARN("this server cannot sign certificates: it has no ca.key", {"folder", options.data_dir});
  std::unique_ptr<Server> server(new Server(loop, options, std::move(identity), std::move(lock), std::move(on_fatal)));
  server->data_dir_ = options.data_dir;
  server->init_ = std::move(init);

  RaftStores stores;
  auto log = std::make_unique<storage::SegmentLog>(
      server->disk_,
      storage::SegmentLogOptions{.folder = log_folder(options.data_dir), .cluster_id = cluster_id});
  const storage::SegmentLog& opened_log = *log;
  stores.log = std::move(log);
  stores.tables = std::make_unique<storage::RocksTables>(
      storage::RocksTablesOptions{.folder = tables_folder(options.data_dir), .cluster_id = cluster_id});
  RaftHostOptions host_options;
  host_options.self = raft::ServerId(server->identity_.server_id);
  host_options.core = options.raft;
  host_options.core.command_level = model::kCommandLevel;
  host_options.seed = options.seed;
  host_options.lease_reads = options.lease_reads;
  host_options.metrics = options.metrics;
  auto host = RaftHost::open({loop, server->machine_, server->transport_, *server}, host_options, std::move(stores));
  if (!host.ok() && host.error().code == Code::Corrupt)
    return error(Code::Corrupt, "{}; {}", host.error().message, damaged_server_remedy(options.data_dir));
  MESH_TRY(opened, std::move(host));
  server->host_ = std::move(opened);
  MESH_TRY_STATUS(check_release(server->machine_.state()));
  tell_of_log(opened_log.report());
  MESH_TRY_STATUS(server->check_damage());
  server->ca_ = std::make_unique<Ca>(loop.ref(), std::move(ca_key));
  server->make_services(options);
  return server;
}

// With other servers the leader repairs the log; alone nobody can.
Status Server::check_damage() const {
  const raft::Core& core = host_->core();
  const auto& voters = core.configuration().voters;
  const bool alone = (voters.empty() || voters == std::vector{core.self()}) && machine_.state().servers().size() <= 1;
  if (core.state_lost() && alone)
    return error(Code::Corrupt, "{} lacks the state that {} depends on, and no other server has a copy; {}", tables_folder(data_dir_), log_folder(data_dir_),
                 damaged_server_remedy(data_dir_));
  if (!core.damaged()) return {};
  if (alone)
    return error(Code::Corrupt, "{} is corrupt, and no other server has its entries; {}", log_folder(data_dir_),
                 damaged_server_remedy(data_dir_));
  LOG_ERROR("the Raft log is corrupt; this server will not vote until the leader has repaired it", {"folder", log_folder(data_dir_)});
  return {};
}

Server::Server(net::Loop& loop, const ServerOptions& options, ServerIdentity identity, FileLock lock,
               UniqueFunction<void(const Error&)> on_fatal)
    : loop_(loop),
      identity_(std::move(identity)),
      lock_(std::move(lock)),
      on_fatal_(std::move(on_fatal)),
      transport_(transport_parts(options), {.cluster_id = identity_.cluster_id,
                                            .self = raft::ServerId(identity_.server_id),
                                            .address = options.rpc_address,
                                            .seed = options.seed + 2,
                                            .metrics = options.metrics}),
      drain_timer_(loop, [this] { drain(); }) {}

void Server::make_services(const ServerOptions& options) {
  metrics_ = options.metrics;
  calls_.emplace(LeaderCalls::Parts{loop_, *host_, transport_, metrics_, options.hold_max});
  clock_.emplace(ClusterClock::Parts{loop_, *host_, machine_, transport_});
  source_.emplace(machine_, *host_, *calls_);
  dispatch_.emplace(rpc_, *source_, &*calls_);
  if (metrics_ != nullptr) loop_metrics_ = std::make_unique<LoopMetrics>(loop_, *metrics_);
  transport_.serve(rpc_);
  machine_.set_observer(this);
  auto& reads = static_cast<ReadService&>(install(std::make_unique<ReadService>(
      loop_, *source_, metrics_, [this](const std::string& node_id) { on_stream_end(node_id); })));
  watches_ = &reads.watches();
  reads.watches().share_with(options.shared_catalog);
  auto& notices = add_service<NoticeService>();
  notice_source_ = notices.source();
  reads.watches().set_notice_source(notice_source_);
  auto& membership = add_service<MembershipDuty>(options.membership, options.keeps_membership);
  add_service<WriteService>(options.kv_bytes_max, reads.watches(), membership);
  cluster_ = &add_service<ClusterService>(options.membership.autopilot, options.kv_bytes_max);
  expired_ = &add_service<ExpiredServers>(model::ClusterName{options.trust_domain, identity_.datacenter},
                                          dialers(options, DialFor::Witness), Rng(options.seed + 4));
  health_ = &add_service<HealthDuty>(options.health);
  auto& reaping = add_service<ReapDuty>(options.membership, health_->node_health(), membership);
  auto& joins = add_service<IdentityService>(options.refusal_delay);
  add_service<KeyringService>(options.keyring_settle);
  add_service<CaService>();
  add_service<JwtService>();
  add_service<PersonService>();
  add_service<GatewayKeyService>();
  add_service<RefreshService>();
  add_service<LoginService>();
  add_service<OidcService>();
  add_service<TokenSecretService>();
  add_service<SessionService>(options.silence_timeout, health_->failed_members());
  add_service<CanaryDuty>();
  add_service<FlowService>(traffic_folder(options.data_dir));
  auto& traffic = add_service<TrafficService>(traffic_folder(options.data_dir));
  problems_ = &add_service<ProblemService>(traffic, reaping.plan(), joins.rejected_joins(), options.problem_recording);
  add_service<OverviewService>();
  add_service<RelayService>();
  install(std::make_unique<LookupService>(loop_, *source_));
  add_service<RateDuty>();
  add_service<QuotaService>();
  add_service<ApiUsageService>();
  auto& rollout = add_service<RolloutService>(notices);
  add_service<AcmeDuty>(rollout, options.acme_dns_hook);
  peering_ = &add_service<PeeringService>();
  add_service<PeeringAdmin>(*peering_, reads.watches());
  add_service<ForwardService>(*peering_, rpc_);
  add_service<PolicyReadService>();
  add_service<SnapshotDuty>(options.snapshots);
  add_service<OwnRow>(rpc_, options.rpc_address, options.seed + 3);
}

ServiceParts Server::service_parts() {
  return {loop_, *host_, machine_, *ca_, transport_, *calls_, *clock_, identity_.node_id, metrics_};
}

Service& Server::install(std::unique_ptr<Service> service) {
  service->serve(*dispatch_);
  service->on_loaded();
  if (host_->is_leader()) service->on_role();
  return *services_.emplace_back(std::move(service));
}

void Server::relay_reads(std::unique_ptr<net::RpcChannel> local_agent) {
  install(std::make_unique<ApiReadService>(*source_, identity_.node_id, std::move(local_agent)));
}

StateFeed& Server::start_feed(std::shared_ptr<FeedQueue> queue) {
  auto owned = std::make_unique<StateFeed>(service_parts(), std::move(queue));
  StateFeed& feed = *owned;
  services_.insert(services_.begin(), std::move(owned));
  feed.on_loaded();
  watches_->delegate([&feed](std::uint64_t index) { feed.announce(index); });
  return feed;
}

Server::~Server() {
  while (!services_.empty()) services_.pop_back();
}

// --- other servers

RpcTransport::Parts Server::transport_parts(const ServerOptions& options) {
  RpcTransport::Parts parts{loop_, dialers(options, DialFor::Raft),
                            [this](const net::RpcPeer& node) { return check_speaks_as_server(machine_.state(), node); },
                            [this](raft::Message message) {
                              if (host_ != nullptr) host_->receive(std::move(message));
                            }};
  parts.generation = [this] {
    const model::Cluster* cluster = machine_.state().catalog().cluster();
    return cluster == nullptr ? std::uint64_t{0} : cluster->generation;
  };
  parts.on_removed = [this](const Error& why) {
    if (cluster_ != nullptr) cluster_->told_removed();
    if (why.cause == ErrorCause::ServerLeftBehind && on_left_behind_) on_left_behind_(why);
  };
  return parts;
}

decltype(RpcTransport::Parts::dialer) Server::dialers(const ServerOptions& options, DialFor purpose) {
  if (options.pool == nullptr) return nullptr;
  return [this, purpose, pool = options.pool, cluster = model::ClusterName{options.trust_domain, identity_.datacenter}](
             std::string node_id) -> std::unique_ptr<net::RpcDialer> {
    return std::make_unique<net::TlsDialer>(loop_, *pool, [this, purpose, cluster, node_id = std::move(node_id)] {
      net::TlsClientOptions tls;
      if (tls_identity_ == nullptr) return tls;  // nothing to show: the dial fails
      tls.trust = trust_;
      tls.server_name = model::server_sni(cluster.datacenter, cluster.trust_domain);
      const model::Member* member = machine_.state().member(node_id);
      tls.accepts_premature = member != nullptr;  // renewing it may need this connection
      if (purpose == DialFor::Raft) {
        tls.identity = tls_identity_;
        tls.accepts_expired = expired_->accepted();
      } else if (member != nullptr && !member->revoked_at) {
        tls.accepts_expired = [key = member->key_hash](const net::CertificateInfo& leaf) { return leaf.key_hash == key; };
      }
      tls.verify = [cluster, node_id, key = member == nullptr ? Bytes() : member->key_hash](const net::CertificateInfo& certificate) -> Status {
        MESH_TRY(peer, peer_of(cluster, &certificate));
        if (peer.kind != net::RpcPeer::Kind::Server || peer.id != node_id) return error(Code::Denied, "the peer is node {}, not server {}", peer.id, node_id);
        if (key.empty() || certificate.key_hash == key) return {};
        return error(Code::Denied, "the peer's key does not match that of server {}", node_id);
      };
      return tls;
    });
  };
}

void Server::set_identity(std::shared_ptr<const net::TlsIdentity> identity, std::shared_ptr<const net::TrustBundle> trust) {
  if (identity == tls_identity_ && trust == trust_) return;
  tls_identity_ = std::move(identity);
  trust_ = std::move(trust);
  if (tls_identity_ != nullptr) expired_->set_own_expiry(tls_identity_->leaf().not_after);
  transport_.renew();
  peering_->set_identity(tls_identity_, trust_);
}

void Server::on_member(const gossip::MemberEvent& event) {
  health_->on_member(event);
  problems_->on_member(event);
  transport_.set_gossip_address(event.member.id.to_string(), gossiped_rpc_address(event));
}

void Server::accept_peer(federation::InboundControl connection) { peering_->accept(std::move(connection)); }

// --- end

void Server::stop(UniqueFunction<void()> on_stopped) {
  on_stopped_ = std::move(on_stopped);
  drain_until_ = loop_.now() + kHandOverMax;
  host_->hand_over([this](const Status& status) {
    if (!status.ok()) LOG_WARN("leadership transfer failed", {"why", status.error()});
    drain_timer_.start_after(Duration::zero());
  });
}

// The calls of this server's clients are answered by the new leader, if there is one.
void Server::drain() {
  const bool others = host_->core().configuration().voters.size() > 1;
  if (!failed_ && others && !host_->is_leader() && under_way() != 0 && loop_.now() < drain_until_) {
    return drain_timer_.start_after(LeaderCalls::kLookAgain);
  }
  host_->stop(std::move(on_stopped_));
}

// --- cluster

// The first leader writes down what the cluster is. If that is in the log already and only not yet applied here, the
// command comes to nothing.
void Server::on_role(const raft::RoleChange& change) {
  if (calls_) calls_->on_role();
  if (clock_) clock_->on_role();
  for (const auto& service : services_) service->on_role();
  if (change.role == raft::Role::Leader && init_) init_cluster();
}

void Server::init_cluster() {
  service_parts().propose(*init_, [this](Result<Bytes> result) { on_init(status_of(result)); });
}

void Server::on_init(const Status& status) {
  if (!status.ok() && status.error().code != Code::Conflict) {
    LOG_WARN("failed to write the cluster's initial state", {"error", status.error()});
    return;  // at the next leadership
  }
  init_.reset();
  forget_init_command(data_dir_);
}

}  // namespace mesh::server
