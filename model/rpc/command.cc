#include "model/rpc/command.h"

#include "model/policy/rule_source.h"
#include "model/rpc/entry_level.h"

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
#define MESH_BODY_TABLE(X, value, Kind, text, number, member, FIELDS) MESH_MESSAGE_TABLE(Kind##Command, FIELDS)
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

bool has_level_3_policy(const Command& command) {
  if (const auto* put = command.intention_upsert())
    return put->cas || put->intention.all_nodes.value_or(false) || RuleSource::parse(put->intention.source).is_qualified();
  if (const auto* put = command.grant_put()) return put->grant.all_nodes || is_peer_key(put->grant.source);
  return command.query_put() && has_peer_fields(command.query_put()->query);
}

bool is_new(const Intention& intention) {
  const auto& permissions = intention.permissions;
  return intention.audit || !intention.updated_by.empty() || intention.jwt || std::any_of(permissions.begin(), permissions.end(), [](const Permission& one) { return one.jwt.has_value(); });
}

}  // namespace

Status status_of(const CommandResult& result) {
  if (result.code == 0) return {};
  const bool known = result.code <= static_cast<std::uint32_t>(Code::Internal);
  return Error(known ? static_cast<Code>(result.code) : Code::Internal, result.message);
}

// Level 2: sessions and locks, trees that are deleted in steps, timeouts, limits, proxy_protocol, exposure, ingress, tls and
// http of a service, forgetting of old join tokens, roots that are replaced, grants, configuration entries, access control, transactions, prepared queries, owners, and what an intention says of audits, tokens
// and its author.
// A raise of the level is of none: a refused one stays in the log, which a server of the older release may get that joined
// in the same moment.
std::uint32_t level_of(const Command& command) {
  if (const std::uint32_t level = entries_level(command); level > kFrozenLevel || command.config_put()) return level;
  if (const auto* put = command.peering_put(); put && put->settings && !put->settings->capture_networks.empty()) return kCaptureNetworksLevel;
  if (has_level_3_policy(command)) return 3;
  switch (command.kind) {
    case CommandKind::SessionCreate:
    case CommandKind::SessionEnd:
    case CommandKind::GrantPut:
    case CommandKind::GrantEnd:
    case CommandKind::RootReplace:
    case CommandKind::RootRevoke:
    case CommandKind::AclMode:
    case CommandKind::Txn:
    case CommandKind::QueryPut:
    case CommandKind::QueryDelete:
    case CommandKind::AutopilotPut:
      return 2;
    case CommandKind::AclPut:
      return command.acl_put()->cas ? 3 : 2;
    case CommandKind::AclDelete:
      return command.acl_delete()->cas ? 3 : 2;
    case CommandKind::IntentionDelete:
      return command.intention_delete()->cas ? 3 : 1;
    case CommandKind::IntentionUpsert:
      return is_new(command.intention_upsert()->intention) || command.intention_upsert()->only_new ? 2 : 1;
    case CommandKind::IntentionDefault:
    case CommandKind::CertificateRevoke:
    case CommandKind::AgentLevel:
    case CommandKind::ReplicationPut:
      return 3;
    case CommandKind::ConfigDelete:
      return feature_of(command.config_delete()->kind).level;
    case CommandKind::LeafIssued:
      return command.leaf_issued()->on_demand ? 3 : 1;
    case CommandKind::Kv:
      if (command.kv()->op == KvOp::DeleteTree) return command.kv()->index == 0 ? 1 : 2;
      return command.kv()->op == KvOp::Lock || command.kv()->op == KvOp::Unlock ? 2 : 1;
    case CommandKind::Register: {
      if (!command.registration()->node.coordinate.empty()) return 3;
      const auto& services = command.registration()->services;
      const auto is_new = [](const ServiceInstance& one) {
        return one.timeouts != Timeouts{} || one.limits != ServiceLimits{} || one.proxy_protocol != ProxyProtocol::None ||
               one.exposure != Exposure::Open || !one.exposure_except.empty() || !one.ingress.empty() || one.tls != ServiceTls{} ||
               one.http != ServiceHttp{} || one.kind != ServiceKind::Typical || one.proxy != ServiceProxy{} || one.connect != ServiceConnect{} ||
               one.owner != Owner::Agent;
      };
      const auto& checks = command.registration()->checks;
      const auto is_defined = [](const Check& one) { return one.definition != CheckDefinition{} || one.owner != Owner::Agent; };  // perhaps by what is new
      return std::any_of(services.begin(), services.end(), is_new) || std::any_of(checks.begin(), checks.end(), is_defined) ? 2 : 1;
    }
    case CommandKind::Migrate:
      return kMigrationLevel;
    case CommandKind::TimeReset:
      return kTimeResetLevel;
    case CommandKind::Reap:
      return kReapLevel;
    case CommandKind::JoinTokenPut:
      return command.join_token_put()->token.ephemeral ? kReapLevel : 1;
    case CommandKind::Deregister:
      return command.deregistration()->withdraw ? 2 : 1;
    case CommandKind::Init:
      return std::max(command.init()->level, std::uint32_t{1});
    default:
      return command.kind >= CommandKind::PeeringPut && command.kind <= CommandKind::MeshGatewayPut ? kPeeringLevel : 1;
  }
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
    return error(Code::Unsupported, "a command of level {}; this release applies up to {}", command.level, kCommandLevel);
  if (!is_whole(command)) return error(Code::Corrupt, "a command of kind '{}' must have exactly one body, of that kind", enum_text(command.kind));
  return command;
}

#define MESH_DEFINE_MAKE(X, value, Kind, ...) \
  Command make_command(Kind##Command body) { return with_body(CommandKind::Kind, OneOf(std::move(body))); }
MESH_COMMAND_BODIES(MESH_DEFINE_MAKE, )
#undef MESH_DEFINE_MAKE

}  // namespace mesh::model
