// Catalog: one immutable version of the replicated catalog (nodes, instances, checks, mesh names, intentions,
// roots) with the joins and indexes that DNS, the HTTP API, the proxy's control loop and the state machine
// ask for. Servers and agents use the same type: a server makes versions by applying commands, an agent by
// applying watch messages.
//
// Threads and ownership: a version that is not being changed may be read and copied by any number of threads;
// a copy is O(1) and shares everything. Pointers that queries return live as long as some copy of the version
// they came from; they never change. Names and ids are compared without regard to ASCII case.
//
// Health (as Consul has it): an instance's checks are those of its node (checks without a service id) and its
// own; its status is the worst of them; without checks it passes. So one critical check of a node hides all
// its services.
//
// Indexes, for blocking queries: each query has an index that moves when (and, but for what is gone, only
// when) its answer may have changed. Never 0; never backwards as long as versions follow each other by the
// functions below. What does not exist answers with the index at which something of its kind last went away,
// so a wait on a service ends when its last instance goes. Objects loaded by the first snapshot have that
// snapshot's index.
//
// A partial catalog holds only the nodes, instances and checks of its topics. Check service_presence() or
// node_presence() before taking a missing row to mean that it does not exist, and send listings to a server.
// Loading a topic changes rows without advancing index().
//
// To add a table: its descriptor in tables.h, a RowTable<> member, a line in each_table() and a query here.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/persistent_map.h"
#include "base/result.h"
#include "model/acl/acl.h"
#include "model/acl/token_secrets.h"
#include "model/identity/authority.h"
#include "model/service/check.h"
#include "model/routing/config_entry.h"
#include "model/peering/peering.h"
#include "model/peering/service_key.h"
#include "model/policy/grant.h"
#include "model/policy/intention.h"
#include "model/policy/principal.h"
#include "model/service/name.h"
#include "model/service/node.h"
#include "model/service/prepared_query.h"
#include "model/cluster/removal.h"
#include "model/identity/revocation.h"
#include "model/catalog/name_index.h"
#include "model/catalog/row_index.h"
#include "model/catalog/row_table.h"
#include "model/cluster/server.h"
#include "model/service/service.h"
#include "model/catalog/settings.h"
#include "model/catalog/tables.h"
#include "model/catalog/topic.h"

namespace mesh::model {

inline constexpr std::string_view kServerService = "consul";

// An instance with what it is joined with. Checks: the node's first, then its own, each in order of check id.
struct InstanceView {
  const Node* node = nullptr;
  const ServiceInstance* instance = nullptr;
  std::vector<const Check*> checks;
  CheckStatus status = CheckStatus::Passing;  // the worst of checks
};

// A service name with the union of its instances' tags, sorted.
struct ServiceSummary {
  std::string name;  // as its first instance spells it
  std::vector<std::string> tags;
  std::size_t instances = 0;
};

// The worst of the statuses; Passing for none.
[[nodiscard]] CheckStatus worst_status(std::span<const Check* const> checks);

// How often each tag occurs among a service's instances; shared between versions.
struct ServiceTags {
  std::string name;
  std::size_t instances = 0;
  PersistentMap<std::string, std::size_t> tags;
};

class Catalog {
 public:
  // Empty, at index 0.
  Catalog() = default;

  // The version after one change set. Errors: Corrupt, a row that does not decode or whose value does not
  // belong to its key; Precondition, an index below index(). Rows of tables that this release does not know
  // are skipped.
  [[nodiscard]] Result<Catalog> with_changes(const ChangeSet& changes) const;

  // The version that consists of exactly `rows` at `index` (a snapshot; each row has a value). Objects that
  // are equal here and there keep their index. Errors as above.
  [[nodiscard]] Result<Catalog> with_snapshot(std::uint64_t index, std::span<const RowChange> rows) const;

  // In place: one row, for the state machine, whose later steps must see earlier ones. Same errors; then
  // *this is as before. A row of a table that is not the catalog's changes nothing.
  [[nodiscard]] Status change(const RowChange& row, std::uint64_t index);

  [[nodiscard]] std::uint64_t index() const { return index_; }  // the last change or snapshot that it reflects
  [[nodiscard]] std::uint64_t hash() const;                     // sum of row_hash over its rows
  [[nodiscard]] std::uint64_t table_hash(TableId table) const { return hashes_.at(table.value()); }
  // Of every catalog table, in order of id, those without rows too; and of derived tables that have rows.
  [[nodiscard]] std::vector<TableHash> table_hashes() const;
  // Whether each table that this release knows has the rows that `theirs` tells; a table that is not in it has none
  // there. Tables of another release are left aside, as are those that a partial catalog does not hold whole.
  [[nodiscard]] bool agrees_with(const std::vector<TableHash>& theirs) const;
  // Says that all rows so far came from one snapshot of `index`; for those who load row by row with change().
  void loaded_at(std::uint64_t index);
  // Says that nothing changed up to `index` (a heartbeat). REQUIRES index >= this->index().
  void advance(std::uint64_t index);

  // Keeps the indexes of queries from falling below those of a catalog that this one replaces.
  void raise_index_floor(std::uint64_t index);

  // --- subscriptions
  [[nodiscard]] const ClusterSettings& settings() const;
  [[nodiscard]] bool is_partial() const { return topics_.size() != 0 || in_partial_catalog_; }
  // Whether all rows of the topic are here. An invalid topic has none, so it is always held.
  [[nodiscard]] bool holds(const Topic& topic) const;
  [[nodiscard]] Presence service_presence(std::string_view name) const;
  [[nodiscard]] Presence node_presence(std::string_view id_or_name) const;  // with its instances and checks
  [[nodiscard]] TopicSet topics() const;
  [[nodiscard]] std::size_t topic_count() const { return topics_.size(); }
  [[nodiscard]] std::uint64_t topic_hash(const Topic& topic) const;
  [[nodiscard]] const RowTable<PackedAddresses>& address_rows() const { return addresses_; }  // by node ID
  [[nodiscard]] const RowTable<NodeName>& node_name_rows() const { return node_names_; }      // by node ID
  // In these two, the ID of an imported node has the prefix of its peer, as in the keys of the import tables.
  // Walks the IDs of the nodes on which a topic has rows. Both the start and the end are the empty string.
  [[nodiscard]] std::string next_node_in(const Topic& topic, std::string_view after) const;
  using RowHashes = std::map<std::pair<TableId, Bytes>, std::uint64_t>;
  [[nodiscard]] RowHashes topic_rows(const Topic& topic, std::string_view node_id) const;

  // --- differences; between versions of one catalog, the cost follows what changed
  [[nodiscard]] std::vector<RowChange> changes_since(const Catalog& older) const;
  [[nodiscard]] std::vector<Bytes> keys_changed_since(const Catalog& older, TableId table) const;
  // Lower-case names whose instances_of() or topic may differ. If is_partial() differs, any presence may too.
  [[nodiscard]] std::set<std::string> services_changed_since(const Catalog& older) const;

  // --- nodes
  // These two and node_count() know every node, even in a partial catalog. Empty: there is no such node.
  [[nodiscard]] std::string_view node_name_of(std::string_view id) const;
  [[nodiscard]] std::string_view node_id_of(std::string_view id_or_name) const;
  [[nodiscard]] const Node* node(std::string_view id) const;
  [[nodiscard]] const Node* node_by_name(std::string_view name) const;
  [[nodiscard]] const Node* find_node(std::string_view id_or_name) const;
  [[nodiscard]] std::vector<const Node*> nodes() const;  // in order of name
  [[nodiscard]] const RowTable<Node>& node_rows() const { return nodes_; }  // by ID
  // In order of service id; `id` of the node.
  [[nodiscard]] std::vector<const ServiceInstance*> instances_on(std::string_view node_id) const;
  [[nodiscard]] std::vector<const Check*> checks_on(std::string_view node_id) const;
  [[nodiscard]] std::size_t node_count() const { return is_partial() ? node_names_.size() : nodes_.size(); }

  // --- services
  [[nodiscard]] std::vector<ServiceSummary> services() const;  // in order of folded name
  [[nodiscard]] bool has_service(std::string_view name) const;
  // In order of node id and service id. Instances whose node has no row are left out.
  [[nodiscard]] std::vector<InstanceView> instances_of(std::string_view service) const;
  // The first instances of a local service, without nodes or checks.
  [[nodiscard]] std::vector<InstanceView> unjoined_instances_of(std::string_view service, std::size_t count_max) const;
  // As Consul has them: its instances that are Connect.Native, and the connect-proxies before it. Linear in all instances.
  [[nodiscard]] std::vector<InstanceView> connect_instances_of(std::string_view service) const;
  [[nodiscard]] const ServiceInstance* instance(std::string_view node_id, std::string_view service_id) const;
  [[nodiscard]] const RowTable<ServiceInstance>& instance_rows() const { return instances_; }  // by key_on_node()
  [[nodiscard]] std::size_t instance_count() const { return instances_.size(); }
  [[nodiscard]] std::size_t instance_count(std::string_view service) const;

  // --- checks
  [[nodiscard]] const Check* check(std::string_view node_id, std::string_view check_id) const;
  [[nodiscard]] std::size_t node_check_count(std::string_view node_id) const;  // without those of its instances
  // Of all nodes; no status: any.
  [[nodiscard]] std::vector<const Check*> checks_in(std::optional<CheckStatus> status) const;
  // The checks of the service's instances, without those of their nodes.
  [[nodiscard]] std::vector<const Check*> checks_of_service(std::string_view service) const;

  // --- mesh names, intentions, roots
  // Null also for a name that no instance has any more (its address is in quarantine).
  [[nodiscard]] const Name* mesh_name(std::string_view service) const;
  // By mesh address, IPv4 in host byte order (mesh_address_value).
  [[nodiscard]] const Name* mesh_name_at(std::uint32_t address) const;
  [[nodiscard]] std::vector<const Name*> mesh_names() const;  // in order of name, without those in quarantine
  // Every row, those in quarantine too: for the state machine.
  [[nodiscard]] const RowTable<Name>& name_rows() const { return names_; }
  [[nodiscard]] bool address_taken(std::uint32_t address) const { return by_address_.owners().contains(address); }
  // The lowest address in [first, last] that no row has.
  [[nodiscard]] std::optional<std::uint32_t> lowest_free_address(std::uint32_t first, std::uint32_t last) const;
  // By the numbers in Name::chunks; includes names in quarantine.
  [[nodiscard]] const ChunkOwners& chunk_owners() const { return by_chunk_.owners(); }
  [[nodiscard]] std::uint64_t lowest_free_chunk(std::uint32_t first) const { return by_chunk_.lowest_free(first); }

  [[nodiscard]] const Intention* intention(std::string_view id) const;
  // The one for this very pair, in any case. Null: there is none.
  [[nodiscard]] const Intention* intention_between(std::string_view source, std::string_view destination) const;
  // All for this pair, in order of ID. The state machine stores at most one.
  [[nodiscard]] std::vector<const Intention*> intentions_between(std::string_view source, std::string_view destination) const;
  // Those with exactly this destination whose source has the prefix, in order of source.
  [[nodiscard]] std::vector<const Intention*> intentions_to(std::string_view destination, std::string_view source_prefix = {}) const;
  [[nodiscard]] std::vector<const Intention*> intentions() const;  // in order of id
  [[nodiscard]] const RowTable<Intention>& intention_rows() const { return intentions_; }  // by ID
  [[nodiscard]] std::vector<const Grant*> grants() const;  // in order of id, those that are over too
  [[nodiscard]] const ConfigEntry* config_entry(ConfigKind kind, std::string_view name) const;
  [[nodiscard]] std::shared_ptr<const ConfigEntry> share_config_entry(ConfigKind kind, std::string_view name) const;
  // In order of kind and name; None: of every kind.
  [[nodiscard]] std::vector<const ConfigEntry*> config_entries(ConfigKind kind = ConfigKind::None) const;
  [[nodiscard]] const RowTable<ConfigEntry>& config_rows(TableId table) const {  // see config_table()
    return table == kTableConfig ? config_ : table == kTableExtendedConfig ? extended_config_ : gateway_config_;
  }
  [[nodiscard]] std::size_t config_count() const { return config_.size() + extended_config_.size() + gateway_config_.size(); }
  [[nodiscard]] std::size_t config_bytes() const { return bytes_.config; }  // of all entries, encoded
  [[nodiscard]] const RowTable<PreparedQuery>& queries() const { return queries_; }  // by id
  [[nodiscard]] std::vector<const CaRoot*> roots() const;
  [[nodiscard]] const Cluster* cluster() const { return cluster_.find({}); }  // null before cluster init
  // What no intention decides; Deny before cluster init.
  [[nodiscard]] IntentionAction default_action() const;

  // --- access control; with what is built in

  [[nodiscard]] AclObjectPtr acl_object(AclKind kind, std::string_view id) const;
  [[nodiscard]] AclObjectPtr acl_named(AclKind kind, std::string_view name) const;
  [[nodiscard]] std::vector<AclObjectPtr> acl_objects(AclKind kind) const;
  // By the SHA-256 of its secret; also one that has expired.
  [[nodiscard]] const AclObject* token_with(ByteView secret_hash) const;
  [[nodiscard]] AclMode acl_mode() const;
  [[nodiscard]] bool has_readable_secrets() const;
  [[nodiscard]] const RowTable<AclObject>& acl_rows() const { return acl_; }  // without what is built in
  [[nodiscard]] std::size_t acl_bytes() const { return bytes_.acl; }          // of these, encoded
  [[nodiscard]] const RowTable<Principal>& principals() const { return principals_; }  // by folded name; see acl_index()
  [[nodiscard]] const RowTable<Forwarder>& forwarders() const { return forwarders_; }  // by node ID; likewise

  // --- servers
  [[nodiscard]] std::vector<const Server*> servers() const;  // in order of id
  [[nodiscard]] const Server* server(std::uint64_t server_id) const { return servers_.find(server_key(server_id)); }
  [[nodiscard]] const Server* server_on(std::string_view node_id) const;  // linear: a cluster has few
  [[nodiscard]] const RowTable<Server>& server_rows() const { return servers_; }
  // The servers as instances of kServerService. They are not rows, so the service queries above omit them.
  [[nodiscard]] std::vector<InstanceView> server_instances() const;

  // --- nodes that were removed, while certificates of them may be valid
  [[nodiscard]] std::vector<const Removal*> removals() const;  // in order of node id
  [[nodiscard]] const Removal* removal(std::string_view node_id) const { return removals_.find(node_id); }

  // --- revoked certificates, by serial number
  [[nodiscard]] const RowTable<Revocation>& revocations() const { return revocations_; }

  // --- federation
  // These queries also take the text of a ServiceKey, such as "peer/west/web": service_presence(), has_service(),
  // instances_of(), instance_count(), service_index(), service_health_index() and mesh_name(). So does Topic::service().
  // mesh_name_at() and services_changed_since() return such keys. Listings are local.
  [[nodiscard]] const Peering* peering(std::string_view alias) const;                   // in any state
  [[nodiscard]] const Peering* peering_of_cluster(std::string_view cluster_id) const;  // trusted ones only
  [[nodiscard]] std::vector<const Peering*> peerings() const;                           // in order of alias
  [[nodiscard]] const RowTable<Peering>& peering_rows() const { return peerings_; }
  [[nodiscard]] const MeshGateway* mesh_gateway(std::string_view node_id) const { return gateways_.find(node_id); }
  [[nodiscard]] std::vector<const MeshGateway*> mesh_gateways() const;  // in order of node ID
  // The dedicated gateways if there are any, otherwise all. Includes failed ones.
  [[nodiscard]] std::vector<const MeshGateway*> relay_gateways() const;
  // The live gateways that carry a trusted peer's traffic: the dedicated ones with a link, or else the servers with one.
  [[nodiscard]] std::vector<const MeshGateway*> linked_gateways(std::string_view alias) const;
  // Whether there is such a gateway. All failover decisions and link reports use this.
  [[nodiscard]] bool peer_reachable(std::string_view alias) const;
  // A peer's nodes, instances, checks and configuration entries, under their own names; null unless the peer is trusted.
  // The indexes of its queries are local. It is partial if this catalog is, and then no node counts as loaded.
  [[nodiscard]] const Catalog* imported(std::string_view alias) const;
  // The same whether or not the peer is trusted, and empty for an unknown one. Only for replication.
  [[nodiscard]] const Catalog& stored_import(std::string_view alias) const;
  // Of a catalog from one of the two functions above: what counts against the peer's quota.
  [[nodiscard]] std::size_t import_rows() const { return nodes_.size() + instances_.size() + checks_.size() + config_.size(); }
  [[nodiscard]] std::size_t import_bytes() const { return bytes_.imported; }
  [[nodiscard]] std::size_t imported_instance_count() const;  // over all peers
  // The mesh names of trusted peers' services. Name::service is the text of a ServiceKey.
  [[nodiscard]] std::vector<const Name*> imported_names() const;
  [[nodiscard]] const RowTable<Name>& imported_name_rows() const { return imported_names_; }
  [[nodiscard]] std::uint64_t peerings_index() const { return floor(peerings_index_); }  // peerings and gateways

  // --- indexes for blocking queries
  [[nodiscard]] std::uint64_t nodes_index() const { return floor(nodes_index_); }
  [[nodiscard]] std::uint64_t node_index(std::string_view name_or_id) const;         // its row and instances
  [[nodiscard]] std::uint64_t node_checks_index(std::string_view name_or_id) const;  // its row and checks
  [[nodiscard]] std::uint64_t services_index() const { return floor(services_index_); }  // names and tags
  [[nodiscard]] std::uint64_t service_index(std::string_view name) const;  // instances and their nodes
  [[nodiscard]] std::uint64_t service_health_index(std::string_view name) const;  // the same and all checks joined
  [[nodiscard]] std::uint64_t checks_index() const { return floor(checks_index_); }
  [[nodiscard]] std::uint64_t intentions_index() const { return floor(intentions_index_); }
  [[nodiscard]] std::uint64_t grants_index() const { return floor(grants_index_); }
  [[nodiscard]] std::uint64_t instances_index() const { return floor(std::max(nodes_index_, instances_index_)); }  // any node or instance
  [[nodiscard]] std::uint64_t config_index() const { return floor(config_index_); }
  [[nodiscard]] std::uint64_t acl_index() const { return floor(acl_index_); }
  [[nodiscard]] std::uint64_t queries_index() const { return floor(queries_index_); }
  [[nodiscard]] std::uint64_t roots_index() const { return floor(roots_index_); }
  [[nodiscard]] std::uint64_t cluster_index() const { return floor(cluster_index_); }
  [[nodiscard]] std::uint64_t servers_index() const { return floor(servers_index_); }
  [[nodiscard]] std::uint64_t removals_index() const { return floor(removals_index_); }
  [[nodiscard]] std::uint64_t revocations_index() const { return floor(revocations_index_); }

  // --- rows, for snapshots
  // Encoded; none: there is no such row, or no such table.
  [[nodiscard]] std::optional<Bytes> row(TableId table, ByteView key) const;
  using RowCursor = model::RowCursor;
  // The next rows in table and key order, at least one and about bytes_max of values; empty at the end.
  [[nodiscard]] std::vector<RowChange> next_rows(RowCursor& cursor, std::size_t bytes_max) const;
  // Like next_rows(), but stops at the first table that is not the catalog's, or after `last`.
  void append_rows(RowCursor& cursor, std::size_t bytes_max, std::vector<RowChange>& out, TableId last = kTableLast) const;
  void each_key(TableId table, const std::function<void(const Bytes&)>& visit) const;

 private:
  // Of one service that has instances, by folded name.
  struct ServiceState {
    std::shared_ptr<const ServiceTags> tags;
    std::uint64_t index = 0;
    std::uint64_t health_index = 0;
    std::uint64_t hash = 0;  // the sum over its instances of their row hash and joined_hash()
  };
  struct NodeState {
    std::uint64_t index = 0;
    std::uint64_t checks_index = 0;
  };

  template <class T>
  Status change_in(RowTable<T>& table, const RowChange& row, std::uint64_t index);
  void on_change(const RowTable<Node>::Change& change, std::uint64_t index);
  void on_change(const RowTable<ServiceInstance>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Check>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Name>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Intention>::Change& change, std::uint64_t index);
  void on_change(const RowTable<CaRoot>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Cluster>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Server>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Removal>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Revocation>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Grant>::Change& change, std::uint64_t index);
  void on_change(const RowTable<ConfigEntry>::Change& change, std::uint64_t index);
  void on_change(const RowTable<AclObject>::Change& change, std::uint64_t index);
  void on_change(const RowTable<AclSettings>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Principal>::Change&, std::uint64_t index) { acl_index_ = index; }
  void on_change(const RowTable<Forwarder>::Change&, std::uint64_t index) { acl_index_ = index; }
  void on_change(const RowTable<PreparedQuery>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Topic>::Change& change, std::uint64_t index);
  void on_change(const RowTable<Peering>::Change& change, std::uint64_t index);
  void on_change(const RowTable<MeshGateway>::Change& change, std::uint64_t index);
  void on_node_name(const Bytes& id, const RowTable<NodeName>::Change& change, std::uint64_t index);

  struct ImportedService {
    const Catalog& site;  // empty if the peer is not trusted
    std::string name;
    std::uint64_t index_min;
  };
  [[nodiscard]] ImportedService imported_service(std::string_view key_text) const;
  [[nodiscard]] bool is_active(const Name& name) const;
  Status change_import(const RowChange& row, std::uint64_t index);
  Catalog& open_import(std::string_view alias, std::uint64_t index);
  Catalog& edit_import(const Bytes& prefix);
  void edit_imports(const std::function<void(Catalog&)>& edit);
  void drop_import_if_unused(std::string_view alias);
  void mirror_topic(const Topic& topic, bool held, std::uint64_t index);
  void append_import_rows(RowCursor& cursor, std::size_t bytes_max, std::vector<RowChange>& out) const;
  [[nodiscard]] std::vector<Bytes> import_keys_changed_since(const Catalog& older, TableId table) const;
  void add_changed_imports(const Catalog& older, std::set<std::string>& out) const;

  void add_check_rows(std::string_view node_id, std::string_view service_id, RowHashes& out) const;
  [[nodiscard]] std::uint64_t joined_hash(const ServiceInstance& row) const;  // of its node and checks
  void drop_instance(const ServiceInstance& instance, std::uint64_t index, std::uint64_t own_hash);
  void add_instance(const ServiceInstance& instance, std::uint64_t index, std::uint64_t own_hash);
  [[nodiscard]] std::shared_ptr<const ServiceTags> listing(
      const std::shared_ptr<const ServiceInstance>& instance) const;
  void touch_node(const NodeId& id, std::uint64_t index, std::uint64_t NodeState::*which);
  void touch_services_on(const NodeId& id, std::uint64_t index, bool rows_too, std::uint64_t hash_added);
  void touch_checked(const Check& check, std::uint64_t index, std::uint64_t hash_added);
  void touch_service(std::string_view service, std::uint64_t index, bool rows_too, std::uint64_t hash_added);

  [[nodiscard]] const NodeState* node_state(std::string_view name_or_id) const;
  [[nodiscard]] std::uint64_t floor(std::uint64_t index) const;
  template <class Visitor>
  void each_instance_of(std::string_view service, Visitor visit) const;
  template <class Visitor>
  static void each_table(Visitor visit) {  // visit(member, id), in order of id
    visit(&Catalog::nodes_, kTableNodes);
    visit(&Catalog::instances_, kTableInstances);
    visit(&Catalog::checks_, kTableChecks);
    visit(&Catalog::names_, kTableNames);
    visit(&Catalog::intentions_, kTableIntentions);
    visit(&Catalog::roots_, kTableRoots);
    visit(&Catalog::cluster_, kTableCluster);
    visit(&Catalog::servers_, kTableServers);
    visit(&Catalog::removals_, kTableRemovals);
    visit(&Catalog::grants_, kTableGrants);
    visit(&Catalog::config_, kTableConfig);
    visit(&Catalog::acl_, kTableAcl);
    visit(&Catalog::queries_, kTableQueries);
    visit(&Catalog::revocations_, kTableRevocations);
    visit(&Catalog::extended_config_, kTableExtendedConfig);
    visit(&Catalog::settings_, kTableSettings);
    visit(&Catalog::node_names_, kTableNodeNames);
    visit(&Catalog::addresses_, kTableAddresses);
    visit(&Catalog::topics_, kTableTopics);
    visit(&Catalog::peerings_, kTablePeerings);
    visit(&Catalog::gateways_, kTableMeshGateways);
    visit(&Catalog::imported_names_, kTableImportedNames);
    visit(&Catalog::acl_settings_, kTableAclSettings);
    visit(&Catalog::gateway_config_, kTableGatewayConfig);
    visit(&Catalog::principals_, kTablePrincipals);
    visit(&Catalog::forwarders_, kTableForwarders);
  }
  void join_checks(InstanceView& view) const;
  [[nodiscard]] const RowTable<ConfigEntry>& config_rows(ConfigKind kind) const { return config_rows(config_table(kind)); }

  RowTable<Node> nodes_;
  RowTable<ServiceInstance> instances_;
  RowTable<Check> checks_;
  RowTable<Name> names_;
  RowTable<Intention> intentions_;
  RowTable<CaRoot> roots_;
  RowTable<Cluster> cluster_;
  RowTable<Server> servers_;
  RowTable<Removal> removals_;
  RowTable<Grant> grants_;
  RowTable<ConfigEntry> config_;
  RowTable<AclObject> acl_;
  RowTable<PreparedQuery> queries_;
  RowTable<Revocation> revocations_;
  RowTable<ConfigEntry> extended_config_;
  RowTable<ConfigEntry> gateway_config_;
  RowTable<ClusterSettings> settings_;
  RowTable<NodeName> node_names_;
  RowTable<PackedAddresses> addresses_;
  RowTable<Topic> topics_;
  RowTable<Peering> peerings_;
  RowTable<MeshGateway> gateways_;
  RowTable<Name> imported_names_;
  RowTable<AclSettings> acl_settings_;
  RowTable<Principal> principals_;
  RowTable<Forwarder> forwarders_;
  PersistentMap<Bytes, std::shared_ptr<Catalog>> imports_;  // the rows of the import tables, by import_prefix()
  bool is_import_ = false;                                  // this catalog is nested in another
  bool in_partial_catalog_ = false;

  // Derived from the rows.
  PersistentMap<std::string, NodeId> node_ids_;  // by folded name
  PersistentMap<std::string, std::string> listed_node_ids_;  // of node_names_, by folded name
  PersistentMap<std::string, NodeState> node_states_;
  PersistentMap<std::string, ServiceState> services_;
  RowIndex<ServiceInstance, InstanceOrder> by_service_;
  RowIndex<Check, CheckOrder> by_instance_;
  NameIndex by_address_;
  NameIndex by_chunk_;
  RowIndex<Intention, IntentionOrder> by_destination_;
  RowIndex<AclObject, AclNameOrder> acl_by_name_;
  PersistentMap<Bytes, AclObjectPtr> by_secret_hash_;
  PersistentMap<Bytes, std::shared_ptr<const ServiceInstance>> server_instances_;  // by server key
  struct EncodedBytes {
    std::size_t acl = 0;
    std::size_t config = 0;
    std::size_t imported = 0;
  };
  EncodedBytes bytes_;

  std::uint64_t index_ = 0;
  std::uint64_t base_index_ = 0;  // of the first snapshot: the least that any index is
  std::array<std::uint64_t, kTableLast.value() + 1> hashes_{};  // by table id
  std::uint64_t nodes_index_ = 0;
  std::uint64_t nodes_gone_index_ = 0;
  std::uint64_t services_index_ = 0;
  std::uint64_t services_gone_index_ = 0;
  std::uint64_t checks_index_ = 0;
  std::uint64_t intentions_index_ = 0;
  std::uint64_t roots_index_ = 0;
  std::uint64_t cluster_index_ = 0;
  std::uint64_t servers_index_ = 0;
  std::uint64_t removals_index_ = 0;
  std::uint64_t revocations_index_ = 0;
  std::uint64_t grants_index_ = 0;
  std::uint64_t config_index_ = 0;
  std::uint64_t acl_index_ = 0;
  std::uint64_t queries_index_ = 0;
  std::uint64_t instances_index_ = 0;
  std::uint64_t peerings_index_ = 0;
  std::uint64_t trust_index_ = 0;  // when a peer last gained or lost trust
};

// "127.128.0.5" as a number in host byte order; none if it is no IPv4 address in decimal.
[[nodiscard]] std::optional<std::uint32_t> mesh_address_value(std::string_view text);
[[nodiscard]] std::string mesh_address_text(std::uint32_t value);

}  // namespace mesh::model
