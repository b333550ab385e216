#include "server/rpc/write_service.h"

#include "base/clock.h"
#include "model/acl/credentials.h"
#include "model/rpc/txn.h"
#include "net/crypto/crypto.h"
#include "server/auth/gateway_key_service.h"
#include "server/auth/oidc_secrets.h"
#include "server/auth/token_secret_service.h"
#include "server/rpc/entry_write.h"
#include "server/rpc/policy_change.h"
#include "server/rpc/validate.h"
#include "server/rpc/write_budgets.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/long_keys.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr Duration kAnswerTime = milliseconds(100);  // for an answer to come before its deadline

// The state machine applies it once, however often it comes.
bool has_request_id(const Bytes& request) {
  const auto message = decode<model::ApplyRequest>(request, {.size_max = net::kRpcMessageBytesMax});
  return message.ok() && !message->command.request_id.empty();
}

std::string_view datacenter_of(const State& state) {
  return state.catalog().cluster() == nullptr ? std::string_view() : state.catalog().cluster()->datacenter;
}

Result<Caller> authorize_write(const State& state, const net::RpcPeer& peer, model::ApplyRequest& message) {
  model::Command& command = message.command;
  lower_to_level(state, command);
  if (command.member_revoke()) MESH_TRY_STATUS(resolve_member_name(state, *command.member_revoke()));
  if (!model::is_whole(command)) return error(Code::Invalid, "the command has no body");
  MESH_TRY(caller, caller_of(state, peer, message.token));
  MESH_TRY_STATUS(authorize(caller, state, command));
  return caller;
}

// Consul is the only authority for keys, locks and its ACL objects until the cutover. A token that was
// edited here would outlive its revocation in Consul.
Status check_migration_fence(const State& state, const model::Command& command) {
  if (migration_phase(state.catalog().cluster()) != model::MigrationPhase::Copying) return {};
  model::AclObjectPtr target;
  if (const auto* put = command.acl_put())
    target = state.catalog().acl_object(put->object.kind, put->object.id);
  if (const auto* gone = command.acl_delete()) target = state.catalog().acl_object(gone->kind, gone->id);
  if (target != nullptr && target->imported)
    return error(Code::Precondition, "this {} is a copy; change it in Consul until 'meshctl migrate cutover'",
                 enum_text(target->kind));
  const auto writes_key = [](const model::TxnOp& op) { return op.row.kv && model::write_of(op); };
  const bool in_txn =
      command.txn() && std::any_of(command.txn()->ops.begin(), command.txn()->ops.end(), writes_key);
  if (!command.kv() && !command.session_create() && !in_txn) return {};
  return error(Code::Precondition,
               "keys and sessions are read-only during the migration from Consul; write to Consul, or finish "
               "with 'meshctl migrate cutover'");
}

Status prepare_acl(const State& state, const Ca& ca, model::AclObject& object) {
  object.rules = model::rules_of(object, datacenter_of(state)).value();
  object.imported = false;  // the clone of an imported token belongs to the mesh
  object.user.clear();      // only a login sets it
  if (model::is_oidc_method(object))
    MESH_TRY_STATUS(check_agents_enforce(state, model::kOidcLevel, "an auth method of type oidc"));
  if (!object.binding) return seal_client_secret(ca, state.catalog(), object);
  // CreateTime distinguishes a binding rule from one that release 0.1 stored (model/acl/login.cc).
  if (const auto stored = state.catalog().acl_object(object.kind, object.id))
    object.created_at = stored->created_at;
  if (object.created_at == WallTime()) object.created_at = std::chrono::floor<milliseconds>(wall_now());
  return {};
}

// Release 0.1 would drop ServiceProxy::json from its rows, so the catalog omits it in a mixed cluster.
void trim_for_older_members(const State& state, model::Command& command) {
  const auto trim = [&state](model::ServiceInstance& instance) {
    if (instance.proxy->json.empty()) return;
    if (!cluster_supports(state, model::kExtendedCatalogLevel) ||
        !check_agents_enforce(state, model::kExtendedCatalogLevel, {}).ok())
      instance.proxy.edit().json.clear();
  };
  if (command.registration()) std::ranges::for_each(command.registration()->services, trim);
  if (!command.txn()) return;
  for (model::TxnOp& op : command.txn()->ops) {
    if (op.row.service) trim(*op.row.service);
    if (op.row.node) op.row.node->coordinate.clear();  // not part of the transaction API
  }
}

// These fields only read back, and would invalidate the catalog cache of an older agent.
void drop_read_back_fields(const State& state, model::Command& command) {
  const bool method = command.acl_put() && command.acl_put()->object.method;
  if ((!method && !command.autopilot_put()) || check_agents_enforce(state, model::kReadBackLevel, {}).ok())
    return;
  if (method)
    command.acl_put()->object.method->config_text.clear();
  else
    command.autopilot_put()->extras.reset();
  command.level = model::level_of(command);
}

// The message of a successful result is otherwise empty. The warning is not replicated.
void add_warning(Bytes& encoded, std::string warning) {
  auto result = decode<model::CommandResult>(encoded);
  if (!result.ok() || result->code != 0) return;
  result->message = std::move(warning);
  encoded = encode(*result);
}

// Reports an invalid regular expression only if it is compiled already.
Status validate_collecting(const model::Command& command, RegexPrograms& regexes) {
  RegexScope scope(0);
  MESH_TRY_STATUS(model::check_unmasked(command));
  MESH_TRY_STATUS(validate(command));
  regexes = scope.programs();
  return {};
}

// Agents retry a call that fails with Overloaded, but a command's result is final.
Bytes final_rejection(const Error& why) {
  return encode(model::CommandResult{.code = static_cast<std::uint32_t>(why.code), .message = why.message});
}

std::string write_client(const Caller& caller) {
  return caller.rights.token() != nullptr ? caller.rights.token()->id : caller.node_id;
}

}  // namespace

void WriteService::serve(RpcService& rpc) {
  rpc.add<model::ApplyRequest>(
      {model::kApplyPath, {authorize_write, Freshness::Local}, has_request_id, rpc.leader()}, this,
      &WriteService::apply);
}

void WriteService::on_changes(const model::ChangeSet& /*changes*/) {
  kv_limit_.show(parts_.state().kv());
  retries_.note(parts_.loop.now(), parts_.state().catalog().index());
}

Status WriteService::prepare(model::ApplyRequest& message) const {
  const State& state = parts_.state();
  model::Command& command = message.command;
  RegexScope validated(0);
  MESH_TRY_STATUS(check_long_key_write(state, command));
  MESH_TRY_STATUS(check_level(state, command));
  MESH_TRY_STATUS(
      retries_.check(parts_.loop.now(), message.tried_for, parts_.host.core().last().index.value()));
  MESH_TRY_STATUS(check_migration_fence(state, command));
  MESH_TRY_STATUS(kv_limit_.check(state.kv(), command));
  MESH_TRY_STATUS(prepare_rule(state, command));
  trim_for_older_members(state, command);
  drop_read_back_fields(state, command);
  if (command.config_put())
    MESH_TRY_STATUS(seal_secrets(parts_.ca, state.catalog(), command.config_put()->entry));
  if (!command.kv()) MESH_TRY_STATUS(seal_token_secrets(parts_.ca, state.catalog(), command));
  if (command.acl_put() && command.acl_put()->person) {  // only a login can speak for a provider
    const std::string name = model::fold_name(command.acl_put()->person->name);
    command.acl_put()->person = {.name = name, .subject = name.substr(model::kPersonPrefix.size())};
  }
  if (command.acl_put()) MESH_TRY_STATUS(prepare_acl(state, parts_.ca, command.acl_put()->object));
  if (!command.migrate()) return {};
  for (model::MigrationItem& item : command.migrate()->items) {
    if (item.remove) continue;
    if (item.acl) MESH_TRY_STATUS(prepare_acl(state, parts_.ca, *item.acl));
    if (item.entry) MESH_TRY_STATUS(seal_secrets(parts_.ca, state.catalog(), *item.entry));
  }
  return {};
}

void WriteService::apply(Request<model::ApplyRequest>& request, net::RpcReply reply) {
  std::string warning = drop_settings_for_older_hosts(parts_.state(), request.message.command);
  Write write{std::move(request.peer), request.deadline, std::move(request.message), std::move(warning),
              std::move(reply)};
  const Status valid = validate_collecting(write.message.command, write.regexes);
  if (!valid.ok()) return write.reply.finish(valid.error());
  if (write.regexes.empty()) return admit(std::move(write), request.caller);
  check_regexes(std::move(write), request.caller);
}

void WriteService::check_regexes(Write write, const Caller& caller) {
  auto change = regex_change(parts_.state().catalog(), write.message.command, write.regexes);
  if (!change.ok()) return write.reply.finish(change.error());
  write.regex_growth = change->growth;
  const bool must_count = !regex_headroom_.take(caller.rights, change->growth);
  const bool is_cheap = !must_count && total_cost(change->added) <= kInlineRegexCost;
  struct Usage {
    model::Catalog catalog;
    std::size_t pending = 0;
  };
  const auto usage = std::make_shared<Usage>();
  auto on_turn = [this, usage, deadline = write.deadline] {
    usage->catalog = parts_.state().catalog();
    for (const Write& waiting : limited_) usage->pending += waiting.regex_growth;
    return parts_.loop.now() < deadline;
  };
  auto job = [usage, must_count, rights = caller.rights, wanted = std::move(*change)] {
    Result<std::size_t> cluster_cost = std::size_t{0};
    if (must_count) cluster_cost = check_regex_reserve(usage->catalog, rights, wanted.growth, usage->pending);
    if (cluster_cost.ok())
      for (const auto& program : wanted.added) program->compile();
    return cluster_cost;
  };
  auto then = [this, must_count, held = std::move(write)](const Result<std::size_t>& cluster_cost) mutable {
    if (!cluster_cost.ok()) return held.reply.finish(final_rejection(cluster_cost.error()));
    if (must_count) regex_headroom_.refill(*cluster_cost);
    const Status status = validate_collecting(held.message.command, held.regexes);
    if (!status.ok()) return held.reply.finish(final_rejection(status.error()));
    const auto current = authorize_write(parts_.state(), held.peer, held.message);
    if (!current.ok()) return held.reply.finish(current.error());
    admit(std::move(held), *current);
  };
  if (is_cheap) return then(job());
  auto ticket = compiler_.reserve(write_client(caller));
  if (!ticket.ok()) return then(ticket.error());
  compiler_.submit(std::move(*ticket), std::move(job), std::move(then), std::move(on_turn));
}

void WriteService::admit(Write write, const Caller& caller) {
  if (!must_leave_reserve(caller.rights, write.message.command)) return commit(std::move(write), caller);
  write.slot = limited_slots_.acquire(write_client(caller));
  if (write.slot == nullptr)
    return write.reply.finish(error(Code::Overloaded, "this token has too many pending writes; retry later"));
  limited_.push_back(std::move(write));
  commit_next_limited();
}

void WriteService::commit_next_limited() {
  if (limited_in_flight_ || limited_.empty()) return;
  Write write = std::move(limited_.front());
  limited_.pop_front();
  limited_timer_.start_after({});  // in case this one is rejected
  if (parts_.loop.now() >= write.deadline) return;
  const auto caller = authorize_write(parts_.state(), write.peer, write.message);
  if (!caller.ok()) return write.reply.finish(caller.error());
  const Status room =
      check_reserves(parts_.state(), caller->rights, write.message.command, parts_.clock.now());
  if (!room.ok()) return write.reply.finish(final_rejection(room.error()));
  commit(std::move(write), *caller);
}

void WriteService::commit(Write write, const Caller& caller) {
  if (const Status ready = prepare(write.message); !ready.ok()) return write.reply.finish(ready.error());
  model::Command& command = write.message.command;
  if (command.kind == model::CommandKind::MemberRevoke)
    return revoke(std::move(command), write.deadline, std::move(write.reply));
  prepare_entry_write(parts_.state(), caller.rights, command);
  std::optional<PolicyChange> policy;
  if (!command.kv())
    policy = take_policy_change(parts_.state(), caller, parts_.node_id, parts_.clock.now(), command);
  // An agent waits for the index of its write; one that changed nothing brings no delta.
  const bool watched = command.kind != model::CommandKind::Kv;
  const bool limited = write.slot != nullptr;
  if (limited) limited_in_flight_ = true;
  parts_.propose(std::move(command), [this, watched, limited, policy, warning = std::move(write.warning),
                                      regexes = std::move(write.regexes),
                                      reply = std::move(write.reply)](Result<Bytes> result) mutable {
    if (limited) {
      limited_in_flight_ = false;
      limited_timer_.start_after({});
    }
    if (policy) log_policy_change(parts_.state(), *policy, result);
    if (result.ok() && !warning.empty()) add_warning(*result, std::move(warning));
    reply.finish(std::move(result));
    if (watched) watches_.announce(parts_.state().catalog().index());
  });
}

// A leader that is to go hands over first: the call is repeated at the next one.
void WriteService::revoke(model::Command command, MonoTime deadline, net::RpcReply reply) {
  const State& state = parts_.state();
  const model::NodeId node = command.member_revoke()->node_id;
  const model::Server* server = state.catalog().server_on(node);
  if (server == nullptr)
    return end_membership(std::move(command), nullptr, std::move(reply));  // of an agent, or again
  if (const Status last = check_not_last_server(state, node); !last.ok()) return reply.finish(last.error());
  const raft::ServerId id(server->server_id);
  if (const Status possible = duty_.check_removal(id); !possible.ok()) return reply.finish(possible.error());
  if (id == parts_.host.core().self()) {
    return parts_.host.hand_over([reply = std::move(reply)](const Status& status) mutable {
      reply.finish(error(Code::Unavailable, "this server must transfer leadership before it leaves{}{}",
                         status.ok() ? "" : ": ", status.ok() ? "" : status.error().message));
    });
  }
  duty_.take_out(id, deadline - kAnswerTime,
                 [this, command = std::move(command),
                  reply = std::move(reply)](Result<MembershipDuty::Leaving> out) mutable {
                   if (!out.ok()) return reply.finish(std::move(out).error());
                   end_membership(std::move(command), std::move(*out), std::move(reply));
                 });
}

// `leaving` lives until the row has gone, or it is certain that it has not.
void WriteService::end_membership(model::Command command, MembershipDuty::Leaving leaving,
                                  net::RpcReply reply) {
  parts_.propose(std::move(command), [this, leaving = std::move(leaving),
                                      reply = std::move(reply)](Result<Bytes> result) mutable {
    reply.finish(std::move(result));
    watches_.announce(parts_.state().catalog().index());
  });
}

}  // namespace mesh::server
