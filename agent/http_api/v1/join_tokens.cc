// Handlers that list and revoke join tokens.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "base/uuid.h"
#include "model/names.h"

namespace mesh::agent {

void handlers::mesh_join_token_list(std::unique_ptr<Call> call) {
  model::JoinTokenListRequest request;
  request.token = call->caller().token;
  ask_servers<model::JoinTokenListResponse>(std::move(call), model::kJoinTokenListPath, encode(request),
                                            kReadTime);
}

void handlers::mesh_join_token_delete(std::unique_ptr<Call> call) {
  // The argument is not echoed, because it may be the secret itself.
  if (!Uuid::parse(call->argument(0)).ok())
    return call->fail(error(Code::Invalid, "a join token ID is a UUID; 'meshctl token list' shows the IDs"));
  model::JoinTokenDeleteCommand command;
  command.id = model::fold_name(call->argument(0));
  apply(std::move(call), model::make_command(std::move(command)));
}

}  // namespace mesh::agent
