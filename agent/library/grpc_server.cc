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
#include "base/os/resources.h"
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
constexpr std::size_t kGrpcUnreadRejectionsMax = 32;  // of a connection

constexpr std::string_view kWholeHost = "this host";  // not a valid service name

class Call;
class Connection;

class RateLimit {
 public:
  explicit RateLimit(std::size_t burst) : bucket_(TokenBucket::cost(burst, kGrpcRequestsPerSecond)) {}
  bool take(MonoTime now) { return bucket_.try_take(now, TokenBucket::cost(1, kGrpcRequestsPerSecond)); }
  [[nodiscard]] bool is_full(MonoTime now) const { return bucket_.is_full(now); }

 private:
  TokenBucket bucket_;
};

// The limits that the connections and calls of one service, or of one user without a service, share.
struct Quota {
  std::size_t connections = 0;
  std::set<const Call*> calls;
  std::size_t buffered_bytes = 0;  // an upper bound: only Call::reserve lowers it
  RateLimit connects{kGrpcOpenBurst};
  RateLimit xds_streams{kGrpcOpenBurst};
  RateLimit requests{kGrpcRequestBurst};

  [[nodiscard]] bool is_rested(MonoTime now) const {
    return connects.is_full(now) && xds_streams.is_full(now) && requests.is_full(now);
  }
};

struct Method {
  GrpcApi api = GrpcApi::Workload;
  GrpcMethod start;
};

struct ReachedLimit {
  std::string message;
  MonoTime expires;
};

// What the server shares with its connections and calls.
struct Context {
  net::Loop& loop;
  GrpcMetrics metrics;
  net::Timer& cleanup;  // destroys finished calls and closed connections
  std::size_t connections_max =
      std::clamp(own_descriptor_usage().limit / 4, kGrpcConnectionsMin, kGrpcConnectionsMax);
  std::size_t connections = 0;
  std::uint64_t accepted = 0;
  std::map<std::uint64_t, Connection*> anonymous{};  // open and without an identity, oldest first
  std::map<std::string, Method, std::less<>> methods{};
  std::map<std::string, std::shared_ptr<Quota>> quotas{};
  std::map<std::string, ReachedLimit> reached{};  // the latest of each service, and of kWholeHost
  proxy::ProxySnapshotPtr snapshot{};
  AgentViewPtr view{};

  [[nodiscard]] std::size_t service_connections_max() const { return connections_max / 2; }
  [[nodiscard]] std::size_t anonymous_max() const { return connections_max / kGrpcAnonymousDivisor; }

  std::shared_ptr<Quota> quota_of(const std::string& caller) {
    std::shared_ptr<Quota>& quota = quotas[caller];
    if (quota == nullptr) quota = std::make_shared<Quota>();
    return quota;
  }

  void report_limit(std::string_view service, std::string_view message) {
    ReachedLimit& latest = reached[std::string(service.empty() ? kWholeHost : service)];
    if (latest.expires <= loop.now()) LOG_WARN("library mode has reached a limit", {"limit", message});
    latest = {std::string(message), loop.now() + kGrpcLimitReportTime};
  }

  // xDS leaves a reserve, so that a service with too many channels still gets its certificates.
  [[nodiscard]] Status check_room(GrpcApi api, const std::string& service, const Quota& quota) const {
    const auto allowed = [api](std::size_t limit) {
      return api == GrpcApi::Xds ? limit - limit / kGrpcReserveDivisor : limit;
    };
    if (const std::size_t limit = allowed(kGrpcCallsPerService); quota.calls.size() >= limit)
      return error(Code::Overloaded, "{} has reached its limit of {} open streams", service, limit);
    if (const std::size_t limit = allowed(service_connections_max()); quota.connections > limit)
      return error(Code::Overloaded, "{} has reached its limit of {} connections", service, limit);
    if (const std::size_t limit = allowed(connections_max); connections - anonymous.size() > limit)
      return error(Code::Overloaded, "this host has reached its limit of {} connections", limit);
    return {};
  }
};

GrpcStatus status_of(const Error& rejection) {
  return rejection.code == Code::Overloaded ? GrpcStatus::ResourceExhausted : GrpcStatus::PermissionDenied;
}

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

  // `quota` is the connection's. Fails if the caller has no identity or no room for the call.
  Status start(const Result<std::string>& identity, const std::shared_ptr<Quota>& quota) {
    const auto method = context_.methods.find(header(":path").value_or(""));
    const bool known = method != context_.methods.end();
    if (known) method_name_ = std::string_view(method->first).substr(method->first.rfind('/') + 1);
    if (known) api_ = method->second.api;
    if (identity.ok()) service_ = *identity;
    if (!take_token(api_ == GrpcApi::Xds ? quota->xds_streams : quota->requests)) return {};
    if (header(":method") != "POST" || !net::is_grpc_content_type(header("content-type").value_or(""))) {
      finish(GrpcStatus::InvalidArgument, "this endpoint accepts only gRPC");
    } else if (!known) {
      finish(GrpcStatus::Unimplemented, "unknown method");
    } else {
      if (!identity.ok()) return identity.error();
      MESH_TRY_STATUS(context_.check_room(api_, service_, *quota));
      quota_ = quota;
      quota_->calls.insert(this);
      handler_ = method->second.start(*this);
    }
    return {};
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
    if (finished_) return;
    message.insert(0, net::grpc_prefix(message.size()));
    if (!reserve(message.size())) return;
    if (!std::exchange(responded_, true)) {
      const net::Http2Header head[] = {{":status", "200"}, {"content-type", "application/grpc"}};
      stream_->respond(head, false);
    }
    writable_ = stream_->send(std::move(message));
  }

  void finish(GrpcStatus status, std::string_view message) override {
    if (finished_) return;
    if (status == GrpcStatus::ResourceExhausted && !service_.empty())
      context_.report_limit(service_, message);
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

  // Finishes the call if there is no token.
  bool take_token(RateLimit& limit) {
    if (limit.take(context_.loop.now())) return true;
    finish(GrpcStatus::ResourceExhausted,
           fmt::format("the caller has reached its limit of {} requests per second", kGrpcRequestsPerSecond));
    return false;
  }

  // Resets the call if its service would buffer too much.
  bool reserve(std::size_t bytes) {
    std::size_t& total = quota_->buffered_bytes;
    if (total + bytes > kGrpcQueuedBytesPerService) {
      total = 0;
      for (const Call* call : quota_->calls)
        total += call->stream_->queued_bytes() + call->reader_.unfinished_bytes();
    }
    total += bytes;
    if (total <= kGrpcQueuedBytesPerService) return true;
    context_.report_limit(service_, fmt::format("{} has reached its limit of {} buffered bytes", service_,
                                                kGrpcQueuedBytesPerService));
    stream_->reset(net::Http2Error::EnhanceYourCalm);
    close("8");
    return false;
  }

  void on_headers(net::Http2Headers /*trailers*/, Headers /*kind*/) override {}

  void on_data(ByteView data) override {
    stream_->consume(data.size());
    if (finished_ || handler_ == nullptr || !reserve(data.size())) return;
    while (!finished_) {
      const Result<bool> complete = reader_.next(data);
      if (!complete.ok()) return finish(GrpcStatus::InvalidArgument, complete.error().message);
      if (!*complete || (api_ == GrpcApi::Workload && !take_token(quota_->requests))) return;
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
  GrpcApi api_ = GrpcApi::Workload;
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
        }) {
    ++context_.connections;
    context_.anonymous.emplace(number_, this);
  }
  ~Connection() override {
    --context_.connections;
    context_.anonymous.erase(number_);
    if (quota_ != nullptr) --quota_->connections;
  }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] Status start_unix(net::WorkQueue& queue, int listener) {
    const auto peer = stream_->peer_credentials();
    MESH_TRY_STATUS(charge_user(peer ? peer->uid : 0));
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
    MESH_TRY_STATUS(charge_user(owner.uid.value_or(0)));
    // TCP does not reveal the process, which could be in a container that uses the host's network.
    return serve({.facts = {.uid = owner.uid, .cgroup = owner.cgroup_id}, .isolated = true}, {});
  }

  void reject(const Error& why) {
    if (closed_) return;
    LOG_DEBUG("library mode: connection rejected", {"reason", why.message});
    if (why.code == Code::Overloaded) context_.report_limit(kWholeHost, why.message);
    context_.metrics.rejected_connections.add();
    on_closed({});
  }

  // Applies the current rules, and ends the calls that they no longer allow.
  void identify(const proxy::CgroupNow& cgroups) {
    if (!caller_ || closed_) return;
    if (cgroup_skipped_ && needs_cgroup(*context_.snapshot->processes)) {
      for (Call& call : calls_)
        call.finish(GrpcStatus::Unavailable, "the process rules have changed; reconnect");
      return on_closed({});
    }
    identity_ = library_service_of(*caller_, *context_.snapshot->processes, cgroups, context_.view->local);
    if (identity_.ok()) charge_service();
    for (Call& call : calls_) {
      if (!identity_.ok())
        call.finish(status_of(identity_.error()), identity_.error().message);
      else if (*identity_ != call.service())
        call.finish(GrpcStatus::PermissionDenied, "the caller's identity has changed");
    }
    if (!identity_.ok())
      context_.anonymous.emplace(number_, this);
    else if (context_.anonymous.erase(number_) != 0 && session_ != nullptr)
      session_->shut_down(kNever);  // the session may allow too few streams
  }

  void update() {
    for (Call& call : calls_) call.update();
  }
  void remove_finished_calls() {
    calls_.remove_if([](const Call& call) { return call.finished(); });
  }
  [[nodiscard]] bool closed() const { return closed_; }

 private:
  // Moves the connection to this caller's quota.
  Status charge(const std::string& caller, std::size_t connections_max) {
    std::shared_ptr<Quota> quota = context_.quota_of(caller);
    if (quota == quota_) return {};
    if (quota->connections >= connections_max)
      return error(Code::Overloaded, "{} has reached its limit of {} connections", caller, connections_max);
    if (!quota->connects.take(context_.loop.now()))
      return error(Code::Overloaded, "{} has reached its limit of {} connections per second", caller,
                   kGrpcRequestsPerSecond);
    if (quota_ != nullptr) --quota_->connections;
    quota_ = std::move(quota);
    ++quota_->connections;
    return {};
  }

  Status charge_user(uid_t uid) {
    return charge(fmt::format("the unidentified user {}", uid), context_.anonymous_max() / 2);
  }

  // Beyond the limit, the connection stays open without an identity, so that its calls get the reason.
  void charge_service() {
    const Status charged = charge(*identity_, context_.service_connections_max());
    if (charged.ok()) return;
    context_.report_limit(*identity_, charged.error().message);
    context_.metrics.rejected_connections.add();
    identity_ = charged.error();
  }

  Status serve(const LibraryCaller& caller, Bytes early) {
    deadline_.stop();
    caller_ = caller;
    identify(KernelCgroups());
    net::Http2Options options;
    options.any_authority = true;  // Java's libraries send the socket's path
    // A client waits silently at this limit, so the service's limit must come first.
    options.streams_max = identity_.ok() ? 2 * kGrpcCallsPerService : kGrpcCallsPerAnonymousConnection;
    options.resets_burst = std::max(options.resets_burst, options.streams_max);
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

  // A finished call counts in no quota, but its stream remains until the response is sent.
  [[nodiscard]] bool has_unread_rejections() const {
    if (session_->unsent_bytes() == 0) return false;
    const auto open = std::ranges::count(calls_, false, &Call::finished);
    return session_->streams() > static_cast<std::size_t>(open) + kGrpcUnreadRejectionsMax;
  }

  void on_request(std::unique_ptr<net::Http2Stream> stream, net::Http2Headers head, bool /*ended*/) override {
    if (closed_) return;
    Call& call = calls_.emplace_back(context_, std::move(stream), std::move(head));
    const Status started = call.start(identity_, quota_);
    if (!started.ok()) call.finish(status_of(started.error()), started.error().message);
    if (call.finished() && has_unread_rejections())
      return reject(error(Code::Corrupt, "the client does not read its responses"));
    // A client would hold the idle connection for its retries, and so use up the reserve.
    if (!started.ok() && started.error().code == Code::Overloaded &&
        std::ranges::all_of(calls_, &Call::finished))
      session_->shut_down(kNever);
  }

  void on_closed(const Status& /*why*/) override {
    closed_ = true;
    context_.anonymous.erase(number_);
    context_.cleanup.start_after({});
  }

  Context& context_;
  std::uint64_t number_ = ++context_.accepted;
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

  void add_method(GrpcApi api, std::string path, GrpcMethod method) override {
    context_.methods.emplace(std::move(path), Method{api, std::move(method)});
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
    if (context_.view != nullptr &&
        context_.view->local.definition_revision() != view->local.definition_revision()) {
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
    for (const auto& [where, limit] : context_.reached) {
      if (limit.expires <= context_.loop.now()) continue;
      facts.library_mode.push_back(doctor::warning(
          doctor::Place{"library", where}, fmt::format("a client was rejected: {}", limit.message),
          "reuse gRPC channels and SPIFFE clients in each process, or call some services through the proxy"));
    }
  }

 private:
  void accept(std::unique_ptr<net::Stream> stream) {
    if (connections_.size() >= context_.connections_max) clean_up();
    const bool full = connections_.size() >= context_.connections_max;
    if (full && context_.anonymous.empty()) {
      context_.report_limit(kWholeHost, fmt::format("this host has reached its limit of {} connections",
                                                    context_.connections_max));
      return context_.metrics.rejected_connections.add();
    }
    if (full || context_.anonymous.size() >= context_.anonymous_max())
      context_.anonymous.begin()->second->reject(
          error(Code::Overloaded, "this host has reached its limit of {} connections without an identity",
                context_.anonymous.size()));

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
      return entry.second.use_count() == 1 && entry.second->is_rested(now);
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
