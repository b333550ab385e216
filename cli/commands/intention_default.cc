// meshctl intentions default: show or set the action for traffic that no intention matches.
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/commands/policy.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/policy/unenforced_changes.h"

namespace mesh::cli {
namespace {

struct DefaultPreview {
  std::string text;
  model::RecordNotes notes;
  JsonList flows;         // the recorded flows and direct callers that the change affects
  bool complete = false;  // there are recorded flows, all of them were checked, and the record has no gap
  bool needs_yes = true;  // even a script must confirm
};

Result<DefaultPreview> preview_default(Invocation& run, Client& client, model::IntentionAction action) {
  DefaultPreview preview;
  bool hidden = false;
  const auto recorded = read_flows(run, {}, &hidden);
  if (!recorded.ok() && recorded.error().code == Code::Invalid) return recorded.error();
  if (!recorded.ok()) {
    preview.text = fmt::format("No preview: {}.\n", recorded.error().message);
    return preview;
  }
  preview.notes = describe_record(*recorded, {std::string(model::kAnyService)});
  if (recorded->flows.empty() && recorded->direct.empty() && !hidden) {
    preview.text = "No preview: no traffic has been recorded yet.\n";
    return preview;
  }
  MESH_TRY(intentions, present_intentions(client));
  MESH_TRY(sites, present_sites(client, intentions, recorded->flows));
  const bool denies = action == model::IntentionAction::Deny;
  PolicyEffects effects{changed_by_default(intentions, action, recorded->flows, sites), {}};
  if (denies) effects.direct = denied_by_default(intentions, recorded->direct, sites);
  MESH_TRY(rows, effects_json(effects));
  preview.flows = std::move(rows);
  preview.text = fmt::format(
      "{}Default {} affects {} of {} recorded flows{}{}.\n", effects_text(effects), enum_text(action),
      effects.flows.size(), recorded->flows.size(),
      effects.direct.empty() ? "" : fmt::format(" and {} of the direct callers", effects.direct.size()),
      preview.notes.qualifier());
  const bool checked_all = !recorded->flows.empty() && recorded->left_out == 0 && !hidden;
  preview.complete = checked_all && preview.notes.is_complete();
  preview.needs_yes = !checked_all || !effects.flows.empty();
  if (hidden) preview.text += "The flows that ACLs hide were not checked.\n";
  if (denies && !preview.flows.empty())
    preview.text += fmt::format("'meshctl intentions suggest{}' prints intentions that would allow them.\n",
                                effects.direct.empty() ? "" : " --pairs");
  return preview;
}

// A script that a release let pass still does, with warnings.
Status confirm_default(Invocation& run, DefaultPreview& preview, std::string_view word) {
  const bool is_harmless = preview.complete && preview.flows.empty();
  if (run.has("yes") || is_harmless || !(preview.needs_yes || can_prompt(run))) return {};
  const std::string text =
      std::exchange(preview.text, {}) + record_notes_text(std::exchange(preview.notes, {}));
  return confirm(run, fmt::format("{}Set the default to {}?", text, word));
}

Status set_default(Invocation& run) {
  const std::string& word = run.argument(0);
  if (word != "allow" && word != "deny")
    return error(Code::Invalid, "\"{}\" is not a valid default; specify allow or deny", word);
  const auto action = word == "allow" ? model::IntentionAction::Allow : model::IntentionAction::Deny;
  MESH_TRY(client, run.client());
  MESH_TRY(current, present_default(*client));
  const bool differs = current != action;
  MESH_TRY(preview, differs ? preview_default(run, *client, action) : DefaultPreview());
  const bool change = differs && !run.has("dry-run");
  if (change) MESH_TRY_STATUS(confirm_default(run, preview, word));
  if (change)
    MESH_TRY_STATUS(client->call(net::HttpMethod::Put, "/v1/mesh/intentions/default",
                                 fmt::format(R"({{"DefaultAction":"{}"}})", word)));
  if (change) warn_of_unenforced_changes(run);
  const std::string result(enum_text(change ? action : current));
  if (!run.json()) run.print(preview.text);
  show_record_notes(run, preview.notes);
  run.show(JsonValue(JsonMembers{{"DefaultAction", JsonValue(result)},
                                 {"Changed", JsonValue(change)},
                                 {"PreviewComplete", JsonValue(preview.complete)},
                                 {"Flows", JsonValue(std::move(preview.flows))}}),
           fmt::format("The default is {} {}.\n",
                       change    ? "now"
                       : differs ? "still"
                                 : "already",
                       result));
  return {};
}

Status show_or_set_default(Invocation& run) {
  if (run.argument_count() != 0) return set_default(run);
  MESH_TRY(client, run.client());
  MESH_TRY(current, present_default(*client));
  const std::string word(enum_text(current));
  run.show(JsonValue(JsonMembers{{"DefaultAction", JsonValue(word)}}), word + "\n");
  return {};
}

}  // namespace

Command intention_default_command() {
  return {
      .path = "intentions default",
      .summary = "Show or set the action for traffic that no intention matches",
      .details =
          "Lists the recorded flows that the change affects. Prompts for confirmation if\n"
          "there are any, or if no flows are recorded. On a terminal, it also prompts if the\n"
          "record is incomplete or a direct caller would be denied. Connections that are no\n"
          "longer allowed are closed. The ACL mode of the API does not change.",
      .arguments = {{.name = "ACTION",
                     .help = "allow or deny; omit it to show the default",
                     .optional = true}},
      .flags = {{.name = "dry-run", .help = "show the preview and change nothing"},
                {.name = "yes", .help = "do not prompt for confirmation"},
                since_flag()},
      .examples = {{"meshctl intentions default deny --dry-run", "list the traffic that would be denied"},
                   {"meshctl intentions default deny", "close a mesh that was created with --default allow"}},
      .run = show_or_set_default};
}

}  // namespace mesh::cli
