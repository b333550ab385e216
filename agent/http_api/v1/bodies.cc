#include "agent/http_api/v1/bodies.h"

#include <algorithm>

#include "model/cluster/server_health.h"
#include "model/names.h"
#include "model/service/service_settings.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(CatalogRegistration, MESH_CATALOG_REGISTRATION_FIELDS)
MESH_MESSAGE_TABLE(CatalogDeregistration, MESH_CATALOG_DEREGISTRATION_FIELDS)
MESH_MESSAGE_TABLE(CheckStatusBody, MESH_CHECK_STATUS_BODY_FIELDS)
MESH_MESSAGE_TABLE(SessionBody, MESH_SESSION_BODY_FIELDS)
MESH_MESSAGE_TABLE(SessionAnswer, MESH_SESSION_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(GrantBody, MESH_GRANT_BODY_FIELDS)
MESH_MESSAGE_TABLE(JoinTokenBody, MESH_JOIN_TOKEN_BODY_FIELDS)
MESH_MESSAGE_TABLE(MemberServicesBody, MESH_MEMBER_SERVICES_BODY_FIELDS)
MESH_MESSAGE_TABLE(JoinTokenAnswer, MESH_JOIN_TOKEN_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(ClusterAnswer, MESH_CLUSTER_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(TransferAnswer, MESH_TRANSFER_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(ServerHealth, MESH_SERVER_HEALTH_FIELDS)
MESH_MESSAGE_TABLE(AutopilotHealth, MESH_AUTOPILOT_HEALTH_FIELDS)
MESH_MESSAGE_TABLE(AutopilotServer, MESH_AUTOPILOT_SERVER_FIELDS)
MESH_MESSAGE_TABLE(AutopilotState, MESH_AUTOPILOT_STATE_FIELDS)
MESH_MESSAGE_TABLE(AuthorizeBody, MESH_AUTHORIZE_BODY_FIELDS)
MESH_MESSAGE_TABLE(AuthorizeAnswer, MESH_AUTHORIZE_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(RaftServer, MESH_RAFT_SERVER_FIELDS)
MESH_MESSAGE_TABLE(RaftConfiguration, MESH_RAFT_CONFIGURATION_FIELDS)
MESH_MESSAGE_TABLE(KeyringBody, MESH_KEYRING_BODY_FIELDS)
MESH_MESSAGE_TABLE(KeyringAnswer, MESH_KEYRING_ANSWER_FIELDS)

namespace {

ServerHealth health_of(const model::ServerStatus& server, const model::StatusResponse& status) {
  ServerHealth out;
  out.id = server.node_id;
  out.name = server.name;
  out.address = server.address;
  out.leader = server.role == model::ServerRole::Leader;
  out.voter = server.role >= model::ServerRole::Voter;
  out.last_contact = server.last_contact.value_or(Duration{});
  const auto heard_within = [&](Duration time) { return out.leader || (server.last_contact && *server.last_contact <= time); };
  const model::Autopilot autopilot = autopilot_of(status);
  out.serf_status = heard_within(std::max(autopilot.last_contact_threshold, model::kDefaultAutopilot.last_contact_threshold)) ? "alive" : "failed";
  out.last_term = status.term;
  out.last_index = status.commit_index - std::min(server.lag, status.commit_index);
  out.healthy = heard_within(autopilot.last_contact_threshold) && server.lag <= autopilot.max_trailing_logs && !model::is_impaired(server);
  return out;
}

}  // namespace

void reconcile_catalog_port(const model::Catalog& catalog, std::string_view node, model::ServiceDefinition& service, model::TopicSet& read) {
  const auto is_other = [&service](const model::ServicePort& one) { return one.port != service.port; };
  if (service.port != 0 && std::ranges::any_of(service.ports, is_other) && model::name_fault(service.name).empty())
    read.insert(model::Topic::service(service.name));
  const model::Node* row = catalog.find_node(node);
  model::reconcile_main_port(service, row == nullptr ? nullptr : catalog.instance(row->id, service.id.empty() ? service.name : service.id));
}

AutopilotHealth autopilot_health(const model::StatusResponse& status) {
  AutopilotHealth out;
  out.healthy = true;
  std::uint64_t voters = 0, well = 0;
  for (const model::ServerStatus& server : status.servers) {
    const ServerHealth& each = out.servers.emplace_back(health_of(server, status));
    out.healthy = out.healthy && each.healthy;
    voters += each.voter ? 1 : 0;
    well += each.voter && each.healthy ? 1 : 0;
  }
  const std::uint64_t majority = voters / 2 + 1;
  out.failure_tolerance = well > majority ? well - majority : 0;
  return out;
}

AutopilotState autopilot_state(const model::StatusResponse& status) {
  const AutopilotHealth health = autopilot_health(status);
  AutopilotState out;
  out.healthy = health.healthy;
  out.failure_tolerance = out.optimistic_tolerance = health.failure_tolerance;
  for (const ServerHealth& each : health.servers) {
    AutopilotServer& server = out.servers[each.id];
    server.id = each.id;
    server.name = each.name;
    server.address = each.address;
    server.node_status = each.serf_status;
    server.last_contact = each.last_contact;
    server.last_term = each.last_term;
    server.last_index = each.last_index;
    server.healthy = each.healthy;
    server.status = each.leader ? "leader" : each.voter ? "voter" : "non-voter";
    server.node_type = "voter";
    if (each.voter) out.voters.push_back(each.id);
    if (each.leader) out.leader = each.id;
  }
  return out;
}

model::Autopilot autopilot_of(const model::StatusResponse& status) { return status.autopilot.value_or(model::kDefaultAutopilot); }

}  // namespace mesh::agent
