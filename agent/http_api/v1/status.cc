// Handlers about the Raft group.
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_tree.h"

namespace mesh::agent {
namespace {

// `path` selects any server or the leader.
void ask_status(std::unique_ptr<Call> call, std::string_view path, void (*answer)(std::unique_ptr<Call>, const model::StatusResponse&)) {
  if (const Status known = call->check_datacenter(); !known.ok()) return call->fail(known.error());
  ask_servers<model::StatusResponse>(std::move(call), path, encode(model::StatusRequest{}), kReadTime, answer);
}

std::string version_of(const model::Catalog& catalog, const std::string& node_id) {
  const model::Node* node = catalog.node(node_id);
  return node == nullptr ? std::string() : node->version;
}

bool is_autopilot_extra(const MessageTable& /*table*/, std::string_view name, std::string_view /*text*/) {
  return row_named(model::AutopilotExtras::table(), name) != nullptr;
}

// What the body leaves out is the default, so a misspelled name is refused.
Result<model::AutopilotPutCommand> autopilot_command(const Call& call, std::vector<std::string>& inert) {
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY(json, call.json_body());
  model::AutopilotPutCommand command{.autopilot = model::kDefaultAutopilot, .cas = cas.has_value(), .index = cas.value_or(0)};
  MESH_TRY_STATUS(read_json_message(json, model::Autopilot::table(), &command.autopilot,
                                    {.refuse_unknown = true, .allow_idle = true, .may_ignore = is_autopilot_extra, .ignored = &inert}));
  MESH_TRY(extras, from_json<model::AutopilotExtras>(json, {.allow_idle = true}));
  if (!inert.empty() && has_level(call, model::kReadBackLevel)) command.extras = std::move(extras);
  return command;
}

}  // namespace

void handlers::status_leader(std::unique_ptr<Call> call) {
  ask_status(std::move(call), model::kStatusPath, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
    done->reply(done->json([&status](JsonWriter& out) { out.string(status.leader); }));
  });
}

void handlers::status_peers(std::unique_ptr<Call> call) {
  ask_status(std::move(call), model::kStatusPath, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
    done->reply(done->json([&status](JsonWriter& out) { write_texts(out, status.peers); }));
  });
}

void handlers::raft_configuration(std::unique_ptr<Call> call) {
  ask_status(std::move(call), model::kStatusPath, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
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
    done->reply_message(configuration);
  });
}

// 429 when a server is not well, as Consul answers.
void handlers::autopilot_health(std::unique_ptr<Call> call) {
  ask_status(std::move(call), model::kLeaderStatusPath, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
    AutopilotHealth health = agent::autopilot_health(status);
    for (ServerHealth& server : health.servers) server.version = version_of(done->view().catalog, server.id);
    net::HttpResponse response = done->json([&health](JsonWriter& out) { write_json(out, health); });
    response.status = health.healthy ? 200 : 429;
    done->reply(std::move(response));
  });
}

void handlers::autopilot_state(std::unique_ptr<Call> call) {
  ask_status(std::move(call), model::kLeaderStatusPath, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
    AutopilotState state = agent::autopilot_state(status);
    for (auto& [id, server] : state.servers) server.version = version_of(done->view().catalog, id);
    done->reply_message(state);
  });
}

void handlers::autopilot_configuration(std::unique_ptr<Call> call) {
  const std::string_view path = call->target().flag("stale") ? model::kStatusPath : model::kLeaderStatusPath;
  ask_status(std::move(call), path, [](std::unique_ptr<Call> done, const model::StatusResponse& status) {
    done->reply(done->json([&](JsonWriter& out) {
      out.begin_object();
      write_members(out, autopilot_of(status));
      if (const auto& extras = done->view().catalog.settings().autopilot_extras) write_members(out, *extras);
      out.end_object();
    }));
  });
}

void handlers::autopilot_configuration_put(std::unique_ptr<Call> call) {
  std::vector<std::string> inert;
  const auto command = autopilot_command(*call, inert);
  if (!command.ok()) return call->fail(command.error());
  apply_and_show(std::move(call), model::make_command(*command), [inert](Call& done, const AgentView&, const model::CommandResult& result) {
    net::HttpResponse response = json_response(result.applied ? "true" : "false", done.target());
    warn_of_inert_fields(response, inert);
    done.reply(std::move(response));
  });
}

Status handlers::replication(Reading& reading) {
  const model::ClusterSettings& settings = reading.catalog().settings();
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
  const auto respond = [](std::unique_ptr<Call> done, const model::TransferResponse& transferred) {
    TransferAnswer answer;
    answer.success = true;
    answer.before = transferred.before;
    done->reply_message(answer);
  };
  ask_servers<model::TransferResponse>(std::move(call), model::kTransferPath, encode(request), kWriteTime, respond);
}

}  // namespace mesh::agent
