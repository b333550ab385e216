// Peerings and imports for tests.
#pragma once

#include "tests/unit/server/command_maker.h"

namespace mesh::server {

inline model::KeyedPeerSite numbered_site(int number) {
  model::KeyedPeerSite remote;
  remote.site.cluster_id = fmt::format("{:08}-0000-4000-8000-000000000000", number);
  remote.site.trust_domain = remote.site.cluster_id + ".mesh";
  remote.site.datacenter = "dc1";
  remote.root_keys = {fmt::format("key-{}", number)};
  remote.local_root_keys = {"local-key"};
  return remote;
}

inline model::PeeringPutCommand join_site(std::string alias, int number) {
  return {.name = std::move(alias), .remote = numbered_site(number)};
}

// The rows that bring an import up to date with the nodes, instances and checks of `source`.
inline std::vector<model::RowChange> missing_rows(const model::Catalog& held, const model::Catalog& source) {
  std::vector<model::RowChange> rows = source.changes_since(held);
  std::erase_if(rows, [](const model::RowChange& row) { return row.table_id > model::kTableChecks; });
  return rows;
}

// Two peers whose node IDs and service names equal each other's and the local ones. Their aliases sort
// differently with and without the slash that follows them in keys.
struct RandomPeers {
  static constexpr std::array<const char*, 2> kAliases{"west", "west-2"};
  std::array<Applier, 2> sites;

  model::Command next(Rng& rng, const model::Catalog& local) {
    const std::size_t which = rng.below(2);
    const model::Peering* peer = local.peering(kAliases.at(which));
    if (peer == nullptr || !peer->is_trusted())
      return make_command(model::PeeringPutCommand{.name = kAliases.at(which),
                                                   .id = peer == nullptr ? "" : peer->id,
                                                   .remote = numbered_site(static_cast<int>(which))});
    const std::uint64_t action = rng.below(20);
    if (action == 0) return make_command(model::PeeringDeleteCommand{peer->name, peer->id});
    const model::PeeringStatus terminated{.state = model::PeeringState::Terminated};
    if (action == 1) return make_command(model::PeeringUpdateCommand{peer->name, peer->id, {}, terminated});
    Applier& site = sites.at(which);
    for (int i = 0; i < 3; ++i) site.run(random_command(rng));
    std::vector<model::RowChange> rows = missing_rows(*local.imported(peer->name), site.catalog());
    if (action == 2 && !rows.empty()) rows.erase(rows.begin());  // leaves dangling references
    return make_command(model::PeerImportCommand{peer->name, peer->id, rows, 0, action == 3});
  }
};

}  // namespace mesh::server
