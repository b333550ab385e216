#include "agent/library/grpc_server.h"

#include <algorithm>
#include <list>
#include <map>
#include <set>
#include <vector>

#include "agent/callers/kernel_cgroups.h"
#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "agent/library/access.h"
#include "agent/library/unix_peer.h"
#include "base/telemetry/log.h"
#include "base/token_bucket.h"
#include "model/config/config.h"
#include "net/host/cgroup_tree.h"
#include "net/host/socket_owner.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::agent {
namespace grpc_server {
namespace {

constexpr Duration kIdentifyTimeout = seconds(10);
constexpr std::size_t kStatusMessageBytesMax = 1024;

class Call;

// The limits that the connections and calls of one service, or of one user without a service, share.
struct Quota {
  std::size_t connections = 0;
  std::set<const Call*> calls;
  TokenBucket requests{TokenBucket::cost(kGrpcRequestBurst, kGrpcRequestsPerSecond)};

  bool take_token(MonoTime now) {
    return requests.try_take(now, TokenBucket::cost(1, kGrpcRequestsPerSecond));
  }
};

// What the server shares with its connections and calls.
struct Context {
  net::Loop& loop;
  GrpcMetrics metrics;
  net::Timer& cleanup;  // destroys finished calls and closed connections
  std::map<std::string, GrpcMethod, std::less<>> methods{};
  std::map<std::string, std::shared_ptr<Quota>> quotas{};
  proxy::ProxySnapshotPtr snapshot{};
  AgentViewPtr view{};

  std::shared_ptr<Quota> quota_of(const std::string& caller) {
    std::shared_ptr<Quota>& quota = quotas[caller];
    if (quota == nullptr) quota = std::make_shared<Quota>();
    return quota;
  }
};

class Call final : public GrpcCall, private net::Http2StreamObserver {
 public:
  Call(Context& context, std::unique_ptr<net::Http2Stream> stream, net::Http2Headers headers)
      : context_(context), headers_(std::move(headers)), stream_(std::move(stream)) {
    stream_->set_observer(this);
  }
  ~Call() override {
    if (quota_ != nullptr) quota_->calls.erase(this);
  }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  void start(const Result<std::string>& identity) {
    if (header(":method") != "POST" || !net::is_grpc_content_type(header("content-type").value_or("")))
      return finish(GrpcStatus::InvalidArgument, "this endpoint accepts only gRPC");
    const auto method = context_.methods.find(header(":path").value_or(""));
    if (method == context_.methods.end()) return finish(GrpcStatus::Unimplemented, "unknown method");
    method_name_ = std::string_view(method->first).substr(method->first.rfind('/') + 1);
    if (!identity.ok()) return finish(GrpcStatus::PermissionDenied, identity.error().message);
    service_ = *identity;
    quota_ = context_.quota_of(service_);
    if (quota_->calls.size() >= kGrpcCallsPerService)
      return finish(GrpcStatus::ResourceExhausted, "the service has too many open calls");
    quota_->calls.insert(this);
    handler_ = method->second(*this);
  }

  void update() {
    if (!finished_ && handler_ != nullptr) handler_->on_update();
  }
  [[nodiscard]] bool finished() const { return finished_; }
  // Only the Workload API has methods with this prefix.
  [[nodiscard]] bool fetches_identity() const { return !finished_ && method_name_.starts_with("Fetch"); }

  [[nodiscard]] const std::string& service() const override { return service_; }
  [[nodiscard]] std::optional<std::string_view> header(std::string_view name) const override {
    return headers_.get(name);
  }
  [[nodiscard]] const proxy::ProxySnapshot& snapshot() const override { return *context_.snapshot; }
  [[nodiscard]] const AgentView& view() const override { return *context_.view; }
  [[nodiscard]] bool writable() const override { return writable_; }

  void send(Bytes message) override {
    if (finished_ || !reserve(message.size())) return;
    if (!std::exchange(responded_, true)) {
      const net::Http2Header head[] = {{":status", "200"}, {"content-type", "application/grpc"}};
      stream_->respond(head, false);
    }
    writable_ = stream_->send(net::grpc_prefix(message.size()) + message);
  }

  void finish(GrpcStatus status, std::string_view message) override {
    if (finished_) return;
    const std::string code = std::to_string(static_cast<int>(status));
    const std::string text = net::encode_grpc_message(message, kStatusMessageBytesMax);
    const net::Http2Header head[] = {{":status", "200"},
                                     {"content-type", "application/grpc"},
                                     {"grpc-status", code},
                                     {"grpc-message", text}};
    if (responded_)
      stream_->end(net::Http2HeaderList(head).subspan(2));
    else
      stream_->respond(head, true);
    close(code);
  }

 private:
  void close(std::string_view code) {
    if (std::exchange(finished_, true)) return;
    context_.metrics.calls.with({method_name_, code}).add();
    context_.cleanup.start_after({});
  }

  // Resets the call if its service would buffer too much.
  bool reserve(std::size_t bytes) {
    for (const Call* call : quota_->calls)
      bytes += call->stream_->queued_bytes() + call->reader_.unfinished_bytes();
    if (bytes <= kGrpcQueuedBytesPerService) return true;
    stream_->reset(net::Http2Error::EnhanceYourCalm);
    close("8");
    return false;
  }

  void on_headers(net::Http2Headers /*trailers*/, Headers /*kind*/) override {}

  void on_data(ByteView data) override {
    stream_->consume(data.size());
    while (!finished_ && handler_ != nullptr) {
      const Result<bool> complete = reader_.next(data);
      if (!complete.ok()) return finish(GrpcStatus::InvalidArgument, complete.error().message);
      if (!*complete) return static_cast<void>(reserve(0));
      if (!quota_->take_token(context_.loop.now()))
        return finish(GrpcStatus::ResourceExhausted, "the service sends too many requests");
      has_message_ = true;
      handler_->on_message(reader_.message());
    }
  }

  void on_end() override {
    if (finished_ || handler_ == nullptr) return;
    if (!has_message_) return finish(GrpcStatus::InvalidArgument, "the request has no message");
    handler_->on_end();
  }

  void on_writable() override {
    writable_ = true;
    update();
  }

  void on_reset(net::Http2Error /*code*/, const Error& /*why*/) override { close("1"); }

  Context& context_;
  net::Http2Headers headers_;
  std::unique_ptr<net::Http2Stream> stream_;
  net::GrpcReader reader_{kGrpcRequestBytesMax};
  std::string_view method_name_ = "unknown";
  std::string service_;
  std::shared_ptr<Quota> quota_;
  bool has_message_ = false;
  bool responded_ = false;
  bool writable_ = true;
  bool finished_ = false;
  std::unique_ptr<GrpcHandler> handler_;
};

class Connection final : private net::Http2SessionObserver {
 public:
  Connection(Context& context, std::unique_ptr<net::Stream> stream)
      : context_(context), stream_(std::move(stream)), deadline_(context.loop, [this] {
          reject(error(Code::Timeout, "the caller could not be identified in time"));
        }) {}
  ~Connection() override {
    if (quota_ != nullptr) --quota_->connections;
  }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] Status start_unix(net::WorkQueue& queue, int listener) {
    const auto peer = stream_->peer_credentials();
    MESH_TRY_STATUS(charge(fmt::format("uid {}", peer ? peer->uid : 0)));
    cgroup_skipped_ = !needs_cgroup(*context_.snapshot->processes);
    auto on_caller = [this](const Result<LibraryCaller>& caller, Bytes early) {
      if (closed_) return;
      const Status status = caller.ok() ? serve(*caller, std::move(early)) : Status(caller.error());
      if (!status.ok()) reject(status.error());
    };
    probe_ = std::make_unique<UnixPeerProbe>(queue, !cgroup_skipped_, std::move(on_caller));
    deadline_.start_after(kIdentifyTimeout);
    return probe_->start(*stream_, listener);
  }

  [[nodiscard]] Status start_tcp(net::SocketOwner& sockets) {
    MESH_TRY(owner, sockets.client_of({stream_->remote().address(), stream_->local().address()}));
    MESH_TRY_STATUS(charge(fmt::format("uid {}", owner.uid.value_or(0))));
    // TCP does not reveal the process, which could be in a container that uses the host's network.
    return serve({.facts = {.uid = owner.uid, .cgroup = owner.cgroup_id}, .isolated = true}, {});
  }

  void reject(const Error& why) {
    if (closed_) return;
    LOG_DEBUG("library mode: connection rejected", {"reason", why.message});
    context_.metrics.rejected_connections.add();
    on_closed({});
  }

  // Applies the current rules, and ends the calls that they no longer allow.
  void identify(const proxy::CgroupNow& cgroups) {
    if (!caller_) return;
    if (cgroup_skipped_ && needs_cgroup(*context_.snapshot->processes)) {
      for (Call& call : calls_)
        call.finish(GrpcStatus::Unavailable, "the process rules have changed; reconnect");
      return on_closed({});
    }
    identity_ = library_service_of(*caller_, *context_.snapshot->processes, cgroups, context_.view->local);
    for (Call& call : calls_)
      if (!identity_.ok() || *identity_ != call.service())
        call.finish(GrpcStatus::PermissionDenied,
                    identity_.ok() ? "the caller's identity has changed" : identity_.error().message);
    if (!identity_.ok()) return;
    if (const Status charged = charge(*identity_); !charged.ok()) reject(charged.error());
  }

  void update() {
    for (Call& call : calls_) call.update();
  }
  void remove_finished_calls() {
    calls_.remove_if([](const Call& call) { return call.finished(); });
  }
  [[nodiscard]] bool closed() const { return closed_; }
  [[nodiscard]] bool anonymous() const { return !closed_ && !identity_.ok(); }

 private:
  // Moves the connection to this caller's quota.
  Status charge(const std::string& caller) {
    std::shared_ptr<Quota> quota = context_.quota_of(caller);
    if (quota == quota_) return {};
    if (quota->connections >= kGrpcConnectionsPerCaller || !quota->take_token(context_.loop.now()))
      return error(Code::Overloaded, "{} opens too many connections", caller);
    if (quota_ != nullptr) --quota_->connections;
    quota_ = std::move(quota);
    ++quota_->connections;
    return {};
  }

  Status serve(const LibraryCaller& caller, Bytes early) {
    deadline_.stop();
    caller_ = caller;
    identify(KernelCgroups());
    net::Http2Options options;
    options.streams_max = kGrpcCallsPerConnection;
    options.stream_window_bytes = 64 * 1024;
    options.headers_bytes_max = std::size_t{8} * 1024;
    options.queue_bytes_max = kGrpcQueuedBytesPerService;
    options.keepalive_interval = minutes(1);
    options.keepalive_time_max = minutes(1);
    options.idle_time_max = minutes(5);
    options.settings_time_max = kIdentifyTimeout;
    options.headers_time_max = kIdentifyTimeout;
    net::Http2SessionObserver& observer = *this;
    session_ = std::make_unique<net::Http2Session>(std::move(stream_), net::Http2Session::Role::Server,
                                                   options, observer, std::move(early));
    return {};
  }

  void on_request(std::unique_ptr<net::Http2Stream> stream, net::Http2Headers head, bool /*ended*/) override {
    if (closed_) return;
    Call& call = calls_.emplace_back(context_, std::move(stream), std::move(head));
    if (!quota_->take_token(context_.loop.now()))
      return call.finish(GrpcStatus::ResourceExhausted, "the caller sends too many requests");
    call.start(identity_);
  }

  void on_closed(const Status& /*why*/) override {
    closed_ = true;
    context_.cleanup.start_after({});
  }

  Context& context_;
  std::shared_ptr<Quota> quota_;
  std::optional<LibraryCaller> caller_;
  Result<std::string> identity_ = error(Code::Denied, "the caller is not identified yet");
  bool closed_ = false;
  bool cgroup_skipped_ = false;          // no rule named a cgroup when the client connected
  std::unique_ptr<net::Stream> stream_;  // until the session takes it
  std::unique_ptr<UnixPeerProbe> probe_;
  net::Timer deadline_;
  std::list<Call> calls_;
  std::unique_ptr<net::Http2Session> session_;
};

class Server final : public GrpcServer {
 public:
  Server(net::Loop& loop, const GrpcMetrics& metrics)
      : cleanup_(loop, [this] { clean_up(); }),
        refresh_(loop, [this] { refresh(); }),
        context_{loop, metrics, cleanup_},
        lookups_(loop.ref(), net::WorkerPool::blocking(),
                 {.what = "cgroup lookups", .capacity = kGrpcConnectionsMax, .window = 1}) {}

  Status listen(const net::Endpoint& where) {
    if (!where.is_unix()) {
      MESH_TRY(owner, net::SocketOwner::open());
      sockets_.emplace(std::move(owner));
    }
    const net::ListenOptions options{.access = {.mode = 0666}, .paused = true};
    MESH_TRY(listener, net::StreamListener::listen(context_.loop, where, options,
                                                   [this](auto stream) { accept(std::move(stream)); }));
    listeners_.push_back(std::move(listener));
    return {};
  }

  void add_method(std::string path, GrpcMethod method) override {
    context_.methods.emplace(std::move(path), std::move(method));
  }

  void publish(proxy::ProxySnapshotPtr snapshot) override {
    if (context_.snapshot == nullptr)
      for (const auto& listener : listeners_) listener->resume();
    else if (context_.snapshot->processes != snapshot->processes)
      rules_changed_ = true;
    context_.snapshot = std::move(snapshot);
    refresh_.start_after({});
  }

  void on_view(const AgentViewPtr& view) override {
    if (context_.view != nullptr && context_.view->local.revision() != view->local.revision()) {
      rules_changed_ = true;
      refresh_.start_after({});
    }
    context_.view = view;
  }

  void add_facts(DoctorFacts& facts) const override {
    const auto fetches = [](const Call* call) { return call->fetches_identity(); };
    for (const auto& [service, quota] : context_.quotas) {
      const auto streams = std::count_if(quota->calls.begin(), quota->calls.end(), fetches);
      if (streams == 0) continue;
      facts.library_mode.push_back(doctor::ok(doctor::Place{"library", service},
                                              fmt::format("open Workload API streams: {}", streams)));
    }
  }

 private:
  void accept(std::unique_ptr<net::Stream> stream) {
    clean_up();
    const auto is_anonymous = [](const Connection& each) { return each.anonymous(); };
    const auto anonymous = std::count_if(connections_.begin(), connections_.end(), is_anonymous);
    const bool full = connections_.size() >= kGrpcConnectionsMax;
    if (full && anonymous == 0) return context_.metrics.rejected_connections.add();
    if (full || static_cast<std::size_t>(anonymous) >= kGrpcAnonymousConnectionsMax)
      std::find_if(connections_.begin(), connections_.end(), is_anonymous)
          ->reject(error(Code::Overloaded, "too many connections without an identity"));

    const bool is_tcp = sockets_ && !stream->local().is_unix();
    Connection& connection = connections_.emplace_back(context_, std::move(stream));
    context_.metrics.connections.set(static_cast<double>(connections_.size()));
    const Status started = is_tcp ? connection.start_tcp(*sockets_)
                                  : connection.start_unix(lookups_, listeners_.front()->descriptor());
    if (!started.ok()) connection.reject(started.error());
  }

  void refresh() {
    if (std::exchange(rules_changed_, false)) {
      const KernelCgroups kernel;
      const proxy::CgroupMemory cgroups(kernel);
      for (Connection& connection : connections_) connection.identify(cgroups);
    }
    for (Connection& connection : connections_) connection.update();
  }

  void clean_up() {
    connections_.remove_if([](const Connection& each) { return each.closed(); });
    for (Connection& connection : connections_) connection.remove_finished_calls();
    context_.metrics.connections.set(static_cast<double>(connections_.size()));
    std::erase_if(context_.quotas, [now = context_.loop.now()](const auto& entry) {
      return entry.second.use_count() == 1 && entry.second->requests.is_full(now);
    });
  }

  net::Timer cleanup_;
  net::Timer refresh_;
  Context context_;
  bool rules_changed_ = false;
  std::optional<net::SocketOwner> sockets_;
  net::WorkQueue lookups_;
  std::list<Connection> connections_;                            // oldest first
  std::vector<std::unique_ptr<net::StreamListener>> listeners_;  // the Unix socket first
};

}  // namespace
}  // namespace grpc_server

GrpcMetrics::GrpcMetrics(MetricRegistry& registry)
    : connections(
          registry.gauge({"meshd_library_connections", "Open connections to the Workload API and xDS"})),
      calls(
          registry.counters({.name = "meshd_library_calls_total",
                             .help = "Finished calls to the Workload API and xDS, by method and gRPC status.",
                             .labels = {"method", "code"}})),
      rejected_connections(registry.counter(
          {"meshd_library_connections_rejected_total",
           "Connections to the Workload API and xDS that exceeded a limit or whose process was unknown"})) {}

Result<std::unique_ptr<GrpcServer>> GrpcServer::open(net::Loop& loop, const model::Config& config,
                                                     const GrpcMetrics& metrics) {
  auto server = std::make_unique<grpc_server::Server>(loop, metrics);
  MESH_TRY(path, net::Endpoint::parse("unix:" + model::workload_socket(config)));
  MESH_TRY_STATUS(server->listen(path));
  if (const auto port = config.library_mode.port)
    MESH_TRY_STATUS(server->listen(net::Address{net::IpAddress::loopback(), *port}));
  return std::unique_ptr<GrpcServer>(std::move(server));
}

}  // namespace mesh::agent
