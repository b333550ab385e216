// meshctl intentions default: show or set the action for traffic that no intention matches.
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/commands/policy.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

struct DefaultPreview {
  std::string text;
  JsonList flows;         // the recorded flows that the change affects
  bool complete = false;  // there are recorded flows, and all of them were checked
};

Result<DefaultPreview> preview_default(Invocation& run, Client& client, model::IntentionAction action) {
  DefaultPreview preview;
  bool hidden = false;
  const auto recorded = read_flows(run, {}, &hidden);
  if (!recorded.ok() && recorded.error().code == Code::Invalid) return recorded.error();
  if (!recorded.ok() || (recorded->flows.empty() && !hidden)) {
    preview.text = fmt::format("No preview: {}.\n",
                               recorded.ok() ? "no traffic has been recorded yet" : recorded.error().message);
    return preview;
  }
  MESH_TRY(intentions, present_intentions(client));
  MESH_TRY(sites, present_sites(client, intentions, recorded->flows));
  Table table({"RESULT", "SOURCE", "DESTINATION", "METHOD", "PATH", "COUNT", "LAST"});
  for (const auto& [flow, fate] : changed_by_default(std::move(intentions), action, recorded->flows, sites)) {
    const std::string result(word_for(fate));
    table.add({result, flow.source, flow.destination, flow.method, flow.path, std::to_string(flow.count),
               format_time(floor<seconds>(flow.last_seen))});
    MESH_TRY(json, parse_json(to_json(flow)));
    preview.flows.emplace_back(JsonMembers{{"Result", JsonValue(result)}, {"Flow", std::move(json)}});
  }
  preview.text = fmt::format("{}Default {} affects {} of {} recorded flows.\n",
                             preview.flows.empty() ? "" : table.text(), enum_text(action),
                             preview.flows.size(), recorded->flows.size());
  preview.complete = recorded->left_out == 0 && !hidden;
  if (hidden) preview.text += "The flows that ACLs hide were not checked.\n";
  if (recorded->left_out != 0)
    preview.text += fmt::format("{} more flows were not checked.\n", recorded->left_out);
  if (action == model::IntentionAction::Deny && !preview.flows.empty())
    preview.text += "'meshctl intentions suggest' prints intentions that would allow them.\n";
  return preview;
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
  if (change && !run.has("yes") && (!preview.complete || !preview.flows.empty())) {
    MESH_TRY_STATUS(confirm(run, fmt::format("{}Set the default to {}?", preview.text, word)));
    preview.text.clear();
  }
  if (change)
    MESH_TRY_STATUS(client->call(net::HttpMethod::Put, "/v1/mesh/intentions/default",
                                 fmt::format(R"({{"DefaultAction":"{}"}})", word)));
  const std::string result(enum_text(change ? action : current));
  run.show(JsonValue(JsonMembers{{"DefaultAction", JsonValue(result)},
                                 {"Changed", JsonValue(change)},
                                 {"PreviewComplete", JsonValue(preview.complete)},
                                 {"Flows", JsonValue(std::move(preview.flows))}}),
           fmt::format("{}The default is {} {}.\n", preview.text,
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
          "there are any, or if no flows are recorded. Connections that are no longer\n"
          "allowed are closed. The ACL mode of the API does not change.",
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
