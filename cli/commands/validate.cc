#include <filesystem>

#include "base/os/file.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/configured_tls.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/policy/policy_files.h"
#include "model/config/config.h"
#include "model/openapi/uses.h"
#include "model/plan/intention_file.h"
#include "model/routing/gateway.h"

namespace mesh::cli {
namespace {

// A reference to an entry outside the files is only a warning, because the cluster may have that entry.
Status check_file_references(model::PolicyFile& file) {
  std::vector<model::ConfigEntry> entries = file.entries;
  std::ranges::copy_if(file.parts, std::back_inserter(entries), [](const model::ConfigEntry& part) { return !part.subsets.empty(); });
  const model::Catalog catalog = catalog_of(entries, "");
  for (const model::ConfigEntry& entry : entries) {
    Status found = check_contracts_exist(catalog, entry);
    if (const auto chains = check_entry_chains(catalog, entry); !chains.fault.empty()) {
      found = Error(Code::Invalid, chains.fault);
      if (chains.cause != ErrorCause::MissingEntry) return found;
    }
    if (!found.ok()) file.warnings.push_back("depends on an entry that is not in these files: " + found.error().message);
  }
  return check_gateways(catalog, model::WaitingRoutes::Allowed);
}

Status validate_policy(Invocation& run, Result<model::PolicyFile> read) {
  MESH_TRY(file, std::move(read));
  if (run.has("conf-dir")) return error(Code::Invalid, "{} contains config entries or intentions; validate it without --conf-dir", run.argument(0));
  MESH_TRY_STATUS(prepared_rules(file.intentions, {}));
  MESH_TRY_STATUS(check_file_references(file));
  const std::size_t entries = file.entries.size() + file.parts.size(), rules = file.intentions.size();
  std::string text;
  for (const std::string& warning : file.warnings) text += fmt::format("warning: {}\n", printable(warning));
  run.show(JsonValue(JsonMembers{{"Valid", JsonValue(true)}, {"Entries", JsonValue(entries)}, {"Intentions", JsonValue(rules)}, {"Warnings", json_list(file.warnings)}}),
           fmt::format("{}{} is valid for 'meshctl apply'; {} entr{}, {} intention{}\n", text, run.argument(0), entries, entries == 1 ? "y" : "ies", rules, rules == 1 ? "" : "s"));
  return {};
}

Status report_valid_config(Invocation& run, const model::Config& config, const std::string& subject, std::string note = {}) {
  const std::size_t services = config.services.size();
  MESH_TRY(warnings, validation_warnings(config));
  if (!note.empty()) warnings.push_back(std::move(note));
  std::string text;
  for (const std::string& warning : warnings) text += fmt::format("warning: {}\n", warning);
  run.show(JsonValue(JsonMembers{{"Valid", JsonValue(true)}, {"Services", JsonValue(services)}, {"Warnings", json_list(warnings)}}),
           fmt::format("{}{} is valid; {} service{}\n", text, subject, services, services == 1 ? "" : "s"));
  return {};
}

Status validate_host(Invocation& run) {
  const model::ConfigSources sources = config_sources(run);
  MESH_TRY(config, load_config(sources));
  if (!names_directory(sources.directory) && (sources.file.empty() || run.has("conf-dir")))
    return error(Code::NotFound, "there is no directory {}; specify the file to validate", sources.directory);
  const std::string files = sources.file.empty() ? sources.directory : fmt::format("{} and {}", sources.file, sources.directory);
  return report_valid_config(run, config, "the configuration in " + files);
}

Status validate_directory(Invocation& run, const std::string& path) {
  auto policy = read_policy_directory(path);
  const bool is_conf_dir = (std::filesystem::path(path) / "").parent_path().filename() == "conf.d";
  if (policy.ok() || !is_conf_dir) return validate_policy(run, std::move(policy));
  MESH_TRY(config, load_config({.file = {}, .directory = path, .environment = {}, .flags = {}}));
  return report_valid_config(run, config, path);
}

// Empty unless the file is a meshd.yaml whose conf.d has files that were not read.
std::string unchecked_directory_note(const Invocation& run, const std::filesystem::path& file) {
  const std::filesystem::path directory = file.parent_path() / "conf.d";
  std::error_code missing;
  if (run.has("conf-dir") || file.filename() != "meshd.yaml" || std::filesystem::is_empty(directory, missing) || missing) return {};
  return fmt::format("{0} was not checked; add '--conf-dir {0}', or omit the file to check this host", directory.string());
}

Status validate(Invocation& run) {
  if (run.argument_count() == 0) return validate_host(run);
  const std::string& path = run.argument(0);
  if (names_directory(path)) return validate_directory(run, path);
  MESH_TRY(content, path.empty() ? Bytes() : read_input_file(path == "-" ? "/dev/stdin" : path, kPolicyFileBytesMax));
  model::ConfigTexts texts;
  if (!path.empty()) texts.yaml.push_back({path, content});
  auto loaded = load_config({.file = path, .directory = run.flag("conf-dir"), .environment = {}, .flags = {}}, std::move(texts));
  if (!loaded.ok() && looks_like_policy(content)) return validate_policy(run, parse_policy_text(content, path));
  MESH_TRY(config, std::move(loaded));
  return report_valid_config(run, config, path, unchecked_directory_note(run, path));
}

}  // namespace

std::vector<Command> validate_commands() {
  return {{.path = "validate",
           .summary = "Validate this host's configuration or a file, and report all errors",
           .details = "Needs no agent. Without FILE, it checks the files that the daemon loads:\n"
                      "/etc/meshd/meshd.yaml and /etc/meshd/conf.d. Otherwise, the content decides whether\n"
                      "the file is checked as an agent's configuration or as input for 'meshctl apply'.",
           .arguments = {{.name = "FILE", .help = "meshd.yaml, a conf.d file, or a file or directory for 'apply'", .optional = true}},
           .flags = {{.name = "conf-dir", .value = "DIR", .help = "also load this directory as conf.d"}},
           .examples = {{"meshctl validate", "print each error on this host with its location and a suggested fix"},
                        {"meshctl validate mesh/", "check config entries and intentions in CI"}},
           .run = validate}};
}

}  // namespace mesh::cli
