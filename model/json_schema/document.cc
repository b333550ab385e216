#include "model/json_schema/document.h"

#include <algorithm>

#include "base/text/integer.h"
#include "base/text/uri.h"
#include "model/json_schema/program.h"

namespace mesh::model::json_schema {
namespace {

constexpr std::string_view kDocumentUri = "document:/";
constexpr std::size_t kLinearSearchMax = 16;  // members of an object

// RFC 3986, section 5.2, for a non-empty reference without a fragment.
std::string resolve_uri(std::string_view base, std::string_view reference) {
  const std::size_t delimiter = reference.find_first_of(":/?");
  if (delimiter != std::string_view::npos && reference[delimiter] == ':') return std::string(reference);
  base = base.substr(0, base.find('?'));
  if (reference.starts_with('?')) return std::string(base).append(reference);
  std::size_t path_start = base.find(':') + 1;
  if (reference.starts_with("//")) return std::string(base.substr(0, path_start)).append(reference);
  const bool has_authority = base.substr(path_start).starts_with("//");
  if (has_authority) path_start = std::min(base.find('/', path_start + 2), base.size());
  const std::string_view base_path =
      has_authority && path_start == base.size() ? "/" : base.substr(path_start);
  std::string path(reference.starts_with('/') ? "" : base_path.substr(0, base_path.rfind('/') + 1));
  return std::string(base.substr(0, path_start)) + without_dot_segments(path.append(reference));
}

std::string decode_pointer_token(std::string_view token) {
  std::string out;
  for (std::size_t i = 0; i < token.size(); ++i) {
    const std::string_view pair = token.substr(i, 2);
    out += pair == "~1" ? '/' : token[i];
    if (pair == "~0" || pair == "~1") ++i;
  }
  return out;
}

}  // namespace

void append_pointer_token(std::string& pointer, std::string_view name) {
  pointer += '/';
  for (const char c : name) {
    if (c == '~' || c == '/')
      pointer += c == '~' ? "~0" : "~1";
    else
      pointer += c;
  }
}

SchemaDocument::SchemaDocument(const JsonValue& document, Dialect dialect)
    : has_identifiers_(dialect == Dialect::Draft2020) {
  places_.push_back({&document, 0, 0, 0});
  resources_.push_back({std::string(kDocumentUri), 0, {}, {}});
  resource_of_.emplace(kDocumentUri, 0);
  identify(0);
  scan(0);
  if (const auto schemas = find("/components/schemas"))
    for (std::size_t i = 0; i < value(*schemas).members().size(); ++i) scan(child(*schemas, i));
}

void SchemaDocument::scan(Place schema) {
  if (!has_identifiers_) return;
  for (std::vector<Place> pending{schema}; !pending.empty();) {
    const Place place = pending.back();
    pending.pop_back();
    if (std::exchange(places_[place].scanned, true)) continue;
    const JsonMembers& members = value(place).members();
    for (std::size_t i = 0; i < members.size(); ++i) {
      const auto& [name, member] = members[i];
      const auto keyword = keyword_named(name);
      if (keyword ? !holds_schemas(info_of(*keyword).form) : name != "$defs" && name != "definitions")
        continue;
      const Place holder = child(place, i);
      if (keyword && info_of(*keyword).form == Form::Schema)
        pending.push_back(holder);
      else
        for (std::size_t j = 0; j < member.items().size() + member.members().size(); ++j)
          pending.push_back(child(holder, j));
    }
  }
}

std::string SchemaDocument::pointer(Place place) const {
  std::vector<Place> path;
  for (; place != 0; place = places_[place].parent) path.push_back(place);
  std::string out;
  for (auto step = path.rbegin(); step != path.rend(); ++step) {
    const Entry& entry = places_[*step];
    const JsonValue& parent = value(entry.parent);
    append_pointer_token(
        out, parent.is_list() ? std::to_string(entry.position) : parent.members()[entry.position].first);
  }
  return out;
}

SchemaDocument::Place SchemaDocument::child(Place parent, std::size_t position) {
  const JsonValue& holder = value(parent);
  if (places_[parent].first_child == 0) {
    places_[parent].first_child = static_cast<std::uint32_t>(children_.size());
    children_.resize(children_.size() + holder.items().size() + holder.members().size());
  }
  Place& place = children_[places_[parent].first_child + position];
  if (place == 0) {
    place = static_cast<Place>(places_.size());
    const JsonValue* found =
        holder.is_list() ? &holder.items()[position] : &holder.members()[position].second;
    places_.push_back({found, parent, static_cast<std::uint32_t>(position), places_[parent].resource});
    identify(place);
  }
  return place;
}

// Of several schemas with the same identifier, which YAML aliases produce, references find the first.
void SchemaDocument::identify(Place place) {
  if (!has_identifiers_) return;
  Entry& entry = places_[place];
  std::string_view id = entry.value->view_at("$id");
  id = id.substr(0, id.find('#'));
  if (!id.empty() && !overflowed_) {
    std::string uri = resolve_uri(resources_[entry.resource].uri, id);
    overflowed_ = uri.size() > kSchemaUriBytesMax || resources_.size() > kResourcesMax;
    entry.resource = static_cast<std::uint32_t>(resources_.size());
    resource_of_.try_emplace(uri, entry.resource);
    resources_.push_back({std::move(uri), place, {}, {}});
  }
  Resource& resource = resources_[entry.resource];
  if (const std::string_view name = entry.value->view_at("$anchor"); !name.empty())
    resource.anchors.try_emplace(name, place);
  if (const std::string_view name = entry.value->view_at("$dynamicAnchor"); !name.empty()) {
    resource.anchors.try_emplace(name, place);
    resource.dynamic_anchors.try_emplace(name, place);
  }
}

std::optional<std::size_t> SchemaDocument::position_of(const JsonValue& parent, std::string_view token) {
  if (parent.is_list()) {
    const auto index = parse_integer<std::size_t>(token);
    return index && *index < parent.items().size() ? index : std::nullopt;
  }
  const JsonMembers& members = parent.members();
  if (members.size() <= kLinearSearchMax) {
    for (std::size_t i = 0; i < members.size(); ++i)
      if (members[i].first == token) return i;
    return std::nullopt;
  }
  auto& index = large_objects_[&parent];
  if (index.empty())
    for (std::size_t i = 0; i < members.size(); ++i) index.try_emplace(members[i].first, i);
  const auto found = index.find(token);
  return found != index.end() ? std::optional(found->second) : std::nullopt;
}

std::optional<SchemaDocument::Place> SchemaDocument::find(std::string_view pointer, Place start) {
  while (pointer.starts_with('/')) {
    const std::string_view token = pointer.substr(0, pointer.find('/', 1));
    pointer.remove_prefix(token.size());
    const auto position = position_of(value(start), decode_pointer_token(token.substr(1)));
    if (!position) return std::nullopt;
    start = child(start, *position);
  }
  return pointer.empty() ? std::optional(start) : std::nullopt;
}

SchemaDocument::Target SchemaDocument::resolve(Place from, std::string_view reference, Scope scope) {
  const std::string_view uri = reference.substr(0, reference.find('#'));
  const std::string fragment = percent_decoded(reference.substr(std::min(uri.size() + 1, reference.size())));
  std::uint32_t resource = places_[from].resource;
  if (!uri.empty()) {
    const auto found = resource_of_.find(resolve_uri(resources_[resource].uri, uri));
    if (found == resource_of_.end()) return {std::nullopt, true};
    resource = found->second;
  }
  if (fragment.empty() || fragment.starts_with('/')) {
    const auto place = find(fragment, resources_[resource].root);
    // Documents often write "#/components/..." inside a schema that has an $id.
    return {place || !uri.empty() ? place : find(fragment)};
  }
  const auto outermost = scopes_[scope].find(fragment);
  if (outermost != scopes_[scope].end() && resources_[resource].dynamic_anchors.contains(fragment))
    return {outermost->second};
  const auto anchor = resources_[resource].anchors.find(fragment);
  return anchor != resources_[resource].anchors.end() ? Target{anchor->second} : Target{};
}

SchemaDocument::Scope SchemaDocument::enter(Scope scope, Place schema) {
  const std::uint32_t resource = places_[schema].resource;
  const Anchors& anchors = resources_[resource].dynamic_anchors;
  if (anchors.empty() || overflowed_) return scope;
  const auto [known, added] = entered_.try_emplace({scope, resource}, scope);
  if (!added) return known->second;
  Anchors merged = scopes_[scope];
  merged.insert(anchors.begin(), anchors.end());
  if (merged.size() == scopes_[scope].size()) return scope;
  overflowed_ = merged.size() > kDynamicAnchorsMax || scopes_.size() > kDynamicScopesMax;
  known->second = static_cast<Scope>(scopes_.size());
  scopes_.push_back(std::move(merged));
  return known->second;
}

}  // namespace mesh::model::json_schema
