#include "model/routing/entry_json.h"

#include <algorithm>
#include <map>
#include <optional>

#include "base/schema/message_json.h"
#include "base/schema/message_tree.h"
#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "model/config/unsupported_fields.h"
#include "model/faults.h"
#include "model/routing/normalize_entry.h"

namespace mesh::model {
namespace {

constexpr JsonLimits kWrittenFormLimits{.size_max = kConfigEntryBytesMax, .depth_max = 24};

// --- Consul's schema, where it differs from the field tables

// Members that Consul returns even if they are empty, and that its Go client always sends.
struct ImpliedMember {
  ConfigKind kind;
  std::string_view message;
  std::string_view name;
  std::string_view json = "{}";
};
// Consul also returns TransparentProxy and AccessLogs in proxy-defaults. No client needs them there, and
// Terraform would plan a change for every configuration that omits them.
constexpr ImpliedMember kImpliedMembers[] = {
    {ConfigKind::ServiceDefaults, "ConfigEntry", "Protocol", R"("")"},
    {ConfigKind::ServiceDefaults, "ConfigEntry", "TransparentProxy"},
    {ConfigKind::ServiceDefaults, "ConfigEntry", "MeshGateway"},
    {ConfigKind::ServiceDefaults, "ConfigEntry", "Expose"},
    {ConfigKind::ServiceDefaults, "UpstreamSettings", "MeshGateway"},
    {ConfigKind::ServiceDefaults, "RateLimits", "InstanceLevel"},
    {ConfigKind::ProxyDefaults, "ConfigEntry", "MeshGateway"},
    {ConfigKind::ProxyDefaults, "ConfigEntry", "Expose"},
    {ConfigKind::IngressGateway, "ConfigEntry", "TLS", R"({"Enabled":false})"},
    {ConfigKind::ApiGateway, "GatewayListener", "TLS"},
    {ConfigKind::HttpRoute, "GatewayRule", "Filters"},
    {ConfigKind::HttpRoute, "GatewayRule", "ResponseFilters"},
    {ConfigKind::HttpRoute, "GatewayBackend", "Filters"},
    {ConfigKind::HttpRoute, "GatewayBackend", "ResponseFilters"},
    {ConfigKind::HttpRoute, "GatewayMatch", "Path"},
    {ConfigKind::Mesh, "ConfigEntry", "TransparentProxy", R"({"MeshDestinationsOnly":false})"}};

const ImpliedMember* implied_member(ConfigKind kind, const MessageTable& table, std::string_view name) {
  for (const ImpliedMember& member : kImpliedMembers)
    if (member.kind == kind && member.message == table.name && member.name == name) return &member;
  return nullptr;
}

// Consul's Go client can read these durations only as numbers.
bool is_numeric_duration(const MessageTable& table, const FieldRow& row) {
  constexpr std::string_view kMessages[] = {"CookieConfig",       "JwksCluster",  "KeySetBackOff",
                                            "PassiveHealthCheck", "RemoteKeySet", "TimeoutFilter"};
  return row.kind == FieldKind::Interval && std::ranges::count(kMessages, table.name) != 0;
}

// Pointers in Consul, or members of an untyped map.
bool has_explicit_zero(const MessageTable& table, const FieldRow& row) {
  return table.name == "IngressService" || table.name == "GatewayDefaults" || table.name == "ExtAuthz" ||
         row.json == "BaseEjectionTime" || row.json == "MaxRequestHeadersKB";
}

enum class InertType : std::uint8_t { Object, Objects, Texts, Text, Number, Bool };
struct InertName {
  std::string_view name;
  InertType type;
};
// The fields without effect and their members. A name has the same type wherever Consul uses it.
constexpr InertName kInertNames[] = {{"AccessLogs", InertType::Object},
                                     {"BalanceInboundConnections", InertType::Text},
                                     {"BalanceOutboundConnections", InertType::Text},
                                     {"Checks", InertType::Bool},
                                     {"ChoiceCount", InertType::Number},
                                     {"ConsulVersion", InertType::Text},
                                     {"DisableListenerLogs", InertType::Bool},
                                     {"Enabled", InertType::Bool},
                                     {"EnvoyVersion", InertType::Text},
                                     {"Expose", InertType::Object},
                                     {"FailoverPolicy", InertType::Object},
                                     {"JSONFormat", InertType::Text},
                                     {"LeastRequestConfig", InertType::Object},
                                     {"ListenerPort", InertType::Number},
                                     {"LocalPathPort", InertType::Number},
                                     {"MaxRequestHeadersKB", InertType::Number},
                                     {"MaximumRingSize", InertType::Number},
                                     {"MeshGateway", InertType::Object},
                                     {"MinimumRingSize", InertType::Number},
                                     {"Mode", InertType::Text},
                                     {"MutualTLSMode", InertType::Text},
                                     {"Namespace", InertType::Text},
                                     {"OutboundListenerPort", InertType::Number},
                                     {"Partition", InertType::Text},
                                     {"Path", InertType::Text},
                                     {"Paths", InertType::Objects},
                                     {"PeerThroughMeshGateways", InertType::Bool},
                                     {"Peering", InertType::Object},
                                     {"Policy", InertType::Object},
                                     {"PrioritizeByLocality", InertType::Object},
                                     {"Protocol", InertType::Text},
                                     {"Regions", InertType::Texts},
                                     {"RingHashConfig", InertType::Object},
                                     {"StatPrefix", InertType::Text},
                                     {"TextFormat", InertType::Text},
                                     {"Type", InertType::Text}};

// --- fields without effect

using JsonMember = JsonMembers::value_type;
using SortedMembers = std::map<std::string, JsonValue>;

JsonValue object_from(const SortedMembers& members) {
  return JsonValue(JsonMembers(members.begin(), members.end()));
}

std::optional<JsonMember> inert_member(std::string_view name, const JsonValue& value);

// Null if the value is zero, or of a type that would keep Consul's clients from reading the entry.
JsonValue inert_value(InertType type, const JsonValue& value) {
  if (type == InertType::Bool) return value.boolean().value_or(false) ? value : JsonValue();
  if (type == InertType::Text) return value.string().value_or("").empty() ? JsonValue() : value;
  if (type == InertType::Number) {
    const std::uint64_t number = value.unsigned_integer().value_or(
        parse_integer<std::uint32_t>(value.string().value_or("")).value_or(0));
    return number == 0 || number > UINT32_MAX ? JsonValue() : JsonValue(number);
  }
  if (type == InertType::Object) {
    const JsonValue& object = value.items().size() == 1 ? value.items().front() : value;  // an HCL block
    SortedMembers members;
    for (const auto& [name, member] : object.members())
      if (const auto kept = inert_member(name, member)) members[kept->first] = kept->second;
    return object.is_object() ? object_from(members) : JsonValue();
  }
  JsonList items;
  for (const JsonValue& item : value.is_list() ? value.items() : JsonList{value}) {
    JsonValue kept = inert_value(type == InertType::Texts ? InertType::Text : InertType::Object, item);
    if (!kept.is_null()) items.push_back(std::move(kept));
  }
  return items.empty() ? JsonValue() : JsonValue(std::move(items));
}

// In Consul's spelling.
std::optional<JsonMember> inert_member(std::string_view name, const JsonValue& value) {
  for (const InertName& known : kInertNames) {
    if (!same_spelling(known.name, name)) continue;
    JsonValue kept = inert_value(known.type, value);
    if (!kept.is_null()) return JsonMember(std::string(known.name), std::move(kept));
  }
  return std::nullopt;
}

// What is retained of a member for which the table has no row.
std::optional<JsonMember> inert_field(const MessageTable& table, const std::string& name,
                                      const JsonValue& value) {
  if (table.name == "ProxyConfig") return JsonMember(name, value);
  const bool is_tenancy = same_spelling(name, "Namespace") || same_spelling(name, "Partition");
  return is_tenancy && table.name == "ConfigEntry" ? std::nullopt : inert_member(name, value);
}

// --- fields with a row

std::string_view first_json_name(const FieldRow& row) { return row.json.substr(0, row.json.find('|')); }

bool is_empty_object(const JsonValue& value) { return value.is_object() && value.members().empty(); }

// How a field reads back that was written although it is empty. Null: it is omitted.
JsonValue explicit_default(const MessageTable& table, const FieldRow& row) {
  if (row.shape == FieldShape::Optional || row.json == "Meta") return {};
  if (row.shape == FieldShape::List) return JsonValue(JsonList());
  if (row.shape == FieldShape::Map || row.kind == FieldKind::Message) return JsonValue(JsonMembers());
  if (row.kind == FieldKind::Enum) return JsonValue(std::string(enum_text(row.element->enumeration(), 0)));
  if (row.kind == FieldKind::Text || !has_explicit_zero(table, row)) return {};
  return row.kind == FieldKind::Bool ? JsonValue(false) : JsonValue(std::int64_t{0});
}

ListOf<std::string> strings_in(const JsonValue& list) {
  ListOf<std::string> strings;
  for (const JsonValue& item : list.items()) strings.emplace_back(item.string().value_or(""));
  return strings;
}

// Whether `written` is another spelling of the stored value.
bool is_other_spelling(const MessageTable& table, const FieldRow& row, const JsonValue& written,
                       const JsonValue& stored) {
  if (row.has(kOpaque)) return table.name == "ProxyConfig" && written.string() == json_text(stored);
  if (table.name != "IngressService" || row.json != "Hosts") return false;
  const ListOf<std::string> hosts = strings_in(written), normal = strings_in(stored);
  return hosts != normal && without_host_ports(hosts) == normal;
}

JsonValue stored_fields_json(const ConfigEntry& entry) {
  auto json = parse_json(to_json(entry), {.size_max = SIZE_MAX});
  return json.ok() ? std::move(json).value() : JsonValue();
}

JsonValue written_form_of(const ConfigEntry& entry) {
  if (entry.written.empty()) return {};
  auto json = parse_json(entry.written, kWrittenFormLimits);
  return json.ok() ? std::move(json).value() : JsonValue();
}

// A list that is aligned with another one needs no trailing nulls. Null if nothing else is left.
JsonValue trimmed_list(JsonList items) {
  while (!items.empty() && items.back().is_null()) items.pop_back();
  return items.empty() ? JsonValue() : JsonValue(std::move(items));
}

// Finds what the stored fields lose of the written JSON. Each function returns null if that is nothing.
struct WrittenFormFinder {
  JsonValue in_message(const MessageTable& table, const JsonValue& written, const JsonValue& stored) {
    SortedMembers kept;
    for (const auto& [name, value] : written.members()) {
      if (value.is_null()) continue;
      const FieldRow* row = row_named(table, name);
      if (row == nullptr) {
        if (const auto field = inert_field(table, name, value)) kept[field->first] = field->second;
      } else if (!row->has(kOutput) && value.string() != "") {
        const std::string_view key = first_json_name(*row);
        JsonValue lost = in_field(table, *row, value, stored.at(key));
        if (!lost.is_null()) kept[std::string(key)] = std::move(lost);
      }
    }
    std::erase_if(kept, [&](const auto& member) {
      return is_empty_object(member.second) && implied_member(kind, table, member.first) != nullptr;
    });
    return kept.empty() ? JsonValue() : object_from(kept);
  }

  JsonValue in_field(const MessageTable& table, const FieldRow& row, const JsonValue& written,
                     const JsonValue& stored) {
    if (row.kind == FieldKind::Message)
      if (JsonValue lost = in_elements(row, written, stored); !lost.is_null()) return lost;
    if (stored.is_null()) return explicit_default(table, row);
    if (is_numeric_duration(table, row) && written.integer()) numeric_durations = true;
    return is_other_spelling(table, row, written, stored) ? written : JsonValue();
  }

  JsonValue in_elements(const FieldRow& row, const JsonValue& written, const JsonValue& stored) {
    const MessageTable& table = row.element->message();
    if (row.shape == FieldShape::List) {
      JsonList items;
      for (const JsonValue& item : written.items())
        items.push_back(in_message(table, item, stored.item(items.size())));
      return trimmed_list(std::move(items));
    }
    if (row.shape != FieldShape::Map) return in_message(table, written, stored);
    SortedMembers kept;
    if (written.members().size() > kSubsetsMax + 1) return {};  // fails validation
    for (const auto& [key, value] : written.members())
      if (JsonValue lost = in_message(table, value, stored.at(key)); !lost.is_null())
        kept[key] = std::move(lost);
    return kept.empty() ? JsonValue() : object_from(kept);
  }

  ConfigKind kind;
  bool numeric_durations = false;
};

enum class ImpliedMembers : std::uint8_t { Unchanged, Added, Removed };

// Combines the JSON of the stored fields with the written form.
struct EntryRenderer {
  [[nodiscard]] JsonValue message(const MessageTable& table, const JsonValue& stored,
                                  const JsonValue& kept) const {
    if (!stored.is_object()) return stored;
    JsonMembers out;
    for (const auto& [name, value] : stored.members()) {
      const ImpliedMember* member =
          implied == ImpliedMembers::Removed ? implied_member(kind, table, name) : nullptr;
      if (member != nullptr && member->json == json_text(value)) continue;
      const FieldRow* row = row_named(table, name);
      out.push_back(row == nullptr ? JsonMember(name, value) : field(table, *row, value, kept.at(name)));
    }
    for (const auto& [name, value] : kept.members()) {
      const FieldRow* row = row_named(table, name);
      if (row == nullptr) {
        if (auto inert = inert_field(table, name, value)) out.push_back(std::move(*inert));
      } else if (name == first_json_name(*row) && stored.find(name) == nullptr) {
        const JsonValue empty = explicit_default(table, *row);
        if (!empty.is_null()) out.push_back(field(table, *row, empty, value));
      }
    }
    if (implied == ImpliedMembers::Added) add_implied(table, out);
    return JsonValue(std::move(out));
  }

  void add_implied(const MessageTable& table, JsonMembers& out) const {
    for (const ImpliedMember& member : kImpliedMembers) {
      const auto is_present = [&member](const JsonMember& one) { return one.first == member.name; };
      if (member.kind == kind && member.message == table.name && std::ranges::none_of(out, is_present))
        out.emplace_back(std::string(member.name), parse_json(member.json).value());
    }
  }

  [[nodiscard]] JsonMember field(const MessageTable& table, const FieldRow& row, const JsonValue& stored,
                                 const JsonValue& kept) const {
    // An api-gateway has MinVersion where the other kinds have TLSMinVersion.
    const bool uses_alias = kind == ConfigKind::ApiGateway && table.name == "GatewayTls";
    const std::string name(uses_alias ? row.json.substr(row.json.find('|') + 1) : first_json_name(row));
    if (row.kind == FieldKind::Message) return {name, elements(row, stored, kept)};
    if (is_numeric_duration(table, row)) return {name, duration(stored)};
    return {name, !kept.is_null() && is_other_spelling(table, row, kept, stored) ? kept : stored};
  }

  [[nodiscard]] JsonValue elements(const FieldRow& row, const JsonValue& stored,
                                   const JsonValue& kept) const {
    const MessageTable& table = row.element->message();
    if (row.shape == FieldShape::List && stored.is_list()) {
      JsonList items;
      for (const JsonValue& item : stored.items())
        items.push_back(message(table, item, kept.item(items.size())));
      return JsonValue(std::move(items));
    }
    if (row.shape != FieldShape::Map || !stored.is_object()) return message(table, stored, kept);
    JsonMembers members;
    for (const auto& [key, value] : stored.members())
      members.emplace_back(key, message(table, value, kept.at(key)));
    return JsonValue(std::move(members));
  }

  [[nodiscard]] JsonValue duration(const JsonValue& value) const {
    if (implied == ImpliedMembers::Removed && value.integer())
      return JsonValue(format_duration(Duration(*value.integer())));
    const std::optional<Duration> parsed = parse_duration(value.string().value_or(""));
    return numeric_durations && parsed ? JsonValue(std::int64_t{parsed->count()}) : value;
  }

  ConfigKind kind;
  ImpliedMembers implied;
  bool numeric_durations = false;
};

JsonValue render_entry(const ConfigEntry& entry, ImpliedMembers implied) {
  const EntryRenderer renderer{entry.kind, implied, entry.numeric_durations};
  return renderer.message(ConfigEntry::table(), stored_fields_json(entry), written_form_of(entry));
}

// Null if nothing else is left.
JsonValue without_empty_containers(const JsonValue& value) {
  if (value.is_list()) {
    JsonList items;
    for (const JsonValue& item : value.items()) items.push_back(without_empty_containers(item));
    return trimmed_list(std::move(items));
  }
  if (!value.is_object()) return value;
  JsonMembers members;
  for (const auto& [name, member] : value.members()) {
    const bool is_opaque = name == "Config" && !is_empty_object(member);
    JsonValue rest = is_opaque ? member : without_empty_containers(member);
    if (!rest.is_null()) members.emplace_back(name, std::move(rest));
  }
  return members.empty() ? JsonValue() : JsonValue(std::move(members));
}

std::string written_form_text(const JsonValue& form) {
  return form.is_null() ? std::string() : json_text(form);
}

}  // namespace

Result<ConfigEntry> read_entry(const JsonValue& json, std::vector<std::string>& ignored) {
  MESH_TRY(entry, from_json<ConfigEntry>(json, {.refuse_unknown = true,
                                                .allow_idle = true,
                                                .may_ignore = is_inert_entry_field,
                                                .ignored = &ignored,
                                                .replacement = entry_field_replacement}));
  std::ranges::move(normalize_entry(entry), std::back_inserter(ignored));
  keep_written_form(entry, json);
  return entry;
}

void keep_written_form(ConfigEntry& entry, const JsonValue& json) {
  WrittenFormFinder finder{entry.kind};
  entry.written = written_form_text(finder.in_message(ConfigEntry::table(), json, stored_fields_json(entry)));
  entry.numeric_durations = finder.numeric_durations;
}

void written_form_faults(const ConfigEntry& entry, Faults& faults) {
  if (!entry.written.empty() && !written_form_of(entry).is_object())
    faults.add("the fields without effect must be JSON that is nested at most {} levels deep",
               kWrittenFormLimits.depth_max);
}

JsonValue entry_json(const ConfigEntry& entry) { return render_entry(entry, ImpliedMembers::Unchanged); }

JsonValue consul_entry_json(const ConfigEntry& entry) { return render_entry(entry, ImpliedMembers::Added); }

JsonValue editable_entry_json(const JsonValue& json) {
  const auto kind = enum_from_text<ConfigKind>(json.view_at("Kind"));
  const EntryRenderer renderer{kind.value_or(ConfigKind::None), ImpliedMembers::Removed};
  return renderer.message(ConfigEntry::table(), json, {});
}

ConfigEntry without_formatting(ConfigEntry entry) {
  entry.written = written_form_text(without_empty_containers(written_form_of(entry)));
  entry.numeric_durations = false;
  return entry;
}

}  // namespace mesh::model
