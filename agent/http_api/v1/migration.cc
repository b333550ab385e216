// Handlers for `meshctl migrate`: /v1/mesh/migration.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/remote/read_forwarder.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {

Status handlers::migration_status(Reading& reading) {
  if (!reading.newer(reading.catalog().cluster_index())) return {};
  const model::Cluster* cluster = reading.catalog().cluster();
  write_json(reading.json(),
             cluster != nullptr && cluster->migration ? *cluster->migration : model::Migration{});
  return {};
}

void handlers::migration_rows(std::unique_ptr<Call> call) {
  const model::Catalog& catalog = call->view().catalog;
  if (!call->view().connected || catalog.cluster() == nullptr)
    return call->fail(error(Code::Unavailable, "this agent is not connected to a server"));
  if (catalog.is_partial()) return forward_to_server(std::move(call), &migration_rows);
  ApiJobs& jobs = call->parts().mesh->jobs;
  jobs.run(std::move(call), "application/octet-stream", [catalog]() -> Result<Bytes> {
    model::RowCursor cursor;
    return encode(model::ChangeSet{catalog.index(), catalog.next_rows(cursor, SIZE_MAX)});
  });
}

void handlers::migration_write(std::unique_ptr<Call> call) {
  auto body = decode<model::MigrateCommand>(call->body());
  if (!body.ok() || *body == model::MigrateCommand{})
    return call->fail(error(Code::Invalid, "the body is not a migration batch; use 'meshctl migrate'"));
  apply_and_show(std::move(call), model::make_command(std::move(*body)),
                 [](Call& done, const AgentView&, const model::CommandResult&) { done.reply_bool(true); });
}

}  // namespace mesh::agent
