#include "model/rpc/command.h"

#include "base/text/message_decoder.h"
#include "model/acl/oidc_login.h"
#include "model/policy/rule_source.h"
#include "model/routing/chain_checker.h"
#include "model/rpc/entry_level.h"
#include "model/rpc/protocol.h"

#include <algorithm>
#include <utility>

namespace mesh::model {

MESH_ENUM_TABLE(CommandKind, MESH_COMMAND_KIND_VALUES)
MESH_ENUM_TABLE(KvOp, MESH_KV_OP_VALUES)
MESH_MESSAGE_TABLE(NodeVerdict, MESH_NODE_VERDICT_FIELDS)
MESH_ENUM_TABLE(RestoreOp, MESH_RESTORE_OP_VALUES)
MESH_MESSAGE_TABLE(DelayOver, MESH_DELAY_OVER_FIELDS)
MESH_ENUM_TABLE(TxnVerb, MESH_TXN_VERB_VALUES)
MESH_MESSAGE_TABLE(TxnRow, MESH_TXN_ROW_FIELDS)
MESH_MESSAGE_TABLE(TxnOp, MESH_TXN_OP_FIELDS)
MESH_MESSAGE_TABLE(TxnError, MESH_TXN_ERROR_FIELDS)
MESH_MESSAGE_TABLE(TxnOutcome, MESH_TXN_OUTCOME_FIELDS)
MESH_MESSAGE_TABLE(MigrationItem, MESH_MIGRATION_ITEM_FIELDS)
#define MESH_BODY_TABLE(X, value, Kind, text, number, member, FIELDS, level) MESH_MESSAGE_TABLE(Kind##Command, FIELDS)
MESH_COMMAND_BODIES(MESH_BODY_TABLE, )
#undef MESH_BODY_TABLE
MESH_ONEOF_MESSAGE_TABLE(Command, MESH_COMMAND_FIELDS, MESH_COMMAND_ALTERNATIVES)
MESH_MESSAGE_TABLE(CommandResult, MESH_COMMAND_RESULT_FIELDS)

namespace {

Command with_body(CommandKind kind, OneOf body) {
  Command command{.kind = kind, .body = std::move(body)};
  command.level = level_of(command);
  return command;
}

std::uint32_t kind_level(CommandKind kind) {
  switch (kind) {
#define MESH_KIND_LEVEL(X, value, Kind, text, number, member, FIELDS, level) case CommandKind::Kind: return level;
    MESH_COMMAND_BODIES(MESH_KIND_LEVEL, )
#undef MESH_KIND_LEVEL
    case CommandKind::None: break;
  }
  return 1;
}

std::uint32_t intention_level(const IntentionUpsertCommand& body) {
  const Intention& rule = body.intention;
  if (rule.protection) return kProtectionLevel;
  if (body.cas || rule.all_nodes.value_or(false) || RuleSource::parse(rule.source).is_qualified()) return 3;
  const bool uses_jwt = rule.jwt || std::ranges::any_of(rule.permissions, [](const Permission& one) { return one.jwt.has_value(); });
  return body.only_new || rule.audit || !rule.updated_by.empty() || uses_jwt ? 2 : 1;
}

std::uint32_t registration_level(const RegisterCommand& body) {
  if (!body.node.coordinate.empty()) return 3;
  const auto is_new = [](const ServiceInstance& one) {
    return one.timeouts != Timeouts{} || one.limits != ServiceLimits{} || one.proxy_protocol != ProxyProtocol::None ||
           one.exposure != Exposure::Open || !one.exposure_except.empty() || !one.ingress.empty() || one.tls != ServiceTls{} ||
           one.http != ServiceHttp{} || one.kind != ServiceKind::Typical || one.proxy != ServiceProxy{} || one.connect != ServiceConnect{} ||
           one.owner != Owner::Agent;
  };
  const auto is_defined = [](const Check& one) { return one.definition != CheckDefinition{} || one.owner != Owner::Agent; };  // perhaps by what is new
  return std::ranges::any_of(body.services, is_new) || std::ranges::any_of(body.checks, is_defined) ? 2 : 1;
}

bool has_sealed_secret(const Command& command) {
  if (const auto* body = command.acl_put()) return !body->sealed_secret.empty();
  if (const auto* body = command.query_put()) return !body->sealed_secret.empty();
  const auto is_sealed = [](const MigrationItem& item) { return !item.sealed_secret.empty(); };
  return command.migrate() != nullptr && std::ranges::any_of(command.migrate()->items, is_sealed);
}

// An older leader would treat the auth method as one of type jwt.
bool uses_oidc(const Command& command) {
  const auto uses = [](const AclObject& object) { return is_oidc_method(object) || !object.user.empty(); };
  if (const auto* body = command.acl_put()) return uses(body->object);
  if (const auto* body = command.migrate())
    return std::ranges::any_of(body->items, [&uses](const MigrationItem& item) { return item.acl && uses(*item.acl); });
  if (!command.restore()) return false;
  const auto changes = decode<ChangeSet>(command.restore()->rows);
  return changes.ok() && std::ranges::any_of(changes->rows, [&uses](const RowChange& row) {
    if (row.table_id != kTableAcl || !row.value) return false;
    const auto object = decode<AclObject>(*row.value);
    return object.ok() && uses(*object);
  });
}

// An older leader would admit hosts with the token alone.
bool has_bound_join_token(const Command& command) {
  if (const auto* body = command.join_token_put()) return !body->token.auth_method.empty();
  if (!command.restore()) return false;
  const auto changes = decode<ChangeSet>(command.restore()->rows);
  return changes.ok() && std::ranges::any_of(changes->rows, [](const RowChange& row) {
    if (row.table_id != kTableJoinTokens || !row.value) return false;
    const auto token = decode<JoinToken>(*row.value);
    return token.ok() && !token->auth_method.empty();
  });
}

bool concerns_people(const Command& command) {
  if (const auto* body = command.acl_put()) return body->person.has_value();
  if (const auto* body = command.intention_upsert()) return is_principal_source(body->intention.source);
  if (const auto* body = command.grant_put()) return is_principal_source(body->grant.source);
  if (!command.restore()) return false;
  const auto changes = decode<ChangeSet>(command.restore()->rows);
  return changes.ok() && std::ranges::count(changes->rows, kTablePrincipals, &RowChange::table_id) != 0;
}

// The level that the values in the body need, regardless of its kind.
std::uint32_t content_level(const Command& command) {
  if (const auto* body = command.kv()) {
    if (body->op == KvOp::DeleteTree) return body->index == 0 ? 1 : 2;
    return body->op == KvOp::Lock || body->op == KvOp::Unlock ? 2 : 1;
  }
  if (concerns_people(command)) return kPeopleLevel;
  if ((command.config_put() && command.config_put()->force) || (command.config_delete() && command.config_delete()->force)) return kBrokenEntriesLevel;
  if (command.query_put() && command.query_put()->cas) return kAtomicWritesLevel;
  if (has_sealed_secret(command)) return kTokenSecretsLevel;
  if (has_bound_join_token(command)) return kBoundJoinTokenLevel;
  if (const auto* body = command.registration()) return registration_level(*body);
  if (const auto* body = command.deregistration()) return body->withdraw ? 2 : 1;
  if (const auto* body = command.intention_upsert()) return intention_level(*body);
  if (const auto* body = command.intention_delete()) return body->cas ? 3 : 1;
  if (const auto* body = command.autopilot_put()) return body->extras ? kReadBackLevel : 1;
  if (const auto* body = command.acl_put(); body != nullptr && body->object.method && !body->object.method->config_text.empty()) return kReadBackLevel;
  if (const auto* body = command.acl_put()) return body->cas ? 3 : 1;
  if (const auto* body = command.acl_delete()) return body->cas ? 3 : 1;
  if (const auto* body = command.grant_put()) return body->grant.all_nodes || is_peer_key(body->grant.source) ? 3 : 1;
  if (const auto* body = command.query_put()) return has_peer_fields(body->query) ? 3 : 1;
  if (const auto* body = command.config_delete()) return feature_of(body->kind).level;
  if (const auto* body = command.leaf_issued()) return body->on_demand ? 3 : 1;
  if (const auto* body = command.join_token_put()) return body->token.ephemeral ? kReapLevel : 1;
  if (const auto* body = command.reap()) return body->pruned.empty() ? 1 : kMemberPruningLevel;
  if (const auto* body = command.init()) return body->level;
  if (const auto* body = command.peering_put()) return body->settings && !body->settings->capture_networks.empty() ? kCaptureNetworksLevel : 1;
  const std::uint32_t level = entries_level(command);
  return command.restore() && level <= kFrozenLevel ? 1 : level;  // released servers restore any entry at level 1
}

}  // namespace

Status status_of(const CommandResult& result) {
  if (result.code == 0) return {};
  const bool known = result.code <= static_cast<std::uint32_t>(Code::Internal);
  const Code code = known ? static_cast<Code>(result.code) : Code::Internal;
  return Error(code, result.message).because(received_cause(std::nullopt, code, result.message));
}

// A raise of the level is of none: a refused one stays in the log, which a server of the older release may get that joined
// in the same moment.
std::uint32_t level_of(const Command& command) {
  return std::max({kind_level(command.kind), content_level(command), has_long_key(command) ? kLongKeysLevel : 1, uses_oidc(command) ? kOidcLevel : 1});
}

bool has_long_key(const Command& command) {
  if (const auto* body = command.kv()) return is_long_key(body->key);
  if (const auto* body = command.txn())
    return std::ranges::any_of(body->ops, [](const TxnOp& op) { return op.row.kv && is_long_key(op.row.kv->key); });
  if (const auto* body = command.migrate()) return std::ranges::any_of(body->keys, is_long_key, &KvEntry::key);
  if (!command.restore()) return false;
  const auto changes = decode<ChangeSet>(command.restore()->rows);
  const auto is_long = [](const RowChange& row) { return row.table_id == kTableKv && is_long_key(row.key); };
  return changes.ok() && std::ranges::any_of(changes->rows, is_long);
}

void set_owner(RegisterCommand& body, Owner owner) {
  for (ServiceInstance& instance : body.services) instance.owner = owner;
  for (Check& check : body.checks) check.owner = owner;
}

bool is_whole(const Command& command) {
#define MESH_BODY_FITS(X, value, Kind, text, number, member, ...) || (command.kind == CommandKind::Kind && command.member())
  return false MESH_COMMAND_BODIES(MESH_BODY_FITS, );
#undef MESH_BODY_FITS
}

Bytes encode_command(const Command& command) {
  Bytes out(1, static_cast<char>(kCommandVersion));
  encode_to(out, command);
  return out;
}

Result<Command> decode_command(ByteView payload) {
  if (payload.empty()) return error(Code::Corrupt, "an empty command");
  const auto version = static_cast<std::uint8_t>(payload.front());
  if (version != kCommandVersion)
    return error(Code::Unsupported, "command format version {}; this release supports {}", version, kCommandVersion);
  MESH_TRY(command, decode<Command>(payload.substr(1)).context("while decoding a command"));
  if (command.level == 0 || command.level > kCommandLevel)
    return error(Code::Unsupported, "a command of level {}; this release applies up to {}", command.level, kCommandLevel).because(ErrorCause::UndecodableRequest);
  if (!is_whole(command)) return error(Code::Corrupt, "a command of kind '{}' must have exactly one body, of that kind", enum_text(command.kind));
  return command;
}

#define MESH_DEFINE_MAKE(X, value, Kind, ...) \
  Command make_command(Kind##Command body) { return with_body(CommandKind::Kind, OneOf(std::move(body))); }
MESH_COMMAND_BODIES(MESH_DEFINE_MAKE, )
#undef MESH_DEFINE_MAKE

}  // namespace mesh::model
