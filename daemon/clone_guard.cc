#include "daemon/clone_guard.h"

#include <utility>

#include "agent/membership/gossip_peers.h"
#include "agent/state/catalog_files.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "cli/fence.h"
#include "gossip/driver.h"
#include "model/cluster/gossip_keys.h"
#include "net/crypto/crypto.h"
#include "net/host/own_address.h"
#include "net/loop/loop.h"

namespace mesh::daemon {
namespace {

constexpr Duration kOverwriteReported = seconds(5);
constexpr std::size_t kProcessIdBytes = 16;
constexpr std::size_t kChallengeBytes = 16;

net::Address own_gossip_address(const model::Config& config) {
  return {net::IpAddress::parse(config.advertise).value(), static_cast<std::uint16_t>(config.ports.gossip)};
}

Result<std::shared_ptr<const gossip::Seal>> pool_seal(const agent::NodeRecord& record, ByteView keys) {
  MESH_TRY(cluster, Uuid::parse(record.cluster_id));
  MESH_TRY(keyring, gossip::make_keyring(model::split_gossip_keys(keys)));
  return std::make_shared<const gossip::Seal>(cluster, record.datacenter, std::move(keyring));
}

// Where this identity last ran. Data from release 0.1.0 has that only in the cached catalog.
std::string last_address_of(const std::string& data_dir, const agent::NodeRecord& record) {
  if (const auto binding = agent::read_binding(agent::NodeFiles(data_dir), record.node_id))
    return binding->last_address;
  const auto cached = agent::CatalogFiles(data_dir, record.cluster_id).load();
  const model::Node* self = cached.ok() ? cached->catalog.node(model::NodeId(record.node_id)) : nullptr;
  return self == nullptr ? std::string() : self->address;
}

std::vector<net::Address> members_to_ask(const model::Config& config, const agent::NodeRecord& record) {
  std::vector<net::Address> known;
  if (const auto file = read_file(config.data_dir + "/cache/peers", ByteCount{kGossipPeersBytesMax});
      file.ok())
    if (auto peers = parse_gossip_peers(*file, record.cluster_id); peers.ok()) known = std::move(*peers);
  const net::Address self = own_gossip_address(config);
  auto members = gossip_seeds(
      {.servers = record.servers, .join = config.join, .known = known, .port = self.port, .own = self});
  members.resize(std::min(members.size(), kCloneProbesMax));
  return members;
}

// A container without a machine ID is exempt: it gets a new MAC address whenever it is recreated.
bool was_copied(const agent::HostBinding& binding, const agent::Machine& machine) {
  return !binding.machine.empty() && !agent::is_same_machine(binding, machine);
}

// The marker keeps the clone from taking over later, while the original reboots.
Error fence_host(const std::string& data_dir, const agent::NodeRecord& record, const Rival& rival) {
  const std::string reason = fmt::format(
      "this host is a clone of node {}, which was running at {} with the same identity on {}", record.name,
      rival.address.ip.to_string(), format_time(std::chrono::floor<seconds>(wall_now())));
  if (const Status saved = write_file_atomic(cli::fence_path(data_dir), reason + "\n"); !saved.ok())
    LOG_ERROR("cannot record that this host is fenced", {"error", saved.error()});
  return cli::fenced_error(reason);
}

}  // namespace

Result<std::optional<Rival>> find_rival(const model::Config& config, const agent::NodeIdentity& node) {
  MESH_TRY(id, Uuid::parse(node.record.node_id));
  MESH_TRY(seal, pool_seal(node.record, node.gossip_keys));
  net::Loop loop("clone-check");
  gossip::IdentityQuery query(loop, id);
  query.set_seal(std::move(seal));
  const net::Address self = own_gossip_address(config);
  const auto last = net::IpAddress::parse(last_address_of(config.data_dir, node.record));
  const Bytes challenge = net::random_bytes(kChallengeBytes);
  std::optional<Rival> rival;
  std::set<net::Address> probed;
  std::size_t probing = 0;
  const auto probe = [&](const net::Address& address) {
    if (address.ip == self.ip || net::is_own_address(address.ip) || !probed.insert(address).second) return;
    ++probing;
    auto on_response = [&, address](const std::optional<Bytes>& sealed) {
      --probing;
      if (!sealed) return;
      const auto claim = agent::open_claim(*sealed, agent::claim_key(node), challenge);
      // Release 0.1.0 sends no proof, so it counts only at an address that this node is known to have had.
      if (claim || (last.ok() && *last == address.ip)) rival = Rival{address, claim};
    };
    query.probe(address, challenge, loop.now() + kCloneProbeTimeout, on_response);
  };
  if (last.ok()) probe({*last, self.port});
  std::size_t locating = 0;
  bool located = false;
  for (const net::Address& member : members_to_ask(config, node.record)) {
    ++locating;
    query.locate(member, loop.now() + kCloneProbeTimeout, [&](const Result<net::Address>& address) {
      --locating;
      located = located || address.ok();
      if (address.ok()) probe(*address);
    });
  }
  loop.run_until([&] { return rival || (probing == 0 && (located || locating == 0)); },
                 2 * kCloneProbeTimeout);
  return rival;
}

Status check_not_clone(const model::Config& config, const agent::NodeIdentity& node) {
  if (const auto reason = cli::fence_reason(config.data_dir)) return cli::fenced_error(*reason);
  (void)remove_tree(cli::unclaimed_path(config.data_dir));
  const agent::NodeFiles files(config.data_dir);
  const agent::Machine machine = agent::this_machine(config.advertise);
  const auto stored = agent::read_binding(files, node.record.node_id);
  // An ordinary restart or graceful replacement does not wait for the network.
  if (stored && stored->last_address == machine.address && agent::is_same_machine(*stored, machine))
    return {};

  agent::HostBinding binding = stored.value_or(agent::bind_to(machine, node.record.node_id));
  agent::IdentityClaim own = agent::claim_of(binding, machine);
  own.started_at = WallTime::max();  // a running process wins a tie, whatever the clocks say
  MESH_TRY(rival, find_rival(config, node));
  if (rival && (!stored || !rival->claim || agent::outranks(*rival->claim, own)))
    return fence_host(config.data_dir, node.record, *rival);

  // Raft relies on a voter never forgetting an entry, so two disks must not take turns as one server.
  if (node.record.kind == model::JoinKind::Server && was_copied(binding, machine) &&
      binding.last_address != machine.address) {
    (void)write_file_atomic(cli::unclaimed_path(config.data_dir), "");
    return error(Code::Denied, "{}; {}", cli::kUnclaimedServer, cli::kUnclaimedRemedy);
  }
  if (!agent::is_same_machine(binding, machine)) {
    LOG_WARN("this identity was created on another machine; continuing because no other host holds it",
             {"try", "'meshctl identity claim' if the node has moved, 'meshctl identity reset' on a clone"});
  }
  binding.last_address = machine.address;
  if (const Status saved = agent::write_binding(files, binding); !saved.ok())
    LOG_WARN("cannot record this host's address", {"error", saved.error()});
  return {};
}

CloneGuard::CloneGuard(net::Loop& loop, const model::Config& config, const agent::NodeIdentity& node,
                       UniqueFunction<void(const Error&)> on_fenced)
    : loop_(loop),
      files_(config.data_dir),
      record_(node.record),
      machine_(agent::this_machine(config.advertise)),
      self_(own_gossip_address(config)),
      started_at_(wall_now()),
      process_(net::random_bytes(kProcessIdBytes)),
      claim_key_(agent::claim_key(node)),
      on_fenced_(std::move(on_fenced)),
      query_(loop, Uuid::parse(node.record.node_id).value()),
      timer_(loop, [this] { probe_suspects(); }) {
  set_keys(node.gossip_keys);
}

void CloneGuard::set_keys(ByteView keys) {
  if (auto seal = pool_seal(record_, keys); seal.ok()) query_.set_seal(std::move(*seal));
}

void CloneGuard::seen_at(const net::Address& address) {
  if (address == self_ || suspects_.size() >= kCloneProbesMax || !suspects_.insert(address).second) return;
  timer_.start_at(std::max(next_probe_, loop_.now()));
}

void CloneGuard::catalog_has(const std::string& ip) {
  const bool was_registered = std::exchange(registered_, ip == machine_.address);
  if (registered_) return;
  if (was_registered) {
    overwriter_ = ip;
    overwritten_at_ = loop_.now();
  }
  if (const auto other = net::IpAddress::parse(ip); other.ok()) seen_at({*other, self_.port});
}

void CloneGuard::probe_suspects() {
  next_probe_ = loop_.now() + kCloneProbeInterval;
  for (const net::Address& address : std::exchange(suspects_, {})) {
    const Bytes challenge = net::random_bytes(kChallengeBytes);
    auto on_response = [this, address, challenge](const std::optional<Bytes>& sealed) {
      if (sealed) on_rival({address, agent::open_claim(*sealed, claim_key_, challenge)});
    };
    query_.probe(address, challenge, loop_.now() + kCloneProbeTimeout, on_response);
  }
}

Bytes CloneGuard::respond(ByteView challenge) const {
  return agent::seal_claim(claim(), claim_key_, challenge);
}

void CloneGuard::on_rival(const Rival& rival) {
  if (rival.claim && rival.claim->process == process_) return;  // another address of this host
  if (rival.claim && agent::outranks(*rival.claim, claim()))
    return on_fenced_(fence_host(files_.data_dir(), record_, rival));
  if (std::exchange(reported_, rival.address) == rival.address) return;
  LOG_WARN("a clone of this node is running; this host keeps the identity",
           {"clone", rival.address.ip.to_string()}, {"try", "run 'meshctl identity reset' on the clone"});
}

agent::HostBinding CloneGuard::binding() const {
  if (auto stored = agent::read_binding(files_, record_.node_id)) return std::move(*stored);
  agent::HostBinding unsaved = agent::bind_to(machine_, record_.node_id);
  unsaved.created_at = started_at_;
  return unsaved;
}

agent::IdentityClaim CloneGuard::claim() const {
  agent::IdentityClaim own = agent::claim_of(binding(), machine_);
  own.started_at = started_at_;
  own.process = process_;
  return own;
}

agent::CloneFact CloneGuard::fact() const {
  const agent::HostBinding bound = binding();
  // With the same address, the machine was replaced or got a new network card. No original can be running.
  const bool may_be_copy = was_copied(bound, machine_) && bound.address != machine_.address;
  return {.copied_from = may_be_copy ? bound.address : "",
          .overwriter = loop_.now() < overwritten_at_ + kOverwriteReported ? overwriter_ : ""};
}

Status CloneGuard::check_may_leave() const {
  const auto [original, overwriter] = fact();
  if (!overwriter.empty()) {
    return error(Code::Precondition,
                 "the host at {} also uses the identity of node {}, so leaving would evict both; run "
                 "'meshctl identity reset' on the clone",
                 overwriter, record_.name);
  }
  if (original.empty()) return {};
  return error(Code::Precondition,
               "the identity of node {} was created on another machine ({}), which leaving would evict; on a "
               "clone run 'meshctl identity reset' instead, otherwise run 'meshctl identity claim' first",
               record_.name, original);
}

}  // namespace mesh::daemon
