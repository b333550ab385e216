#include "server/rpc/policy_change.h"

#include "base/telemetry/log.h"
#include "model/acl/attribution.h"
#include "model/policy/intention_check.h"
#include "model/releases.h"
#include "model/routing/canary_control.h"
#include "server/rpc/rule_log.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

PolicyChange change_of(const State& state, const model::IntentionUpsertCommand& body) {
  const model::Intention& rule = body.intention;
  return {rule_change_text(state.catalog().intention_between(rule.source, rule.destination), rule), rule.source, rule.destination, {}, {}};
}

PolicyChange change_of(const State& state, const model::IntentionDeleteCommand& body) {
  const model::Intention* named = body.id.empty() ? nullptr : state.catalog().intention(body.id);
  return {"delete", named == nullptr ? body.source : named->source, named == nullptr ? body.destination : named->destination, {}, {}};
}

// It concerns whoever calls the service.
PolicyChange change_of(model::ConfigKind kind, std::string_view action, const std::string& name) {
  return {fmt::format("{} {}", action, enum_text(kind)), std::string(model::kAnyService), name, {}, {}};
}

}  // namespace

std::string change_author(const State& state, const Caller& caller, const std::string& own_node, const std::string& user) {
  if (caller.peering != nullptr) return fmt::format("peer {}: {}", caller.peering->name, user);
  const std::string& node_id = caller.node_id.empty() ? own_node : caller.node_id;
  const model::Member* member = state.member(node_id);
  const model::Node* node = state.catalog().node(node_id);
  std::string out = fmt::format("{} on {}", user.empty() ? "somebody" : model::without_attribution(user), member != nullptr ? member->name : node != nullptr ? node->name : "this server");
  const model::AclObject* used = caller.rights.token();
  if (used != nullptr && used->id != model::kAnonymousAccessor) out += model::token_attribution(*used);
  return out;
}

Status prepare_rule(const State& state, model::Command& command) {
  if (command.grant_put()) {
    command.grant_put()->grant.all_nodes = command.grant_put()->grant.source == model::kAnyNode;
  } else if (command.intention_upsert()) {
    model::Intention& rule = command.intention_upsert()->intention;
    MESH_TRY_STATUS(model::prepare_write(rule, state.catalog().intention_between(rule.source, rule.destination)));
  } else if (command.intention_batch()) {
    for (model::IntentionUpsertCommand& write : command.intention_batch()->writes)
      MESH_TRY_STATUS(model::prepare_write(write.intention, state.catalog().intention_between(write.intention.source, write.intention.destination)));
  } else {
    return {};
  }
  return check_level(state, command);
}

std::optional<PolicyChange> take_policy_change(const State& state, const Caller& caller, const std::string& own_node,
                                               WallTime now, model::Command& command) {
  const auto who = [&](const std::string& user) { return change_author(state, caller, own_node, user); };
  PolicyChange change;
  if (command.intention_upsert()) {
    model::IntentionUpsertCommand& body = *command.intention_upsert();
    change = change_of(state, body);
    change.by = who(std::exchange(body.by, {}));
    body.intention.updated_by = cluster_supports(state, model::kAuthorLevel) ? change.by : std::string();
  } else if (command.intention_delete()) {
    change = change_of(state, *command.intention_delete());
    change.by = who(std::exchange(command.intention_delete()->by, {}));
  } else if (command.intention_batch()) {
    model::IntentionBatchCommand& body = *command.intention_batch();
    change.by = body.by = who(body.by);
    change.batch_since = state.time();
  } else if (command.intention_default()) {
    change = {fmt::format("default {}", enum_text(*command.intention_default()->action)), {}, {}, who(command.by), {}};
  } else if (command.certificate_revoke()) {
    change = {"revoke certificate", {}, {}, who(command.by), {}};
  } else if (command.grant_put()) {
    model::GrantPutCommand& body = *command.grant_put();
    change = {"grant", body.grant.source, body.grant.destination, who(std::exchange(body.by, {})), body.grant.why, body.life};
    body.grant.ended_at.reset();
    body.grant.by = change.by;
    body.grant.created_at = now;
    body.grant.until = now + body.life;
  } else if (command.grant_end()) {
    model::GrantEndCommand& body = *command.grant_end();
    change = {"end of grant", body.source, body.destination, who(body.by), {}};
    body.by = change.by;
    body.at = now;
  } else if (command.config_put()) {
    model::ConfigPutCommand& body = *command.config_put();
    change = change_of(body.entry.kind, "set", body.entry.name);
    change.by = who(std::exchange(body.by, {}));
    body.entry.updated_by = change.by;
    if (!cluster_supports(state, model::kCanaryRestoreLevel)) body.entry.canary_status.reset();
    body.entry.canary_status = model::restored_canary_status(state.catalog().config_entry(body.entry.kind, body.entry.name), body.entry, now);
  } else if (command.config_delete()) {
    model::ConfigDeleteCommand& body = *command.config_delete();
    change = change_of(body.kind, "delete", body.name);
    change.by = who(std::exchange(body.by, {}));
  } else if (command.acl_put()) {
    const model::AclObject& object = command.acl_put()->object;
    change = {fmt::format("set {}", enum_text(object.kind)), {}, object.name, who(command.by), {}};
  } else if (command.acl_delete()) {
    change = {fmt::format("delete {}", enum_text(command.acl_delete()->kind)), {}, {}, who(command.by), {}};
  } else if (command.silence_put()) {
    model::SilencePutCommand& body = *command.silence_put();
    change = {"silence", {}, body.silence.service, who(command.by), body.silence.why, body.life};
    body.silence.by = change.by;
  } else if (command.principal_put()) {
    change = {"add", command.principal_put()->principal.name, {}, who(command.by), {}};
  } else if (command.principal_delete()) {
    change = {"remove", command.principal_delete()->name, {}, who(command.by), {}};
  } else if (command.forwarder_put()) {
    change = {command.forwarder_put()->enabled ? "enable forwarding" : "disable forwarding", command.forwarder_put()->node, {}, who(command.by), {}};
  } else if (command.acl_mode()) {
    change = {fmt::format("mode {}", enum_text(command.acl_mode()->mode)), {}, {}, who(command.by), {}};
  } else if (command.acl_secrets()) {
    change = {fmt::format("secrets {}", enum_text(*command.acl_secrets()->secrets)), {}, {}, who(command.by), {}};
  } else {
    command.by = who(command.by.empty() ? "the agent" : command.by);
    return std::nullopt;
  }
  command.by = change.by;
  return change;
}

void log_policy_change(const State& state, const PolicyChange& change, const Result<Bytes>& result) {
  const auto applied = result.ok() ? decode<model::CommandResult>(*result) : Result<model::CommandResult>(result.error());
  if (!applied.ok() || applied->code != 0 || !applied->applied) return;
  const std::string& rule = applied->id;
  if (change.batch_since)
    for (const RuleChange& one : rule_changes(state.history(), *change.batch_since, applied->index))
      LOG_INFO("policy changed", {"change", one.what}, {"source", one.source}, {"destination", one.destination}, {"rule", one.id}, {"by", change.by});
  else if (change.life == Duration{})
    LOG_INFO("policy changed", {"change", change.what}, {"source", change.source}, {"destination", change.destination}, {"rule", rule},
             {"by", change.by});
  else
    LOG_INFO("policy changed", {"change", change.what}, {"source", change.source}, {"destination", change.destination}, {"rule", rule},
             {"by", change.by}, {"for", change.life}, {"why", change.why});
}

}  // namespace mesh::server
