#include "tests/sim/mesh/mesh_agent.h"

#include <array>
#include <numeric>
#include <utility>
#include <vector>

#include "agent/state/catalog_cache.h"
#include "agent/state/catalog_link.h"
#include "agent/http_api/shared_reads.h"
#include "agent/rpc/server_client.h"
#include "model/rpc/protocol.h"
#include "tests/random_command.h"
#include "tests/sim/mesh/readers.h"
#include "tests/sim/mesh/virtual_loop.h"
#include "tests/sim/outcome.h"

namespace mesh::sim {
namespace {

constexpr std::uint64_t kServices = 5;     // names
constexpr std::uint64_t kInstances = 3;    // of each on a host, at most
constexpr std::uint64_t kKeys = 3;
constexpr std::uint64_t kReaders = 2;      // on a host, of each kind
constexpr std::string_view kClusterId = "c0000000-0000-4000-8000-000000000000";
constexpr std::array kStates{model::CheckStatus::Critical, model::CheckStatus::Warning, model::CheckStatus::Passing};

model::Node node_of(HostId host) {
  model::Node out;
  out.id = model::NodeId(node_id_of(host));
  out.name = fmt::format("host-{}", host);
  out.address = fmt::format("10.0.0.{}", host + 1);
  out.datacenter = "dc1";
  out.version = "1.0.0";
  return out;
}

std::vector<HostId> first_hosts(HostId count) {
  std::vector<HostId> out(count);
  std::iota(out.begin(), out.end(), HostId{0});
  return out;
}

std::string service_name(std::uint64_t service) { return fmt::format("s{}", service); }
std::string key_name(std::uint64_t key) { return fmt::format("k{}", key); }

model::ServiceDefinition draw_service(Rng& rng) {
  model::ServiceDefinition out;
  out.name = service_name(rng.below(kServices));
  out.id = fmt::format("{}-{}", out.name, rng.below(kInstances));
  out.port = static_cast<std::uint16_t>(8000 + rng.below(3));
  if (rng.below(2) == 0) out.tags = {fmt::format("v{}", rng.below(3))};
  if (rng.below(4) == 0) out.upstreams.emplace_back().name = service_name(rng.below(kServices));
  model::CheckDefinition& check = out.check.emplace();
  check.ttl = seconds(30);
  return out;
}

// The authority begins, is replaced, loses a root; join tokens come in between.
model::Command draw_authority_change(Rng& rng) {
  const auto root = [&rng] { return fmt::format("root-{}", rng.below(3)); };
  switch (rng.below(4)) {
    case 0: {
      model::InitCommand body;
      body.cluster_id = kClusterId;
      body.root.emplace().id = root();
      body.root->active = true;
      return model::make_command(body);
    }
    case 1: {
      model::JoinTokenPutCommand body;
      body.token.id = fmt::format("token-{}", rng.below(9));
      return model::make_command(body);
    }
    case 2:
      return model::make_command(model::RootRevokeCommand{root()});
    default: {
      model::RootReplaceCommand body;
      body.root.id = body.sealed_key.root_id = root();
      body.root.active = true;
      body.replaces = root();
      return model::make_command(body);
    }
  }
}

// Of a key that the map has.
template <class Map>
std::string draw_key(const Map& map, Rng& rng) {
  auto at = map.begin();
  for (std::uint64_t i = rng.below(map.size()); i > 0; --i) ++at;
  return at->first;
}

}  // namespace

std::string node_id_of(HostId host) { return fmt::format("10000000-0000-4000-8000-{:012}", host); }

// What a crash destroys.
struct MeshAgent::Running {
  MeshAgent& owner;
  std::unique_ptr<net::Loop> loop;
  RpcClient channel;
  agent::ServerClient servers;
  agent::CatalogLink link;
  agent::SharedReads reads;
  agent::AgentViewPtr view;
  std::vector<std::unique_ptr<ServiceReader>> service_readers;
  std::vector<std::unique_ptr<KeyReader>> key_readers;

  explicit Running(MeshAgent& of);
  void publish();
};

MeshAgent::Running::Running(MeshAgent& of)
    : owner(of), loop(make_loop(of.process_)),
      channel(of.around_.network, of.process_, of.rng_.fork(),
              {of.host_, {net::RpcPeer::Kind::Agent, fmt::format("{}", of.host_)}, first_hosts(of.around_.profile.cluster.servers)}),
      servers(*loop, channel, of.rng_.fork()),
      link({*loop, channel, servers}, of.rng_.fork(), of.local_, [this] { publish(); }),
      reads(*loop, servers, of.rng_.fork(), nullptr) {}

// As Agent does for the API's loop.
void MeshAgent::Running::publish() {
  const agent::Replica& replica = link.replica();
  if (replica.ready()) owner.around_.checker.on_shown(owner.host_, replica.catalog());
  view = std::make_shared<agent::AgentView>(agent::AgentView{.datacenter = "dc1",
                                                             .domain = "mesh",
                                                             .local = owner.local_,
                                                             .catalog = replica.catalog(),
                                                             .replica_ready = replica.ready(),
                                                             .connected = replica.connected(),
                                                             .fresh_at = replica.fresh_at(),
                                                             .leader = "10.0.0.1:8300",
                                                             .demand = link.demand()});
  reads.on_view(view);
  for (const auto& reader : service_readers) reader->on_shown(*view);
}

MeshAgent::MeshAgent(const Around& around, HostId host, Rng rng)
    : around_(around), host_(host), rng_(rng), process_(around.queue, HostClock(around.queue.now(), MonoTime(hours(1 + host)), 0)),
      local_(node_of(host)), slow_(rng_.chance_ppm(around.profile.slow_ppm)) {}

MeshAgent::~MeshAgent() = default;

// --- life

void MeshAgent::start() {
  process_.start();
  around_.checker.on_agent_start(host_);
  running_ = std::make_unique<Running>(*this);
  if (slow_) running_->channel.set_pace(around_.profile.slow_pace);
  if (rng_.chance_ppm(around_.profile.cache_lost_ppm)) cache_.clear();
  if (!cache_.empty()) {
    auto cached = agent::parse_catalog_cache(cache_, kClusterId);
    CHECK(cached.ok(), "{}", cached.error().message);
    TRACE(around_.queue, "agent {} starts with the catalog of {}", host_, cached->catalog.index());
    running_->link.restore(std::move(cached->catalog), process_.now());
  }
  running_->publish();
  for (std::uint64_t i = 0; i < kReaders; ++i) {
    const ServiceReader::Parts parts{process_, running_->reads, around_.checker, [this] { return running_->view; }};
    running_->service_readers.push_back(std::make_unique<ServiceReader>(parts, rng_.fork(), service_name(rng_.below(kServices))));
    running_->key_readers.push_back(std::make_unique<KeyReader>(process_, running_->servers, rng_.fork(), key_name(rng_.below(kKeys))));
  }
  for (const auto& reader : running_->service_readers) reader->ask();
  for (const auto& reader : running_->key_readers) reader->ask();
  running_->link.start();
  keep_catalog_now_and_then();
}

void MeshAgent::crash() {
  running_.reset();
  process_.crash();
}

void MeshAgent::end_faults() {
  slow_ = false;
  if (running_ != nullptr) running_->channel.set_pace(Duration(0));
}

void MeshAgent::keep_catalog_now_and_then() {
  process_.after(rng_.between(milliseconds(500), agent::kCatalogCacheInterval), [this] {
    if (running_->link.replica().ready()) cache_ = agent::encode_catalog_cache({running_->link.replica().catalog(), {}}, kClusterId);
    keep_catalog_now_and_then();
  });
}

const model::Catalog* MeshAgent::catalog() const {
  return running_ != nullptr && running_->link.replica().ready() ? &running_->link.replica().catalog() : nullptr;
}

bool MeshAgent::follows() const { return running_ != nullptr && running_->link.replica().connected(); }

// --- what runs on its host

void MeshAgent::change() {
  if (around_.profile.subscriptions && up() && rng_.below(5) == 0) return change_replication();
  const std::uint64_t what = rng_.below(11);
  if (what == 0 && up()) return write_key();
  if (what == 10 && up()) return write_policy();
  if (what < 4 || local_.services().empty()) {
    const model::ServiceDefinition service = draw_service(rng_);
    TRACE(around_.queue, "host {}: {} runs", host_, service.id);
    CHECK(local_.add_service(service, {.source = agent::Source::Api, .replace_existing_checks = rng_.below(2) == 0}).ok(), "a service");
  } else if (what < 6) {
    const std::string id = draw_key(local_.services(), rng_);
    TRACE(around_.queue, "host {}: {} runs no more", host_, id);
    CHECK(local_.remove_service(id).ok(), "no service");
  } else if (!local_.checks().empty()) {
    const std::string id = draw_key(local_.checks(), rng_);
    const model::CheckStatus status = kStates[rng_.below(kStates.size())];
    TRACE(around_.queue, "host {}: check {} is {}", host_, id, enum_text(status));
    CHECK(local_.report_check(id, status, fmt::format("said {}", rng_.below(5))).ok(), "no check");
  }
  local_changed();
}

void MeshAgent::use(const model::Topic& topic) { running_->link.demand()->use(topic); }

void MeshAgent::change_replication() {
  const std::uint64_t what = rng_.below(12);
  if (what == 0) return use(model::Topic::addresses());
  if (what == 1) return use(model::Topic::node(node_id_of(static_cast<HostId>(rng_.below(10)))));
  const auto mode = what < 5 ? static_cast<model::Replication>(rng_.below(3)) : model::Replication::Subscriptions;
  TRACE(around_.queue, "host {}: replication {}", host_, enum_text(mode));
  write(model::make_command(model::ReplicationPutCommand{mode}));
}

void MeshAgent::add_service(const std::string& name) {
  model::ServiceDefinition definition;
  definition.name = name;
  CHECK(local_.add_service(definition, {}).ok(), "a service");
  local_changed();
}

void MeshAgent::local_changed() {
  if (!up()) return;
  process_.now_or_when_resumed([this] { running_->link.set_local(local_); });
}

void MeshAgent::write_key() {
  model::KvCommand body;
  body.key = key_name(rng_.below(kKeys));
  body.value = fmt::format("{}", rng_.below(1'000));
  write(model::make_command(body));
}

// Somebody on its host says who may call whom, for good or for a time, or where requests go.
void MeshAgent::write_policy() {
  const std::string source = service_name(rng_.below(kServices)), destination = service_name(rng_.below(kServices));
  const std::uint64_t what = rng_.below(5);
  TRACE(around_.queue, "host {}: policy {} for {} -> {}", host_, what, source, destination);
  if (what == 0) {
    model::IntentionUpsertCommand body;
    body.intention.source = source;
    body.intention.destination = destination;
    body.intention.action = model::IntentionAction::Allow;
    body.intention.audit = rng_.below(2) == 0;
    return write(model::make_command(body));
  }
  if (what == 2) return write(random_config_change(rng_));
  if (what == 1) {
    model::GrantEndCommand body;
    body.source = source;
    body.destination = destination;
    return write(model::make_command(body));
  }
  model::GrantPutCommand body;
  body.grant.source = source;
  body.grant.destination = destination;
  body.grant.until = WallTime(seconds(1 + rng_.below(60)));
  write(model::make_command(body));
}

void MeshAgent::write(model::Command command) {
  process_.now_or_when_resumed([this, moved = std::move(command)]() mutable {
    running_->servers.apply(std::move(moved), process_.now() + kWriteTime, [](const Result<model::CommandResult>&) {});
  });
}

void MeshAgent::meddle(HostId victim) {
  const std::string node = node_id_of(victim);
  model::Command command;
  if (rng_.below(4) == 0) {
    command = draw_authority_change(rng_);
  } else if (rng_.below(3) == 0) {
    model::DeregisterCommand body;
    body.node = node;
    if (rng_.below(3) != 0) body.service_id = draw_service(rng_).id;
    body.withdraw = rng_.below(2) == 0;
    command = model::make_command(body);
  } else {
    model::RegisterCommand body;
    body.node = node_of(victim);
    if (rng_.below(2) == 0) body.node.address = "10.9.9.9";
    model::ServiceInstance& instance = body.services.emplace_back();
    instance.name = service_name(rng_.below(kServices));
    instance.id = rng_.below(2) == 0 ? "stranger" : draw_service(rng_).id;
    instance.owner = static_cast<model::Owner>(rng_.below(2));
    command = model::make_command(body);
  }
  write(std::move(command));
}

}  // namespace mesh::sim
