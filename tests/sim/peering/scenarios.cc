#include "tests/sim/peering/scenarios.h"

#include "tests/sim/outcome.h"
#include "tests/sim/peering/peer_network.h"

namespace mesh::sim {

namespace {

constexpr Duration kSitesHealMax = seconds(15);

// Waits until site 0 and sites 1 to `peers` have each other's exports.
Duration converge_sites(PeerNetwork& network, std::size_t peers, Duration limit, std::string_view after) {
  const MonoTime start = network.now();
  for (std::size_t peer = 1; peer <= peers;) {
    std::string difference = network.difference(0, peer);
    if (difference.empty()) difference = network.difference(peer, 0);
    if (difference.empty()) {
      ++peer;
      continue;
    }
    if (network.now() - start >= limit)
      violation("sites 0 and {} disagree {} ms after {}: {}", peer, to_millis(limit), after, difference);
    network.run_for(milliseconds(200));
  }
  TRACE(network, "converged after {}", after);
  return network.now() - start;
}

class TwoSites {
 public:
  explicit TwoSites(Rng rng) : rng_(rng), network_(2, rng_.fork()) {}

  PeeringReport run(Duration fault_time) {
    const MonoTime start = network_.now();
    for (std::size_t side = 0; side < 2; ++side) {
      for (std::size_t node = 0; node < kNodes; ++node) register_services(side, node, 0, kServices);
      network_.write(side, export_services(network_.site(1 - side), {"*"}));
    }
    converge_sites(network_, 1, seconds(3), "joining");
    random_faults(fault_time);
    change_exports(rng_.below(2));
    converge_sites(network_, 1, seconds(1), "a change of exports");
    rotate_under_load(rng_.below(2));
    restore(rng_.below(2));
    PeeringReport report;
    report.converged_after = long_partition();
    delete_peering(rng_.below(2));
    report.virtual_time = network_.now() - start;
    report.longest_local_wait = network_.longest_local_wait();
    report.import_writes = network_.link(0, 1).import_writes + network_.link(1, 0).import_writes;
    return report;
  }

 private:
  static constexpr std::size_t kNodes = 3;
  static constexpr std::size_t kServices = 6;

  void register_services(std::size_t side, std::size_t node, std::size_t first, std::size_t count) {
    model::RegisterCommand body = site_services(node, first, count);
    for (model::ServiceInstance& instance : body.services) {
      instance.weights.passing = ++version_;
      instance.tags = {std::string(4000, 't')};  // so that a resync takes several updates
    }
    if (rng_.chance(1, 3)) body.checks.front().status = model::CheckStatus::Critical;
    network_.write(side, make_command(body));
  }

  void change_exports(std::size_t side) {
    std::vector<std::string> services{"s0"};
    for (std::size_t number = 1; number < kServices; ++number)
      if (rng_.chance(2, 3)) services.push_back(fmt::format("s{}", number));
    network_.write(side, export_services(network_.site(1 - side), services));
  }

  void change_catalog(std::size_t side) {
    const std::size_t node = rng_.below(kNodes);
    const std::size_t service = rng_.below(kServices);
    if (rng_.chance(1, 10)) return change_exports(side);
    const model::DeregisterCommand gone{site_services(node, 0, 0).node.id.text(), fmt::format("s{}", service),
                                        "", false};
    if (rng_.chance(1, 2) && network_.site(side).catalog().instance(gone.node, gone.service_id) != nullptr)
      return network_.write(side, make_command(gone));
    register_services(side, node, service, 1);
  }

  // A fresh change in each direction shows that both streams work.
  Duration heal(std::string_view after) {
    for (std::size_t side = 0; side < 2; ++side) register_services(side, 0, 0, 1);
    return converge_sites(network_, 1, kSitesHealMax, after);
  }

  void random_faults(Duration time) {
    network_.set_lost_acknowledgments(true);
    for (const MonoTime end = network_.now() + time; network_.now() < end;) {
      const std::size_t side = rng_.below(2);
      const std::uint64_t fault = rng_.below(40);
      if (fault < 4) network_.break_stream(network_.link(side, 1 - side));
      if (fault == 4) network_.elect(side);
      if (fault == 5) network_.cold_boot(side);
      network_.set_partitioned(fault == 6);
      change_catalog(1 - side);
      network_.run_for(rng_.between(kSiteTick, milliseconds(400)));
    }
    network_.set_lost_acknowledgments(false);
    network_.set_partitioned(false);
    heal("random faults");
  }

  // Callers with old and new certificates are accepted throughout, and the old ones not afterward.
  void rotate_under_load(std::size_t side) {
    TestSite& site = network_.site(side);
    const std::string old_chain = site.issue("s0");
    site.rotate_root();
    const std::string new_chain = site.issue("s0");
    const auto request = [&](const std::string& chain) {
      if (const Status accepted = network_.verify(1 - side, side, chain); !accepted.ok())
        violation("a request failed during a rotation: {}", accepted.error().message);
    };
    for (int step = 0; step < 12; ++step) {
      if (step < 6) request(old_chain);
      if (step == 6) site.revoke_old_root();
      request(new_chain);
      change_catalog(side);
      network_.run_for(milliseconds(100));
    }
    heal("a rotation");
    request(new_chain);
    if (network_.verify(1 - side, side, old_chain).ok())
      violation("a revoked root is still trusted by the peer");
  }

  void restore(std::size_t side) {
    const TestSite saved = network_.site(side);
    network_.site(1 - side).rotate_root();
    network_.site(1 - side).revoke_old_root();
    for (const bool offline : {false, true}) {
      for (std::size_t change = 0; change < 8; ++change) change_catalog(change % 2);
      heal("changes before a restore");
      if (offline) {
        network_.cold_boot(side);
        network_.site(side).restore_backup(saved);
      } else {
        network_.site(side).restore_snapshot(saved);
      }
      network_.record(side);
      heal(offline ? "restoring a backup" : "restoring a snapshot");
    }
  }

  void require_failing(std::size_t side) {
    const model::PeeringStatus& status = network_.site(side).peering(network_.site(1 - side)).status;
    if (status.state != model::PeeringState::Failing || !status.stale_since)
      violation("site {} reports {} without contact to its peer", side, enum_text(status.state));
  }

  Duration long_partition() {
    TRACE(network_, "the sites are partitioned");
    network_.set_partitioned(true);
    network_.run_for(model::kPeerFailingAfter + seconds(1), milliseconds(200));
    const auto imports = [&] {
      require_failing(0);
      require_failing(1);
      return std::pair(server::SiteRows::hash_of(*network_.site(0).catalog().imported("site1")),
                       server::SiteRows::hash_of(*network_.site(1).catalog().imported("site0")));
    };
    const auto before = imports();
    for (int period = 0; period < 12; ++period) {
      const std::size_t side = rng_.below(2);
      change_catalog(side);
      if (period % 2 == 0) network_.cold_boot(side);
      if (period % 4 == 1) {
        network_.site(side).rotate_root();
        network_.site(side).revoke_old_root();
      }
      model::PeeringSettings moved;
      moved.external_addresses = {fmt::format("10.0.{}.1:8304", period + 1)};
      network_.site(1).configure(network_.site(0), moved);
      network_.run_for(hours(6), minutes(20));
      if (imports() != before) violation("imports changed during a partition");
    }
    network_.set_partitioned(false);
    return heal("a 72 h partition");
  }

  void delete_peering(std::size_t side) {
    TestSite& site = network_.site(side);
    const model::Peering peering = site.peering(network_.site(1 - side));
    site.must_apply(make_command(model::PeeringDeleteCommand{peering.name, peering.id}));
    network_.run_for(model::kPeerFailingAfter + seconds(1), milliseconds(200));
    if (site.catalog().peering(peering.name) != nullptr) violation("a deleted peering remains");
    require_failing(1 - side);
  }

  Rng rng_;
  PeerNetwork network_;
  std::uint32_t version_ = 0;
};

PeeringReport run_many_peers(Rng rng) {
  constexpr std::size_t kPeers = 16;
  constexpr std::size_t kGreedy = kPeers + 1;
  PeerNetwork network(kGreedy + 1, rng.fork());
  TestSite& hub = network.site(0);
  for (std::size_t peer = 1; peer <= kGreedy; ++peer) {
    for (std::size_t node = 0; node < 10; ++node)
      network.site(peer).must_apply(make_command(site_services(node, 50 * node, 50)));
    network.write(peer, export_services(hub, {"*"}));
  }
  model::PeeringSettings settings = hub.peering(network.site(kGreedy)).settings;
  settings.rows_max = 800;
  hub.configure(network.site(kGreedy), settings);
  PeerNetwork::Link& greedy = network.link(0, kGreedy);
  greedy.ignores_quota = rng.chance(1, 2);

  const MonoTime start = network.now();
  network.run_for(rng.between(milliseconds(300), seconds(2)));
  network.elect(0);  // with imports half staged
  converge_sites(network, kPeers, seconds(10), "joining");
  PeeringReport report{.converged_after = network.now() - start, .many_peers = true};
  if (hub.catalog().imported_names().size() != kPeers * 500)
    violation("some imported services have no address");

  network.run_for(seconds(2));
  const model::PeeringStatus status = hub.peering(network.site(kGreedy)).status;
  if (status.state != model::PeeringState::Failing || !status.over_quota)
    violation("a peer over its quota is not reported");
  if (greedy.import_writes != 0) violation("a peer over its quota caused {} writes", greedy.import_writes);
  settings.rows_max = 0;
  hub.configure(network.site(kGreedy), settings);
  converge_sites(network, kGreedy, kSitesHealMax, "raising the quota");

  hub.must_apply(make_command(model::PeeringDeleteCommand{"site1", hub.peering(network.site(1)).id}));
  network.run_for(seconds(2));
  if (hub.catalog().peering("site1") != nullptr) violation("the deletion of a large import did not finish");

  for (std::size_t peer = 1; peer <= kGreedy; ++peer)
    report.import_writes += network.link(0, peer).import_writes;
  report.virtual_time = network.now() - start;
  report.longest_local_wait = network.longest_local_wait();
  return report;
}

}  // namespace

PeeringReport run_peering(std::uint64_t seed, const Cuts& cuts) {
  Rng rng(seed);
  Duration fault_time = rng.between(seconds(3), seconds(15));
  cut(cuts, {.length = &fault_time});
  rng = rest_of(cuts, rng);
  return seed % 8 == 0 ? run_many_peers(rng) : TwoSites(rng).run(fault_time);
}

}  // namespace mesh::sim
