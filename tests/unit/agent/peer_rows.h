// Writes peerings and imported rows into a catalog, for the tests of the HTTP API and DNS.
#pragma once

#include "base/schema/wire.h"
#include "model/catalog/catalog.h"
#include "model/catalog/silence_grace.h"
#include "tests/test.h"

namespace mesh::agent {

struct PeerRows {
  // Every site uses this ID, which is also that of the API fixture's own node.
  static constexpr std::string_view kNodeId = "4b1c0000-0000-4000-8000-00000000000a";

  model::Catalog& catalog;

  void put(model::TableId table, Bytes key, Bytes value) {
    const model::ChangeSet changes{catalog.index() + 1, {{table, std::move(key), std::move(value)}}};
    catalog = catalog.with_changes(changes).value();
  }
  void put(const model::Peering& peering) { put(model::kTablePeerings, peering.name, encode(peering)); }
  void load(const model::Topic& topic) { put(model::kTableTopics, topic.key, encode(topic)); }

  model::Peering add_peer(const std::string& alias, model::PeerMode mode, std::uint32_t rtt_ms = 0) {
    model::Peering peering;
    peering.name = peering.id = peering.remote.emplace().cluster_id = alias;
    peering.settings.mode = mode;
    peering.status.state = model::PeeringState::Active;
    peering.status.rtt_ms = rtt_ms;
    put(peering);
    return peering;
  }

  void set_reachable(std::vector<std::string> peers) {
    model::MeshGateway gateway;
    gateway.node_id = model::NodeId(kNodeId);
    gateway.linked_peers = std::move(peers);
    put(model::kTableMeshGateways, Bytes(kNodeId), encode(gateway));
  }

  // Registers "shop" on the node "far".
  void import_shop(const std::string& alias, const std::string& address,
                   MapOf<model::ServiceAddress> tagged = {}) {
    model::Node node;
    node.id = model::NodeId(kNodeId);
    node.name = "far";
    node.datacenter = "dc1";
    node.address = node.tagged_addresses["wan"] = address;
    put(model::kTableImportedNodes, model::import_prefix(alias) + Bytes(kNodeId), encode(node));
    model::ServiceInstance instance;
    instance.node_id = node.id;
    instance.id = instance.name = "shop";
    instance.port = 80;
    instance.tagged_addresses = std::move(tagged);
    put(model::kTableImportedInstances, model::import_prefix(alias) + model::key_on_node(kNodeId, "shop"),
        encode(instance));
  }

  // Fails serfHealth of a node of this cluster, or of the peer `alias`.
  void silence(std::string_view node_id, bool in_grace, const std::string& alias = {}) {
    model::Check check;
    check.node_id = model::NodeId(node_id);
    check.check_id = model::kSerfHealth;
    if (in_grace) check.notes = model::kSilenceGraceNote;
    const Bytes key = model::key_on_node(node_id, check.check_id);
    if (alias.empty()) return put(model::kTableChecks, key, encode(check));
    put(model::kTableImportedChecks, model::import_prefix(alias) + key, encode(check));
  }

  // Creates the query "any", which selects "shop".
  void add_query(model::QueryFailover failover) {
    model::PreparedQuery query;
    query.id = query.name = "any";
    query.selection.service = "shop";
    query.selection.failover = std::move(failover);
    put(model::kTableQueries, query.id, encode(query));
  }

  // Creates the default sameness group "all", with this cluster and one peer.
  void add_group(const std::string& alias) {
    model::ConfigEntry group;
    group.kind = model::ConfigKind::SamenessGroup;
    group.name = "all";
    group.include_local = group.default_for_failover = true;
    group.members.emplace_back().peer = alias;
    put(model::config_table(group.kind), model::config_key(group.kind, group.name), encode(group));
  }
};

}  // namespace mesh::agent
