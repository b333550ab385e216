#include "server/forwarding/policy_rows.h"

#include "model/acl/attribution.h"
#include "model/acl/permit.h"
#include "model/names.h"

namespace mesh::server {
namespace {

struct PolicyRowWriter {
  [[nodiscard]] bool selects(std::string_view name) const {
    return request.name.empty() || model::same_name(name, request.name);
  }

  // A sibling never receives token descriptions.
  template <class Row>
  [[nodiscard]] Row shown(Row row) const {
    model::redact_author(no_rights, row.updated_by);
    return model::redacted(rights, std::move(row));
  }

  void add_entries() {
    if (request.kind == model::ConfigKind::None || request.kind == model::ConfigKind::AcmeCertificate) return;
    for (const model::ConfigEntry* stored : catalog.config_entries(request.kind)) {
      if (!selects(stored->name)) continue;
      if (!rights.shows(model::need_of(stored->kind, stored->name, model::AclAccess::Read))) continue;
      model::ConfigEntry entry = model::without_hmac_keys(shown(*stored), stored);
      entry.sealed_key.clear();
      rows.push_back({config_table(entry.kind), config_key(entry.kind, entry.name), encode(entry)});
    }
  }

  // Only a caller who may rewrite a service's rules gets those for people, which a rewrite would else delete.
  void add_intentions() {
    for (const model::Intention* rule : catalog.intentions()) {
      const auto access =
          model::is_principal_source(rule->source) ? model::AclAccess::Write : model::AclAccess::Read;
      if (selects(rule->destination) && rights.shows(intentions_to(rule->destination, access)))
        rows.push_back({model::kTableIntentions, rule->id, encode(shown(*rule))});
    }
  }

  void add_queries() {
    catalog.queries().each({}, [this](const Bytes& id, const model::PreparedQuery& stored) {
      // The ID of an unnamed query is a credential.
      const bool reveals_id = request.name.empty() && stored.name.empty() && !stored.is_template();
      const auto access = reveals_id ? model::AclAccess::Write : model::AclAccess::Read;
      if (!selects(id) || !rights.shows({model::AclResource::Query, access, stored.name})) return;
      model::PreparedQuery query = stored;
      std::ranges::fill(query.token_hash, '\0');
      rows.push_back({model::kTableQueries, id, encode(query)});
    });
  }

  void add_default() {
    model::Cluster cluster;
    cluster.default_action = catalog.default_action();
    add_cluster(cluster);
  }

  // The sibling's agent chooses its command for a write by the level.
  void add_level() {
    model::Cluster cluster;
    if (catalog.cluster() != nullptr) cluster.level = catalog.cluster()->level;
    add_cluster(cluster);
  }

  void add_cluster(const model::Cluster& cluster) {
    catalog.each_key(model::kTableCluster,
                     [&](const Bytes& key) { rows.push_back({model::kTableCluster, key, encode(cluster)}); });
  }

  const model::Catalog& catalog;
  model::Rights& rights;
  const model::PolicyReadRequest& request;
  std::vector<model::RowChange> rows{};
  model::Rights no_rights = model::Rights::of_rules({});
};

}  // namespace

Status permit_policy_read(model::Rights& rights, const model::PolicyReadRequest& request) {
  if (request.name.empty()) return {};
  if (request.subject == model::PolicySubject::Config)
    return rights.require(model::need_of(request.kind, request.name, model::AclAccess::Read));
  if (request.subject == model::PolicySubject::Intentions)
    return rights.require(intentions_to(request.name, model::AclAccess::Read));
  return {};
}

std::uint64_t policy_index(const model::Catalog& catalog, model::PolicySubject subject) {
  if (subject == model::PolicySubject::Config) return catalog.config_index();
  if (subject == model::PolicySubject::Intentions) return catalog.intentions_index();
  return subject == model::PolicySubject::Queries ? catalog.queries_index() : catalog.cluster_index();
}

model::ChangeSet policy_rows(const model::Catalog& catalog, model::Rights& rights,
                             const model::PolicyReadRequest& request) {
  PolicyRowWriter writer{catalog, rights, request};
  if (request.subject == model::PolicySubject::Config) writer.add_entries();
  if (request.subject == model::PolicySubject::Intentions) writer.add_intentions();
  if (request.subject == model::PolicySubject::Intentions && !request.name.empty()) writer.add_level();
  if (request.subject == model::PolicySubject::Queries) writer.add_queries();
  if (request.subject == model::PolicySubject::Default) writer.add_default();
  return {policy_index(catalog, request.subject), std::move(writer.rows)};
}

}  // namespace mesh::server
