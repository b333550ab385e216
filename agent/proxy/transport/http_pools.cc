#include "agent/proxy/transport/http_pools.h"

#include <algorithm>

#include "agent/proxy/limits/client_key.h"
#include "agent/proxy/transport/host_dial.h"
#include "agent/proxy/transport/program_dial.h"
#include "agent/proxy/transport/transport_context.h"
#include "base/hash.h"
#include "base/recycling.h"
#include "net/host/own_address.h"
#include "net/http/keep_alive.h"
#include "net/http2/parking.h"
#include "net/loop/loop.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kForgetEvery = seconds(30);
constexpr std::size_t kDedicatedSweepEvery = 1024;
constexpr Duration kAgentSpreadPause = seconds(1);
constexpr std::size_t kApplicationHighMarkBytes = 64 * 1024;
constexpr std::uint32_t kApplicationWindowBytes = 64 * 1024;  // at first; unlike an agent's, it cannot be reduced later
constexpr std::size_t kApplicationLowMarkBytes = 16 * 1024;
constexpr Duration kDrainPollInterval = milliseconds(20);
constexpr std::size_t kKeepingPoolSizeMin = 8;  // in a smaller pool, kept connections would take slots that requests need
constexpr std::string_view kClientReserveOwner = " clients";  // not a valid name of a caller

// So that handshake_reason() gives the reason back.
Error error_of(const DialFailure& failure) {
  const Code code = failure.reason == ReasonCode::PeerUntrusted      ? Code::Unauthenticated
                    : failure.reason == ReasonCode::HostTimeout      ? Code::Timeout
                    : failure.reason == ReasonCode::HostUnreachable  ? Code::Unavailable
                    : failure.overloaded_here                        ? kOverloadedHere
                    : failure.reason == ReasonCode::Overloaded       ? Code::Overloaded
                    : failure.reason == ReasonCode::InstanceUnknown  ? Code::NotFound
                                                                     : Code::Corrupt;
  return Error(code, failure.text);
}

// A pool that is never idle sees a new certificate every day. Beyond the limit it forgets their serial numbers.
void remember_peer(std::vector<Peer>& peers, Peer peer) {
  constexpr std::size_t kSerialsMax = 64;
  if (peers.size() >= kSerialsMax) {
    for (Peer& earlier : peers) earlier.serial.clear();
    peers.erase(std::unique(peers.begin(), peers.end()), peers.end());
  }
  std::erase(peers, peer);
  peers.push_back(std::move(peer));
}

HttpPools::AgentCall call_of(const HttpPools::AgentKey& key) {
  return {key.source, key.service, key.host, key.version, std::string(key.node_id)};
}

// Such connections last as long as their client's.
net::HttpPoolOptions dedicate(net::HttpPoolOptions options, bool sequential) {
  options.idle_time_max = options.http2.idle_time_max = net::Http1ServerOptions().idle_time_max;
  options.age_max = {};
  options.spread_max = 0;
  options.http2.parking = nullptr;
  options.http2.reset_limit = net::Http2ResetLimit::None;
  options.http1.keep_alive = options.http1.reuse_after_error = true;
  options.connections_max = sequential ? 1 : kCallersOwnConnectionsMax;
  options.http1.reuse_after_early_response = true;  // a challenge precedes the end of an upload
  return options;
}

// Elsewhere, a firewall could forget an idle connection, or the server could vanish without closing it.
bool is_on_this_host(const LocalInstance& instance, const net::Endpoint& address) {
  return address.is_unix() || (!instance.external && instance.more_addresses.empty() && net::is_own_address(address.address().ip));
}

}  // namespace

// No other budget counts the descriptors of kept connections.
std::shared_ptr<net::KeepAliveTable> make_keep_alive_table(const ProxyLimits& limits) {
  return std::make_shared<net::KeepAliveTable>(limits.connections_max / 8);
}

net::StreamOptions stream_options_for(HttpPeer peer, std::shared_ptr<net::StreamShare> share) {
  const bool application = peer == HttpPeer::Application;
  return {.high_mark_bytes = application ? kApplicationHighMarkBytes : 0,
          .low_mark_bytes = application ? kApplicationLowMarkBytes : 0,
          .write_stall_max = kRelayStallMax,
          .share = std::move(share)};
}

HttpPools::HttpPools(TransportContext& worker)
    : worker_(worker),
      parking_(std::make_shared<net::Http2Parking>(net::Http2Parking{.connections_max = worker.limits().parked_max})),
      timer_(worker.loop(), [this] { forget_idle(); }) {}

HttpPools::~HttpPools() = default;

net::Http2Options HttpPools::http2_options_for(HttpPeer peer) const {
  net::Http2Options options = net::http2_options_for_passing_on();
  options.window_budget = window_budget_;
  options.silence_timeout = worker_.limits().silence_timeout;
  if (peer == HttpPeer::Application) {
    options.keepalive_interval = kNoPings;
    return options;
  }
  options.paced = options.header_case = options.agent_extensions = true;
  options.headers_bytes_max = kAgentHeadersBytesMax;
  if (peer == HttpPeer::RemoteAgent) {
    options.connection_window_bytes = kSiteWindowBytesMin;
    options.relayed_window_bytes_max = kSiteWindowBytesMax;
    return options;  // its connections may occupy the tunnels of gateways
  }
  options.parking = parking_;
  options.workers = worker_.limits().workers;
  return options;
}

net::HttpPoolOptions HttpPools::program_options(const LocalInstance& instance, std::string_view port) const {
  net::HttpPoolOptions options;
  const model::Protocol protocol = protocol_of(instance, port);
  if (protocol != model::Protocol::Http) options.version = net::HttpPoolOptions::Version::Http2;
  options.http1.window_bytes = 0;
  options.http2 = http2_options_for(HttpPeer::Application);
  options.http2.stream_window_bytes = kApplicationWindowBytes;
  options.http1.reuse_after_error = false;
  options.http1.keep_alive = !instance.single_use_connections;
  options.http2.to_application = true;
  options.http2.reset_limit = protocol == model::Protocol::Grpc ? net::Http2ResetLimit::Rate : net::Http2ResetLimit::RateAndRatio;
  // Web servers close idle HTTP/2 connections as early as HTTP/1.1 ones, and a request can cross that.
  options.http2.idle_time_max = protocol == model::Protocol::Grpc ? kAgentIdleTimeMax : options.idle_time_max;
  options.connect_time_max = worker_.limits().silence_timeout;
  options.connect_silence = usual_dial_time(worker_.limits(), instance, *find_dial(instance, port));
  options.await_stream_limit = true;
  // No budget counts the shared connections, so they must leave descriptors for those that it does.
  options.connections_max = std::min(options.connections_max, worker_.limits().connections_max / 4 + 1);
  if (keep_alive_ && protocol == model::Protocol::Http && !instance.single_use_connections) options.server = keep_alive_->server_at(*find_dial(instance, port));
  return options;
}

net::HttpPoolOptions HttpPools::agent_options(const AgentCall& call) const {
  net::HttpPoolOptions options;
  options.version = call.version;
  options.http2 = http2_options_for(call.service.is_remote() ? HttpPeer::RemoteAgent : HttpPeer::Agent);
  // Between sites, retransmissions can take this long, so only the slower keepalive applies.
  if (!call.service.is_remote()) options.http2.request_silence_max = seconds(1);
  if (call.service.is_remote() && call.version == net::HttpPoolOptions::Version::Http2)
    options.age_max = kSiteConnectionAgeMax;
  options.http2.idle_time_max = kAgentIdleTimeMax;
  options.connect_time_max = worker_.limits().silence_timeout;
  // The attempt time applies to the connection and again to a handshake between sites.
  options.connect_silence = worker_.limits().attempt_time * (call.service.is_remote() ? 2 : 1);
  options.spread_pause = kAgentSpreadPause;
  return options;
}

net::HttpClientPool* HttpPools::client_reserve(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const net::IpAddress& client, FairQuota::Slot& slot) {
  Program& reserve = program_pool(instance, port, greeting, kClientReserveOwner);
  if (reserve.clients == nullptr) reserve.clients = std::make_unique<FairQuota>(kClientReserveConnectionsMax);
  slot = reserve.clients->acquire(ClientKey::of(client).to_string());
  return slot ? reserve.pool.get() : nullptr;
}

bool HttpPools::is_current(Program& program, const LocalInstance& instance) const {
  const auto& instances = worker_.snapshot()->instances;
  if (program.seen_in != instances && program.instance != instance) return false;
  program.seen_in = instances;
  return true;
}

net::HttpClientPool& HttpPools::for_client(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client) {
  auto known = clients_.find(ClientPoolKey(client, instance.id, port, greeting));
  if (known != clients_.end() && !is_current(known->second.program, instance)) {
    former_.push_back(std::move(known->second.program.pool));
    clients_.erase(std::exchange(known, clients_.end()));
  }
  if (known == clients_.end()) {
    // No budget counts idle connections, so the number of pools follows the limit on descriptors.
    if (clients_.size() >= std::min(kClientPoolsMax, worker_.limits().connections_max / 16 + 2)) retire_client_pools();
    net::HttpPoolOptions options = program_options(instance, port);
    options.idle_max = kClientPoolIdleMax;
    Program program{instance, worker_.snapshot()->instances, make_program_pool(instance, port, greeting, client, options)};
    known = clients_.emplace(std::tuple(client, instance.id, std::string(port), greeting), ClientPool{std::move(program)}).first;
    stay_active();
  }
  known->second.used = ++client_requests_;
  return *known->second.program.pool;
}

// Retires the half that was used least recently. Their requests continue.
void HttpPools::retire_client_pools() {
  std::vector<std::uint64_t> uses;
  uses.reserve(clients_.size());
  for (const auto& [key, client] : clients_) uses.push_back(client.used);
  const auto median = uses.begin() + std::ssize(uses) / 2;
  std::ranges::nth_element(uses, median);
  for (auto at = clients_.begin(); at != clients_.end();) {
    if (at->second.used >= *median) {
      ++at;
      continue;
    }
    former_.emplace_back(std::move(at->second.program.pool))->retire();
    at = clients_.erase(at);
  }
  for (auto& pool : former_)
    if (pool->empty()) worker_.loop().destroy_later(std::move(pool));  // it may be calling
  std::erase(former_, nullptr);
}

HttpPools::Program& HttpPools::program_pool(const LocalInstance& instance, std::string_view port, const Bytes& greeting, std::string_view owner) {
  const auto& instances = worker_.snapshot()->instances;
  const auto known = programs_.find(ProgramKey(instance.id, port, greeting, owner));
  if (known != programs_.end()) {
    Program& program = known->second;
    if (is_current(program, instance)) return program;
    former_.push_back(std::move(program.pool));
    programs_.erase(known);
  }
  net::HttpPoolOptions options = program_options(instance, port);
  if (!owner.empty()) options.connections_max = owner == kClientReserveOwner ? kClientReserveConnectionsMax : kConnectionsMax;
  // A greeting names one client, which may never return.
  options.keeps_idle = options.server && owner.empty() && greeting.empty() && options.connections_max >= kKeepingPoolSizeMin &&
                       is_on_this_host(instance, *find_dial(instance, port));
  auto pool = make_program_pool(instance, port, greeting, {}, options);
  stay_active();
  return programs_.emplace(std::tuple(instance.id, std::string(port), greeting, std::string(owner)), Program{instance, instances, std::move(pool)}).first->second;
}

std::unique_ptr<net::HttpClientPool> HttpPools::make_program_pool(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client, const net::HttpPoolOptions& options, UniqueFunction<void()> on_closed) {
  return std::make_unique<net::HttpClientPool>(worker_.loop(), options, [this, instance, name = std::string(port), greeting, client](net::HttpClientPool::OnConnected done) {
    return dial_program(instance, name, greeting, client, std::move(done));
  }, std::move(on_closed));
}

std::shared_ptr<void> HttpPools::dial_program(const LocalInstance& instance, const std::string& port, const Bytes& greeting, const ClientIp& client, net::HttpClientPool::OnConnected done) {
  return std::make_shared<ProgramDial>(worker_, instance, *find_dial(instance, port), worker_.loop().now() + worker_.limits().silence_timeout,
                                       [greeting, done = std::move(done)](Result<std::unique_ptr<net::ByteStream>> result) mutable {
                                         if (result.ok()) (*result)->set_options(stream_options_for(HttpPeer::Application));
                                         if (result.ok() && !greeting.empty()) (*result)->write(greeting);
                                         done(std::move(result));
                                       }, client);
}

std::size_t HttpPools::AgentHash::operator()(const AgentKey& key) const {
  const auto& ip = key.host.ip.bytes();
  const std::uint64_t host = xxh3_64(key.node_id.empty() ? ByteView(reinterpret_cast<const char*>(ip.data()), ip.size()) : key.node_id, key.host.port);
  return xxh3_64(key.service.text(), xxh3_64(key.source.text(), host));
}

const HttpPools::Agent& HttpPools::agent(const AgentKey& key) {
  if (const auto known = agents_.find(key); known != agents_.end()) return known->second;
  const AgentCall call = call_of(key);
  Agent& added = agents_[call];
  added.location = location_of(call);
  added.route = worker_.snapshot()->sites->route_of(call.service);
  added.pool = make_agent_pool(call, added, agent_options(call));
  stay_active();
  return added;
}

std::string HttpPools::location_of(const AgentCall& call) const {
  return " at " + (call.node_id.empty() ? call.host.to_string() : host_name(*worker_.snapshot(), call.service, call.node_id));
}

std::shared_ptr<HttpPools::Agent> HttpPools::dedicated_program(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const ClientIp& client, bool sequential, const std::function<void()>& on_closed) {
  // With single-use connections, each request leaves an entry behind.
  if (dedicated_.size() % kDedicatedSweepEvery == 0) std::erase_if(dedicated_, [](const auto& agent) { return agent.use_count() == 1 && !agent->pool; });
  const auto added = dedicated_.emplace_back(std::make_shared<Agent>());
  added->pool = make_program_pool(instance, port, greeting, client, dedicate(program_options(instance, port), sequential), on_closed);
  stay_active();
  return added;
}

std::shared_ptr<HttpPools::Agent> HttpPools::dedicated_agent(const AgentKey& key, const std::function<void()>& on_closed) {
  const AgentCall call = call_of(key);
  const auto added = dedicated_.emplace_back(std::make_shared<Agent>());
  added->location = location_of(call);
  net::HttpPoolOptions options = dedicate(agent_options(call), key.version == net::HttpPoolOptions::Version::Http1);
  options.http1.await_close_notify = true;
  added->pool = make_agent_pool(call, *added, options, on_closed);
  stay_active();
  return added;
}

std::unique_ptr<net::HttpClientPool> HttpPools::make_agent_pool(const AgentCall& call, Agent& agent, const net::HttpPoolOptions& options, UniqueFunction<void()> on_closed) {
  return std::make_unique<net::HttpClientPool>(
      worker_.loop(), options,
      [this, call, &agent](net::HttpClientPool::OnConnected done) { return dial_agent(call, agent, std::move(done)); }, std::move(on_closed));
}

std::shared_ptr<void> HttpPools::dial_agent(const AgentCall& call, Agent& agent, net::HttpClientPool::OnConnected done) {
  struct Dial {
    HostTarget target;
    std::unique_ptr<HostDial> dial{};
  };
  auto dial = std::make_shared<Dial>(Dial{target_for(*worker_.snapshot(), call.source, call.service, call.host, call.node_id)});
  HostTarget& target = dial->target;
  target.alpn = call.version == net::HttpPoolOptions::Version::Http2 ? kMeshHttpAlpn : kMeshUpgradeAlpn;
  target.attempt_time = worker_.limits().silence_timeout;  // the pool reports silence much sooner
  target.deadline = worker_.loop().now() + target.attempt_time;
  target.party = Party{call.source.text(), call.service}.name();
  dial->dial = std::make_unique<HostDial>(worker_.loop(), worker_.pool(), target, [this, &agent, trust = target.trust, done = std::move(done)](std::variant<SecuredHost, DialFailure> result) mutable {
    if (const auto* failure = std::get_if<DialFailure>(&result)) {
      if (failure->in_handshake) worker_.metrics().handshake_failed(Direction::Outbound, failure->reason);
      return done(error_of(*failure));
    }
    auto& secured = std::get<SecuredHost>(result);
    if (const auto rejection = check_new_peer(*worker_.snapshot(), secured.peer, trust.get())) return done(Error(Code::Unauthenticated, rejection->text));
    remember_peer(agent.peers, std::move(secured.peer));
    secured.stream->set_options(stream_options_for(HttpPeer::Agent));
    done(std::unique_ptr<net::ByteStream>(std::move(secured.stream)));
  });
  return dial;
}

net::HttpClientPool& HttpPools::authorizer(std::uint16_t port, bool single_use) {
  auto& found = authorizers_[{port, single_use}];
  if (found) return *found;
  const net::HttpPoolOptions options{.http1 = {.keep_alive = !single_use}, .connections_max = kAuthorizerConnectionsMax};
  found = std::make_unique<net::HttpClientPool>(worker_.loop(), options, [this, port](net::HttpClientPool::OnConnected done) -> std::shared_ptr<void> {
    const net::ConnectOptions connect{.deadline = worker_.loop().now() + worker_.limits().attempt_time,
                                      .ethernet_segments = true};
    return std::make_shared<net::StreamConnect>(worker_.loop(), net::Endpoint(net::IpAddress::loopback(), port), connect,
                                                [done = std::move(done)](Result<std::unique_ptr<net::Stream>> result) mutable {
                                                  if (result.ok()) done(std::unique_ptr<net::ByteStream>(std::move(*result)));
                                                  else done(std::move(result).error());
                                                });
  });
  stay_active();
  return *found;
}

std::optional<Peer> HttpPools::Agent::peer() const {
  if (peers.empty()) return std::nullopt;
  Peer newest = peers.back();
  if (peers.size() > 1) newest.serial.clear();  // the connection may use any of them
  return newest;
}

bool HttpPools::close_idle() {
  bool empty = true;
  const auto retire = [&empty](const std::unique_ptr<net::HttpClientPool>& pool) {
    if (pool == nullptr) return;
    pool->retire();
    empty = empty && pool->empty();
  };
  for (const auto& [key, program] : programs_) retire(program.pool);
  for (const auto& [key, client] : clients_) retire(client.program.pool);
  for (const auto& [call, agent] : agents_) {
    retire(agent.pool);
    std::ranges::for_each(agent.draining, retire);
  }
  for (const auto& agent : dedicated_) retire(agent->pool);
  std::ranges::for_each(former_, retire);
  return empty;
}

void HttpPools::drain(MonoTime deadline, UniqueFunction<void()> then) {
  if (close_idle()) return then();
  drain_timer_.emplace(worker_.loop(), [this, deadline, done = std::move(then)]() mutable {
    if (worker_.loop().now() < deadline && !close_idle()) return drain_timer_->start_after(kDrainPollInterval);
    std::exchange(done, nullptr)();
  });
  drain_timer_->start_after({});
}

void HttpPools::sample_links(LinkTally& links) const {
  for (const auto& [call, agent] : agents_) {
    if (agent.peers.empty()) continue;
    for (const int socket : agent.pool->descriptors()) links.sample({call.source, call.service, agent.peers.back().node_id}, socket);
  }
}

void HttpPools::update_routes() {
  for (auto& [call, agent] : agents_) {
    auto route = worker_.snapshot()->sites->route_of(call.service);
    if (route == agent.route) continue;
    agent.route = std::move(route);
    if (!agent.pool->empty()) agent.draining.push_back(std::exchange(agent.pool, make_agent_pool(call, agent, agent_options(call))));
  }
}

void HttpPools::update_instances() {
  for (auto at = programs_.begin(); at != programs_.end();) {
    Program& program = at->second;
    const LocalInstance* const instance = find_instance(*worker_.snapshot(), program.instance.id);
    if (program.clients != nullptr || (instance != nullptr && is_current(program, *instance))) {
      ++at;
      continue;
    }
    former_.emplace_back(std::move(program.pool))->stop_keeping();
    at = programs_.erase(at);
  }
}

void HttpPools::recheck_peers(std::span<const Bytes> removed_roots) {
  std::vector<Agent*> shared;  // a request that fails may add one, of either kind
  for (auto& [call, agent] : agents_) shared.push_back(&agent);
  for (Agent* agent : shared) recheck_peers(*agent, removed_roots);
  for (const auto& agent : std::vector(dedicated_))
    if (agent->pool) recheck_peers(*agent, removed_roots);
}

void HttpPools::recheck_peers(Agent& agent, std::span<const Bytes> removed_roots) {
  const auto untrusted = [&](const Peer& peer) { return check_peer(*worker_.snapshot(), peer, removed_roots).has_value(); };
  if (std::none_of(agent.peers.begin(), agent.peers.end(), untrusted)) return;
  agent.peers.clear();
  const Error why = error(Code::Unauthenticated, "the peer agent's certificate is no longer trusted");
  agent.pool->close(why);
  for (const auto& pool : agent.draining) pool->close(why);
}

// A worker recycles memory only while it has pools.
void HttpPools::stay_active() {
  start_recycling();
  if (timer_.deadline() == kNever) timer_.start_after(kForgetEvery);
}

void HttpPools::forget_idle() {
  stop_recycling();  // frees what a burst left behind
  std::erase_if(programs_, [](const auto& entry) { return entry.second.pool->empty(); });
  std::erase_if(clients_, [](const auto& entry) { return entry.second.program.pool->empty(); });
  std::erase_if(former_, [](const auto& pool) { return pool->empty(); });
  for (auto& [call, agent] : agents_)
    std::erase_if(agent.draining, [](const auto& pool) { return pool->empty(); });
  std::erase_if(
      agents_, [](const auto& entry) { return entry.second.pool->empty() && entry.second.draining.empty(); });
  std::erase_if(dedicated_, [](const auto& agent) { return agent.use_count() == 1 && (!agent->pool || agent->pool->empty()); });
  std::erase_if(authorizers_, [](const auto& entry) { return entry.second->empty(); });
  if (!programs_.empty() || !clients_.empty() || !former_.empty() || !agents_.empty() || !dedicated_.empty() || !authorizers_.empty()) stay_active();
}

}  // namespace mesh::proxy
