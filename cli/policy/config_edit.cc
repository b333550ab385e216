// meshctl config edit: edits an entry as YAML, previews the change and saves it with compare-and-set.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "base/os/file.h"
#include "base/os/spawn.h"
#include "cli/child.h"
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/plan/entry_yaml.h"
#include "model/plan/policy_file.h"
#include "model/policy/service_intentions.h"

namespace mesh::cli {
namespace {

struct EditedEntry {
  std::string kind;
  std::string name;
  std::string path;      // in the API
  std::string original;  // YAML
};

// The value of the first of these environment variables that is not empty.
std::string first_variable(std::initializer_list<const char*> names, std::string_view otherwise) {
  for (const char* name : names)
    if (const char* value = std::getenv(name); value != nullptr && *value != '\0') return value;
  return std::string(otherwise);
}

// Only the user can read the file, because an entry may contain a private key.
Result<std::string> create_draft(std::string_view text) {
  constexpr std::string_view kSuffix = ".yaml";
  std::string path = fmt::format("{}/meshctl-edit-XXXXXX{}", first_variable({"TMPDIR"}, "/tmp"), kSuffix);
  const UniqueFd file(mkstemps(path.data(), static_cast<int>(kSuffix.size())));
  if (file && write(file.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size())) return path;
  const int cause = errno;
  if (file) unlink(path.c_str());
  return io_error(fmt::format("while creating {}", path), cause);
}

// The shell splits the editor's setting into words, as it does for git. Ctrl-C belongs to the editor.
Status run_editor(const std::string& path) {
  const std::string editor = first_variable({"VISUAL", "EDITOR"}, "vi");
  MESH_TRY(process, spawn({"/bin/sh", "-c", "trap : INT QUIT; " + editor + " \"$1\"", "sh", path}));
  const auto on_interrupt = std::signal(SIGINT, SIG_IGN);
  const auto on_quit = std::signal(SIGQUIT, SIG_IGN);
  int status = 0;
  while (waitpid(process, &status, 0) < 0 && errno == EINTR) {
  }
  std::signal(SIGINT, on_interrupt);
  std::signal(SIGQUIT, on_quit);
  if (shell_status(status) == 0) return {};
  return error(Code::Io,
               "the editor '{}' exited with status {}, so nothing was changed; $VISUAL or $EDITOR selects it",
               editor, shell_status(status));
}

Status check_draft(const EditedEntry& entry, std::string_view text, const std::string& path) {
  MESH_TRY(file, model::read_policy_file(text, path));
  const auto is_same_entry = [&entry](const model::ConfigEntry& one) {
    return enum_text(one.kind) == entry.kind && model::same_name(one.name, entry.name);
  };
  const auto is_same_destination = [&entry](const model::Intention& one) {
    return entry.kind == model::kServiceIntentions && model::same_name(one.destination, entry.name);
  };
  if (file.parts.empty() && std::ranges::all_of(file.entries, is_same_entry) &&
      std::ranges::all_of(file.intentions, is_same_destination))
    return {};
  return error(Code::Invalid, "the draft must define only {}/{}; use 'meshctl apply' for other entries",
               entry.kind, entry.name);
}

Error edit_conflict(const EditedEntry& entry) {
  return error(Code::Conflict, "{}/{} was modified while you were editing it; edit it again", entry.kind,
               entry.name);
}

void print_preview_record(const EditedEntry& entry, const JsonValue& preview) {
  if (entry.kind != model::kServiceIntentions) return;
  const std::string failure = preview.string_at("FlowsError");
  if (!failure.empty())
    return print_warnings({"the change was not tested on the recorded flows: " + failure});
  const auto record = read_response<model::FlowsResponse>(json_without(preview, {"Flows"}));
  if (record.ok())
    (void)std::fputs(record_notes_text(describe_record(*record, {entry.name})).c_str(), stderr);
}

struct DraftPlan {
  JsonList changes;
  JsonList requests;  // each is conditional on the index that the agent saw
};

Result<DraftPlan> preview_draft(Invocation& run, const EditedEntry& entry, const std::string& text) {
  JsonMembers request{{"Text", JsonValue(text)}};
  if (entry.kind == model::kServiceIntentions) request.emplace_back("Prune", JsonValue(entry.name));
  MESH_TRY(preview, run.call_json(net::HttpMethod::Post, "/v1/mesh/preview",
                                  json_text(JsonValue(std::move(request)))));
  // Reading the entry after the preview proves that these indexes belong to the version that the user edited.
  const Result<JsonValue> current = run.get_json(entry.path);
  if (!current.ok() && current.error().code != Code::NotFound) return current.error();
  if (!current.ok() || model::entry_yaml(*current) != entry.original) return edit_conflict(entry);

  std::string errors;
  for (const JsonValue& one : preview.at("Errors").items())
    errors += (errors.empty() ? "" : "\n") + printable(one.string_at("Message"));
  if (!errors.empty()) return Error{Code::Invalid, std::move(errors)};
  for (const JsonValue& warning : preview.at("Warnings").items())
    print_warnings({std::string(warning.string().value_or(""))});
  print_preview_record(entry, preview);
  JsonList changes;
  for (const JsonValue& change : preview.at("Changes").items()) {
    if (change.string_at("Change") == "same") continue;
    if (const std::string denied = change.string_at("Denied"); !denied.empty())
      return Error{Code::Denied, printable(denied)};
    changes.push_back(change);
  }
  // Older agents and servers need one request for each change.
  const JsonList& requests = preview.at("Requests").items();
  return DraftPlan{changes, requests.empty() ? changes : requests};
}

// Prints now, because the confirmation follows. With --json, the preview goes to standard error.
void print_edit_preview(const Invocation& run, const JsonList& changes) {
  const Terminal target = run.json() ? Terminal{} : terminal();
  std::string out;
  for (const JsonValue& change : changes) {
    const std::string title = fmt::format("{}: {}", change.string_at("Name"), change.string_at("Change"));
    out += paint(Tone::Strong, printable(title), target) + '\n';
    for (const JsonValue& item : change.at("Lines").items()) {
      const std::string line = printable(item.string().value_or(""));
      out += fmt::format("  {}\n", paint(line.starts_with('-') ? Tone::Bad : Tone::Good, line, target));
    }
    for (const JsonValue& effect : change.at("Effects").items())
      out += fmt::format("  > {}\n", printable(effect.string().value_or("")));
  }
  std::FILE* const stream = run.json() ? stderr : stdout;
  std::fputs(out.c_str(), stream);
  std::fflush(stream);
}

Status save_change(Invocation& run, const EditedEntry& entry, const JsonValue& change) {
  const auto method = change.string_at("Method") == "DELETE" ? net::HttpMethod::Delete : net::HttpMethod::Put;
  MESH_TRY(response, run.call(method, change.string_at("Path"), change.string_at("Body")));
  if (const auto warning = response.headers.get("X-Mesh-Warning")) print_warnings({std::string(*warning)});
  if (response.body.starts_with("false")) return edit_conflict(entry);
  return {};
}

// Returns whether the entry changed.
Result<bool> save_draft(Invocation& run, const EditedEntry& entry, const std::string& text,
                        const std::string& path) {
  if (text == entry.original) return false;
  MESH_TRY_STATUS(check_draft(entry, text, path));
  MESH_TRY(plan, preview_draft(run, entry, text));
  if (plan.changes.empty()) return false;
  print_edit_preview(run, plan.changes);
  MESH_TRY_STATUS(confirm(run, "Save this change?"));
  for (std::size_t saved = 0; saved < plan.requests.size(); ++saved) {
    const Status status = save_change(run, entry, plan.requests[saved]);
    if (status.ok()) continue;
    if (saved == 0) return status.error();
    return error(status.error().code, "saved only {} of {} changes: {}", saved, plan.requests.size(),
                 status.error().message);
  }
  return true;
}

}  // namespace

Status edit_config_entry(Invocation& run) {
  const std::string api_path =
      fmt::format("/v1/config/{}/{}", url_escape(run.argument(0)), url_escape(run.argument(1)));
  MESH_TRY(stored, run.get_json(api_path));
  const EditedEntry entry{stored.string_at("Kind"), stored.string_at("Name"), api_path,
                          model::entry_yaml(stored)};
  MESH_TRY(path, create_draft(entry.original));
  const Status edited = run_editor(path);
  MESH_TRY(text, read_input_file(path, ByteCount{YamlLimits{}.size_max}));
  const Result<bool> saved = edited.ok() ? save_draft(run, entry, text, path) : Result<bool>(edited.error());
  if (!saved.ok() && text != entry.original)
    return error(saved.error().code, "{}\nyour draft is in {}", saved.error().message, path);
  unlink(path.c_str());
  if (!saved.ok()) return saved.error();
  const std::string name = printable(entry.kind + "/" + entry.name);
  run.show(JsonValue(*saved),
           *saved ? fmt::format("saved {}\n", name) : fmt::format("{} is unchanged\n", name));
  return {};
}

}  // namespace mesh::cli
