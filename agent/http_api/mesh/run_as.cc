// Handlers of /v1/mesh/run, for `meshctl run`. They grant nothing: the identity comes from a cgroup that only
// root can create (net/host/run_scopes.h).
#include "agent/http_api/audit.h"
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "model/names.h"
#include "model/service/run_origin.h"

namespace mesh::agent {
namespace {

using WithRunOrigin = void (*)(Call& call, const model::RunOrigin& origin);

void find_run_origin(std::unique_ptr<Call> call, WithRunOrigin respond) {
  if (call->caller().uid != uid_t{0} || !call->caller().origin_node.empty())
    return call->fail(error(Code::Denied, "only root on the agent's socket may run a command as a service"));
  auto& run_as = call->parts().host.run_as;
  if (!run_as) return call->fail(error(Code::Unsupported, "this agent has no proxy"));
  const auto cgroup = call->target().number("cgroup");
  if (!cgroup.ok()) return call->fail(cgroup.error());
  std::string service = model::fold_name(call->argument(0));
  run_as(std::move(service), *cgroup, [own = std::move(call), respond](Result<model::RunOrigin> origin) {
    origin.ok() ? respond(*own, *origin) : own->fail(origin.error());
  });
}

void record_run(Call& call, const model::RunOrigin& origin) {
  const net::QueryParameters& query = call.target().query;
  if (!origin.confirmed)
    return call.fail(error(Code::Precondition, "the cgroup does not call as {}", origin.service));
  LOG_EVENT("a command runs as a service", {"service", origin.service}, {"by", user_of(call)},
            {"program", query.get("program").value_or("")}, {"user", query.get("user").value_or("")},
            {"cgroup", query.get("cgroup").value_or("")});
  net::HttpResponse response = call.json([&origin](JsonWriter& out) { write_json(out, origin); });
  response.headers.set(std::string(kUserHeader), user_of(call));
  call.reply(std::move(response));
}

}  // namespace

void handlers::mesh_run_origin(std::unique_ptr<Call> call) {
  find_run_origin(std::move(call),
                  [](Call& own, const model::RunOrigin& origin) { own.reply_message(origin); });
}

void handlers::mesh_run_record(std::unique_ptr<Call> call) { find_run_origin(std::move(call), record_run); }

}  // namespace mesh::agent
