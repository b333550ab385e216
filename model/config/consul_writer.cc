#include "model/config/consul_writer.h"

#include <algorithm>

#include "base/schema/message_tree.h"
#include "base/schema/message_yaml.h"
#include "base/text/hcl.h"
#include "model/config/config.h"
#include "model/config/unsupported_fields.h"

namespace mesh::model {
namespace {

YamlNode& entry_in(YamlNode& map, std::string_view name, YamlMark mark) {
  map.kind = YamlNode::Kind::Map;
  const auto found = std::find_if(map.entries.begin(), map.entries.end(), [name](const YamlNode::Entry& one) {
    return same_spelling(one.name, name);
  });
  if (found != map.entries.end()) return found->value;
  map.entries.push_back({std::string(name), mark, {}});
  map.entries.back().value.mark = mark;
  return map.entries.back().value;
}

YamlNode& entry_of_map(YamlNode& map, const YamlNode::Entry& pair) {
  map.kind = YamlNode::Kind::Map;
  std::erase_if(map.entries, [&pair](const YamlNode::Entry& one) { return one.name == pair.name; });
  map.entries.push_back({pair.name, pair.mark, {}});
  return map.entries.back().value;
}

bool is_unset_value(const YamlNode& value) {
  return value.kind != YamlNode::Kind::Map && value.scalar.empty() && value.items.empty();
}

bool is_blank_value(const YamlNode& value) {
  if (value.entries.empty()) return value.kind != YamlNode::Kind::List && is_unset_value(value);
  return std::ranges::all_of(value.entries, is_blank_value, &YamlNode::Entry::value);
}

// Consul proxies to a service's socket only through a sidecar, and only if the service has no port.
bool is_proxied_socket(const YamlNode& service) {
  bool sidecar = false;
  for (const YamlNode::Entry& entry : service.entries) {
    const bool is_port = same_spelling(entry.name, "port") || same_spelling(entry.name, "ports");
    if (is_port && !is_unset_value(entry.value) && entry.value.scalar != "0") return false;
    if (!same_spelling(entry.name, "connect")) continue;
    for (const YamlNode* block : blocks_of(entry.value))
      for (const YamlNode::Entry& inner : block->entries)
        sidecar = sidecar || same_spelling(inner.name, "sidecar_service");
  }
  return sidecar;
}

}  // namespace

void ConsulWriter::put(std::string_view path, const YamlNode& value) {
  YamlNode* place = &file_.root;
  const MessageTable* table = &ConfigFile::table();
  for (std::string_view rest = path;; rest.remove_prefix(rest.find('.') + 1)) {
    const std::string_view name = rest.substr(0, rest.find('.'));
    const FieldRow& row = *row_named(*table, name);
    // Consul reads these as unset. The translation would be rejected if it kept them.
    const bool is_text = row.kind == FieldKind::Text && row.shape != FieldShape::List;
    if (row.has(kConsulSecurity) && (is_text ? is_unset_value(value) : value.kind == YamlNode::Kind::Null))
      return;
    place = &entry_in(*place, name, value.mark);
    if (name == rest) return field(*place, row, value, std::string(name));
    table = &row.element->message();
  }
}

// HCL does not distinguish a block from a list of one block, so the shape of the target field decides.
void ConsulWriter::field(YamlNode& place, const FieldRow& row, const YamlNode& value,
                         const std::string& path) {
  if (row.shape == FieldShape::List) place.kind = YamlNode::Kind::List;
  for (const YamlNode* one : blocks_of(value)) {
    if (row.shape == FieldShape::List)
      element(place.items.emplace_back(), row, *one, path);
    else if (row.shape != FieldShape::Map || one->kind != YamlNode::Kind::Map)
      element(place, row, *one, path);
    else
      for (const YamlNode::Entry& pair : one->entries)
        element(entry_of_map(place, pair), row, pair.value, path);
  }
}

void ConsulWriter::element(YamlNode& place, const FieldRow& row, const YamlNode& value,
                           const std::string& path) {
  if (row.kind != FieldKind::Message || value.kind != YamlNode::Kind::Map) {
    place = value;
    place.quoted = row.kind != FieldKind::Bool && row.kind != FieldKind::Int &&
                   row.kind != FieldKind::Uint;  // Consul takes "8080", too
    if (row.kind == FieldKind::Bool && (value.scalar == "0" || value.scalar == "1"))
      place.scalar = value.scalar == "1" ? "true" : "false";
    return;
  }
  place.kind = YamlNode::Kind::Map;
  place.mark = value.mark;
  for (const YamlNode::Entry& entry : value.entries) {
    const bool several = same_spelling(entry.name, "check") && entry.value.items.size() > 1;
    const std::string_view name = several ? "checks" : std::string_view(entry.name);
    const FieldRow* inner = row_named(row.element->message(), name);
    const std::string inner_path = path + "." + entry.name;
    if (inner == nullptr)
      unknown_field(row.element->message(), entry, inner_path);
    else if (inner->name == "token")
      warn(entry.mark, inner_path + " has no effect", "the agent authenticates with its certificate");
    else if (inner->has(kSecurity) && is_blank_value(entry.value))
      reject(entry.mark, inner_path + ": a security setting cannot be blank",
             "give it a value, or remove it");
    else if (is_unset_value(entry.value))
      continue;
    else if (inner->name == "socket_path" && &row.element->message() == &ServiceDefinition::table() &&
             !is_proxied_socket(value))
      warn(entry.mark, inner_path + " has no effect",
           "it needs a sidecar_service and no port; or define the service in YAML");
    else if (const std::string why = ignorable_error(row.element->message(), *inner, entry); !why.empty())
      warn(entry.mark, inner_path + " has no effect", why);
    else
      field(entry_in(place, name, entry.mark), *inner, entry.value, inner_path);
  }
}

// Releases ignored these fields of a sidecar, so a mistyped value must not keep the agent from starting.
std::string ConsulWriter::ignorable_error(const MessageTable& table, const FieldRow& row,
                                          const YamlNode::Entry& entry) {
  if (row.name == "socket_path") return socket_path_fault(entry.value.scalar);
  if (!row.has(kOpaque)) return {};
  if (row.kind == FieldKind::Message) {
    const auto is_block = [](const YamlNode* one) { return one->kind == YamlNode::Kind::Map; };
    return std::ranges::all_of(blocks_of(entry.value), is_block) ? "" : "expected a block";
  }
  YamlNode trial;
  field(entry_in(trial, entry.name, entry.mark), row, entry.value, {});
  std::vector<YamlFinding> errors;
  if (&table == &Sidecar::table()) (void)from_yaml<Sidecar>(trial, file_.path, errors);
  if (&table == &SidecarConfig::table()) (void)from_yaml<SidecarConfig>(trial, file_.path, errors);
  return errors.empty() ? std::string() : errors.front().message;
}

void ConsulWriter::unknown_field(const MessageTable& table, const YamlNode::Entry& entry,
                                 const std::string& path) {
  const YamlNode& value = entry.value;
  const bool empty = value.scalar.empty() && value.items.empty() && value.entries.empty();
  const std::string why = empty && !resembles_field(table, entry.name, kSecurity)
                              ? ""
                              : unsafe_to_ignore(table, {entry.name, value.scalar});
  if (why.empty())
    warn(entry.mark, path + " has no effect", {});
  else
    reject(entry.mark, path + " cannot be enforced", why);
}

void ConsulWriter::warn(YamlMark mark, std::string message, std::string_view hint) {
  file_.warnings.push_back(YamlFinding{file_.path, mark, std::move(message), std::string(hint)}.to_string());
}

void ConsulWriter::reject(YamlMark mark, std::string message, std::string_view hint) {
  findings_.push_back({file_.path, mark, std::move(message), std::string(hint)});
}

}  // namespace mesh::model
