// Handlers of intentions and grants: who may call whom. Reads from the view, with the data plane's own decision; writes by the
// servers.
#include <algorithm>
#include <tuple>

#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/ascii.h"
#include "base/schema/message_json.h"
#include "base/schema/message_tree.h"
#include "base/uuid.h"
#include "model/acl/attribution.h"
#include "model/policy/authorize.h"
#include "model/names.h"
#include "model/policy/matching_rules.h"
#include "model/policy/rule_source.h"

namespace mesh::agent {
namespace {

struct Pair {
  std::string source;
  std::string destination;
};

// A name as Consul's clients write it; "default/web" and "default/default/web" name no other place than we have.
std::string plain_name(std::string_view text) {
  while (text.starts_with("default/")) text.remove_prefix(std::string_view("default/").size());
  return std::string(text);
}

// Consul's clients write a peer's service as "peer:west/web".
std::string source_name(std::string_view text) {
  constexpr std::string_view kConsulPrefix = "peer:";
  const std::size_t slash = text.find('/');
  if (!text.starts_with(kConsulPrefix) || slash == std::string_view::npos) return plain_name(text);
  const std::string_view peer = text.substr(0, slash).substr(kConsulPrefix.size());
  return fmt::format("{}{}/{}", model::kPeerPrefix, peer, plain_name(text.substr(slash + 1)));
}

Result<Pair> pair_of(const Target& target) {
  Pair pair;
  for (const auto& [name, value] : {std::pair{"source", &pair.source}, std::pair{"destination", &pair.destination}}) {
    *value = plain_name(target.query.get(name).value_or(""));
    if (value->empty()) return error(Code::Invalid, "required query parameter '{}' is not set", name);
  }
  pair.source = source_name(pair.source);
  return pair;
}

// Who looks at Action first would take one with permissions for a plain denial.
void write_without_action(JsonWriter& out, const model::Intention& intention) {
  const JsonValue all = parse_json(to_json(intention)).value();
  for (const auto& [name, value] : all.members()) {
    if (name == "Action") continue;
    out.key(name);
    write_json(out, value);
  }
}

// With what Consul's clients expect beside: there is one namespace. SourceName stays qualified, so that a
// client that ignores SourcePeer cannot write the rule back for the local service.
void write_intention(JsonWriter& out, const model::Rights& rights, const model::Intention& stored) {
  const model::Intention intention = model::redacted(rights, stored);
  out.begin_object();
  if (intention.permissions.empty() || intention.action != model::IntentionAction::Deny) write_members(out, intention);
  else write_without_action(out, intention);
  if (intention.description.empty()) write_text(out, "Description", "");
  const model::RuleSource source = model::RuleSource::parse(intention.source);
  if (!source.peer.empty()) write_text(out, "SourcePeer", source.peer);
  if (!source.sameness_group.empty()) write_text(out, "SourceSamenessGroup", source.sameness_group);
  write_text(out, "SourceNS", "default");
  write_text(out, "DestinationNS", "default");
  write_text(out, "SourceType", "consul");
  out.end_object();
}

model::Need to_read_rules(std::string_view service) {
  // A rule for the service prefix "p" must not reveal what people may reach.
  if (model::is_principal_source(service)) return {model::AclResource::Intention, model::AclAccess::Read, {}, model::Need::Of::All};
  return model::intentions_to(service, model::AclAccess::Read);
}

// By the rights to either side.
bool shows_pair(Reading& reading, std::string_view source, std::string_view destination) {
  return reading.rights().allows(to_read_rules(source)) || reading.rights().shows(to_read_rules(destination));
}

Status write_found(Reading& reading, const model::Intention* intention) {
  if (intention == nullptr) return error(Code::NotFound, "Intention not found");
  if (!shows_pair(reading, intention->source, intention->destination)) return reading.rights().require(to_read_rules(intention->destination));
  write_intention(reading.json(), reading.rights(), *intention);
  return {};
}

void answer_id(Call& call, const model::CommandResult& result) {
  call.reply(call.json([&result](JsonWriter& out) {
    out.begin_object();
    write_text(out, "ID", result.id);
    out.end_object();
  }));
}

// Peerings, exports, sameness groups and a person's groups also determine which rules apply.
std::uint64_t matching_index(const model::Catalog& catalog, bool for_person) {
  return std::max({catalog.intentions_index(), catalog.peerings_index(), catalog.config_index(), for_person ? catalog.acl_index() : 0});
}

// Consul's order: by precedence, then by source and destination.
std::vector<const model::Intention*> sorted_intentions(std::vector<const model::Intention*> out) {
  std::sort(out.begin(), out.end(), [](const model::Intention* a, const model::Intention* b) {
    return std::tie(b->precedence, a->source, a->destination, a->id) <
           std::tie(a->precedence, b->source, b->destination, b->id);
  });
  return out;
}

// In the order in which they are asked: the first decides.
std::vector<const model::Intention*> rules_for(const model::Catalog& catalog, std::string_view name, bool by_source) {
  std::vector<const model::Intention*> out = catalog.intentions();
  // Only the matches are sorted. The second pass restores the deciding order, and keeps Consul's among equals.
  if (by_source) return rules_matching_source(sorted_intentions(rules_matching_source(out, name, catalog)), name, catalog);
  std::erase_if(out, [name](const model::Intention* rule) {
    return (rule->destination != model::kAnyService || is_inactive(*rule)) && !model::same_name(rule->destination, name);
  });
  out = sorted_intentions(std::move(out));
  std::stable_sort(out.begin(), out.end(), model::decides_before);
  return out;
}

bool has_action(const JsonValue& body) {
  return std::any_of(body.members().begin(), body.members().end(), [](const auto& member) { return same_text(member.first, "Action") && member.second.string().value_or("") != ""; });
}

bool is_site_field(std::string_view name) {
  return same_spelling(name, "SourcePeer") || same_spelling(name, "SourceSamenessGroup");
}

// Qualifies the source with the body's SourcePeer or SourceSamenessGroup.
Result<std::string> source_with_site(const JsonValue& body, std::string_view name) {
  std::string source = source_name(name);
  for (const auto& [field, value] : body.members()) {
    if (!is_site_field(field) || value.is_null()) continue;
    if (!value.is_string()) return error(Code::Invalid, "{}: must be a string", field);
    model::RuleSource parts{source};
    (same_spelling(field, "SourcePeer") ? parts.peer : parts.sameness_group) = *value.string();
    MESH_TRY(qualified, parts.text().context("{}", field));
    source = std::move(qualified);
  }
  return source;
}

Result<model::IntentionUpsertCommand> upsert_of(Call& call, const Pair* pair) {
  MESH_TRY(json, call.json_body());
  MESH_TRY(intention, intention_from_request(json));
  model::IntentionUpsertCommand command;
  command.intention = std::move(intention);
  command.by = user_of(call);
  if (pair != nullptr) {
    MESH_TRY(cas, call.target().number("cas"));
    command.cas = cas;
    command.intention.id.clear();
    MESH_TRY(source, source_with_site(json, pair->source));
    command.intention.source = std::move(source);
    command.intention.destination = pair->destination;
  }
  command.intention.destination = plain_name(command.intention.destination);
  return command;
}

// Without a pair it makes a new one.
void put(std::unique_ptr<Call> call, const Pair* pair, void (*answer)(Call&, const model::CommandResult&)) {
  auto command = upsert_of(*call, pair);
  if (!command.ok()) return call->fail(command.error());
  command->only_new = pair == nullptr;
  apply(std::move(call), model::make_command(std::move(command).value()), answer);
}

}  // namespace

std::string stored_source_name(std::string_view text) { return source_name(text); }

Result<model::Intention> intention_from_request(const JsonValue& json) {
  JsonMembers fields = json.members();
  const bool has_site = std::erase_if(fields, [](const auto& field) { return is_site_field(field.first); }) != 0;
  MESH_TRY(intention, from_request_json<model::Intention>(has_site ? JsonValue(std::move(fields)) : json));
  MESH_TRY(source, source_with_site(json, intention.source));
  intention.source = std::move(source);
  if (intention.permissions.empty() && !has_action(json)) return error(Code::Invalid, "Action: required, allow or deny, unless there are Permissions");
  if (intention.action == model::IntentionAction::Audit) {
    intention.action = model::IntentionAction::Allow;
    intention.audit = true;
  }
  return intention;
}

Status handlers::intentions_list(Reading& reading) {
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  MESH_TRY(selection, Selection::of(reading));
  if (reading.defer(reading.catalog().intentions().size())) return {};
  reading.json().begin_list();
  for (const model::Intention* intention : sorted_intentions(reading.catalog().intentions())) {
    if (shows_pair(reading, intention->source, intention->destination)) selection.write(reading.json(), [&](JsonWriter& json) { write_intention(json, reading.rights(), *intention); });
  }
  reading.json().end_list();
  return {};
}

Status handlers::intention_exact(Reading& reading) {
  MESH_TRY(pair, pair_of(reading.target()));
  if (!shows_pair(reading, pair.source, pair.destination)) return reading.rights().require(to_read_rules(pair.destination));
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  return write_found(reading, reading.catalog().intention_between(pair.source, pair.destination));
}

Status handlers::intention_by_id(Reading& reading) {
  if (reading.catalog().intention(reading.argument(0)) == nullptr && !Uuid::parse(reading.argument(0)).ok())
    return error(Code::Invalid, "failed intention lookup: the ID must be a UUID");
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  return write_found(reading, reading.catalog().intention(reading.argument(0)));
}

Status handlers::intention_check(Reading& reading) {
  MESH_TRY(pair, pair_of(reading.target()));
  MESH_TRY_STATUS(reading.rights().require(to_read_rules(pair.destination)));
  MESH_TRY_STATUS(reading.rights().require_if_migrated(to_read(model::AclResource::Service, pair.destination)));
  if (model::is_peer_key(pair.destination))
    return error(Code::Invalid, "the peer's intentions decide who can call {}; run the check in that cluster", pair.destination);
  if (!reading.newer(std::max({matching_index(reading.catalog(), model::is_person_source(pair.source)), reading.catalog().grants_index(), reading.catalog().cluster_index()}))) return {};
  const model::IntentionRules rules = model::rules_for(reading.catalog(), pair.destination, reading.view().made_at);
  const model::Decision decision = rules.decide(pair.source, pair.destination);
  JsonWriter& out = reading.json();
  out.begin_object();
  write_bool(out, "Allowed", decision.allowed);
  if (!decision.allowed && decision.by_request && rules.allows_any(pair.source, pair.destination)) write_bool(out, "DependsOnRequest", true);
  if (decision.audited()) {
    write_bool(out, "Audited", true);
  }
  write_text(out, "Reason", enum_text(decision.reason));
  write_text(out, "Rule", decision.rule);
  out.end_object();
  return {};
}

Status handlers::intentions_match(Reading& reading) {
  const net::QueryParameters& query = reading.target().query;
  const std::string_view by = query.get("by").value_or("");
  if (by != "source" && by != "destination")
    return error(Code::Invalid, "required query parameter 'by' is not source or destination");
  if (query.get("name").value_or("").empty()) return error(Code::Invalid, "required query parameter 'name' is not set");
  const bool for_person = std::ranges::any_of(query.all("name"), [](std::string_view name) { return model::is_person_source(plain_name(name)); });
  if (!reading.newer(by == "source" ? matching_index(reading.catalog(), for_person) : reading.catalog().intentions_index())) return {};
  JsonWriter& out = reading.json();
  out.begin_object();
  for (const std::string_view name : query.all("name")) {
    MESH_TRY_STATUS(reading.rights().require(to_read_rules(model::RuleSource::parse(source_name(name)).name)));
    out.key(name);
    out.begin_list();
    for (const model::Intention* rule : rules_for(reading.catalog(), source_name(name), by == "source"))
      write_intention(out, reading.rights(), *rule);
    out.end_list();
  }
  out.end_object();
  return {};
}

void handlers::intention_create(std::unique_ptr<Call> call) { put(std::move(call), nullptr, answer_id); }

void handlers::intention_update(std::unique_ptr<Call> call) {
  auto command = upsert_of(*call, nullptr);
  if (!command.ok()) return call->fail(command.error());
  command->intention.id = call->argument(0);
  apply(std::move(call), model::make_command(std::move(command).value()), answer_id);
}

void handlers::intention_exact_put(std::unique_ptr<Call> call) {
  const auto pair = pair_of(call->target());
  if (!pair.ok()) return call->fail(pair.error());
  put(std::move(call), &*pair, answer_applied);
}

void handlers::intention_exact_delete(std::unique_ptr<Call> call) {
  const auto pair = pair_of(call->target());
  if (!pair.ok()) return call->fail(pair.error());
  const auto cas = call->target().number("cas");
  if (!cas.ok()) return call->fail(cas.error());
  model::IntentionDeleteCommand command;
  command.cas = *cas;
  command.source = pair->source;
  command.destination = pair->destination;
  command.by = user_of(*call);
  apply(std::move(call), model::make_command(std::move(command)));
}

void handlers::intention_delete(std::unique_ptr<Call> call) {
  model::IntentionDeleteCommand command;
  command.id = call->argument(0);
  command.by = user_of(*call);
  apply(std::move(call), model::make_command(std::move(command)));
}

Status handlers::intention_default(Reading& reading) {
  if (reading.newer(reading.catalog().cluster_index()))
    write_json(reading.json(), model::IntentionDefaultCommand{reading.catalog().default_action()});
  return {};
}

void handlers::intention_default_put(std::unique_ptr<Call> call) {
  const auto body = call->body_as<model::IntentionDefaultCommand>();
  if (!body.ok()) return call->fail(body.error());
  apply_and_show(std::move(call), model::make_command(*body),
                 [](Call& done, const AgentView&, const model::CommandResult& result) { answer_applied(done, result); });
}

Status handlers::grants_list(Reading& reading) {
  if (!reading.newer(reading.catalog().grants_index())) return {};
  reading.json().begin_list();
  for (const model::Grant* grant : reading.catalog().grants())
    if (shows_pair(reading, grant->source, grant->destination)) write_json(reading.json(), model::redacted(reading.rights(), *grant));
  reading.json().end_list();
  return {};
}

void handlers::grant_make(std::unique_ptr<Call> call) {
  auto pair = pair_of(call->target());
  if (!pair.ok()) return call->fail(pair.error());
  auto body = call->body_as<GrantBody>();
  if (!body.ok()) return call->fail(body.error());
  model::GrantPutCommand command;
  command.grant.source = std::move(pair->source);
  command.grant.destination = std::move(pair->destination);
  command.grant.why = std::move(body->why);
  command.life = body->life;
  command.by = user_of(*call);
  apply(std::move(call), model::make_command(std::move(command)), answer_id);
}

void handlers::grant_end(std::unique_ptr<Call> call) {
  auto pair = pair_of(call->target());
  if (!pair.ok()) return call->fail(pair.error());
  model::GrantEndCommand command;
  command.source = std::move(pair->source);
  command.destination = std::move(pair->destination);
  command.by = user_of(*call);
  apply(std::move(call), model::make_command(std::move(command)));
}

}  // namespace mesh::agent
