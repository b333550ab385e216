#include "model/acl/permit.h"

#include "model/acl/entry_permit.h"
#include "model/names.h"
#include "model/rpc/txn.h"

namespace mesh::model {
namespace {

class Permit {
 public:
  Permit(Rights& rights, const Catalog& catalog) : rights_(rights), catalog_(catalog) {}

  // What is replaced counts as much as what is written.
  Status operator()(const RegisterCommand& body) {
    const Node* node = body.node.id.empty() ? catalog_.node_by_name(body.node.name) : catalog_.node(body.node.id);
    if (node == nullptr || !(body.skip_node_update || is_same(*node, body.node)) || (body.services.empty() && body.checks.empty()) || !body.node.coordinate.empty()) {
      MESH_TRY_STATUS(write(AclResource::Node, body.node.name));
      if (node != nullptr) MESH_TRY_STATUS(write(AclResource::Node, node->name));
    }
    if (node == nullptr) node = catalog_.node_by_name(body.node.name);  // a new ID inherits this node's rows
    for (const ServiceInstance& service : body.services) {
      MESH_TRY_STATUS(write(AclResource::Service, service.name));
      if (!service.proxy->service.empty()) MESH_TRY_STATUS(write(AclResource::Service, service.proxy->service));
      const ServiceInstance* present = node == nullptr ? nullptr : catalog_.instance(node->id, service.id.empty() ? service.name : service.id);
      if (present != nullptr) MESH_TRY_STATUS(write(AclResource::Service, present->name));
    }
    for (std::size_t i = 0; node != nullptr && i < body.checks.size(); ++i) {
      const Check& check = body.checks[i];
      const auto is_its = [&check](const ServiceInstance& one) { return same_name(one.id.empty() ? one.name : one.id, check.service_id); };
      if (std::none_of(body.services.begin(), body.services.end(), is_its)) MESH_TRY_STATUS(write_on(*node, check.service_id));
      if (!check_type(check.definition).empty()) MESH_TRY_STATUS(write(AclResource::Node, node->name));  // agents connect where it says
      if (const Check* present = catalog_.check(node->id, check.check_id)) MESH_TRY_STATUS(write_on(*node, present->service_id));
    }
    return {};
  }

  Status operator()(const DeregisterCommand& body) {
    const Node* node = catalog_.find_node(body.node);
    if (node == nullptr) return write(AclResource::Node, body.node);
    if (rights_.allows(to_write(AclResource::Node, node->name))) return write(AclResource::Node, node->name);
    const Check* check = body.service_id.empty() ? catalog_.check(node->id, body.check_id) : nullptr;
    return write_on(*node, check != nullptr ? check->service_id : body.service_id);
  }

  Status operator()(const CheckUpdateCommand& body) { return (*this)(DeregisterCommand{.node = body.node, .check_id = body.check_id}); }

  Status operator()(const KvCommand& body) {
    return rights_.require({AclResource::Key, AclAccess::Write, body.key, body.op == KvOp::DeleteTree ? Need::Of::All : Need::Of::Name});
  }

  // Every operation is decided by the state before the first: what an earlier one makes was permitted by that one.
  // The results of a command are not filtered, so its get-tree needs the whole tree.
  Status operator()(const TxnCommand& body, bool is_read = false) {
    MESH_TRY_STATUS(check_shape(body));
    const auto of_catalog = std::count_if(body.ops.begin(), body.ops.end(), [](const TxnOp& op) { return op.row.node.has_value(); });
    for (const TxnOp& op : body.ops) {
      const Node* known = op.row.node && (op.verb == TxnVerb::Set || op.verb == TxnVerb::Cas) ? catalog_.node(op.row.node->id) : nullptr;
      if (known != nullptr && !same_name(known->name, op.row.node->name) && of_catalog > 1)
        return error(Code::Invalid, "a transaction that renames a node cannot contain other catalog operations");
      const auto command = write_of(op);
      if (is_read && hides(op)) continue;
      MESH_TRY_STATUS(command ? permit(rights_, catalog_, *command) : read(op, is_read ? Need::Of::Some : Need::Of::All));
      if (rights_.is_migrated()) MESH_TRY_STATUS(require_as_consul(op));
    }
    return {};
  }

  bool hides(const TxnOp& op) {
    const bool gets = op.verb == TxnVerb::Get || op.verb == TxnVerb::GetOrEmpty || op.verb == TxnVerb::GetTree;
    return gets && !read(op, Need::Of::Some).ok();
  }

  Status operator()(const SessionCreateCommand& body) {
    const std::string_view id = catalog_.node_id_of(body.session.node);
    return write(AclResource::Session, id.empty() ? std::string_view(body.session.node) : catalog_.node_name_of(id));
  }
  Status operator()(const SessionEndCommand&) { return rights_.require({AclResource::Session, AclAccess::Write, {}, Need::Of::Some}); }

  Status operator()(const IntentionUpsertCommand& body) {
    if (const Intention* present = catalog_.intention(body.intention.id)) MESH_TRY_STATUS(write_intentions(present->destination));
    return write_intentions(body.intention.destination);
  }
  Status operator()(const IntentionDeleteCommand& body) {
    const Intention* present = catalog_.intention(body.id);
    return write_intentions(present != nullptr ? std::string_view(present->destination) : body.id.empty() ? std::string_view(body.destination) : kAnyService);
  }
  Status operator()(const IntentionBatchCommand& body) { return write_intentions(body.destination); }
  Status operator()(const GrantPutCommand& body) { return write_intentions(body.grant.destination); }
  Status operator()(const GrantEndCommand& body) { return write_intentions(body.destination); }
  Status operator()(const IntentionDefaultCommand&) { return write_intentions(kAnyService); }

  Status operator()(const ConfigPutCommand& body) { return permit_entry_put(rights_, catalog_, body.entry); }
  Status operator()(const ConfigDeleteCommand& body) { return permit_entry_delete(rights_, catalog_, body.kind, body.name); }

  Status operator()(const QueryPutCommand& body) {
    MESH_TRY_STATUS(write(AclResource::Query, body.query.name));
    return body.query.id.empty() ? Status() : (*this)(QueryDeleteCommand{body.query.id});
  }
  Status operator()(const QueryDeleteCommand& body) {
    const PreparedQuery* present = catalog_.queries().find(body.id);
    return present != nullptr ? write(AclResource::Query, present->name) : rights_.require({AclResource::Query, AclAccess::Write, {}, Need::Of::Some});
  }

  Status operator()(const SilencePutCommand& body) { return permit_silence(rights_, body.silence); }
  // Only servers have the silence, and check the rest.
  Status operator()(const SilenceDeleteCommand&) {
    for (const AclResource resource : {AclResource::Service, AclResource::Node})
      if (const Need some{resource, AclAccess::Write, {}, Need::Of::Some}; rights_.allows(some)) return rights_.require(some);
    return rights_.require(to_write(AclResource::Operator));
  }

  Status operator()(const MemberRevokeCommand&) { return rights_.require(by_rule(to_write(AclResource::Operator))); }
  Status operator()(const AutopilotPutCommand&) { return rights_.require(by_rule(to_write(AclResource::Operator))); }
  Status operator()(const ReplicationPutCommand&) { return rights_.require(by_rule(to_write(AclResource::Operator))); }
  Status operator()(const TimeResetCommand&) { return rights_.require(by_rule(to_write(AclResource::Operator))); }
  Status operator()(const AclPutCommand& body) { return body.bootstrap ? check_bootstrap(catalog_) : manage(); }

  // Whoever has logged in may log out.
  Status operator()(const AclDeleteCommand& body) {
    const AclObject* own = rights_.token();
    return own != nullptr && !own->auth_method.empty() && body.kind == AclKind::Token && body.id == own->id ? Status() : manage();
  }
  // All others make identity, or may.
  template <class Body>
  Status operator()(const Body&) {
    return manage();
  }

 private:
  // In Consul, check-not-exists counts as a write, and node:write does not cover deleting the node's services.
  Status require_as_consul(const TxnOp& op) {
    const TxnRow& row = op.row;
    if (row.kv) return op.verb == TxnVerb::CheckNotExists ? write(AclResource::Key, row.kv->key) : Status();
    if (op.verb != TxnVerb::Delete && op.verb != TxnVerb::DeleteCas) return {};
    const Node* node = row.node->id.empty() ? catalog_.node_by_name(row.node->name) : catalog_.node(row.node->id);
    if (node == nullptr) return {};
    if (row.service) return write_on(*node, row.service->id);
    const Check* check = row.check ? catalog_.check(node->id, row.check->check_id) : nullptr;
    return check != nullptr ? write_on(*node, check->service_id) : Status();
  }

  static bool is_same(const Node& present, const Node& given) {
    return (given.datacenter.empty() || given.datacenter == present.datacenter) && std::tie(present.name, present.address, present.tagged_addresses, present.meta, present.mesh_port, present.version) ==
           std::tie(given.name, given.address, given.tagged_addresses, given.meta, given.mesh_port, given.version);
  }

  Status read(const TxnOp& op, Need::Of tree) {
    const TxnRow& row = op.row;
    if (row.kv) return rights_.require({AclResource::Key, AclAccess::Read, row.kv->key, op.verb == TxnVerb::GetTree ? tree : Need::Of::Name});
    const Node* node = row.node->id.empty() ? catalog_.node_by_name(row.node->name) : catalog_.node(row.node->id);
    MESH_TRY_STATUS(rights_.require(to_read(AclResource::Node, node != nullptr ? node->name : row.node->name)));
    const Check* check = node != nullptr && row.check ? catalog_.check(node->id, row.check->check_id) : nullptr;
    const ServiceInstance* service = node == nullptr ? nullptr : catalog_.instance(node->id, row.service ? row.service->id : check != nullptr ? check->service_id : "");
    return service == nullptr ? Status() : rights_.require(to_read(AclResource::Service, service->name));
  }

  Status manage() { return rights_.require(by_rule(to_write(AclResource::Acl))); }
  Status write(AclResource resource, std::string_view name) { return rights_.require(to_write(resource, name)); }
  Status write_intentions(std::string_view destination) { return rights_.require(intentions_to(destination, AclAccess::Write)); }

  // Of this instance; without one, of the node.
  Status write_on(const Node& node, std::string_view service_id) {
    const ServiceInstance* service = catalog_.instance(node.id, service_id);
    return service != nullptr ? write(AclResource::Service, service->name) : write(AclResource::Node, node.name);
  }

  Rights& rights_;
  const Catalog& catalog_;
};

}  // namespace

Status permit(Rights& rights, const Catalog& catalog, const Command& command) { return visit_body(command, Permit(rights, catalog)); }

Status permit(Rights& rights, const Catalog& catalog, const KvReadRequest& request) {
  if (request.subject == KvSubject::Txn) return Permit(rights, catalog)(request.txn, /*is_read=*/true);
  if (request.subject != KvSubject::Keys) return rights.require({AclResource::Session, AclAccess::Read, {}, Need::Of::Some});
  return rights.require({AclResource::Key, AclAccess::Read, request.key, request.recurse || request.keys_only ? Need::Of::Some : Need::Of::Name});
}

bool hides_result(Rights& rights, const Catalog& catalog, const TxnOp& op) { return Permit(rights, catalog).hides(op); }

Status check_bootstrap(const Catalog& catalog) {
  if (catalog.cluster() != nullptr && catalog.cluster()->bootstrap_open) return {};
  return error(Code::Denied, "Permission denied: ACL bootstrap no longer allowed; root on a server makes another such token: "
                             "meshctl acl token create --policy global-management");
}

Need need_of(ConfigKind kind, std::string_view name, AclAccess access) {
  if (has_trait(kind, kPerService)) return {AclResource::Service, access, name};
  const bool is_gateway = kind == ConfigKind::IngressGateway || kind == ConfigKind::TerminatingGateway || kind == ConfigKind::ApiGateway;
  return {.resource = AclResource::Mesh, .access = access, .gateway = is_gateway && access == AclAccess::Read ? name : std::string_view()};
}

}  // namespace mesh::model
