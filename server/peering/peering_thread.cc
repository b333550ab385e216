#include "server/peering/peering_thread.h"

#include "base/telemetry/log.h"
#include "model/catalog/health_summary.h"
#include "model/rpc/protocol.h"
#include "server/peering/import_scheduler.h"
#include "server/peering/peer_client.h"
#include "server/peering/peer_join.h"
#include "server/peering/peer_listener.h"
#include "server/peering/site.h"

namespace mesh::server {

namespace {

constexpr Duration kPeeringTick = milliseconds(250);
constexpr Duration kPeeringStepCostMin = milliseconds(5);  // changes in quick succession are merged

struct PeerSession {
  PeerSession(PeeringContext& context, const model::Peering& peering)
      : alias(peering.name),
        state(peering.status.state),
        metrics(context.metrics, alias),
        listener(context, peering.id) {}
  ~PeerSession() {  // the series outlive the peering until they expire
    metrics.failing.set(0);
    metrics.reachable.set(0);
  }

  std::string alias;
  model::PeeringState state;
  PeerMetrics metrics;
  federation::PeerTrustPtr trust;
  PeerListener listener;
  std::unique_ptr<PeerClient> client;  // null unless the peer is trusted
};

}  // namespace

// Callbacks only record what happened and call wake(). Sessions are created and destroyed in refresh().
class PeeringThread::Worker {
 public:
  Worker(PeeringContext context, Monitor<std::optional<PeeringView>>& next_view);

  [[nodiscard]] const net::LocalRpcListener& listener() const { return listener_; }
  void wake() {
    timer_.start_at(std::min(timer_.deadline(), std::max(context_.loop.now(), steps_.ready_at())));
  }
  void accept(federation::InboundControl connection);

 private:
  void refresh();
  void update_session(const model::Peering& peering);
  void step();
  void propose(const model::Command& command);

  [[nodiscard]] Result<PeerClient*> client_for(std::string_view alias, bool even_if_failing);
  void call(net::RpcRequest request, net::RpcReply reply);
  void barrier(const net::RpcRequest& request, net::RpcReply reply);
  void join(const net::RpcRequest& request, net::RpcReply reply);
  void status(const net::RpcRequest& request, net::RpcReply reply);
  [[nodiscard]] model::PeeringLiveStatus live_status(const model::Peering& peering);

  [[nodiscard]] const model::Catalog& catalog() const { return context_.view.catalog; }

  PeeringContext context_;
  Monitor<std::optional<PeeringView>>& next_view_;
  TokenBucket steps_{milliseconds(50)};
  net::Timer timer_;
  net::RpcServer methods_;
  net::LocalRpcListener listener_;
  std::unique_ptr<net::RpcChannel> raft_;  // identifies the term, so that a late proposal is rejected
  std::unique_ptr<net::RpcCall> proposal_;
  std::set<std::string> paths_;                  // an RpcMethod does not own its path
  ImportScheduler scheduler_;                    // empty on a follower
  std::map<std::string, PeerSession> sessions_;  // by peering ID
  std::list<PeerJoin> joins_;
};

PeeringThread::Worker::Worker(PeeringContext context, Monitor<std::optional<PeeringView>>& next_view)
    : context_(std::move(context)),
      next_view_(next_view),
      timer_(context_.loop, [this] { step(); }),
      listener_(context_.loop, methods_) {
  methods_.handle({kPeeringCallPath}, std::bind_front(&Worker::call, this));
  methods_.handle({kPeeringJoinPath}, std::bind_front(&Worker::join, this));
  methods_.handle({model::kPeeringBarrierPath}, std::bind_front(&Worker::barrier, this));
  methods_.handle({model::kPeeringStatusPath}, std::bind_front(&Worker::status, this));
  context_.wake = [this] { wake(); };
}

void PeeringThread::Worker::refresh() {
  auto next = next_view_.change([](auto& view) { return std::exchange(view, std::nullopt); });
  if (!next) return;
  const PeeringView old = std::exchange(context_.view, std::move(*next));
  const std::uint64_t term = context_.view.leader_term;
  if (term != old.leader_term) {
    for (auto& [id, session] : sessions_)
      if (session.client != nullptr) session.client->set_importer(nullptr);
    proposal_.reset();
    scheduler_ = {};
    raft_ = context_.raft.connect(context_.loop, {net::RpcPeer::Kind::Local, std::to_string(term)});
  } else if (catalog().table_hash(model::kTablePeerings) == old.catalog.table_hash(model::kTablePeerings)) {
    return;
  }
  std::erase_if(sessions_,
                [&](const auto& entry) { return peering_with_id(catalog(), entry.first) == nullptr; });
  if (term != 0) scheduler_.update(catalog(), context_.loop.now());
  for (const model::Peering* peering : catalog().peerings()) update_session(*peering);
}

void PeeringThread::Worker::update_session(const model::Peering& peering) {
  PeerSession& session = sessions_.try_emplace(peering.id, context_, peering).first->second;
  const model::PeeringState state = peering.status.state;
  if (std::exchange(session.state, state) != state) {
    if (state == model::PeeringState::Failing)
      LOG_WARN("a peering is failing", {"peer", peering.name}, {"error", peering.status.error});
    else
      LOG_INFO("a peering changed state", {"peer", peering.name}, {"state", enum_text(state)});
  }
  session.metrics.healthy.set(state == model::PeeringState::Active ? 1 : 0);
  session.metrics.failing.set(peering.is_trusted() && state != model::PeeringState::Active ? 1 : 0);
  session.metrics.over_quota.set(peering.status.over_quota ? 1 : 0);

  const auto trust = federation::PeerTrust::of(peering, session.trust);
  session.trust = trust.ok() ? *trust : nullptr;
  session.listener.set_trust(session.trust);
  if (session.trust == nullptr) return session.client.reset();
  if (session.client == nullptr)
    session.client = std::make_unique<PeerClient>(context_, session.trust, session.metrics);
  session.client->set_trust(session.trust);
  session.client->set_importer(scheduler_.importer(peering.id));
}

void PeeringThread::Worker::step() {
  const MonoTime now = context_.loop.now();
  timer_.start_at(now + kPeeringTick);
  refresh();
  joins_.remove_if([](const PeerJoin& one) { return one.done(); });
  if (const auto command = scheduler_.next(catalog(), now, wall_now())) propose(*command);
  for (auto& [id, session] : sessions_) {
    const model::Peering& peering = *catalog().peering(session.alias);
    session.metrics.imported_rows.set(
        static_cast<double>(catalog().stored_import(session.alias).import_rows()));
    session.metrics.reachable.set(catalog().peer_reachable(session.alias) ? 1 : 0);
    session.listener.step(peering);
    if (session.client != nullptr) session.client->step(peering);
  }
  steps_.charge(now, std::max(kPeeringStepCostMin, 2 * (context_.loop.now() - now)));
  timer_.start_at(std::min(timer_.deadline(), scheduler_.next_release(now)));
}

// A proposal ends with its result or with the term, so the deadline is only a formality.
void PeeringThread::Worker::propose(const model::Command& command) {
  proposal_ =
      raft_->call({kPeeringProposePath}, encode(command), context_.loop.now() + hours(1),
                  [this](const Result<Bytes>& result) {
                    scheduler_.finished(result.ok() ? Status() : Status(result.error()), context_.loop.now());
                    wake();
                  });
}

void PeeringThread::Worker::accept(federation::InboundControl connection) {
  refresh();
  const auto session = sessions_.find(connection.peering_id);
  if (session == sessions_.end()) return;
  auto stream = net::Stream::adopt(context_.loop, connection.socket.release());
  if (stream.ok()) session->second.listener.accept(std::move(*stream), connection.establish);
}

Result<PeerClient*> PeeringThread::Worker::client_for(std::string_view alias, bool even_if_failing) {
  refresh();
  const model::Peering* peering = catalog().peering(alias);
  if (peering == nullptr) return error(Code::Unavailable, "peering {} does not exist", alias);
  PeerClient* client = sessions_.at(peering->id).client.get();
  const model::PeeringStatus& current = peering->status;
  if (client != nullptr && (even_if_failing || current.state != model::PeeringState::Failing)) return client;
  return error(Code::Unavailable, "peering {} is {}{}{}", alias, enum_text(current.state),
               current.error.empty() ? "" : ": ", current.error);
}

// The caller ID of the ForwardRequest is the alias.
void PeeringThread::Worker::call(net::RpcRequest request, net::RpcReply reply) {
  auto inner = decode<model::ForwardRequest>(request.body);
  if (!inner.ok()) return reply.finish(inner.error());
  refresh();
  // Forwarded requests do not use the import.
  const model::Peering* peering = catalog().peering(inner->caller_id);
  const bool only_over_quota =
      peering != nullptr && peering->status.over_quota && catalog().peer_reachable(peering->name);
  const auto client = client_for(inner->caller_id, only_over_quota || inner->path == model::kPeerGoodbyePath);
  if (!client.ok()) return reply.finish(client.error());
  request.body = std::move(inner->body);
  (*client)->call(*paths_.insert(inner->path).first, std::move(request), std::move(reply));
}

// Here and in status(), the body is the alias.
void PeeringThread::Worker::barrier(const net::RpcRequest& request, net::RpcReply reply) {
  const auto client = client_for(request.body, false);
  if (!client.ok()) return reply.finish(client.error());
  (*client)->barrier(request.deadline, std::move(reply));
}

void PeeringThread::Worker::join(const net::RpcRequest& request, net::RpcReply reply) {
  refresh();
  if (joins_.size() >= model::kPeeringsMax)
    return reply.finish(error(Code::Overloaded, "too many peerings are being established; retry later"));
  joins_.emplace_back(context_, request, std::move(reply));
}

void PeeringThread::Worker::status(const net::RpcRequest& request, net::RpcReply reply) {
  refresh();
  model::PeeringStatusResponse response;
  for (const model::Peering* peering : catalog().peerings())
    if (request.body.empty() || model::same_name(request.body, peering->name))
      response.peerings.push_back(live_status(*peering));
  reply.finish(encode(response));
}

model::PeeringLiveStatus PeeringThread::Worker::live_status(const model::Peering& peering) {
  model::PeeringLiveStatus live;
  live.name = peering.name;
  if (const model::Catalog* imported = catalog().imported(peering.name)) {
    for (const model::ServiceSummary& service : imported->services())
      live.imported_services.push_back(service.name);
    live.imported_rows = imported->import_rows();
  }
  const auto policy = model::ExportPolicy::of(catalog(), peering);
  auto exported = policy.listed_services();
  if (policy.exports_all_services())
    for (const model::ServiceSummary& service : catalog().services())
      if (policy.exports(service.name) && !model::is_sidecar_service(catalog(), service.name))
        exported.insert(service.name);
  live.exported_services.assign(exported.begin(), exported.end());

  const Importer* importer = scheduler_.importer(peering.id);
  if (importer == nullptr) return live;
  const auto to_wall = [&](std::optional<MonoTime> time) -> std::optional<WallTime> {
    if (!time) return std::nullopt;
    return std::chrono::floor<milliseconds>(wall_now() - (context_.loop.now() - *time));
  };
  live.last_heartbeat = to_wall(importer->statistics().last_heartbeat);
  live.last_receive = to_wall(importer->statistics().last_receive);
  live.last_send = to_wall(importer->statistics().last_send);
  return live;
}

PeeringThread::PeeringThread(std::unique_ptr<net::Loop> loop) : loop_(std::move(loop)) {}

Result<std::unique_ptr<PeeringThread>> PeeringThread::start(net::Loop& raft_loop,
                                                            const net::LocalRpcListener& raft,
                                                            std::vector<std::string_view> methods,
                                                            MetricRegistry* metrics) {
  MESH_TRY(loop, net::Loop::create("peering"));
  std::unique_ptr<PeeringThread> self(new PeeringThread(std::move(loop)));
  self->worker_ = std::make_unique<Worker>(
      PeeringContext{*self->loop_, self->pool_, raft, std::move(methods), metrics, {}}, self->next_view_);
  self->channel_ = self->worker_->listener().connect(raft_loop);
  MESH_TRY(thread, self->loop_->start_thread());
  self->thread_ = std::move(thread);
  return self;
}

PeeringThread::~PeeringThread() {
  if (!thread_.running()) return;
  loop_->post([this] {
    worker_.reset();
    loop_->stop();
  });
  thread_.join();
}

void PeeringThread::publish(PeeringView view) {
  const auto untaken = next_view_.change([&](auto& next) { return std::exchange(next, std::move(view)); });
  if (!untaken) loop_->post([this] { worker_->wake(); });
}

void PeeringThread::accept(federation::InboundControl connection) {
  loop_->post([this, moved = std::move(connection)]() mutable { worker_->accept(std::move(moved)); });
}

}  // namespace mesh::server
