#include "agent/http_api/mesh/fresh_view.h"

#include <algorithm>
#include <utility>

namespace mesh::agent {
namespace {

constexpr ActHandler kWritesFromStoredRows[] = {
    handlers::acl_token_put,                 // the stored expiry, and whether a chosen ID is in use
    handlers::person_token_put,              // whether a chosen ID is in use
    handlers::principal_put,                 // the issuer
    handlers::acl_token_clone,               // the original
    handlers::acl_auth_method_put,           // the ID of the name, if any
    handlers::acl_auth_method_delete,        // likewise
    handlers::acl_binding_rule_put,          // its auth method
    handlers::query_put,                     // the token that stays
    handlers::connect_ca_configuration_put,  // whether the root is already in use
    handlers::agent_force_leave,             // the ID of the node
    handlers::raft_peer_delete,              // likewise
    handlers::mesh_member_delete,            // likewise
};

}  // namespace

void with_fresh_view(std::unique_ptr<Call> call, Duration timeout,
                     UniqueFunction<void(std::unique_ptr<Call>)> then) {
  if (call->is_forwarded()) return then(std::move(call));
  ApiParts& parts = call->parts();
  const MonoTime deadline = call->deadline(timeout);
  auto on_view = [call = std::move(call), then = std::move(then)](const Result<AgentViewPtr>& view) mutable {
    if (!view.ok()) return call->fail(view.error());
    call->set_view(*view);
    then(std::move(call));
  };
  auto on_index = [&parts, deadline, next = std::move(on_view)](const Result<std::uint64_t>& index) mutable {
    index.ok() ? parts.catch_up.await(*index, deadline, std::move(next)) : next(index.error());
  };
  parts.servers.barrier(model::ReadMode::Default, deadline, std::move(on_index));
}

void with_fresh_topics(std::unique_ptr<Call> call, model::TopicSet topics,
                       UniqueFunction<void(std::unique_ptr<Call>)> then) {
  if (call->is_forwarded()) return then(std::move(call));
  with_fresh_view(std::move(call), kWriteTime,
                  [topics = std::move(topics), then = std::move(then)](std::unique_ptr<Call> fresh) mutable {
                    with_topics(std::move(fresh), std::move(topics), std::move(then));
                  });
}

void run_act_handler(ActHandler handler, std::unique_ptr<Call> call) {
  if (std::ranges::count(kWritesFromStoredRows, handler) == 0) return handler(std::move(call));
  with_fresh_view(std::move(call), kWriteTime,
                  [handler](std::unique_ptr<Call> fresh) { handler(std::move(fresh)); });
}

}  // namespace mesh::agent
