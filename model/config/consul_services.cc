#include "model/config/consul_services.h"

#include <algorithm>
#include <map>

#include "base/schema/message_tree.h"
#include "base/text/time_text.h"
#include "model/names.h"
#include "model/service/check.h"

namespace mesh::model {
namespace {

YamlNode* translated_field(YamlNode& map, std::string_view name) {
  for (YamlNode::Entry& entry : map.entries)
    if (same_spelling(entry.name, name)) return &entry.value;
  return nullptr;
}

bool is_empty_block(const YamlNode& node) {
  return node.kind != YamlNode::Kind::Scalar && node.entries.empty();
}

void raise_short_duration(YamlNode& check, std::string_view name, Duration below, Duration to,
                          TranslatedFile& file) {
  YamlNode* field = translated_field(check, name);
  const auto duration = field == nullptr ? std::nullopt : parse_duration(field->scalar);
  if (!duration || *duration <= Duration{} || *duration >= below) return;
  field->scalar = format_duration(to);
  const std::string what = fmt::format("{} is raised to {}", name, field->scalar);
  file.warnings.push_back(YamlFinding{file.path, field->mark, what, "as in Consul"}.to_string());
}

void raise_short_durations(YamlNode& check, TranslatedFile& file) {
  raise_short_duration(check, "interval", kCheckIntervalMin, seconds(1), file);
  raise_short_duration(check, "deregister_critical_service_after", kDeregisterAfterMin, kDeregisterAfterMin,
                       file);
}

void raise_durations_of_checks(YamlNode& owner, TranslatedFile& file) {
  if (YamlNode* single = translated_field(owner, "check")) raise_short_durations(*single, file);
  if (YamlNode* list = translated_field(owner, "checks"))
    for (YamlNode& check : list->items) raise_short_durations(check, file);
}

void adjust_checks(YamlNode& owner, TranslatedFile& file) {
  raise_durations_of_checks(owner, file);
  if (YamlNode* connect = translated_field(owner, "connect"))
    if (YamlNode* sidecar = translated_field(*connect, "sidecar_service"))
      raise_durations_of_checks(*sidecar, file);
  YamlNode* single = translated_field(owner, "check");
  if (YamlNode* list = translated_field(owner, "checks")) {
    // Default check IDs are numbered, and in a file Consul counts `check` last.
    if (single != nullptr) list->items.push_back(std::exchange(*single, {}));
    std::erase_if(list->items, is_empty_block);
  }
  std::erase_if(owner.entries, [](const auto& one) {
    return same_spelling(one.name, "check") && is_empty_block(one.value);
  });
}

// Each weight defaults to 1 separately.
void complete_weights(YamlNode& service) {
  YamlNode* weights = translated_field(service, "weights");
  if (weights == nullptr || weights->kind != YamlNode::Kind::Map) return;
  YamlNode one;
  one.kind = YamlNode::Kind::Scalar;
  one.scalar = "1";
  for (const char* name : {"passing", "warning"})
    if (translated_field(*weights, name) == nullptr) weights->entries.push_back({name, weights->mark, one});
}

std::string translated_service_id(YamlNode& service) {
  for (const char* name : {"id", "name"})
    if (const YamlNode* id = translated_field(service, name); id != nullptr && !id->scalar.empty())
      return id->scalar;
  return {};
}

}  // namespace

void apply_consul_service_rules(std::vector<TranslatedFile>& files) {
  std::map<std::string, std::string> places;  // by service ID: the last definition, which wins
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    adjust_checks(file->root, *file);
    YamlNode* services = translated_field(file->root, "services");
    if (services == nullptr) continue;
    for (auto service = services->items.rbegin(); service != services->items.rend(); ++service) {
      adjust_checks(*service, *file);
      complete_weights(*service);
      const std::string id = translated_service_id(*service);
      const auto [place, is_last] = places.emplace(id, fmt::format("{}:{}", file->path, service->mark.line));
      if (is_last || id.empty()) continue;
      file->warnings.push_back(YamlFinding{file->path, service->mark,
                                           fmt::format("service \"{}\" has no effect", id),
                                           place->second + " defines the same ID"}
                                   .to_string());
      *service = {};
    }
    std::erase_if(services->items, [](const YamlNode& one) { return one.kind == YamlNode::Kind::Null; });
  }
}

}  // namespace mesh::model
