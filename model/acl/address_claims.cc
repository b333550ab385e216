#include "model/acl/address_claims.h"

#include <arpa/inet.h>

#include <array>

#include "base/text/integer.h"
#include "model/catalog/address_index.h"
#include "model/names.h"
#include "model/rpc/txn.h"
#include "model/service/sidecar.h"
#include "model/service/udp_ports.h"

namespace mesh::model {
namespace {

std::string host_on(const Node& node, const std::string& address) {
  const std::string host = canonical_host(address);
  return is_host_of(node, host) ? canonical_host(node.address) : host;
}

AddressClaims named_addresses(const Node& node, const ServiceInstance& row) {
  const std::string host = host_on(node, row.address);
  AddressClaims claims{{row.port, host}};
  for (const ServicePort& port : row.ports) claims.emplace(port.port, host);
  for (const auto& [tag, at] : row.tagged_addresses)
    claims.emplace(at.port != 0 ? at.port : row.port, host_on(node, at.address));
  std::erase_if(claims, [](const auto& claim) { return claim.first == 0; });
  return claims;
}

// An agent reports that the meta keys came from an API client. Like kHostAddressTag, it needs no command
// level.
constexpr const char* kExternalAddressTag = "meshd_external";

bool has_own_address(const ServiceInstance& row) {
  return row.owner == Owner::Agent && (row.meta.contains("container") || row.meta.contains("pod")) &&
         !row.tagged_addresses.contains(kExternalAddressTag);
}

// An address that is neither the node's nor a container's is external, and any service may name it.
AddressClaims held_addresses(const Catalog& catalog, const Node& node, const ServiceInstance& row) {
  const std::string own = canonical_host(node.address);
  const std::string host = host_on(node, reachable_address(node, row));
  AddressClaims held;
  if (host == own || has_own_address(row)) {
    held.emplace(row.port, host);
    for (const ServicePort& port : row.ports) held.emplace(port.port, host);
    for (const UdpPort& port : udp_ports_of(row)) held.emplace(port.port, host);
  }
  if (row.owner != Owner::Agent) return held;
  for (const Ingress& ingress : row.ingress) {
    const std::string text = ingress.bind.substr(ingress.bind.rfind(':') + 1);
    if (const auto port = parse_integer<std::uint16_t>(text)) held.emplace(*port, own);
    if (ingress.gateway.empty()) continue;
    for (const std::uint16_t port : gateway_listener_ports(catalog, row.name)) held.emplace(port, own);
  }
  return held;
}

// The address of a failed node may have been assigned to another host.
bool has_live_agent(const Catalog& catalog, const Node& node) {
  const Check* health = catalog.check(node.id, kSerfHealth);
  return !node.version.empty() && (health == nullptr || health->status != CheckStatus::Critical);
}

// Collects the claims of a write, so that the other nodes are searched only once.
class AddressCheck {
 public:
  AddressCheck(const Rights& writer, const Catalog& catalog, NodeId agent = {})
      : writer_(writer), catalog_(catalog), agent_(std::move(agent)) {}

  Status add(const Node& node, const AddressClaims& claims) {
    AddressClaims wanted;
    const Node* stored = catalog_.node(node.id);
    std::string own = agent_.empty() ? "" : node.address;  // no other node holds an agent's address
    if (stored != nullptr && catalog_.check(stored->id, kSerfHealth) != nullptr &&
        has_live_agent(catalog_, *stored))
      own = stored->address;
    for (const auto& [port, name] : claims) {
      const Node* named = catalog_.node_by_name(name.substr(0, name.find(".node.")));
      const std::string host =
          host_on(named != nullptr && has_live_agent(catalog_, *named) ? *named : node, name);
      wanted.emplace(port, host);
      if (!is_ip(host) || host == own) continue;
      elsewhere_.emplace(port, host);
      hosts_.insert(host);
    }
    return stored != nullptr && !wanted.empty() ? check(*stored, wanted, true) : Status();
  }

  Status check_other_nodes(const NodesAtAddress& nodes_at = {}) const {
    if (hosts_.empty()) return {};
    for (const Node* node : nodes_at ? nodes_at_hosts(nodes_at) : rows_of(catalog_.node_rows()))
      if (has_live_agent(catalog_, *node))
        MESH_TRY_STATUS(check(*node, elsewhere_, hosts_.contains(node->address)));
    return {};
  }

 private:
  std::vector<const Node*> nodes_at_hosts(const NodesAtAddress& nodes_at) const {
    std::set<std::string_view> ids;
    for (const std::string& host : hosts_)
      for (const std::string_view id : nodes_at(host)) ids.insert(id);
    std::vector<const Node*> nodes;
    for (const std::string_view id : ids)
      if (const Node* node = catalog_.node(id)) nodes.push_back(node);
    return nodes;
  }

  Status check(const Node& node, const AddressClaims& wanted, bool all_rows) const {
    for (const ServiceInstance* row : catalog_.instances_on(node.id)) {
      if (!all_rows && !hosts_.contains(row->address)) continue;
      if (node.id == agent_ && row->owner == Owner::Agent) continue;
      const std::string& holder = is_sidecar_row(*row) ? row->proxy->service : row->name;
      for (const auto& held : held_addresses(catalog_, node, *row))
        if (wanted.contains(held) && !writer_.allows(to_write(AclResource::Service, holder)))
          return claim_denied(writer_, fmt::format("port {} of {}", held.first, held.second), holder);
    }
    return all_rows && node.id != agent_ ? check_ranges(node, wanted) : Status();
  }

  Status check_ranges(const Node& node, const AddressClaims& wanted) const {
    const std::string own = canonical_host(node.address);
    std::set<std::uint16_t> ports;
    for (const auto& [port, host] : wanted)
      if (host == own) ports.insert(port);
    if (ports.empty()) return {};
    const NodeAddresses on = addresses_on(catalog_, node.id);
    for (const InstanceAddress& declared : on.ports)
      if (declared.address.empty()) ports.erase(declared.port);  // check() has compared its holder
    for (const InstanceAddress& range : on.ranges) {
      const auto port = ports.lower_bound(range.port);
      if (range.address == on.address && port != ports.end() && *port <= range.last_port &&
          !writer_.allows(to_write(AclResource::Service, range.service)))
        return claim_denied(writer_, fmt::format("port {} of {}", *port, own), range.service);
    }
    return {};
  }

  const Rights& writer_;
  const Catalog& catalog_;
  NodeId agent_;
  AddressClaims elsewhere_;
  std::set<std::string> hosts_;  // of elsewhere_
};

// A node as the earlier operations of a command leave it.
struct ChangedNode {
  Node node;
  std::vector<ServiceInstance> rows;
  AddressClaims claims;
};

void add_new_addresses(const Catalog& catalog, const RegisterCommand& body,
                       std::map<std::string, ChangedNode>& changed) {
  const Node* stored = catalog.node(body.node.id);
  if (stored == nullptr) stored = catalog.node_by_name(body.node.name);
  const Node& before = stored != nullptr ? *stored : body.node;
  ChangedNode& next = changed.try_emplace(fold_name(before.name), ChangedNode{before, {}, {}}).first->second;
  const auto add = [&](const ServiceInstance& row) {
    const ServiceInstance* old = catalog.instance(before.id, row.id.empty() ? row.name : row.id);
    const AddressClaims had = old != nullptr ? named_addresses(before, *old) : AddressClaims();
    for (const auto& claim : named_addresses(next.node, row))
      if (!had.contains(claim)) next.claims.insert(claim);
  };
  if (!body.skip_node_update && next.node.address != body.node.address) {  // its instances move with it
    next.node.address = body.node.address;
    for (const ServiceInstance* row : catalog.instances_on(before.id)) add(*row);
    for (const ServiceInstance& row : next.rows) add(row);
  }
  for (const ServiceInstance& row : body.services) add(next.rows.emplace_back(row));
}

}  // namespace

bool writes_all_services(const Rights& writer) {
  return writer.allows({AclResource::Service, AclAccess::Write, {}, Need::Of::All});
}

std::string holder_text(const Rights& writer, std::string_view holder) {
  const bool visible = writer.allows(to_read(AclResource::Service, holder));
  return visible ? fmt::format("service {}", holder) : "another service";
}

Error claim_denied(const Rights& writer, std::string_view claim, std::string_view holder) {
  return error(Code::Denied,
               "Permission denied: {} belongs to {}; choose another, or use a token with service:write on "
               "both services",
               claim, holder_text(writer, holder));
}

std::string canonical_host(const std::string& host) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  in6_addr v6{};
  in_addr v4{};
  // Like the system's resolver, inet_aton() accepts forms such as 127.1.
  if (inet_aton(host.c_str(), &v4) != 0) return inet_ntop(AF_INET, &v4, text.data(), INET6_ADDRSTRLEN);
  if (inet_pton(AF_INET6, host.c_str(), &v6) != 1)
    return fold_name(host.ends_with('.') ? host.substr(0, host.size() - 1) : host);
  const std::string ip = inet_ntop(AF_INET6, &v6, text.data(), INET6_ADDRSTRLEN);
  const bool mapped = ip.starts_with("::ffff:") && ip.find('.') != std::string::npos;
  return mapped ? ip.substr(ip.rfind(':') + 1) : ip;
}

bool is_host_of(const Node& node, const std::string& host) {
  if (host.empty() || host == "localhost" || host.ends_with(".localhost")) return true;
  if (host == "127.0.0.1" || host == "::1" || host == "0.0.0.0" || host == "::") return true;
  if (host == canonical_host(node.address)) return true;
  return !is_ip(host) && names_node(node, host);
}

void disclaim_external_address(const Node& node, ServiceInstance& row) {
  if (has_own_address(row) && !is_host_of(node, canonical_host(row.address)))
    row.tagged_addresses[kExternalAddressTag] = {.address = row.address, .port = row.port};
}

std::vector<std::uint16_t> gateway_listener_ports(const Catalog& catalog, std::string_view name) {
  std::vector<std::uint16_t> ports;
  for (const ConfigKind kind : {ConfigKind::ApiGateway, ConfigKind::IngressGateway})
    if (const ConfigEntry* entry = catalog.config_entry(kind, name))
      for (const GatewayListener& listener : entry->listeners) ports.push_back(listener.port);
  return ports;
}

Status check_addresses(const Rights& writer, const Catalog& catalog, const Node& node,
                       const AddressClaims& claims) {
  AddressCheck check(writer, catalog, node.id);
  MESH_TRY_STATUS(check.add(node, claims));
  return check.check_other_nodes();
}

TopicSet missing_address_topics(const Catalog& catalog, const Node& node, const AddressClaims& claims) {
  std::set<std::string> hosts;
  TopicSet topics;
  for (const auto& [port, host] : claims) {
    if (!catalog.is_partial() || is_host_of(node, host)) continue;
    const std::string_view named = catalog.node_id_of(host.substr(0, host.find(".node.")));
    if (!named.empty()) topics.insert(Topic::node(named));
    if (is_ip(host)) hosts.insert(host);
  }
  if (!hosts.empty()) {
    topics.insert(Topic::addresses());
    for (const auto& [id, row] : catalog.address_rows().rows()) {
      const NodeAddresses on = addresses_on(catalog, id);
      std::size_t found = hosts.erase(on.address);
      for (const InstanceAddress& at : on.ports)
        if (claims.contains({at.port, at.address}) && topics.size() < kServicePortsMax) ++found;
      if (found != 0) topics.insert(Topic::node(id));
    }
  }
  const bool loaded = std::ranges::all_of(topics, [&](const Topic& topic) { return catalog.holds(topic); });
  return loaded ? TopicSet() : topics;
}

Status check_address_claims(const Rights& writer, const Catalog& catalog, const Command& command,
                            const NodesAtAddress& nodes_at) {
  if ((!command.registration() && !command.txn()) || writes_all_services(writer)) return {};
  std::map<std::string, ChangedNode> changed;
  if (command.registration()) add_new_addresses(catalog, *command.registration(), changed);
  if (command.txn())
    for (const TxnOp& op : command.txn()->ops)
      if (const auto write = op.row.kv ? std::nullopt : write_of(op); write && write->registration())
        add_new_addresses(catalog, *write->registration(), changed);
  AddressCheck check(writer, catalog);
  for (const auto& [name, next] : changed) MESH_TRY_STATUS(check.add(next.node, next.claims));
  return check.check_other_nodes(nodes_at);
}

}  // namespace mesh::model
