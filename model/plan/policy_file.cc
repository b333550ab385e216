#include "model/plan/policy_file.h"

#include <algorithm>
#include <set>

#include "base/schema/message_yaml.h"
#include "base/text/document.h"
#include "model/openapi/import.h"
#include "model/openapi/operations.h"
#include "model/plan/short_form.h"
#include "model/config/unsupported_fields.h"
#include "model/routing/entry_json.h"
#include "model/routing/normalize_entry.h"
#include "model/names.h"
#include "model/policy/service_intentions.h"

namespace mesh::model {
namespace {

class PolicyReader {
 public:
  explicit PolicyReader(std::string_view file, openapi::FileReader read_file = {}) : file_(file), read_file_(std::move(read_file)) {}

  Result<PolicyFile> read(std::string_view text) {
    is_json_ = looks_like_json(text);
    for (const YamlNode& node : parse_documents(text, file_, findings_)) document(node);
    explain_lookalikes(text, file_, findings_);
    if (!findings_.empty()) return findings_error(findings_);
    if (given_.empty() && out_.complete.empty()) return error(Code::Invalid, "{}: the file contains no config entries or intentions", file_);
    return std::move(out_);
  }

  [[nodiscard]] const std::vector<YamlFinding>& findings() const { return findings_; }

 private:
  void document(const YamlNode& node) {
    const YamlNode* const services = node.entries.size() == 1 ? node.find("services") : nullptr;
    if (services != nullptr && services->from_hcl && services->kind == YamlNode::Kind::Map) return short_form(*services);
    if (services != nullptr && services->kind != YamlNode::Kind::List) return add(services->mark, "services must be a list");
    if (services != nullptr) std::ranges::for_each(services->items, [this](const YamlNode& item) { short_form(item); });
    else if (node.kind == YamlNode::Kind::List) std::ranges::for_each(node.items, [this](const YamlNode& item) { entry(item); });
    else if (node.kind != YamlNode::Kind::Null) entry(node);
  }

  void entry(const YamlNode& node) {
    const auto kind = std::find_if(node.entries.begin(), node.entries.end(), [](const YamlNode::Entry& one) { return model::same_name(one.name, "kind"); });
    if (kind == node.entries.end()) return add(node.mark, "an entry needs a kind, such as `kind: service-router`; a short-form "
                                                          "document contains only `services:`");
    if (kind->value.scalar == model::kServiceIntentions) {
      service_intentions(node);
    } else if (const auto known = model::config_kind(kind->value.scalar); !known.ok()) {
      add(kind->value.mark, known.error().message);
    } else if (*known == ConfigKind::OpenApi && std::ranges::any_of(node.entries, is_file_key)) {
      openapi_file(node);
    } else if (auto made = message<model::ConfigEntry>(node, {.allow_idle = true, .may_ignore = model::is_inert_entry_field, .ignored = &out_.warnings, .replacement = model::entry_field_replacement})) {
      for (const std::string& field : model::normalize_entry(*made))
        out_.warnings.push_back(YamlFinding{file_, node.mark, field + " has no effect", {}}.to_string());
      keep_written_form(*made, json_from_yaml(node, model::ConfigEntry::table()));
      take(node.mark, std::move(*made), out_.entries);
    }
  }

  void service_intentions(const YamlNode& node) {
    const auto made = message<ServiceIntentions>(node, {.allow_idle = true, .replacement = entry_field_replacement});
    if (!made) return;
    const auto is_list = [](const YamlNode::Entry& field) { return same_name(field.name, "sources") && field.value.kind == YamlNode::Kind::List; };
    if (!made->name.empty() && made->sources.empty() && std::ranges::none_of(node.entries, is_list))
      return add(node.mark, fmt::format("sources is missing or blank; write `sources: []` to delete every intention to {}", made->name));
    take(node.mark, *made);
    out_.complete.insert(fold_name(made->name));
  }

  static bool is_file_key(const YamlNode::Entry& field) { return same_name(field.name, "file"); }

  void openapi_file(YamlNode node) {
    const YamlNode name = std::ranges::find_if(node.entries, is_file_key)->value;
    std::erase_if(node.entries, is_file_key);
    auto made = message<ConfigEntry>(node, {});
    if (!made) return;
    if (made->contract) return add(name.mark, "file and contract are mutually exclusive");
    if (!read_file_) return add(name.mark, "only meshctl can read a file; use 'meshctl apply' or 'meshctl api import'");
    if (name.scalar.empty() || name.scalar.find("://") != std::string::npos) return add(name.mark, "file must be the path of a local file");
    const std::string path = openapi::sibling_path(file_, name.scalar);
    const Result<Bytes> bytes = read_file_(path);
    auto imported = bytes.ok() ? openapi::import_document(path, *bytes, read_file_) : bytes.error();
    if (!imported.ok()) return add(name.mark, imported.error().message);
    std::ranges::move(imported->warnings, std::back_inserter(out_.warnings));
    made->contract = std::move(imported->contract);
    take(node.mark, std::move(*made), out_.entries);
  }

  void short_form(const YamlNode& node) {
    const auto service = message<ShortService>(node, {});
    if (!service) return;
    Expanded all = expand(*service);
    for (model::ConfigEntry& one : all.entries) take(node.mark, std::move(one), out_.entries);
    for (model::ConfigEntry& one : all.parts) take(node.mark, std::move(one), out_.parts);
    take(node.mark, all.intentions);
    for (const std::string& caller : service->allow) out_.plain_allows.insert(model::fold_name(model::pair_name({.source = caller, .destination = service->name})));
  }

  // None: what could not be read would be missed by the checks.
  template <class M>
  std::optional<M> message(const YamlNode& node, FromYamlOptions options) {
    options.consul_blanks = is_json_;  // it may be the output of `consul config read`
    const std::size_t found = findings_.size();
    M made = from_yaml<M>(node, file_, findings_, options);
    return findings_.size() == found ? std::optional(std::move(made)) : std::nullopt;
  }

  void take(YamlMark mark, model::ConfigEntry entry, std::vector<model::ConfigEntry>& to) {
    for (std::string& fault : model::config_entry_faults(entry)) add(mark, std::move(fault));
    if (entry.kind == model::ConfigKind::Mesh) entry.name = model::kMeshEntryName;
    if (is_first(mark, model::config_name(entry.kind, entry.name))) to.push_back(std::move(entry));
  }

  void take(YamlMark mark, const model::ServiceIntentions& entry) {
    if (entry.name.empty()) return add(mark, "the service name is missing");
    for (const model::IntentionSource& source : entry.sources) {
      auto rule = model::intention_of(entry, source);
      if (!rule.ok()) add(mark, rule.error().message);
      else if (is_first(mark, model::pair_name(*rule))) out_.intentions.push_back(std::move(*rule));
    }
  }

  bool is_first(YamlMark mark, const std::string& name) {
    const bool first = given_.insert(model::fold_name(name)).second;
    if (!first) add(mark, fmt::format("{} is defined twice", name));
    return first;
  }

  void add(YamlMark mark, std::string message) { findings_.push_back({file_, mark, std::move(message), {}}); }

  std::string file_;
  bool is_json_ = false;
  openapi::FileReader read_file_;
  std::vector<YamlFinding> findings_;
  std::set<std::string> given_;
  PolicyFile out_;
};

}  // namespace

Result<PolicyFile> read_policy_file(std::string_view text, std::string_view file, const openapi::FileReader& read) { return PolicyReader(file, read).read(text); }

Result<PolicyFile> read_policy_file(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings) {
  PolicyReader reader(file);
  auto read = reader.read(text);
  findings = reader.findings();
  return read;
}

std::vector<model::ConfigEntry> whole_entries(const PolicyFile& file, const std::vector<model::ConfigEntry>& present) {
  const auto present_one = [&](const model::ConfigEntry& entry) {
    return std::ranges::find_if(present, [&](const model::ConfigEntry& one) { return one.kind == entry.kind && model::same_name(one.name, entry.name); });
  };
  std::vector<model::ConfigEntry> out = file.entries;
  for (const model::ConfigEntry& part : file.parts) out.push_back(present_one(part) == present.end() ? part : with_part(*present_one(part), part));
  std::uint64_t next_index = 0;
  for (const model::ConfigEntry& one : present) next_index = std::max(next_index, one.create_index);
  for (model::ConfigEntry& entry : out) {
    const auto before = present_one(entry);
    entry.create_index = before == present.end() ? ++next_index : before->create_index;
    entry.modify_index = before == present.end() ? 0 : before->modify_index;
    if (before == present.end()) continue;
    keep_canary_status(*before, entry);
    if (before->contract && entry.contract && openapi::same_description(before->contract->data, entry.contract->data)) entry.contract->data = before->contract->data;
    if (before->numeric_durations) entry.numeric_durations = true;  // its Go client must still be able to read it
  }
  return out;
}

Status check_plain_allows(const PolicyFile& file, const std::vector<model::Intention>& present) {
  for (const model::Intention& one : present)
    if ((one.jwt || !one.permissions.empty()) && file.plain_allows.contains(model::fold_name(pair_name(one))))
      return error(Code::Invalid, "{} has HTTP permissions or a JWT requirement, which allow: would remove; "
                                  "omit the source from allow:, or delete the intention first", pair_name(one));
  return {};
}

}  // namespace mesh::model
