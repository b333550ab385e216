// Handlers that read what is on this agent.
#include <fmt/ranges.h>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "base/version.h"

namespace mesh::agent {
namespace {

constexpr std::int64_t kConsulGrpcPort = 8502;
constexpr std::int64_t kConsulGrpcTlsPort = 8503;

bool is_server(const AgentView& view) {
  const model::NodeId& id = view.local.node().id;
  return view.catalog.server_on(id) != nullptr ||
         (view.members != nullptr && view.members->front().server);
}

void for_each_member(const AgentView& view, const auto& visit) {
  if (view.members == nullptr) {
    for (const model::Node* node : view.catalog.nodes())
      if (node->id == view.local.node().id || view.catalog.check(node->id, model::kSerfHealth) != nullptr) visit(member_of(view.catalog, *node));
    return;
  }
  for (Member member : *view.members) {
    if (view.catalog.removal(member.node_id) != nullptr) member.status = MemberStatus::Left;  // gossip only knows that it failed
    const bool reaped = member.status == MemberStatus::Failed && view.replica_ready && view.catalog.node_name_of(member.node_id).empty();
    if (reaped) member.status = MemberStatus::Left;
    visit(member);
  }
}

void write_config(JsonWriter& out, const AgentView& view) {
  out.begin_object();
  write_text(out, "Datacenter", view.datacenter);
  write_text(out, "PrimaryDatacenter", view.datacenter);
  write_text(out, "NodeName", view.local.node().name);
  write_text(out, "NodeID", view.local.node().id);
  write_bool(out, "Server", is_server(view));
  write_text(out, "Revision", fmt::format("meshd {}", version()));
  write_text(out, "Version", kConsulVersion);
  out.end_object();
}

// Writes NAMEAddrs and NAMEPort, which is -1 without a TCP listener.
void write_listeners(JsonWriter& out, std::string_view name, const std::vector<net::Endpoint>& endpoints) {
  std::int64_t port = -1;
  out.key(fmt::format("{}Addrs", name));
  out.begin_list();
  for (const net::Endpoint& endpoint : endpoints) {
    const std::string text = endpoint.to_string();
    out.string(endpoint.is_unix() ? "unix://" + text.substr(text.find(':') + 1) : "tcp://" + text);
    if (name == "DNS") out.string("udp://" + text);
    if (port < 0 && !endpoint.is_unix()) port = endpoint.address().port;
  }
  out.end_list();
  write_number(out, fmt::format("{}Port", name), port);
}

void write_debug_config(JsonWriter& out, const AgentView& view, const Member& own) {
  const auto url = [](const std::string& ip, std::int32_t port) {
    return ip.find(':') == std::string::npos ? fmt::format("tcp://{}:{}", ip, port) : fmt::format("tcp://[{}]:{}", ip, port);
  };
  const ListenAddresses listening = view.listening != nullptr ? *view.listening : ListenAddresses{};
  const model::Node& node = view.local.node();
  const std::string& bind = listening.bind.empty() ? node.address : listening.bind;
  out.begin_object();
  // Nomad places Connect jobs where it finds a gRPC port. Only Envoy would connect to it, so nothing listens there.
  const bool sidecars = view.local.sidecars_enabled();
  write_bool(out, "ConnectEnabled", sidecars);
  write_number(out, "GRPCPort", sidecars ? kConsulGrpcPort : -1);
  write_number(out, "GRPCTLSPort", sidecars ? kConsulGrpcTlsPort : -1);
  write_number(out, "SerfPortWAN", -1);
  write_text(out, "Datacenter", view.datacenter);
  write_text(out, "NodeName", node.name);
  write_text(out, "NodeID", node.id);
  write_text(out, "DNSDomain", view.domain + ".");
  write_bool(out, "ServerMode", is_server(view));
  write_text(out, "BindAddr", bind);
  write_text(out, "AdvertiseAddrLAN", node.address);
  write_text(out, "AdvertiseAddrWAN", node.address);
  write_text(out, "SerfBindAddrLAN", url(bind, own.port));
  write_text(out, "SerfAdvertiseAddrLAN", url(own.address, own.port));
  write_number(out, "SerfPortLAN", own.port);
  write_text(out, "RPCBindAddr", url(bind, listening.rpc_port));
  write_text(out, "RPCAdvertiseAddr", url(node.address, listening.rpc_port));
  write_number(out, "ServerPort", listening.rpc_port);
  write_listeners(out, "HTTP", listening.http);
  write_listeners(out, "HTTPS", listening.https);
  write_listeners(out, "DNS", listening.dns);
  out.end_object();
}

// Consul writes all of these as text.
void write_stats(JsonWriter& out, const AgentView& view) {
  out.begin_object();
  out.key("agent");
  out.begin_object();
  write_text(out, "checks", std::to_string(view.local.checks().size()));
  write_text(out, "services", std::to_string(view.local.services().size()));
  out.end_object();
  const std::vector<const model::Server*> servers = view.catalog.servers();
  const auto own = std::find_if(servers.begin(), servers.end(), [&view](const model::Server* one) { return one->node_id == view.local.node().id; });
  out.key("consul");
  out.begin_object();
  write_text(out, "known_servers", std::to_string(servers.size()));
  write_text(out, "leader", own != servers.end() && (*own)->address == view.leader ? "true" : "false");
  write_text(out, "leader_addr", view.leader);
  write_text(out, "server", own != servers.end() ? "true" : "false");
  out.end_object();
  out.key("mesh");
  out.begin_object();
  if (view.listening != nullptr && !view.listening->dns_alt_domains.empty())
    write_text(out, "alt_domains", fmt::to_string(fmt::join(view.listening->dns_alt_domains, " ")));
  write_text(out, "catalog_index", std::to_string(view.catalog.index()));
  write_text(out, "connected", view.connected ? "true" : "false");
  write_text(out, "domain", view.domain);
  write_text(out, "replication", view.catalog.is_partial() ? "subscriptions" : "full");
  write_text(out, "subscriptions", std::to_string(view.catalog.topic_count()));
  out.end_object();
  out.end_object();
}

// This agent's own entry.
Member own_member(const AgentView& view) {
  if (view.members != nullptr) return view.members->front();
  Member own = member_of(view.catalog, view.local.node());
  own.status = MemberStatus::Alive;
  return own;
}

}  // namespace

Status handlers::agent_self(Reading& reading) {
  const AgentView& view = reading.view();
  JsonWriter& out = reading.json();
  out.begin_object();
  out.key("Config");
  write_config(out, view);
  const Member own = own_member(view);
  out.key("DebugConfig");
  write_debug_config(out, view, own);
  out.key("Coord");
  own.coordinate ? write_json(out, *own.coordinate) : out.null();
  out.key("Member");
  write_member(out, own, view.datacenter);
  out.key("Stats");
  write_stats(out, view);
  write_pairs(out, "Meta", view.local.node().meta);
  out.end_object();
  return {};
}

Status handlers::agent_version(Reading& reading) {
  JsonWriter& out = reading.json();
  out.begin_object();
  write_text(out, "SHA", "");
  write_text(out, "BuildDate", "");
  write_text(out, "HumanVersion", fmt::format("{} (meshd {})", kConsulVersion, version()));
  write_text(out, "FIPS", "");
  out.end_object();
  return {};
}

Status handlers::agent_members(Reading& reading) {
  MESH_TRY(selection, Selection::of(reading));
  const AgentView& view = reading.view();
  reading.set_catalog_wide(view.members == nullptr);
  if (reading.defer(view.members == nullptr ? view.catalog.node_count() : view.members->size())) return {};
  JsonWriter& out = reading.json();
  const auto write = [&](const Member& member) {
    if (reading.shows(model::AclResource::Node, member.name)) selection.write(out, [&](JsonWriter& json) { write_member(json, member, view.datacenter); });
  };
  out.begin_list();
  if (!reading.target().flag("wan")) for_each_member(view, write);
  out.end_list();
  return {};
}

// In the format of Prometheus' http_sd_configs. A host that failed or stopped stays until it is removed or reaped, so that `up` reports it.
Status handlers::scrape_targets(Reading& reading) {
  const auto port = net::parse_port(reading.target().query.get("port").value_or(""));
  if (!port.ok() || *port == 0) return error(Code::Invalid, "port: specify the agents' ports.metrics, as in ?port=8505");
  const AgentView& view = reading.view();
  reading.set_catalog_wide(view.members == nullptr);
  if (reading.defer(view.members == nullptr ? view.catalog.node_count() : view.members->size())) return {};
  JsonWriter& out = reading.json();
  out.begin_list();
  for_each_member(view, [&](const Member& member) {
    const auto ip = net::IpAddress::parse(member.address);
    const bool is_gone = member.status == MemberStatus::Left && view.catalog.node_name_of(member.node_id).empty();
    if (is_gone || !ip.ok() || !reading.shows(model::AclResource::Node, member.name)) return;
    out.begin_object();
    out.key("targets");
    write_texts(out, std::array{net::Address{*ip, *port}.to_string()});
    write_pairs(out, "labels", std::map<std::string, std::string>{{"instance", member.name},
                                                                  {"__meta_meshd_datacenter", view.datacenter},
                                                                  {"__meta_meshd_stopped", member.status == MemberStatus::Left ? "true" : "false"},
                                                                  {"role", member.server ? "server" : "agent"}});
    out.end_object();
  });
  out.end_list();
  return {};
}

Status handlers::agent_services(Reading& reading) {
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  out.begin_object();
  for (const auto& [id, service] : reading.view().local.services()) {
    if (service.draining || !reading.shows(service.instance)) continue;
    selection.write(out, id, [&, &row = service.instance](JsonWriter& json) {
      write_local_service(json, row, reading.view().datacenter);
    });
    if (!service.sidecar || reading.view().local.sidecar_parent(service.sidecar->id) == nullptr) continue;
    selection.write(out, service.sidecar->id, [&, &row = *service.sidecar](JsonWriter& json) {
      write_local_service(json, row, reading.view().datacenter);
    });
  }
  out.end_object();
  return {};
}

Status handlers::agent_service(Reading& reading) {
  const LocalService* parent = reading.view().local.sidecar_parent(reading.argument(0));
  const auto found = parent != nullptr ? parent : reading.view().local.services().find(reading.argument(0));
  if (found == nullptr || found->draining) return error(Code::NotFound, "unknown service ID: {}", reading.argument(0));
  MESH_TRY_STATUS(reading.rights().require(to_read(model::AclResource::Service, found->instance.name)));
  const model::ServiceInstance& instance = parent != nullptr ? *parent->sidecar : found->instance;
  if (!reading.other_than(to_json(instance) + instance.proxy->json)) return {};
  JsonWriter& out = reading.json();
  out.begin_object();
  write_instance_members(out, instance);
  write_text(out, "Datacenter", reading.view().datacenter);
  write_text(out, "ContentHash", content_hash_text(reading.index()));
  out.end_object();
  return {};
}

Status handlers::agent_checks(Reading& reading) {
  MESH_TRY(selection, Selection::of(reading));
  const LocalState& local = reading.view().local;
  JsonWriter& out = reading.json();
  out.begin_object();
  for (const auto& [id, check] : local.checks()) {
    if (!(check.row.service_id.empty() ? reading.shows(local.node()) : reading.shows(model::AclResource::Service, check.row.service_name))) continue;
    selection.write(out, id, [&, &row = check.row](JsonWriter& json) { write_local_check(json, reading.rights(), local, row); });
  }
  out.end_object();
  return {};
}

}  // namespace mesh::agent
