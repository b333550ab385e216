#include "cli/policy/policy_files.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "base/os/file.h"
#include "base/text/document.h"
#include "cli/api/document_reader.h"
#include "cli/output.h"
#include "model/acl/credentials.h"
#include "model/config/config.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kPolicyDirectoryNamesMax = 16'384;
constexpr std::size_t kPolicyDirectoryBytesMax = std::size_t{64} << 20;

bool has_any_key(const YamlNode& map, std::initializer_list<std::string_view> keys) {
  return std::ranges::any_of(map.entries, [keys](const YamlNode::Entry& field) {
    return std::ranges::count(keys, model::fold_name(field.name)) != 0;
  });
}

bool has_no_documents(std::string_view text) {
  std::vector<YamlFinding> findings;
  return parse_documents(text, "", findings).empty() && findings.empty();
}

Result<model::PolicyFile> parse_with_hint(const std::string& text, const std::string& path,
                                          const model::openapi::FileReader& reader) {
  auto file = model::read_policy_file(text, path, reader);
  if (file.ok()) {
    for (const model::ConfigEntry& entry : file->entries)
      MESH_TRY_STATUS(model::check_unmasked(model::ConfigEntry::table(), &entry).context("in {}", path));
    for (const model::Intention& rule : file->intentions)
      MESH_TRY_STATUS(model::check_unmasked(model::Intention::table(), &rule).context("in {}", path));
  }
  if (file.ok() || looks_like_policy(text) || has_no_documents(text)) return file;
  model::ConfigTexts texts;
  texts.yaml.push_back({path, text});
  if (!model::parse_config({}, texts).ok()) return file;
  return error(Code::Invalid,
               "{}\n{} configures an agent or its services; pass it to 'meshctl services register', or copy "
               "it to /etc/meshd/conf.d and run 'meshctl reload'",
               file.error().message, path);
}

// Anything unreadable is an error, because --prune would delete what it defines.
Result<std::set<std::string>> policy_paths_in(const std::string& directory) {
  namespace fs = std::filesystem;
  std::set<std::string> paths;
  std::string path = directory;
  std::error_code failure;
  fs::recursive_directory_iterator next(directory, fs::directory_options::follow_directory_symlink, failure);
  for (std::size_t names = 0; !failure && next != fs::end(next); next.increment(failure)) {
    if (++names > kPolicyDirectoryNamesMax)
      return error(Code::Invalid, "{} has more than {} files", directory, kPolicyDirectoryNamesMax);
    if (next->path().filename().native().starts_with('.')) {
      next.disable_recursion_pending();
      continue;
    }
    path = next->path().lexically_normal();
    if (fs::is_directory(next->status(failure))) continue;
    if (failure) break;
    const std::string type = model::fold_name(next->path().extension().native());
    if (type == ".yaml" || type == ".yml" || type == ".json" || type == ".hcl") paths.insert(path);
  }
  if (failure) return io_error("while reading " + path, failure.value());
  return paths;
}

struct MergedPolicy {
  model::PolicyFile all;
  std::map<std::string, std::string, model::NameLess> paths;  // by entry or pair
  std::vector<std::string> errors;

  void add(const std::string& path, model::PolicyFile file) {
    const auto define = [&](const std::string& name) {
      if (const auto [first, added] = paths.emplace(name, path); !added)
        errors.push_back(fmt::format("{}: {} is also defined in {}", path, name, first->second));
    };
    for (const auto* entries : {&file.entries, &file.parts})
      for (const model::ConfigEntry& entry : *entries) define(config_name(entry.kind, entry.name));
    for (const model::Intention& rule : file.intentions) define(pair_name(rule));
    std::ranges::move(file.entries, std::back_inserter(all.entries));
    std::ranges::move(file.parts, std::back_inserter(all.parts));
    std::ranges::move(file.intentions, std::back_inserter(all.intentions));
    std::ranges::move(file.warnings, std::back_inserter(all.warnings));
    all.plain_allows.merge(file.plain_allows);
    all.complete.merge(file.complete);
  }
};

}  // namespace

bool names_directory(const std::string& path) {
  std::error_code failure;
  return path != "-" && std::filesystem::is_directory(path, failure);
}

bool looks_like_policy(std::string_view text) {
  const auto is_short_form = [](const YamlNode& service) {
    return has_any_key(service, {"route", "split", "subsets", "failover", "canary", "allow", "deny"}) &&
           !has_any_key(service, {"port"});
  };
  std::vector<YamlFinding> ignored;
  return std::ranges::any_of(parse_documents(text, "", ignored), [&](const YamlNode& document) {
    if (has_any_key(document.items.empty() ? document : document.items.front(), {"kind"})) return true;
    const YamlNode* services = document.entries.size() == 1 ? document.find("services") : nullptr;
    return services != nullptr &&
           (is_short_form(*services) || std::ranges::any_of(services->items, is_short_form));
  });
}

Result<model::PolicyFile> parse_policy_text(const std::string& text, const std::string& path) {
  return parse_with_hint(text, path, document_reader(path));
}

Result<model::PolicyFile> read_policy_directory(const std::string& directory) {
  MESH_TRY(paths, policy_paths_in(directory));
  MergedPolicy merged;
  std::map<std::string, std::string> failures;  // by path
  std::set<std::string> documents;              // the files that openapi entries refer to
  std::size_t bytes = 0;
  for (const std::string& path : paths) {
    const auto text = read_file(path, kPolicyFileBytesMax);
    bytes += text.ok() ? text->size() : 0;
    if (bytes > kPolicyDirectoryBytesMax)
      return error(Code::Invalid, "the files in {} exceed {} MiB", directory, kPolicyDirectoryBytesMax >> 20);
    // A file may be commented out. A blank one is more likely the output of a failed command.
    if (text.ok() && text->find('#') != std::string::npos && has_no_documents(*text)) continue;
    const auto reader = [&](const std::string& name) {
      documents.insert(std::filesystem::path(name).lexically_normal());
      return document_reader(directory + "/")(name);
    };
    auto file = text.ok() ? parse_with_hint(*text, path, reader) : text.error();
    if (file.ok())
      merged.add(path, std::move(*file));
    else if (text.ok() && looks_like_policy(*text))
      merged.errors.push_back(file.error().message);
    else
      failures.emplace(path, file.error().message);
  }
  for (const auto& [path, message] : failures)
    if (!documents.contains(path)) merged.errors.push_back(message);
  if (!merged.errors.empty()) return error(Code::Invalid, "{}", fmt::join(merged.errors, "\n"));
  if (merged.paths.empty() && merged.all.complete.empty())
    return error(Code::Invalid,
                 "{} contains no config entries or intentions in *.yaml, *.yml, *.json or *.hcl files",
                 directory);
  return std::move(merged.all);
}

Result<model::PolicyFile> policy_file_at(const std::string& path) {
  const bool is_directory = names_directory(path);
  MESH_TRY(text,
           is_directory ? Bytes() : read_input_file(path == "-" ? "/dev/stdin" : path, kPolicyFileBytesMax));
  MESH_TRY(file, is_directory ? read_policy_directory(path) : parse_policy_text(text, path));
  print_warnings(file.warnings);
  return file;
}

}  // namespace mesh::cli
