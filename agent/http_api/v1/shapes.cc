#include "agent/http_api/v1/shapes.h"

#include <algorithm>

#include "agent/http_api/reading.h"
#include "base/schema/message_json.h"
#include "base/text/regex_scope.h"
#include "base/version.h"
#include "model/acl/credentials.h"
#include "model/names.h"
#include "model/service/consul_proxy.h"
#include "model/service/selectors.h"

namespace mesh::agent {
namespace {

constexpr std::uint16_t kGossipPort = 8301;

void write_peer_name(JsonWriter& out, const ImportLabel& peer) {
  if (!peer.alias.empty()) write_text(out, "PeerName", peer.alias);
}

template <class Row>
Row with_local_indexes(Row row, const ImportLabel& peer) {
  if (peer.alias.empty()) return row;
  row.create_index = peer.create_index;
  row.modify_index = peer.modify_index;
  return row;
}

}  // namespace

ImportLabel import_label(const Reading& reading) {
  const model::Peering* peering = reading.site().peering;
  if (peering == nullptr) return {};
  return {peering->name, peering->create_index, reading.index()};
}

void write_node(JsonWriter& out, const model::Node& node, const ImportLabel& peer) {
  if (peer.alias.empty() && !has_placeholder_id(node)) return write_json(out, node);
  model::Node shown = with_local_indexes(node, peer);
  if (has_placeholder_id(node)) shown.id = {};
  if (!peer.alias.empty()) shown.datacenter = peer.alias;
  out.begin_object();
  write_members(out, shown);
  write_peer_name(out, peer);
  out.end_object();
}

void write_instance(JsonWriter& out, const model::ServiceInstance& instance, const ImportLabel& peer) {
  out.begin_object();
  if (peer.alias.empty()) {
    write_instance_members(out, instance);
  } else {
    write_instance_members(out, with_local_indexes(instance, peer));
  }
  write_peer_name(out, peer);
  out.end_object();
}

void write_instance_members(JsonWriter& out, const model::ServiceInstance& instance) {
  if (instance.proxy->json.empty()) return write_members(out, instance);
  model::ServiceInstance rest = instance;
  rest.proxy = {};
  write_members(out, rest);
  out.key("Proxy");
  model::write_proxy(out, instance.proxy);
}

void write_check(JsonWriter& out, const model::Rights& rights, const model::Check& check, std::string_view node, const model::ServiceInstance* instance, const ImportLabel& peer) {
  if (may_have_credentials(check) && !shows_credentials(rights, check, node)) return write_check(out, model::Rights(), model::masked(check), node, instance, peer);
  out.begin_object();
  write_text(out, "Node", node);
  if (!peer.alias.empty()) {
    write_members(out, with_local_indexes(check, peer));
  } else if (check.type.empty() && !model::check_type(check.definition).empty()) {
    model::Check typed = check;
    typed.type = model::check_type(check.definition);
    write_members(out, typed);
  } else {
    write_members(out, check);
  }
  out.key("ServiceTags");
  instance == nullptr ? out.raw("[]") : write_texts(out, instance->tags);
  write_peer_name(out, peer);
  out.end_object();
}

void write_local_service(JsonWriter& out, const model::ServiceInstance& instance, std::string_view datacenter) {
  out.begin_object();
  write_instance_members(out, instance);
  write_text(out, "Datacenter", datacenter);
  out.end_object();
}

void write_local_check(JsonWriter& out, const model::Rights& rights, const LocalState& local, const model::Check& check) {
  write_check(out, rights, check, local.node().name, local.find_instance(check.service_id));
}

void write_health_entry(JsonWriter& out, const model::InstanceView& view, Reading& reading) {
  const ImportLabel peer = import_label(reading);
  out.begin_object();
  out.key("Node");
  write_node(out, *view.node, peer);
  out.key("Service");
  write_instance(out, *view.instance, peer);
  out.key("Checks");
  out.begin_list();
  for (const model::Check* check : view.checks) {
    std::optional<model::Check> excused;  // clients such as consul-template filter by the checks again
    if (view.status != model::CheckStatus::Critical && model::is_in_grace(*check)) excused.emplace(*check).status = model::CheckStatus::Passing;
    write_check(out, reading.rights(), excused ? *excused : *check, view.node->name, check->service_id.empty() ? nullptr : view.instance, peer);
  }
  out.end_list();
  out.end_object();
}

void write_catalog_service(JsonWriter& out, const model::InstanceView& view, Reading& reading) {
  const ImportLabel peer = import_label(reading);
  const model::Node& node = *view.node;
  const model::ServiceInstance& instance = *view.instance;
  out.begin_object();
  write_text(out, "ID", has_placeholder_id(node) ? std::string_view() : std::string_view(node.id));
  write_text(out, "Node", node.name);
  write_text(out, "Address", node.address);
  write_text(out, "Datacenter", peer.alias.empty() ? std::string_view(node.datacenter) : peer.alias);
  write_peer_name(out, peer);
  if (node.tagged_addresses.empty()) {  // Java clients require `wan` in an object
    out.key("TaggedAddresses");
    out.null();
  } else {
    write_pairs(out, "TaggedAddresses", node.tagged_addresses);
  }
  write_pairs(out, "NodeMeta", node.meta);
  write_text(out, "ServiceKind", enum_text(instance.kind));
  write_text(out, "ServiceID", instance.id);
  write_text(out, "ServiceName", instance.name);
  out.key("ServiceTags");
  write_texts(out, instance.tags);
  write_text(out, "ServiceAddress", instance.address);
  out.key("ServiceTaggedAddresses");
  out.begin_object();
  for (const auto& [name, address] : instance.tagged_addresses) {
    out.key(name);
    write_json(out, address);
  }
  out.end_object();
  out.key("ServiceWeights");
  write_json(out, instance.weights);
  write_pairs(out, "ServiceMeta", instance.meta);
  write_number(out, "ServicePort", instance.port);
  write_bool(out, "ServiceEnableTagOverride", instance.enable_tag_override);
  out.key("ServiceProxy");
  model::write_proxy(out, instance.proxy);
  out.key("ServiceConnect");
  write_json(out, *instance.connect);
  write_text(out, "ServiceOwner", enum_text(instance.owner));
  write_unsigned(out, "CreateIndex", peer.alias.empty() ? instance.create_index : peer.create_index);
  write_unsigned(out, "ModifyIndex", peer.alias.empty() ? instance.modify_index : peer.modify_index);
  out.end_object();
}

void write_member(JsonWriter& out, const Member& member, std::string_view datacenter) {
  out.begin_object();
  write_text(out, "Name", member.name);
  write_text(out, "Addr", member.address);
  write_number(out, "Port", member.port);
  out.key("Tags");
  out.begin_object();
  const std::string_view release = member.version.empty() ? version() : std::string_view(member.version);
  write_text(out, "build", fmt::format("{}:meshd-{}", kConsulVersion, release));  // Nomad requires VERSION:REVISION
  write_text(out, "dc", datacenter);
  write_text(out, "id", member.node_id);
  write_text(out, "meshd_version", release);
  write_text(out, "role", member.server ? "consul" : "node");  // as clients know them
  write_text(out, "segment", "");
  write_text(out, "vsn", "2");
  out.end_object();
  write_number(out, "Status", static_cast<std::int64_t>(member.status));
  write_number(out, "ProtocolMin", 1);
  write_number(out, "ProtocolMax", 5);
  write_number(out, "ProtocolCur", 2);
  write_number(out, "DelegateMin", 2);
  write_number(out, "DelegateMax", 5);
  write_number(out, "DelegateCur", 4);
  out.end_object();
}

Member member_of(const model::Catalog& catalog, const model::Node& node) {
  const model::Check* health = catalog.check(node.id, model::kSerfHealth);
  const std::vector<const model::Server*> servers = catalog.servers();
  const bool gone = health != nullptr && health->status == model::CheckStatus::Critical;
  return {.node_id = node.id.text(),
          .name = node.name,
          .address = node.address,
          .port = kGossipPort,
          .status = gone ? MemberStatus::Failed : MemberStatus::Alive,
          .server = std::any_of(servers.begin(), servers.end(), [&node](const model::Server* one) { return one->node_id == node.id; }),
          .version = node.version};
}

Result<Selection> Selection::of(const Target& target) {
  Selection selection;
  if (const auto filter = target.query.get("filter"); filter && !filter->empty()) {
    RegexScope scope(kRequestRegexCostMax);
    MESH_TRY(compiled, Filter::compile(*filter, model::what_selector_names).context("filter"));
    MESH_TRY_STATUS(check_regex_budget(scope.programs(), {}, kRequestRegexCostMax).context("filter"));
    selection.filter_ = std::move(compiled);
  }
  for (std::string_view pair : target.query.all("node-meta")) {
    const std::size_t colon = pair.find(':');
    selection.node_meta_.emplace_back(pair.substr(0, colon), colon == std::string_view::npos ? "" : pair.substr(colon + 1));
  }
  for (std::string_view tag : target.query.all("tag")) {
    if (!tag.empty()) selection.tags_.emplace_back(tag);
  }
  const std::string passing = model::fold_name(target.query.get("passing").value_or("false"));
  selection.passing_ = passing.empty() || passing == "1" || passing == "t" || passing == "true";
  if (!selection.passing_ && passing != "0" && passing != "f" && passing != "false") return error(Code::Invalid, "Invalid value for ?passing");
  return selection;
}

Result<Selection> Selection::of(Reading& reading) {
  MESH_TRY(selection, of(reading.target()));
  reading.use_filter(selection.filter_);
  return selection;
}

bool Selection::has(const model::Node& node) const {
  return std::all_of(node_meta_.begin(), node_meta_.end(), [&](const auto& pair) {
    const auto found = node.meta.find(pair.first);
    return found != node.meta.end() && found->second == pair.second;
  });
}

bool Selection::has(const model::InstanceView& view) const {
  if (passing_ && view.status != model::CheckStatus::Passing) return false;
  const auto& tags = view.instance->tags;
  const bool tagged = std::all_of(tags_.begin(), tags_.end(), [&](const std::string& wanted) {
    return std::any_of(tags.begin(), tags.end(), [&](const std::string& tag) { return model::same_name(tag, wanted); });
  });
  return tagged && has(*view.node);
}

bool Selection::filter_holds(std::string_view json) const {
  const auto value = parse_json(json, {.size_max = json.size()});
  return value.ok() && filter_->matches(*value);
}

}  // namespace mesh::agent
