// A service's routes as Consul's clients ask for them: a graph of nodes (router, splitters, resolvers) that ends in targets.
#include <fmt/format.h>

#include <map>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "model/acl/credentials.h"
#include "model/names.h"
#include "model/routing/route_chain.h"

namespace mesh::agent {
namespace {

class Graph {
 public:
  Graph(const model::Catalog& catalog, std::string service, bool masks)
      : catalog_(catalog), masks_(masks), service_(std::move(service)), datacenter_(catalog.cluster() == nullptr ? "" : catalog.cluster()->datacenter) {}

  void write(JsonWriter& out, const model::RouteChain* chain) {
    const std::string start = chain == nullptr ? resolver({model::RouteTarget{service_}}) : first_node(*chain);
    out.begin_object();
    write_text(out, "ServiceName", service_);
    place(out, datacenter_);
    write_text(out, "Protocol", enum_text(protocol()));
    write_bool(out, "Default", chain == nullptr);
    write_text(out, "StartNode", start);
    parts(out, "Nodes", nodes_);
    parts(out, "Targets", targets_);
    out.end_object();
  }

 private:
  using Parts = std::map<std::string, std::string>;  // JSON by name

  static void place(JsonWriter& out, std::string_view datacenter) {
    write_text(out, "Namespace", "default");
    write_text(out, "Partition", "default");
    write_text(out, "Datacenter", datacenter);
  }
  static void parts(JsonWriter& out, std::string_view key, const Parts& parts) {
    out.key(key);
    out.begin_object();
    for (const auto& [name, json] : parts) {
      out.key(name);
      out.raw(json);
    }
    out.end_object();
  }
  // write(out) fills an object in.
  template <class Write>
  static std::string object(Write write) {
    std::string json;
    JsonWriter out(json);
    out.begin_object();
    write(out);
    out.end_object();
    return json;
  }

  std::string first_node(const model::RouteChain& chain) {
    if (chain.rules().size() == 1) return shares(chain.rules().front(), 0);
    const std::string name = "router:" + service_;
    nodes_[name] = object([&](JsonWriter& out) {
      write_text(out, "Type", "router");
      write_text(out, "Name", service_);
      out.key("Routes");
      out.begin_list();
      for (std::size_t i = 0; i < chain.rules().size(); ++i) {
        out.begin_object();
        out.key("Definition");
        write_json(out, masks_ ? model::masked(*chain.rules()[i].route) : *chain.rules()[i].route);
        write_text(out, "NextNode", shares(chain.rules()[i], i));
        out.end_object();
      }
      out.end_list();
    });
    return name;
  }

  std::string shares(const model::RouteChain::Rule& rule, std::size_t number) {
    if (rule.shares.size() == 1) return resolver(rule.shares.front().way->targets);
    const std::string name = fmt::format("splitter:{}.{}", service_, number);
    nodes_[name] = object([&](JsonWriter& out) {
      write_text(out, "Type", "splitter");
      write_text(out, "Name", service_);
      out.key("Splits");
      out.begin_list();
      std::uint32_t from = 0;
      for (const model::RouteChain::Share& share : rule.shares) {
        out.begin_object();
        out.key("Weight");
        out.real(100.0 * (share.draws_end - std::exchange(from, share.draws_end)) / model::RouteChain::kDraws);
        write_text(out, "NextNode", resolver(share.way->targets));
        out.end_object();
      }
      out.end_list();
    });
    return name;
  }

  std::string resolver(const std::vector<model::RouteTarget>& ways) {
    const std::string first = target(ways.front());
    const std::string name = "resolver:" + first;
    nodes_[name] = object([&](JsonWriter& out) {
      write_text(out, "Type", "resolver");
      write_text(out, "Name", first);
      out.key("Resolver");
      out.begin_object();
      write_bool(out, "Default", catalog_.config_entry(model::ConfigKind::ServiceResolver, ways.front().service) == nullptr);
      write_text(out, "Target", first);
      if (ways.size() > 1) {
        out.key("Failover");
        out.begin_object();
        out.key("Targets");
        out.begin_list();
        for (std::size_t i = 1; i < ways.size(); ++i) out.string(target(ways[i]));
        out.end_list();
        out.end_object();
      }
      out.end_object();
    });
    return name;
  }

  std::string target(const model::RouteTarget& way) {
    const std::string& datacenter = way.datacenter.empty() ? datacenter_ : way.datacenter;
    // To Consul's clients, a partner is a peer and a sibling is a datacenter.
    const model::Peering* peering = catalog_.peering(way.key().peer);
    const bool is_peer = peering != nullptr && !peering->is_sibling();
    const std::string id = fmt::format("{}{}{}.default.default.{}{}", way.subset, way.subset.empty() ? "" : ".", way.service, is_peer ? "external." : "", datacenter);
    targets_[id] = object([&](JsonWriter& out) {
      write_text(out, "ID", id);
      write_text(out, "Service", way.service);
      write_text(out, "ServiceSubset", way.subset);
      place(out, is_peer ? std::string_view() : std::string_view(datacenter));
      if (is_peer) write_text(out, "Peer", datacenter);
      const model::ConfigEntry* entry = catalog_.config_entry(model::ConfigKind::ServiceResolver, way.service);
      const bool is_part = way.datacenter.empty() && entry != nullptr && entry->subsets.contains(way.subset);
      out.key("Subset");
      write_json(out, is_part ? entry->subsets.at(way.subset) : model::ServiceSubset());
    });
    return id;
  }

  [[nodiscard]] model::Protocol protocol() const {
    const auto instances = catalog_.instances_of(service_);
    const model::Protocol by_default = model::default_protocol(catalog_, service_);
    if (instances.empty() || instances.front().instance->ports.empty()) return by_default;
    return protocol_of(*instances.front().instance, instances.front().instance->ports.front(), by_default);
  }

  const model::Catalog& catalog_;
  const bool masks_;
  const std::string service_;
  const std::string datacenter_;
  Parts nodes_;
  Parts targets_;
};

}  // namespace

Status handlers::discovery_chain(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  const std::string service = model::fold_name(reading.argument(0));
  MESH_TRY_STATUS(reading.rights().require(to_read(model::AclResource::Service, service)));
  reading.use_service(service);
  MESH_TRY_STATUS(check_datacenter(reading.target().query.get("compile-dc").value_or(""), reading.view().datacenter));
  if (!reading.newer(std::max({catalog.config_index(), catalog.peerings_index(), catalog.service_index(service)}))) return {};
  MESH_TRY(chain, model::RouteChain::compile(catalog, service));
  reading.json().begin_object();
  reading.json().key("Chain");
  Graph(catalog, service, !reading.rights().allows(to_write(model::AclResource::Service, service))).write(reading.json(), chain.get());
  reading.json().end_object();
  return {};
}

}  // namespace mesh::agent
