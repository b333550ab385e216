#include "agent/proxy/http/http_pools.h"

#include <algorithm>

#include "agent/proxy/auth/authorization.h"
#include "agent/proxy/tcp/host_dial.h"
#include "agent/proxy/tcp/program_dial.h"
#include "agent/proxy/tcp/relay.h"
#include "agent/proxy/worker_context.h"
#include "base/recycling.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kForgetEvery = seconds(30);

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

}  // namespace

HttpPools::HttpPools(WorkerContext& worker) : worker_(worker), timer_(worker.loop(), [this] { forget_idle(); }) {}

HttpPools::~HttpPools() = default;

net::HttpClientPool& HttpPools::program(const LocalInstance& instance, std::string_view port, const Bytes& greeting, const std::string& caller) {
  net::HttpClientPool& shared = program_pool(instance, port, greeting, {});
  if (!shared.full()) return shared;
  net::HttpClientPool& own = program_pool(instance, port, greeting, caller);
  return own.full() ? shared : own;
}

net::HttpClientPool& HttpPools::program_pool(const LocalInstance& instance, std::string_view port, const Bytes& greeting, std::string_view owner) {
  const auto& instances = worker_.snapshot()->instances;
  const auto known = programs_.find(ProgramKey(instance.id, port, greeting, owner));
  if (known != programs_.end()) {
    Program& program = known->second;
    if (program.seen_in == instances || program.instance == instance) {
      program.seen_in = instances;
      return *program.pool;
    }
    former_.push_back(std::move(program.pool));
    programs_.erase(known);
  }
  net::HttpPoolOptions options;
  if (protocol_of(instance, port) != model::Protocol::Http) options.version = net::HttpPoolOptions::Version::Http2;
  options.http2.idle_time_max = kAgentIdleTimeMax;
  options.http2.keepalive_interval = kNoPings;
  if (!owner.empty()) options.connections_max = kCallersOwnConnectionsMax;
  auto pool = std::make_unique<net::HttpClientPool>(worker_.loop(), options, [this, instance, name = std::string(port), greeting](net::HttpClientPool::OnConnected done) {
    return dial_program(instance, name, greeting, std::move(done));
  });
  stay_active();
  return *programs_.emplace(std::tuple(instance.id, std::string(port), greeting, std::string(owner)), Program{instance, instances, std::move(pool)}).first->second.pool;
}

std::shared_ptr<void> HttpPools::dial_program(const LocalInstance& instance, const std::string& port, const Bytes& greeting, net::HttpClientPool::OnConnected done) {
  return std::make_shared<ProgramDial>(worker_, instance, *find_dial(instance, port), kNever,
                                       [greeting, done = std::move(done)](Result<std::unique_ptr<net::ByteStream>> result) mutable {
                                         if (result.ok()) (*result)->set_options({.write_stall_max = kRelayStallMax});
                                         if (result.ok() && !greeting.empty()) (*result)->write(greeting);
                                         done(std::move(result));
                                       });
}

const HttpPools::Agent& HttpPools::agent(const AgentKey& key) {
  if (const auto known = agents_.find(key); known != agents_.end()) return known->second;
  const AgentCall call{std::string(key.source), std::string(key.service), key.host, key.version, std::string(key.node_id)};
  Agent& added = agents_[call];
  added.location = " at " + (call.node_id.empty() ? call.host.to_string() : host_name(*worker_.snapshot(), call.service, call.node_id));
  added.route = worker_.snapshot()->sites->route_of(call.service);
  added.pool = make_agent_pool(call);
  stay_active();
  return added;
}

std::unique_ptr<net::HttpClientPool> HttpPools::make_agent_pool(const AgentCall& call) {
  net::HttpPoolOptions options;
  options.version = call.version;
  options.http2.header_case = true;
  options.http2.headers_bytes_max = kAgentHeadersBytesMax;
  // Between sites, retransmissions can take this long, so only the slower keepalive applies.
  if (!model::is_peer_key(call.service)) options.http2.request_silence_max = seconds(1);
  else configure_for_wan(options.http2);
  if (model::is_peer_key(call.service) && call.version == net::HttpPoolOptions::Version::Http2)
    options.age_max = kSiteConnectionAgeMax;
  options.http2.idle_time_max = kAgentIdleTimeMax;
  return std::make_unique<net::HttpClientPool>(
      worker_.loop(), options,
      [this, call](net::HttpClientPool::OnConnected done) { return dial_agent(call, std::move(done)); });
}

std::shared_ptr<void> HttpPools::dial_agent(const AgentCall& call, net::HttpClientPool::OnConnected done) {
  struct Dial {
    HostTarget target;
    std::unique_ptr<HostDial> dial{};
  };
  auto dial = std::make_shared<Dial>(Dial{target_for(*worker_.snapshot(), call.source, call.service, call.host, call.node_id)});
  HostTarget& target = dial->target;
  target.alpn = call.version == net::HttpPoolOptions::Version::Http2 ? kMeshHttpAlpn : kMeshUpgradeAlpn;
  target.deadline = worker_.loop().now() + worker_.limits().setup_time;
  target.attempt_time = worker_.limits().attempt_time;
  target.party = Party{call.source, call.service}.name();
  dial->dial = std::make_unique<HostDial>(worker_.loop(), worker_.pool(), target, [this, call, trust = target.trust, done = std::move(done)](std::variant<SecuredHost, DialFailure> result) mutable {
    if (const auto* failure = std::get_if<DialFailure>(&result)) {
      if (failure->in_handshake) worker_.metrics().handshake_failed(Direction::Outbound, failure->reason);
      return done(error_of(*failure));
    }
    auto& secured = std::get<SecuredHost>(result);
    const auto& now = *worker_.snapshot();
    const auto removed = removed_roots(trust.get(), now.identities->trust.get());
    if (const auto rejection = worker_.admission().recheck_peer(secured.peer, removed)) return done(Error(Code::Unauthenticated, rejection->text));
    remember_peer(agents_[call].peers, std::move(secured.peer));
    done(std::unique_ptr<net::ByteStream>(std::move(secured.stream)));
  });
  return dial;
}

net::HttpClientPool& HttpPools::authorizer(std::uint16_t port) {
  auto& found = authorizers_[port];
  if (found) return *found;
  const net::HttpPoolOptions options{.connections_max = kAuthorizerConnectionsMax};
  found = std::make_unique<net::HttpClientPool>(worker_.loop(), options, [this, port](net::HttpClientPool::OnConnected done) -> std::shared_ptr<void> {
    const net::ConnectOptions connect{.deadline = worker_.loop().now() + worker_.limits().attempt_time};
    return std::make_shared<net::StreamConnect>(worker_.loop(), net::Endpoint(net::IpAddress::loopback(), port), connect,
                                                [done = std::move(done)](Result<std::unique_ptr<net::Stream>> result) mutable {
                                                  if (result.ok()) done(std::unique_ptr<net::ByteStream>(std::move(*result)));
                                                  else done(std::move(result).error());
                                                });
  });
  stay_active();
  return *found;
}

std::optional<Peer> HttpPools::peer(const AgentKey& key) const {
  const auto found = agents_.find(key);
  if (found == agents_.end() || found->second.peers.empty()) return std::nullopt;
  Peer newest = found->second.peers.back();
  if (found->second.peers.size() > 1) newest.serial.clear();  // the connection may use any of them
  return newest;
}

void HttpPools::update_routes() {
  for (auto& [call, agent] : agents_) {
    auto route = worker_.snapshot()->sites->route_of(call.service);
    if (route == agent.route) continue;
    agent.route = std::move(route);
    if (!agent.pool->empty()) agent.draining.push_back(std::exchange(agent.pool, make_agent_pool(call)));
  }
}

void HttpPools::recheck_peers(std::span<const Bytes> removed_roots) {
  for (auto& [call, agent] : agents_) {
    const auto untrusted = [&](const Peer& peer) { return worker_.admission().recheck_peer(peer, removed_roots).has_value(); };
    if (std::none_of(agent.peers.begin(), agent.peers.end(), untrusted)) continue;
    agent.peers.clear();
    const Error why = error(Code::Unauthenticated, "the peer agent's certificate is no longer trusted");
    agent.pool->close(why);
    for (const auto& pool : agent.draining) pool->close(why);
  }
}

// A worker recycles memory only while it has pools.
void HttpPools::stay_active() {
  start_recycling();
  if (timer_.deadline() == kNever) timer_.start_after(kForgetEvery);
}

void HttpPools::forget_idle() {
  stop_recycling();  // frees what a burst left behind
  std::erase_if(programs_, [](const auto& entry) { return entry.second.pool->empty(); });
  std::erase_if(former_, [](const auto& pool) { return pool->empty(); });
  for (auto& [call, agent] : agents_)
    std::erase_if(agent.draining, [](const auto& pool) { return pool->empty(); });
  std::erase_if(
      agents_, [](const auto& entry) { return entry.second.pool->empty() && entry.second.draining.empty(); });
  std::erase_if(authorizers_, [](const auto& entry) { return entry.second->empty(); });
  if (!programs_.empty() || !former_.empty() || !agents_.empty() || !authorizers_.empty()) stay_active();
}

}  // namespace mesh::proxy
