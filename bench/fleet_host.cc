#include "bench/fleet_host.h"

#include "agent/agent.h"
#include "agent/http_api/mesh/relay_stream.h"
#include "agent/identity/certificate_keeper.h"
#include "agent/identity/join.h"
#include "agent/membership/gossip_keys.h"
#include "agent/reports/flow_history.h"
#include "agent/reports/traffic_reports.h"
#include "agent/rpc/server_links.h"
#include "agent/state/required_topics.h"
#include "base/clock.h"
#include "base/version.h"
#include "model/problems/problem_list.h"

namespace mesh::bench {
namespace {

constexpr Duration kRegistrationTimeMax = minutes(2);
constexpr Duration kCheckInterval = seconds(10);
constexpr Duration kFlowsCountedEvery = seconds(30);  // enough for every row to change between two reports
constexpr std::uint32_t kMeasuredResources = 2 * model::resource_bit(model::Resource::Conntrack) - 1;  // all

model::Node node_of(const HostPlan& plan, const agent::NodeRecord& record) {
  model::Node node;
  node.id = model::NodeId(record.node_id);
  node.name = plan.name;
  node.address = plan.address.to_string();
  node.datacenter = record.datacenter;
  node.version = std::string(version());
  node.mesh_port = 8303;
  node.meta.emplace("consul-network-segment", "");
  for (const char* tag : {"lan", "lan_ipv4", "wan", "wan_ipv4"})
    node.tagged_addresses.emplace(tag, node.address);
  return node;
}

agent::ServerChannelOptions channel_options(FleetParts& fleet, const HostPlan& plan,
                                            const agent::NodeRecord& record) {
  agent::ServerChannelOptions options{record.datacenter, agent::trust_domain_of(record)};
  options.redial.channel.metrics = &fleet.rpc_metrics;
  options.source = plan.address;
  options.wrap_dialer = [&fleet](net::RpcDialer& dialer) { return fleet.dials.wrap(dialer); };
  return options;
}

void dial(daemon::ServerLinks& links, const agent::NodeIdentity& node) {
  proxy::Identities own;
  own.node = node.identity;
  own.trust = node.trust;
  (void)links.set_servers(node.record.servers);
  links.set_identities(own);
}

// Sends like agent::HostReports on a healthy host. That class would inspect this machine for every host.
class HealthyHostReports {
 public:
  HealthyHostReports(net::Loop& loop, net::RpcChannel& servers, const HostPlan& plan)
      : loop_(loop), servers_(servers), plan_(plan) {}

  void on_view(const agent::AgentView& view) {
    const std::uint64_t term = view.has_leader() ? view.term : 0;
    if (std::exchange(term_, term) != term) timer_.start_after({});
  }

 private:
  void send() {
    if (term_ == 0) return;
    model::HostReport report;
    report.enabled = true;
    report.uptime = loop_.now() - started_;
    report.resources.push_back({.measured = kMeasuredResources});
    for (const model::ServiceDefinition& service : plan_.services)
      report.resources.push_back({.instance = service.name, .measured = kMeasuredResources});
    call_ = servers_.call({model::kHostReportPath}, encode(report), loop_.now() + seconds(5),
                          [this](const Result<Bytes>& reply) { on_reply(reply); });
  }
  void on_reply(const Result<Bytes>& reply) {
    if (!reply.ok()) return timer_.start_after(seconds(2));
    timer_.start_after(
        std::max(decode<model::HostReportReceipt>(*reply).value().refresh, model::kHostReportRefresh));
  }

  net::Loop& loop_;
  net::RpcChannel& servers_;
  const HostPlan& plan_;
  MonoTime started_ = loop_.now();
  std::uint64_t term_ = 0;
  std::unique_ptr<net::RpcCall> call_;
  net::Timer timer_{loop_, [this] { send(); }};
};

}  // namespace

class SimulatedHost::Registration {
 public:
  Registration(SimulatedHost& host, const agent::NodeIdentity& node, Done done)
      : links_(host.fleet_.handshakes, host.fleet_.rng.fork(),
               channel_options(host.fleet_, host.plan_, node.record)),
        channel_(links_.connect(host.fleet_.loop)),
        client_(host.fleet_.loop, *channel_, host.fleet_.rng.fork()) {
    dial(links_, node);
    client_.apply(model::make_command(agent::diff(host.local_, model::Catalog()).registration.value()),
                  host.fleet_.loop.now() + kRegistrationTimeMax,
                  [&host, finish = std::move(done)](const Result<model::CommandResult>& result) mutable {
                    host.fleet_.loop.destroy_later(std::move(host.registration_));
                    finish(result.ok() ? Status() : result.error());
                  });
  }

 private:
  daemon::ServerLinks links_;
  std::unique_ptr<net::RpcChannel> channel_;
  agent::ServerClient client_;
};

// Wired as in daemon/agent_part.cc and daemon/agent_services.cc.
class SimulatedHost::Running {
 public:
  Running(SimulatedHost& host, const agent::NodeIdentity& node)
      : host_(host),
        links_(fleet_.handshakes, fleet_.rng.fork(), channel_options(fleet_, host.plan_, node.record)),
        channel_({loop_, static_cast<agent::ServerChannel&>(*agent_channel_), host.replica_,
                  node.record.node_id, [this](const model::Catalog& catalog) { return topics(catalog); },
                  host.other_pairs_}),
        agent_(loop_, channel_, fleet_.rng.fork(), agent_options(node.record),
               [this](const agent::AgentViewPtr& view) { on_view(view); }),
        keeper_(
            loop_, channel_, fleet_.other_metrics, fleet_.rng.fork(),
            {.files = host.files_,
             .node = node,
             .on_change = [this](const agent::IdentitiesPtr& held) { links_.set_identities(*held); },
             .on_servers = [this](const std::vector<std::string>& all) { (void)links_.set_servers(all); }}),
        gossip_keys_(loop_, channel_, fleet_.rng.fork(),
                     {host.files_, host.local_.node().id, node.gossip_keys, [](ByteView) {}}) {
    dial(links_, node);
  }

  Status start() {
    agent::FlowHistory::Host state;
    for (const model::ServiceDefinition& service : host_.plan_.services) {
      model::HostPorts& ports = state.ports.emplace_back();
      ports.service = service.name;
      ports.declared = model::Exposure::Open;
      ports.reach = model::PortReach::Local;
      ports.all_local = true;
    }
    flows_.set_host(std::move(state));
    traffic_.start();
    check_timer_.start_after(fleet_.rng.between(Duration(0), kCheckInterval));
    started_ = true;
    return agent_.start(host_.plan_.services);
  }

  void set_health(bool passing) {
    const auto status = passing ? model::CheckStatus::Passing : model::CheckStatus::Critical;
    report(host_.plan_.services.at(1), status, passing ? "OK" : "connection refused");
  }
  void leave(Done done) { agent_.leave(std::move(done)); }

  [[nodiscard]] bool is_ready() const {
    return agent_.view()->has_leader() &&
           keeper_.identities()->services.size() == host_.plan_.services.size();
  }

 private:
  [[nodiscard]] agent::AgentOptions agent_options(const agent::NodeRecord& record) const {
    agent::AgentOptions options;
    options.node = host_.local_.node();
    options.domain = record.domain;
    options.cluster_id = record.cluster_id;
    options.services_allowed = record.services;
    options.shared_catalog = channel_.catalog();
    return options;
  }

  [[nodiscard]] model::TopicSet topics(const model::Catalog& catalog) const {
    agent::ChainCache chains;
    return agent::required_topics(catalog, host_.local_, {}, chains).value();
  }

  void on_view(const agent::AgentViewPtr& view) {
    if (!started_) return;
    keeper_.update(*view);
    flows_.on_view(view);
    host_reports_.on_view(*view);
    gossip_keys_.update(*view);
    relay_.update(view->connected);
    api_channel_->set_ping_intervals(agent::api_channel_pings(view->heartbeat_interval));
  }

  void report(const model::ServiceDefinition& service, model::CheckStatus status, std::string output) {
    agent_.report_check({"service:" + service.name, status, std::move(output)}, [](const Status&) {});
  }

  void run_check() {
    check_timer_.start_after(kCheckInterval);
    report(host_.plan_.services.front(), model::CheckStatus::Passing,
           fmt::format("OK at {}", to_millis(wall_now().time_since_epoch())));
  }

  void take_flows(const agent::FlowHistory::OnTaken& on_taken) {
    if (loop_.now() < next_flows_) return;
    next_flows_ = loop_.now() + kFlowsCountedEvery;
    on_taken({fleet_.plan.flows_to(host_.plan_, wall_now())});
  }

  SimulatedHost& host_;
  FleetParts& fleet_ = host_.fleet_;
  net::Loop& loop_ = fleet_.loop;
  bool started_ = false;
  MonoTime next_flows_{};
  daemon::ServerLinks links_;
  std::unique_ptr<net::RpcChannel> agent_channel_ = links_.connect(loop_);
  std::unique_ptr<net::RpcChannel> api_channel_ = links_.connect(loop_);
  ThinChannel channel_;
  agent::Agent agent_;
  agent::CertificateKeeper keeper_;
  daemon::GossipKeys gossip_keys_;
  agent::RelayStream relay_{loop_, *api_channel_, [](ByteView, const agent::RelayStream::Reply&) {}};
  HealthyHostReports host_reports_{loop_, channel_, host_.plan_};
  agent::TrafficReports traffic_{loop_, channel_, fleet_.other_metrics,
                                 [this](agent::TrafficReports::OnCalls done) { done(host_.first_pair_); }};
  agent::FlowHistory flows_{{.loop = loop_,
                             .servers = channel_,
                             .metrics = fleet_.other_metrics,
                             .data_dir = host_.files_.data_dir(),
                             .take = [this](const agent::FlowHistory::OnTaken& done) { take_flows(done); },
                             .awaits_host = true}};
  net::Timer check_timer_{loop_, [this] { run_check(); }};
};

SimulatedHost::SimulatedHost(FleetParts& fleet, const HostPlan& plan)
    : fleet_(fleet), plan_(plan), files_(fleet.folder + "/" + plan.name), replica_{fleet.node_names} {
  model::TrafficReport report = agent::merge_traffic(fleet.plan.calls_from(plan));
  if (report.pairs.empty()) return;
  first_pair_.push_back(std::move(report.pairs.back()));
  report.pairs.pop_back();
  other_pairs_ = encode(report);
}

SimulatedHost::~SimulatedHost() = default;

Status SimulatedHost::join(const model::JoinTicket& ticket) {
  MESH_TRY(joined, agent::join_cluster(ticket, {.data_dir = files_.data_dir(), .node_name = plan_.name}));
  const agent::LocalConfig empty{agent::LocalState(node_of(plan_, joined.record)), {}};
  MESH_TRY(configured, agent::apply_local_config(empty, plan_.services, {}, wall_now()));
  local_ = std::move(configured.state);
  return {};
}

void SimulatedHost::register_services(Done done) {
  const auto node = files_.read();
  if (!node.ok()) return done(node.error());
  registration_ = std::make_unique<Registration>(*this, *node, std::move(done));
}

Status SimulatedHost::start() {
  MESH_TRY(node, files_.read());
  running_ = std::make_unique<Running>(*this, node);
  return running_->start();
}

void SimulatedHost::stop() { running_.reset(); }

void SimulatedHost::set_health(bool passing) {
  if (running_) running_->set_health(passing);
}

void SimulatedHost::leave(Done done) {
  if (running_) running_->leave(std::move(done));
}

bool SimulatedHost::is_ready() const { return running_ && running_->is_ready(); }

}  // namespace mesh::bench
