// A large site in the simulator: 10,000 agents and 172,000 instances, with the real anti-entropy, watch streams, codecs and
// state machine. One server applies what it is told at once (Raft costs the same for any number of agents); its streams are
// spread over several hubs, as over several servers. Tells for one change: bytes on each stream, CPU time of a hub and of an
// agent, and the virtual time until all agents know it. Virtual time leaves CPU time out, so the hub's is told beside it.
//
//   sim_10k [agents] [instances] [changes]
#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <vector>

#include "agent/state/catalog_link.h"
#include "base/telemetry/log.h"
#include "server/fsm/state_machine.h"
#include "server/rpc/watch_hub.h"
#include "tests/sim/mesh/rpc_network.h"
#include "tests/sim/mesh/virtual_loop.h"
#include "tests/sim/profile.h"

namespace mesh::sim {
namespace {

constexpr HostId kHubs = 3;
constexpr Duration kCommit = milliseconds(3);  // from the leader's arm to a quorum's disks and back

Duration cpu_time() { return seconds(1) * std::clock() / CLOCKS_PER_SEC; }  // of this process

struct Hub {
  Process process;
  std::unique_ptr<net::Loop> loop;
  net::RpcServer rpc;
  std::unique_ptr<server::WatchHub> watches;
  Hub(EventQueue& queue, HostId host) : process(queue, HostClock(queue.now(), MonoTime(hours(host)), 0)) { process.start(); }
};

struct Site;

struct Agent {
  Process process;
  std::unique_ptr<net::Loop> loop;
  RpcClient channel;
  agent::ServerClient servers;
  agent::LocalState local;
  agent::CatalogLink link;
  Agent(Site& site, HostId host, agent::LocalState runs);
};

struct Site final : server::StateObserver {
  EventQueue queue;
  Network network;
  RpcNetwork rpc;
  server::StateMachine machine;
  std::uint64_t index = 0;
  std::vector<std::unique_ptr<Hub>> hubs;
  std::vector<std::unique_ptr<Agent>> agents;
  Duration hub_time{};          // CPU, of the changes so far
  std::uint64_t hub_bytes = 0;  // of the last change, on one stream

  explicit Site(HostId count)
      : network(queue, Rng(1), calm_network(), kHubs + count, [](HostId, HostId, const Bytes&) {}), rpc(queue, network, Rng(2), std::size_t{1} << 20) {}

  void apply(model::Command command) {
    command.time = WallTime(queue.now().time_since_epoch());
    command.random = Bytes(model::kCommandRandomBytes, 'r');
    (void)machine.apply(raft::Index(++index), model::encode_command(command));
  }
  void on_changes(const model::ChangeSet& changes, const server::State& state) override {
    const Duration began = cpu_time();
    for (const auto& hub : hubs) hub->watches->on_changes(changes, state.catalog());
    hub_time += cpu_time() - began;
    hub_bytes = mesh::encode(changes).size();
  }
  void on_loaded(const server::State&) override {}

  void open_hubs() {
    for (HostId host = 0; host < kHubs; ++host) {
      hubs.push_back(std::make_unique<Hub>(queue, host));
      Hub& hub = *hubs.back();
      hub.loop = make_loop(hub.process);
      hub.watches = std::make_unique<server::WatchHub>(*hub.loop, server::WatchHub::Source{[this] { return index; }, [] { return Duration(0); }});
      hub.watches->on_loaded(machine.state().catalog());
      hub.rpc.handle_stream({model::kWatchPath}, [&hub](const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream) {
        hub.watches->subscribe(decode<model::WatchRequest>(request.body).value(), std::move(stream));
      });
      hub.rpc.handle({model::kApplyPath}, [this](const net::RpcRequest& request, net::RpcReply reply) {
        auto held = std::make_shared<net::RpcReply>(std::move(reply));
        queue.after(kCommit, [this, held, command = decode<model::ApplyRequest>(request.body).value().command] {
          apply(command);
          model::CommandResult result;
          result.index = index;
          held->finish(mesh::encode(result));
        });
      });
      rpc.listen(host, hub.process, hub.rpc);
    }
    machine.set_observer(this);
  }
  [[nodiscard]] bool all_know() const {
    const std::uint64_t now = machine.state().catalog().hash();
    return std::all_of(agents.begin(), agents.end(), [&](const auto& agent) { return agent->link.replica().catalog().hash() == now; });
  }
  Duration run_until_all_know() {
    const MonoTime from = queue.now();
    while (!all_know()) queue.run_until(queue.now() + microseconds(200));
    return queue.now() - from;
  }
};

Agent::Agent(Site& site, HostId host, agent::LocalState runs)
    : process(site.queue, HostClock(site.queue.now(), MonoTime(hours(1)), 0)),
      loop((process.start(), make_loop(process))),
      channel(site.rpc, process, Rng(host), {host, {net::RpcPeer::Kind::Agent, fmt::format("{}", host)}, {host % kHubs}}),
      servers(*loop, channel, Rng(host + 1)), local(std::move(runs)),
      link({*loop, channel, servers}, Rng(host + 2), local, [] {}) {}

agent::LocalState runs_on(std::size_t host, std::size_t services) {
  model::Node node;
  node.id = model::NodeId(fmt::format("10000000-0000-4000-8000-{:012}", host));
  node.name = fmt::format("host-{}", host);
  node.address = "10.0.0.1";
  node.datacenter = "dc1";
  agent::LocalState out(node);
  for (std::size_t i = 0; i < services; ++i) {
    model::ServiceDefinition definition;
    definition.name = fmt::format("service-{}", (host * 7 + i) % 1'000);
    definition.id = fmt::format("{}-{}", definition.name, i);
    definition.port = 8080;
    CHECK(out.add_service(definition, {}).ok(), "a service");
  }
  return out;
}

model::Command registration_of(const agent::LocalState& local) {
  model::RegisterCommand body;
  body.node = local.node();
  for (const auto& [id, service] : local.services()) body.services.push_back(service.instance);
  return model::make_command(std::move(body));
}

double micros(Duration time) { return static_cast<double>(time.count()) / 1'000; }

int run(std::size_t agents, std::size_t instances, int changes) {
  set_log_level(LogLevel::Error);
  Site site(static_cast<HostId>(agents));
  std::vector<agent::LocalState> locals;
  for (std::size_t host = 0; host < agents; ++host) {
    locals.push_back(runs_on(host, instances / agents + (host % agents < instances % agents ? 1 : 0)));
    site.apply(registration_of(locals.back()));
  }
  site.open_hubs();
  for (std::size_t host = 0; host < agents; ++host) {
    site.agents.push_back(std::make_unique<Agent>(site, static_cast<HostId>(kHubs + host), std::move(locals[host])));
    site.agents.back()->link.restore(site.machine.state().catalog(), site.agents.back()->process.now());
    site.agents.back()->link.start();
  }
  site.queue.run_until(site.queue.now() + seconds(2));
  const std::uint64_t settled = site.index;
  fmt::print("{} agents, {} instances, {} hubs; {} writes while all came back with their last catalog\n", agents,
             site.machine.state().catalog().instance_count(), kHubs, settled - agents);

  std::vector<Duration> known;
  site.hub_time = {};
  const Duration began = cpu_time();
  for (int i = 0; i < changes; ++i) {
    Agent& agent = *site.agents[static_cast<std::size_t>(i) * 37 % agents];
    model::ServiceDefinition definition;
    definition.name = "new";
    definition.id = fmt::format("new-{}", i);
    definition.port = 9090;
    CHECK(agent.local.add_service(definition, {}).ok(), "a service");
    agent.link.set_local(agent.local);
    const std::uint64_t before = site.index;
    while (site.index == before) site.queue.run_until(site.queue.now() + microseconds(200));
    known.push_back(site.run_until_all_know());
  }
  const Duration took = cpu_time() - began;
  std::sort(known.begin(), known.end());
  fmt::print("a service that starts: {} B to each agent; after the commit all know in {:.1f} ms (median), {:.1f} ms (most) of virtual time\n",
             site.hub_bytes, micros(known[known.size() / 2]) / 1'000, micros(known.back()) / 1'000);
  const double hub_us = micros(site.hub_time) / changes / kHubs;
  fmt::print("CPU for each: {:.0f} us at a hub ({:.2f} us a stream), {:.1f} us at an agent, with the simulator's own\n", hub_us,
             hub_us * kHubs / static_cast<double>(agents), micros(took - site.hub_time) / changes / static_cast<double>(agents));
  return site.index == settled + static_cast<std::uint64_t>(changes) ? 0 : 1;
}

}  // namespace
}  // namespace mesh::sim

int main(int argc, char** argv) {
  const auto number = [&](int at, std::size_t otherwise) { return argc > at ? std::strtoul(argv[at], nullptr, 10) : otherwise; };
  return mesh::sim::run(number(1, 10'000), number(2, 172'000), static_cast<int>(number(3, 20)));
}
