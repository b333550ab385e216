// Handlers of the certificates of the mesh for programs that look at them themselves, as Consul's clients do.
#include <algorithm>

#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "model/policy/authorize.h"
#include "model/identity/spiffe.h"

namespace mesh::agent {
namespace {

// The caller that the certificate names, as intentions have it.
Result<std::string> caller_in(const model::Catalog& catalog, const model::SpiffeId& id) {
  const model::Cluster* cluster = catalog.cluster();
  if (cluster == nullptr) return error(Code::Unavailable, "this agent has no catalog yet");
  if (id.trust_domain != model::trust_domain(cluster->id, cluster->domain))
    return error(Code::Denied, "the certificate was issued by another mesh: {}", id.trust_domain);
  if (id.kind == model::SpiffeId::Kind::Service) return id.name;
  const std::string_view node = catalog.node_name_of(id.name);
  if (node.empty()) return error(Code::Denied, "the mesh has no node {}", id.name);
  return model::node_source(node);
}

Result<std::string> remote_caller(const model::Peering& peering, const model::SpiffeId& id, const AuthorizeBody& body) {
  const model::PeerSite& site = *peering.remote;
  if (!body.serial.empty() && !site.revoked_serials.empty()) {
    MESH_TRY(serial, model::parse_serial(body.serial).context("ClientCertSerial"));
    if (std::ranges::count(site.revoked_serials, serial) != 0) return error(Code::Denied, "certificate {} was revoked", serial);
  }
  if (id.kind == model::SpiffeId::Kind::Service) return model::ServiceKey{peering.name, id.name}.text();
  if (std::ranges::count(site.removed_nodes, id.name) != 0) return error(Code::Denied, "the peer removed its node {}", id.name);
  return model::ServiceKey{peering.name, model::node_source(id.name)}.text();
}

// The serial number is optional, as in Consul.
Result<std::string> unrevoked_caller(const model::Catalog& catalog, const AuthorizeBody& body) {
  MESH_TRY(id, model::SpiffeId::parse(body.uri).context("ClientCertURI"));
  for (const model::Peering* peering : catalog.peerings())
    if (peering->is_trusted() && peering->remote->trust_domain == id.trust_domain) return remote_caller(*peering, id, body);
  if (!body.serial.empty() && catalog.revocations().size() != 0) {
    MESH_TRY(serial, model::parse_serial(body.serial).context("ClientCertSerial"));
    if (catalog.revocations().find(serial) != nullptr) return error(Code::Denied, "certificate {} was revoked", serial);
  }
  return caller_in(catalog, id);
}

}  // namespace

Status handlers::connect_ca_roots(Reading& reading) {
  const model::Cluster* cluster = reading.catalog().cluster();
  if (cluster == nullptr) return error(Code::Unavailable, "this agent has no catalog yet");
  if (!reading.newer(reading.catalog().roots_index())) return {};
  const std::vector<const model::CaRoot*> roots = reading.catalog().roots();
  const auto active = std::find_if(roots.begin(), roots.end(), [](const model::CaRoot* root) { return root->active; });
  JsonWriter& out = reading.json();
  out.begin_object();
  write_text(out, "ActiveRootID", active == roots.end() ? std::string_view() : std::string_view((*active)->id));
  write_text(out, "TrustDomain", model::trust_domain(cluster->id, cluster->domain));
  out.key("Roots");
  out.begin_list();
  for (const model::CaRoot* root : roots) {
    out.begin_object();
    write_members(out, *root);
    out.key("IntermediateCerts");
    out.null();
    write_text(out, "PrivateKeyType", "ec");
    write_number(out, "PrivateKeyBits", 256);
    out.end_object();
  }
  out.end_list();
  out.end_object();
  return {};
}

void handlers::connect_ca_leaf(std::unique_ptr<Call> call) {
  const auto options = read_options(call->target());
  if (!options.ok()) return call->fail(options.error());
  const std::string service = call->argument(0);
  if (!call->permits(by_rule(to_write(model::AclResource::Service, service)))) return;
  Leaves& leaves = call->parts().leaves;
  const MonoTime deadline = call->parts().loop.now() + (options->min_index != 0 ? options->wait : kWriteTime);
  leaves.get(service, options->min_index, deadline, [service, call = std::move(call)](const Result<IssuedLeaf>& leaf, const AgentView& view) {
    const Status still = rights_of(view, call->target().bearer).require(by_rule(to_write(model::AclResource::Service, service)));
    if (!still.ok() || !leaf.ok()) return call->fail(still.ok() ? leaf.error() : still.error());
    net::HttpResponse response = call->json([&leaf](JsonWriter& out) { write_json(out, *leaf); });
    add_read_headers(response, {.index = leaf->modify_index, .known_leader = !view.leader.empty()});
    call->reply(std::move(response));
  });
}

// Of a whole connection: an intention with permissions for requests denies it, as Consul answers.
void handlers::connect_authorize(std::unique_ptr<Call> call) {
  const auto body = call->body_as<AuthorizeBody>();
  if (!body.ok()) return call->fail(body.error());
  if (body->target.empty() || body->uri.empty())
    return call->fail(error(Code::Invalid, "Target, ClientCertURI: both are required"));
  if (!call->permits(model::intentions_to(body->target, model::AclAccess::Read))) return;
  if (call->rights().is_migrated() && !call->permits(to_write(model::AclResource::Service, body->target))) return;
  AuthorizeAnswer answer;
  const auto source = unrevoked_caller(call->view().catalog, *body);
  if (!source.ok() && source.error().code != Code::Denied) return call->fail(source.error());
  if (source.ok()) {
    const model::Decision decision =
        model::rules_for(call->view().catalog, body->target, call->view().made_at).decide(*source, body->target);
    answer.authorized = decision.allowed;
    answer.reason = decision.rule.empty() ? "no intention matches, so the default action applies"
                                          : fmt::format("Matched intention: {}", decision.rule);
    if (model::is_peer_key(*source) && !decision.allowed && decision.rule.empty())
      answer.reason = "the service is not exported to this peer, or no intention allows the caller";
  } else {
    answer.reason = source.error().message;
  }
  call->reply_message(answer);
}

}  // namespace mesh::agent
