// Handlers of prepared queries: /v1/query. Written by the servers, run by this agent.
#include "agent/http_api/call.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/rng.h"
#include "model/catalog/discovery.h"
#include "net/crypto/crypto.h"

namespace mesh::agent {
namespace {

void write_query(Reading& reading, const model::PreparedQuery& query) {
  JsonWriter& out = reading.json();
  out.begin_object();
  write_members(out, query);
  if (query.token_hash.empty()) write_text(out, "Token", "");
  else reading.write_hidden_secret("Token", model::query_secret_owner(query.id));
  out.end_object();
}

// Anyone who knows the ID of such a query can execute it, with its token.
bool is_unnamed_query(const model::PreparedQuery& query) { return query.name.empty() && !query.is_template(); }

// Pointing a query elsewhere would lend its token to the caller, unless the caller can create any token anyway.
bool may_keep_query_token(Call& call, const model::PreparedQuery& present, const model::PreparedQuery& query) {
  const bool same = present.selection == query.selection && present.pattern == query.pattern && (!query.is_template() || present.name == query.name);
  return same || server_side_rights(call).allows(by_rule(to_write(model::AclResource::Acl)));
}

// A token that comes back as it was shown stays.
Result<model::Command> query_command(Call& call, std::string id) {
  MESH_TRY(json, call.json_body());
  MESH_TRY(query, from_request_json<model::PreparedQuery>(json));
  const std::string_view token = json.view_at(json.find("Token") != nullptr ? "Token" : "token");
  const model::PreparedQuery* present = call.view().catalog.queries().find(id);
  const bool keeps = token == model::kHiddenSecret;
  if (keeps && (present == nullptr || !may_keep_query_token(call, *present, query)))
    return error(Code::Invalid, "Token: supply the secret again when changing what a query selects");
  if (!token.empty()) query.token_hash = keeps ? present->token_hash : net::sha256(token);
  query.id = std::move(id);
  model::QueryPutCommand put{.query = std::move(query), .secret = std::string(keeps ? "" : token)};
  if (keeps && has_level(call, model::kAtomicWritesLevel)) put.cas = present->modify_index;  // or a replaced token could return
  return model::make_command(std::move(put));
}

void write_query_command(std::unique_ptr<Call> call, Result<model::Command> command) {
  if (!command.ok()) return call->fail(command.error());
  const bool conditional = command->query_put() && command->query_put()->cas;
  apply_and_show(std::move(call), std::move(*command), [conditional](Call& done, const AgentView&, const model::CommandResult& result) {
    if (conditional && !result.applied) return done.fail(error(Code::Conflict, "the query was modified concurrently; read it again and retry"));
    done.target().arguments.empty() ? done.reply_message(model::QueryDeleteCommand{result.id}) : done.ok();
  });
}

// Covers everything except the registered instances, which Reading::fail_over() accounts for.
std::uint64_t query_index(const model::Catalog& catalog, const model::PreparedQuery& query) {
  const bool uses_peers = has_peer_fields(query) || query.selection.failover != model::QueryFailover{};
  return std::max({catalog.queries_index(), builtin_service_index(catalog, query.selection.service),
                   uses_peers ? catalog.peerings_index() : 0,
                   query.selection.sameness_group.empty() ? 0 : catalog.config_index()});
}

void write_query_result(Reading& reading, const model::PreparedQuery& query,
                        std::span<const model::InstanceView> views, std::size_t failovers) {
  const std::string_view peer = reading.site().alias();
  JsonWriter& out = reading.json();
  out.begin_object();
  write_text(out, "Service", query.selection.service);
  out.key("Nodes");
  out.begin_list();
  for (const model::InstanceView& view : views) write_health_entry(out, view, reading);
  out.end_list();
  out.key("DNS");
  write_json(out, query.dns);
  write_text(out, "Datacenter", peer.empty() ? std::string_view(reading.view().datacenter) : peer);
  if (!peer.empty()) write_text(out, "PeerName", peer);
  write_unsigned(out, "Failovers", failovers);
  out.end_object();
}

}  // namespace

void handlers::query_put(std::unique_ptr<Call> call) {
  auto command = query_command(*call, call->target().arguments.empty() ? "" : call->argument(0));
  write_query_command(std::move(call), std::move(command));
}

void handlers::query_delete(std::unique_ptr<Call> call) {
  model::Command command = model::make_command(model::QueryDeleteCommand{call->argument(0)});
  write_query_command(std::move(call), std::move(command));
}

Status handlers::query_list(Reading& reading) {
  if (!reading.newer(reading.catalog().queries_index())) return {};
  reading.json().begin_list();
  reading.catalog().queries().each({}, [&reading](const Bytes&, const model::PreparedQuery& query) {
    const bool by_id_alone = is_unnamed_query(query);
    if (by_id_alone && reading.rights().is_migrated() && !reading.rights().shows(by_rule(to_write(model::AclResource::Acl)))) return;  // as in Consul
    if (reading.rights().shows(by_id_alone ? to_write(model::AclResource::Query) : to_read(model::AclResource::Query, query.name))) write_query(reading, query);
  });
  reading.json().end_list();
  return {};
}

Status handlers::query_show(Reading& reading) {
  if (!reading.newer(reading.catalog().queries_index())) return {};
  const model::PreparedQuery* query = reading.catalog().queries().find(reading.argument(0));
  if (query == nullptr) return error(Code::NotFound, "Query not found");
  MESH_TRY_STATUS(reading.rights().require(to_read(model::AclResource::Query, query->name)));
  reading.json().begin_list();
  write_query(reading, *query);
  reading.json().end_list();
  return {};
}

Status handlers::query_explain(Reading& reading) {
  if (!reading.newer(reading.catalog().queries_index())) return {};
  MESH_TRY(query, model::find_query(reading.catalog(), reading.argument(0)));
  MESH_TRY_STATUS(reading.rights().require(to_read(model::AclResource::Query, query.name)));
  if (is_unnamed_query(query) && reading.rights().is_migrated())  // as in Consul
    MESH_TRY_STATUS(reading.rights().require(by_rule(to_write(model::AclResource::Acl))));
  reading.json().begin_object();
  reading.json().key("Query");
  write_query(reading, query);
  reading.json().end_object();
  return {};
}

Status handlers::query_execute(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  reading.set_catalog_wide(false);
  MESH_TRY(query, model::find_query(catalog, reading.argument(0)));
  MESH_TRY(limit, reading.target().number("limit"));
  query.selection.connect = query.selection.connect || reading.target().flag("connect");
  reading.set_catalog_wide(query.selection.connect);
  const std::vector<model::Site> sites = model::query_sites(catalog, query.selection);
  if (sites.empty()) return error(Code::Unavailable, "the query names no reachable datacenter or peer");
  const std::string_view service = model::plain_service_name(query.selection.service);
  const std::optional<model::Rights> own = model::query_rights(catalog, query, reading.view().made_at);
  bool with_grace = false;
  const auto select = [&] {
    auto scoped = own ? std::optional(reading.site().scoped(*own)) : std::nullopt;
    return model::select_instances(reading.site(), query.selection, scoped ? *scoped : reading.rights(), with_grace ? reading.grace() : model::Grace::None);
  };
  const model::Rights local = own.value_or(reading.rights());
  const auto fail_over = [&] { return reading.fail_over(sites, service, local, [&] { return !select().empty(); }); };
  std::size_t failovers = fail_over();
  if (!query.selection.connect) reading.use_near(query.selection.near);
  if (!reading.newer(query_index(catalog, query)) || reading.defer_instances(service)) return {};
  std::vector<model::InstanceView> views = select();
  if (views.empty()) {
    with_grace = true;
    failovers = fail_over();
    views = select();
  }
  reading.vary();
  Rng(read_be32(net::random_bytes(4))).shuffle(std::span(views));
  reading.nearness(query.selection.near).sort(views, [](const model::InstanceView& view) { return std::string_view(view.node->id); });
  const std::string_view near = reading.near(query.selection.near);
  const std::string_view first = near == "_agent" ? std::string_view(reading.view().local.node().name) : near;  // with or without a coordinate
  std::stable_partition(views.begin(), views.end(), [first](const model::InstanceView& view) { return model::same_name(view.node->name, first); });
  if (limit.value_or(0) != 0 && *limit < views.size()) views.resize(*limit);
  write_query_result(reading, query, views, failovers);
  return {};
}

}  // namespace mesh::agent
