#include "agent/proxy/udp/router.h"

#include <algorithm>

#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/balancing/sticky.h"
#include "agent/proxy/listeners/connection_table.h"
#include "model/releases.h"
#include "model/service/udp_ports.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Null if the address is not the mesh address of a service.
const ServiceName* udp_service_at(const ProxySnapshot& snapshot, const net::IpAddress& ip) {
  const Route* route = find_main_route(snapshot, ip);
  return route != nullptr ? &route->service : snapshot.portless->find(ip);
}

// As find_instance_route(). `service_ip` is the result of find_block_service_ip().
std::optional<InstanceRoute> find_udp_instance(const ServiceEndpoints& service,
                                               const net::IpAddress& service_ip, const net::Address& dialed) {
  const DirectAddress* best = nullptr;
  for (const DirectAddress& direct : service.udp_direct) {
    if (direct_capture_address(service_ip, direct.registered) != dialed) continue;
    if (best != nullptr && best->registered != direct.registered) return std::nullopt;  // a hash collision
    if (best == nullptr || direct.preference > best->preference) best = &direct;
  }
  if (best != nullptr && !best->pinned) return InstanceRoute{.port = best->port, .preferred = best->instance};
  if (best != nullptr) return InstanceRoute{best->instance, best->port};
  const auto named = service.ports.find("");
  if (named == service.ports.end()) return std::nullopt;
  const auto owner = model::instance_at_address(dialed.ip.v4_value(), addressed_endpoints(named->second));
  if (!owner) return std::nullopt;
  for (const auto& [port, endpoints] : service.udp_ports) {
    const auto endpoint = std::ranges::find(endpoints, *owner, hash_of);
    if (endpoint != endpoints.end() && endpoint->port == dialed.port) return InstanceRoute{*owner, port};
  }
  return InstanceRoute{*owner, model::udp_port_name(dialed.port)};
}

EndReport why_no_udp_instance(const ProxySnapshot& snapshot, const UdpTarget& asked, EndReport report) {
  const auto known = find_endpoints(snapshot, asked.called);
  const bool has_instances = known != nullptr && (!known->ports.empty() || !known->udp_ports.empty());
  if (!has_instances || known->udp_ports.contains(asked.port)) return report;
  return {ReasonCode::PortUnknown,
          fmt::format("no instance has the port {}; add it to udp_ports, on a host with {} or later",
                      asked.port, model::first_release_with(model::kUdpLevel)),
          {}};
}

// The kernel reuses cookies only after a reboot.
std::uint64_t udp_flow_name(const SenderFlow& flow, std::string_view node_id) {
  Bytes bytes(node_id);
  append_be64(bytes, flow.socket);
  append_be32(bytes, flow.uid);
  for (const net::Address& address : {flow.sender, flow.mesh}) {
    append_be32(bytes, address.ip.v4_value());
    append_be16(bytes, address.port);
  }
  return xxh3_64(bytes) | 1;
}

}  // namespace

class UdpRouter::Flow final : public UdpFlowTable::Flow {
 public:
  Flow(UdpRouter& owner, const std::string& budget, const SenderFlow& sender, const CallerFacts& facts)
      : UdpFlowTable::Flow(owner.limits_, budget), key(sender), caller(facts), owner_(owner) {
    // A flow that expires here before it does at the destination returns with the same number.
    id.name = udp_flow_name(sender, owner.worker_.snapshot()->node_id.text());
    id.number = static_cast<std::uint32_t>(id.name >> 32);
    while (!owner.by_id_.emplace(id.number, this).second) ++id.number;
  }
  ~Flow() override { owner_.by_id_.erase(id.number); }

  void use(const UdpTunnel& next) {
    serial = next.serial();
    if (lineages[0] != next.lineage()) lineages = {next.lineage(), lineages[0]};
  }

  const SenderFlow key;
  const CallerFacts caller;
  UdpFlowId id{};
  std::uint64_t generation = 0;
  bool is_provisional = false;  // its failure applies only to rerouted datagrams
  MonoTime routed_at = kNever;
  Affinity affinity;
  UdpTunnel* tunnel = nullptr;
  model::InstanceHash instance = model::kAnyInstance;  // of the last route, perhaps in the previous process
  std::uint64_t serial = 0;                            // of the last tunnel
  // Of the tunnels that may carry replies: those to the current instance and to the one before.
  std::array<std::uint64_t, 2> lineages{};
  std::uint32_t reroutes = 0;       // since a tunnel of the flow was open
  std::shared_ptr<UdpMeter> meter;  // without a tunnel
  std::unique_ptr<EndReport> failure;

 private:
  void expire() override { owner_.flows_.erase(owner_.flows_.find(key)); }

  UdpRouter& owner_;
};

UdpRouter::UdpRouter(ConnectionTable& table, DatagramSource& source)
    : table_(table),
      worker_(table.worker()),
      source_(source),
      limits_(worker_.loop(), {.per_caller = kUdpFlowsPerCallerMax, .total = kUdpFlowsMax}, flow_count_,
              worker_.metrics().families().udp_flows.with({"outbound"})) {}

UdpRouter::~UdpRouter() { stop(); }

void UdpRouter::start() {
  if (state_ != State::New) return;
  state_ = State::Started;
  source_.start(worker_.loop(), *this);
}

void UdpRouter::stop() {
  if (std::exchange(state_, State::Stopped) == State::Started) source_.stop();
  interrupted_.clear();
}

void UdpRouter::on_ready() {
  if (!std::exchange(can_reply_, true)) resume_timer_.start_after({});
}

// ---- datagrams ----

UdpRouter::Flow& UdpRouter::flow_of(const SenderFlow& key, const CallerFacts& caller) {
  auto found = flows_.find(key);
  if (found == flows_.end()) {
    const CallerName source = caller_of(*worker_.snapshot(), caller, worker_.cgroups()).source;
    const std::string budget = source.is_local_node() ? fmt::format("uid {}", key.uid) : source.text();
    auto flow = std::make_unique<Flow>(*this, budget, key, caller);
    found = flows_.emplace(key, std::move(flow)).first;
  }
  return *found->second;
}

void UdpRouter::on_datagram(const SenderFlow& key, const CallerFacts& caller, ByteView payload) {
  Flow& flow = flow_of(key, caller);
  flow.touch(false);
  if (flow.generation != generation_ || flow.is_provisional) route(flow);
  if (flow.tunnel == nullptr) return flow.meter->dropped(*flow.failure);
  if (flow.tunnel->is_open()) flow.reroutes = 0;
  forward(flow, payload);
}

void UdpRouter::forward(Flow& flow, ByteView payload) {
  flow.tunnel->send(flow.id, payload);
  if (std::ranges::find(unflushed_, flow.tunnel) == unflushed_.end()) unflushed_.push_back(flow.tunnel);
}

void UdpRouter::on_batch_end(std::uint64_t lost) {
  flush();
  if (lost == 0) return;
  table_.udp()
      .meters.of({.source = CallerName::of_node(worker_.snapshot()->node_name)})
      ->dropped({ReasonCode::Overloaded, "the agent did not take them from the kernel in time", {}}, lost);
}

void UdpRouter::flush() {
  for (UdpTunnel* tunnel : unflushed_) tunnel->flush();
  unflushed_.clear();
}

bool UdpRouter::reply(std::uint32_t id, ByteView payload, std::uint64_t lineage) {
  const auto found = by_id_.find(id);
  if (found == by_id_.end() || std::ranges::count(found->second->lineages, lineage) == 0) return false;
  found->second->touch(true);
  return source_.reply(found->second->key, payload);
}

bool UdpRouter::resend(std::uint32_t id, ByteView payload, std::uint64_t tunnel) {
  const auto found = by_id_.find(id);
  if (found == by_id_.end()) return false;
  Flow& flow = *found->second;
  if (flow.serial == tunnel && ++flow.reroutes > worker_.limits().attempts_max) return false;
  if (flow.generation != generation_) route(flow, Pick::NotFailed);
  if (flow.tunnel == nullptr) {
    flow.reroutes = 0;
    return false;
  }
  forward(flow, payload);
  return true;
}

// ---- routes ----

UdpRouter::Choice UdpRouter::identify_and_choose(const Flow& flow, UdpTarget& asked, Pick pick) {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const net::Address& mesh = flow.key.mesh;
  const ServiceName* service =
      udp_service_at(snapshot, find_block_service_ip(snapshot, mesh.ip).value_or(mesh.ip));
  asked.sender = flow.key.sender;
  asked.port = model::udp_port_name(mesh.port);
  if (service != nullptr) asked.called = asked.service = *service;
  Admission::Identity identity = worker_.admission().identify_process(flow.caller, asked.called, nullptr);
  asked.source = std::move(identity.source);
  if (asked.source.is_local_node()) asked.user = fmt::format(" uid {}", flow.key.uid);
  if (identity.rejection) return std::move(*identity.rejection);
  if (service == nullptr)
    return EndReport{ReasonCode::NoRoute, "no service has this address", {}, mesh.to_string()};
  return choose(flow, asked, pick);
}

void UdpRouter::route(Flow& flow, Pick pick) {
  UdpTarget asked;
  Choice choice = identify_and_choose(flow, asked, pick);
  flow.generation = generation_;
  flow.is_provisional = false;
  flow.tunnel = nullptr;
  if (auto* failure = std::get_if<EndReport>(&choice)) {
    flow.is_provisional = pick == Pick::NotFailed;
    flow.meter = table_.udp().meters.of({.source = asked.source, .destination = asked.called});
    flow.failure = std::make_unique<EndReport>(std::move(*failure));
    return;
  }
  auto& target = std::get<UdpTarget>(choice);
  flow.routed_at = worker_.loop().now();
  flow.affinity = {target.among, target.candidate.id};
  if (target.candidate.endpoint != nullptr) flow.instance = hash_of(*target.candidate.endpoint);
  flow.tunnel = &tunnel_to(std::move(target));
  flow.meter.reset();
  flow.use(*flow.tunnel);
}

UdpRouter::Choice UdpRouter::choose(const Flow& flow, const UdpTarget& asked, Pick pick) {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const auto target_at = [&asked](const ServiceName& service, const std::string& port) {
    return UdpTarget{asked.source, asked.user, asked.sender, asked.called, service, port};
  };
  if (!is_loaded(snapshot, asked.called)) return target_at(asked.called, asked.port);
  InstanceRoute pinned{.port = asked.port};
  if (const auto service_ip = find_block_service_ip(snapshot, flow.key.mesh.ip)) {
    const auto known = find_endpoints(snapshot, asked.called);
    const auto found =
        known == nullptr ? std::nullopt : find_udp_instance(*known, *service_ip, flow.key.mesh);
    if (!found) return EndReport{ReasonCode::NoRoute, "no instance has the address that was dialed", {}};
    pinned = *found;
  }
  const auto chain = pinned.instance == model::kAnyInstance ? find_chain(snapshot, asked.called) : nullptr;
  const auto upstream = find_upstream(snapshot, asked.source, asked.called);
  Asked question{.service = asked.called,
                 .port = pinned.port,
                 .caller = &asked.source,
                 .upstream = upstream.get(),
                 .pinned = pinned.instance,
                 .preferred = pinned.preferred,
                 .udp = true};
  if (chain != nullptr) {
    question.targets = chain->targets();
    question.sticky = sticky_connection(*chain, snapshot, asked.source, asked.sender);
  }
  if (flow.affinity.among != nullptr) question.affinities = {&flow.affinity, 1};
  // An adopted flow has an instance, but no affinity.
  if (flow.instance != model::kAnyInstance && (pick == Pick::Same || flow.affinity.among == nullptr))
    question.preferred = flow.instance;

  const MonoTime now = worker_.loop().now();
  const MonoTime avoid_since = std::min<MonoTime>(flow.routed_at, now - kUdpRetryInterval);
  std::optional<UdpTarget> fallback;
  Attempts attempts;
  for (; attempts.next(worker_.selector(), question, now); attempts.exclude()) {
    UdpTarget target = target_at(attempts.service(asked.called), pinned.port);
    target.is_last = !attempts.has_other(worker_.selector(), question, now);
    target.relies_on_checks = attempts.relies_on_checks();
    target.among = &attempts.candidates();
    target.candidate = std::move(attempts.chosen());
    const auto past = history_.empty() ? history_.end() : history_.find(target.key());
    if (pick == Pick::Same || past == history_.end() || past->second.failed_at == MonoTime{} ||
        past->second.failed_at < avoid_since)
      return target;
    if (!fallback && pick == Pick::Any) fallback = std::move(target);
  }
  if (attempts.needs_load()) return target_at(attempts.service(asked.called), asked.port);
  if (fallback) return std::move(*fallback);
  return why_no_udp_instance(snapshot, target_at(asked.called, pinned.port), attempts.nobody());
}

// ---- tunnels ----

UdpTunnel& UdpRouter::tunnel_to(UdpTarget target) {
  const std::string key = target.key();
  UdpTunnel*& tunnel = tunnels_[key];
  if (tunnel != nullptr) return *tunnel;
  const auto past = history_.find(key);
  const History before = past == history_.end() ? History{} : past->second;
  const std::uint64_t serial = ++last_serial_;
  const UdpTunnel::Numbers numbers{serial, before.lineage != 0 ? before.lineage : serial};
  auto created = std::make_unique<UdpTunnel>(table_, *this, std::move(target), numbers,
                                             std::max(before.next_dial, worker_.loop().now()));
  tunnel = created.get();
  worker_.metrics().accepted(Direction::Outbound);
  table_.add(std::move(created));
  return *tunnel;
}

void UdpRouter::detach(UdpTunnel& tunnel) {
  const auto found = tunnels_.find(tunnel.key());
  if (found == tunnels_.end() || found->second != &tunnel) return;
  tunnels_.erase(found);
  history_of(tunnel.key()).lineage = tunnel.lineage();
  ++generation_;
}

UdpRouter::History& UdpRouter::history_of(const std::string& key) {
  if (history_.empty()) history_timer_.start_after(kUdpIdleTimeout);
  return history_[key];
}

void UdpRouter::delay(const std::string& key, MonoTime since) {
  MonoTime& next = history_of(key).next_dial;
  next = std::max<MonoTime>(next, since + kUdpRetryInterval);
}

void UdpRouter::avoid(const std::string& key) {
  history_of(key).failed_at = worker_.loop().now();
  ++generation_;
}

void UdpRouter::forget_history() {
  std::erase_if(history_, [now = worker_.loop().now()](const auto& entry) {
    return now - std::max(entry.second.next_dial, entry.second.failed_at) >= kUdpIdleTimeout;
  });
  if (!history_.empty()) history_timer_.start_after(kUdpIdleTimeout);
}

// ---- flows without a tunnel ----

void UdpRouter::on_interrupted(const UdpTunnel& tunnel) {
  if (state_ == State::Stopped) return;
  interrupted_[tunnel.lineage()] = kUdpResumeRoundsMax;
  resume_timer_.start_after({});
}

// The flows need not leave an instance whose agent has only restarted.
void UdpRouter::on_opened(const UdpTunnel& tunnel) {
  if (interrupted_.contains(tunnel.lineage())) history_of(tunnel.key()).failed_at = {};
}

// Each flow is identified again, because flows that shared a tunnel may no longer be the same caller.
void UdpRouter::resume_flows() {
  if (!can_reply_) return;  // until then, the destination holds replies or gives them to the previous process
  const std::map<std::uint64_t, int> rounds = std::exchange(interrupted_, {});
  if (rounds.empty()) return;
  for (const auto& [key, flow] : flows_) {
    const auto round = rounds.find(flow->lineages[0]);
    if (round == rounds.end()) continue;
    UdpTunnel* tunnel = tunnel_to_resume(*flow);
    if (round->second > 1 && (tunnel == nullptr || !tunnel->is_open()))
      interrupted_[tunnel != nullptr ? tunnel->lineage() : round->first] = round->second - 1;
    if (tunnel == nullptr) continue;
    if (flow->serial != tunnel->serial()) (void)tunnel->name(flow->id);
    flow->use(*tunnel);
    tunnel->flush();
  }
  if (!interrupted_.empty()) resume_timer_.start_after(kUdpRetryInterval);
}

// Null unless the flow's instance is available. Only a datagram moves a flow to another one.
UdpTunnel* UdpRouter::tunnel_to_resume(const Flow& flow) {
  UdpTarget asked;
  Choice choice = identify_and_choose(flow, asked, Pick::Same);
  auto* target = std::get_if<UdpTarget>(&choice);
  if (target == nullptr) return nullptr;
  if (target->candidate.endpoint == nullptr) {
    (void)tunnel_to(std::move(*target));  // it loads the service
    return nullptr;
  }
  return hash_of(*target->candidate.endpoint) == flow.instance ? &tunnel_to(std::move(*target)) : nullptr;
}

std::vector<HandedUdpFlow> UdpRouter::routed_flows() const {
  std::vector<HandedUdpFlow> routed;
  for (const auto& [key, flow] : flows_) {
    if (flow->instance == model::kAnyInstance) continue;
    HandedUdpFlow& one = routed.emplace_back();
    one.socket = key.socket;
    one.uid = key.uid;
    one.cgroup = flow->caller.cgroup.value_or(0);
    one.sender = key.sender.to_string();
    one.mesh = key.mesh.to_string();
    one.instance = flow->instance;
    one.tunnel = flow->lineages[0];
  }
  return routed;
}

void UdpRouter::adopt(const std::vector<HandedUdpFlow>& handed) {
  std::map<std::uint64_t, std::uint64_t> lineages;  // by those of the other process
  for (const HandedUdpFlow& one : handed) {
    const auto sender = net::Address::parse(one.sender);
    const auto mesh = net::Address::parse(one.mesh);
    if (!sender.ok() || !mesh.ok() || !sender->ip.is_v4() || !mesh->ip.is_v4()) continue;
    CallerFacts caller{.uid = one.uid};
    if (one.cgroup != 0) caller.cgroup = one.cgroup;
    Flow& flow = flow_of({one.socket, one.uid, *sender, *mesh}, caller);
    if (flow.instance != model::kAnyInstance) continue;  // this process has already routed it
    std::uint64_t& lineage = lineages[one.tunnel];
    if (lineage == 0) lineage = ++last_serial_;
    flow.instance = one.instance;
    flow.lineages[0] = lineage;
    if (state_ != State::Stopped) interrupted_[lineage] = kUdpResumeRoundsMax;
  }
  if (!lineages.empty()) resume_timer_.start_after({});
}

}  // namespace mesh::proxy
