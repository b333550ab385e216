#include "model/policy/people_list.h"

#include <algorithm>

#include "model/catalog/catalog.h"
#include "model/names.h"
#include "model/policy/signed_in.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ListedLogin, MESH_LISTED_LOGIN_FIELDS)
MESH_MESSAGE_TABLE(ListedPrincipal, MESH_LISTED_PRINCIPAL_FIELDS)
MESH_MESSAGE_TABLE(PeopleList, MESH_PEOPLE_LIST_FIELDS)

Status check_people_supported(const Catalog& catalog) {
  if (cluster_supports(catalog.cluster(), kPeopleLevel)) return {};
  if (catalog.cluster() == nullptr)
    return error(Code::Unavailable, "this agent has not received the catalog yet");
  return error(Code::Unsupported,
               "people and groups need command level {}, but the cluster uses {}; upgrade every server",
               kPeopleLevel, catalog.cluster()->level);
}

std::string principal_name(std::string_view text) {
  return std::string(is_principal_source(text) ? "" : kPersonPrefix).append(text);
}

PeopleList list_people(const Catalog& catalog, std::string_view name, WallTime now) {
  PeopleList list;
  for (const Principal* row : rows_of(catalog.principals(), fold_name(name))) {
    if (!name.empty() && !same_name(row->name, name)) continue;
    list.principals.push_back({row->name, row->issuer, row->subject, row->groups});
    for (const AclObject* token : live_logins(catalog, *row, now))
      list.principals.back().logins.push_back({token->id, token->expires_at});
  }
  for (const Forwarder* host : rows_of(catalog.forwarders())) {
    const std::string_view node = catalog.node_name_of(host->node_id.text());
    list.hosts.emplace_back(node.empty() ? host->node_id.text() : node);
  }
  std::ranges::sort(list.hosts);
  return list;
}

}  // namespace mesh::model
