// Handlers that write to the catalog through the servers: what they write is no agent's (docs/services.md).
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/remote/siblings.h"
#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/routes.h"
#include "base/schema/message_tree.h"
#include "model/names.h"
#include "model/service/consul_proxy.h"

namespace mesh::agent {
namespace {

Status complete_check(model::Check& check) {
  if (check.check_id.empty()) check.check_id = check.name;
  if (check.check_id.empty()) return error(Code::Invalid, "CheckID, Name: one of them is required");
  return {};
}

Result<model::ServiceInstance> instance_from(const model::ServiceDefinition& definition) {
  const auto faults = model::service_definition_faults(definition);
  if (!faults.empty()) return error(Code::Invalid, "Service: {}", faults.front());
  return model::without_host_settings(model::instance_of(definition, model::NodeId()));
}

Result<model::Node> node_from(const CatalogRegistration& body, std::string_view datacenter) {
  if (body.node.empty()) return error(Code::Invalid, "Node: required");
  if (body.address.empty() && !body.skip_node_update) return error(Code::Invalid, "Address: required");
  if (const auto fault = model::catalog_node_fault(body.node); !fault.empty()) {
    return error(Code::Invalid, "Node: \"{}\" {}", body.node, fault);
  }
  model::Node node;
  node.id = body.id;
  node.name = body.node;
  node.address = body.address;
  node.datacenter = datacenter;
  node.tagged_addresses = body.tagged_addresses;
  node.meta = body.node_meta;
  return node;
}

Result<model::RegisterCommand> command_of(CatalogRegistration body, std::string_view datacenter) {
  model::RegisterCommand command;
  MESH_TRY(node, node_from(body, datacenter));
  command.node = std::move(node);
  command.skip_node_update = body.skip_node_update;
  if (body.service) {
    MESH_TRY(instance, instance_from(*body.service));
    command.services.push_back(std::move(instance));
  }
  if (body.check) {
    MESH_TRY_STATUS(complete_check(*body.check).context("Check"));
    command.checks.push_back(std::move(*body.check));
  }
  for (std::size_t i = 0; i < body.checks.size(); ++i) {
    MESH_TRY_STATUS(complete_check(body.checks[i]).context("Checks[{}]", i));
    command.checks.push_back(std::move(body.checks[i]));
  }
  set_owner(command, model::Owner::Catalog);
  return command;
}

Result<model::DeregisterCommand> command_of(const CatalogDeregistration& body, std::string_view) {
  if (body.node.empty()) return error(Code::Invalid, "Node: required");
  model::DeregisterCommand command;
  command.node = body.node;
  command.service_id = body.service_id;
  command.check_id = body.check_id;
  command.withdraw = true;
  return command;
}

template <class Body>
void write_from(std::unique_ptr<Call> call, bool is_fresh = false) {
  auto body = call->body_as<Body>();
  if (!body.ok()) return call->fail(body.error());
  if (const std::string alias = model::fold_name(body->datacenter); call->view().catalog.peering(alias) != nullptr)
    call->parts().siblings->redirect(*call, alias);
  if (const Status known = call->check_datacenter(body->datacenter); !known.ok()) return call->fail(known.error());
  if constexpr (std::is_same_v<Body, CatalogRegistration>) {
    const JsonValue json = call->json_body().value();
    for (const auto& [name, value] : json.members())
      if (body->service && same_spelling(name, "Service")) model::retain_proxy_json(value, *body->service, model::Owner::Catalog);
    model::TopicSet read;
    if (body->service) reconcile_catalog_port(call->view().catalog, body->node, *body->service, read);
    if (!read.empty() && !is_fresh && !call->is_forwarded())
      return with_fresh_topics(std::move(call), std::move(read), [](std::unique_ptr<Call> fresh) { write_from<Body>(std::move(fresh), true); });
  }
  auto command = command_of(std::move(body).value(), call->view().datacenter);
  if (!command.ok()) return call->fail(command.error());
  apply(std::move(call), model::make_command(std::move(command).value()));
}

}  // namespace

void handlers::catalog_register(std::unique_ptr<Call> call) { write_from<CatalogRegistration>(std::move(call)); }

void handlers::catalog_deregister(std::unique_ptr<Call> call) { write_from<CatalogDeregistration>(std::move(call)); }

}  // namespace mesh::agent
