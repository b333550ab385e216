// Handlers that take nodes and servers out of the mesh, and the one by which Consul's agents join. Whoever is taken out
// has to join anew, by a token: unlike Consul's, a host of this mesh is a member by its certificate.
#include <algorithm>

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/v1/shapes.h"
#include "base/uuid.h"
#include "model/names.h"
#include "net/address.h"

namespace mesh::agent {
namespace {

// The node's id, by id or name: also of a server that the catalog has as a server only.
Result<model::NodeId> node_named(const model::Catalog& catalog, const std::string& node) {
  if (Uuid::parse(node).ok()) return model::NodeId(model::fold_name(node));
  if (const std::string_view id = catalog.node_id_of(node); !id.empty()) return model::NodeId(std::string(id));
  for (const model::Server* server : catalog.servers()) {
    if (model::same_name(server->name, node)) return server->node_id;
  }
  return error(Code::NotFound, "the mesh has no node {}", node);
}

void revoke(std::unique_ptr<Call> call, const model::NodeId& node, void (*answer)(Call&, const model::CommandResult&)) {
  model::MemberRevokeCommand command;
  command.node_id = node;
  apply(std::move(call), model::make_command(std::move(command)), answer);
}

// By gossip or, where this agent does not gossip, by the catalog.
bool lives(const AgentView& view, const model::NodeId& id) {
  if (view.members != nullptr) {
    const Member* member = view.members->find(id.text());
    return member != nullptr && member->status == MemberStatus::Alive;
  }
  const model::Node* node = view.catalog.node(id);
  return node != nullptr && member_of(view.catalog, *node).status == MemberStatus::Alive;
}

// With Consul a host that lives comes back by itself after this.
void remove_failed(std::unique_ptr<Call> call, const Result<model::NodeId>& node) {
  if (!node.ok()) return call->fail(node.error());
  if (call->view().members == nullptr && call->view().catalog.node_presence(*node) == model::Presence::NotLoaded)
    return with_topics(std::move(call), {model::Topic::node(*node)}, [node](auto loaded) { remove_failed(std::move(loaded), node); });
  if (lives(call->view(), *node))
    return call->fail(
        error(Code::Precondition,
              "{} is alive and would have to rejoin; run 'meshctl leave' there, or 'meshctl cluster remove'",
              node->text()));
  revoke(std::move(call), *node, [](Call& done, const model::CommandResult&) { done.ok(); });
}

Result<model::NodeId> server_asked(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  const std::string_view id = call.target().query.get("id").value_or(""),
                         address = call.target().query.get("address").value_or("");
  if (id.empty() == address.empty())
    return error(Code::Invalid,
                 "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove");
  for (const model::Server* server : call.view().catalog.servers()) {
    if (id.empty() ? server->address == address : model::same_name(server->node_id.text(), id)) return server->node_id;
  }
  return error(Code::Precondition, "{} \"{}\" was not found in the Raft configuration", id.empty() ? "address" : "id",
               id.empty() ? address : id);
}

// "10.0.0.1", "10.0.0.1:8301", "fd00::1" or "[fd00::1]:8301".
std::string ip_of(const std::string& address) {
  const auto with_port = net::Address::parse(address);
  const auto ip = with_port.ok() ? Result<net::IpAddress>(with_port->ip) : net::IpAddress::parse(address);
  return ip.ok() ? ip->to_string() : address;
}

}  // namespace

void handlers::mesh_member_delete(std::unique_ptr<Call> call) {
  const Result<model::NodeId> node = node_named(call->view().catalog, call->argument(0));
  // Only the servers know the name of a reaped host. Older servers ignore it and report the nil ID as not found.
  model::MemberRevokeCommand command;
  command.node_id = node.ok() ? *node : model::NodeId(Uuid().to_string());
  if (!node.ok()) command.name = call->argument(0);
  apply(std::move(call), model::make_command(std::move(command)),
        [](Call& done, const model::CommandResult&) { done.reply_bool(true); });
}

void handlers::mesh_allowed_services_put(std::unique_ptr<Call> call) {
  auto body = call->body_as<MemberServicesBody>();
  if (!body.ok()) return call->fail(body.error());
  model::MemberServicesCommand command{.node = call->argument(0), .services = std::move(body->services), .force = body->force};
  apply(std::move(call), model::make_command(std::move(command)));
}

void handlers::agent_force_leave(std::unique_ptr<Call> call) {
  if (call->target().flag("wan")) return call->ok();  // there is no second pool to leave
  const Result<model::NodeId> node = node_named(call->view().catalog, call->argument(0));
  remove_failed(std::move(call), node);
}

void handlers::raft_peer_delete(std::unique_ptr<Call> call) {
  const Result<model::NodeId> server = server_asked(*call);
  remove_failed(std::move(call), server);
}

void handlers::agent_join(std::unique_ptr<Call> call) {
  const AgentView& view = call->view();
  const std::string ip = ip_of(call->argument(0));
  const auto given = net::Address::parse(call->argument(0));
  const MembersPtr members = view.members != nullptr ? view.members : std::make_shared<const MemberList>(member_of(view.catalog, view.local.node()));
  const Member* other_port = nullptr;
  for (const Member& member : *members) {
    if (member.status != MemberStatus::Alive || (member.address != ip && !model::same_name(member.name, ip))) continue;
    if (!given.ok() || given->port == member.port) return call->ok();
    other_port = &member;
  }
  if (other_port != nullptr)
    return call->fail(error(Code::Precondition, "Failed to join {}: {} gossips on port {}", call->argument(0), other_port->name, other_port->port));
  call->fail(error(
      Code::Unsupported,
      "{} is not a member of this mesh; run 'meshctl token join' here and 'meshctl join' on that host",
      ip));
}

}  // namespace mesh::agent
