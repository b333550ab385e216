// Handlers about the Raft group.
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {
namespace {

// Answers with one fact that the servers tell.
template <class Write>
void ask_status(std::unique_ptr<Call> call, Write write) {
  if (const Status known = call->check_datacenter(); !known.ok()) return call->fail(known.error());
  ServerClient& servers = call->parts().servers;
  const MonoTime deadline = call->deadline(kReadTime);
  servers.status(deadline, [call = std::move(call), write](const Result<model::StatusResponse>& status) {
    if (!status.ok()) return call->fail(status.error());
    call->reply(call->json([&](JsonWriter& out) { write(out, *status); }));
  });
}

// Likewise what the leader alone knows.
void ask_leader(std::unique_ptr<Call> call, void (*answer)(Call&, const model::StatusResponse&)) {
  if (const Status known = call->check_datacenter(); !known.ok()) return call->fail(known.error());
  ServerClient& servers = call->parts().servers;
  const MonoTime deadline = call->deadline(kReadTime);
  servers.leader_status(deadline, [call = std::move(call), answer](const Result<model::StatusResponse>& status) {
    status.ok() ? answer(*call, *status) : call->fail(status.error());
  });
}

std::string version_of(const model::Catalog& catalog, const std::string& node_id) {
  const model::Node* node = catalog.node(node_id);
  return node == nullptr ? std::string() : node->version;
}

// What the body leaves out is the default, so a misspelled name is refused.
Result<model::AutopilotPutCommand> autopilot_command(const Call& call) {
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY(json, call.json_body());
  model::AutopilotPutCommand command{.autopilot = model::kDefaultAutopilot, .cas = cas.has_value(), .index = cas.value_or(0)};
  MESH_TRY_STATUS(read_json_message(json, model::Autopilot::table(), &command.autopilot, {.refuse_unknown = true, .allow_idle = true}));
  return command;
}

}  // namespace

void handlers::status_leader(std::unique_ptr<Call> call) {
  ask_status(std::move(call),
             [](JsonWriter& out, const model::StatusResponse& status) { out.string(status.leader); });
}

void handlers::status_peers(std::unique_ptr<Call> call) {
  ask_status(std::move(call), [](JsonWriter& out, const model::StatusResponse& status) {
    out.begin_list();
    for (const std::string& peer : status.peers) out.string(peer);
    out.end_list();
  });
}

void handlers::raft_configuration(std::unique_ptr<Call> call) {
  ask_status(std::move(call), [](JsonWriter& out, const model::StatusResponse& status) {
    RaftConfiguration configuration;
    for (const model::ServerStatus& server : status.servers) {
      if (server.role == model::ServerRole::None) continue;
      RaftServer& row = configuration.servers.emplace_back();
      row.id = server.node_id;
      row.node = server.name;
      row.address = server.address;
      row.leader = server.role == model::ServerRole::Leader;
      row.protocol_version = "3";
      row.voter = server.role >= model::ServerRole::Voter;
    }
    configuration.index = status.commit_index;
    write_json(out, configuration);
  });
}

// 429 when a server is not well, as Consul answers.
void handlers::autopilot_health(std::unique_ptr<Call> call) {
  ask_leader(std::move(call), [](Call& done, const model::StatusResponse& status) {
    AutopilotHealth health = agent::autopilot_health(status);
    for (ServerHealth& server : health.servers) server.version = version_of(done.view().catalog, server.id);
    net::HttpResponse response = done.json([&health](JsonWriter& out) { write_json(out, health); });
    response.status = health.healthy ? 200 : 429;
    done.reply(std::move(response));
  });
}

void handlers::autopilot_state(std::unique_ptr<Call> call) {
  ask_leader(std::move(call), [](Call& done, const model::StatusResponse& status) {
    AutopilotState state = agent::autopilot_state(status);
    for (auto& [id, server] : state.servers) server.version = version_of(done.view().catalog, id);
    done.reply_message(state);
  });
}

void handlers::autopilot_configuration(std::unique_ptr<Call> call) {
  if (call->target().flag("stale"))
    return ask_status(std::move(call), [](JsonWriter& out, const model::StatusResponse& status) { write_json(out, autopilot_of(status)); });
  ask_leader(std::move(call), [](Call& done, const model::StatusResponse& status) { done.reply_message(autopilot_of(status)); });
}

void handlers::autopilot_configuration_put(std::unique_ptr<Call> call) {
  const auto command = autopilot_command(*call);
  command.ok() ? apply(std::move(call), model::make_command(*command)) : call->fail(command.error());
}

Status handlers::replication(Reading& reading) {
  const model::ClusterSettings settings = reading.catalog().settings();
  if (reading.newer(std::max(settings.modify_index, reading.catalog().cluster_index())))
    write_json(reading.json(), model::ReplicationPutCommand{settings.replication});
  return {};
}

void handlers::replication_put(std::unique_ptr<Call> call) {
  const auto body = call->body_as<model::ReplicationPutCommand>();
  body.ok() ? apply(std::move(call), model::make_command(*body)) : call->fail(body.error());
}

void handlers::reset_time(std::unique_ptr<Call> call) {
  apply(std::move(call), model::make_command(model::TimeResetCommand{}), [](Call& done, const model::CommandResult& result) {
    done.reply(done.json([&result](JsonWriter& out) { out.boolean(result.applied); }));
  });
}

void handlers::raft_transfer_leader(std::unique_ptr<Call> call) {
  if (const Status known = call->check_datacenter(); !known.ok()) return call->fail(known.error());
  model::TransferRequest request;
  request.server = std::string(call->target().query.get("id").value_or(""));
  request.token = call->caller().token;
  ServerClient& servers = call->parts().servers;
  const MonoTime deadline = call->deadline(kWriteTime);
  servers.transfer_leadership(request, deadline, [call = std::move(call)](const Result<model::TransferResponse>& done) {
    if (!done.ok()) return call->fail(done.error());
    TransferAnswer answer;
    answer.success = true;
    answer.before = done->before;
    call->reply_message(answer);
  });
}

}  // namespace mesh::agent
