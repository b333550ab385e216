// Intentions by files: proposed from what was seen, and tried on it.
#include <algorithm>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/commands/policy.h"
#include "model/plan/intention_file.h"
#include "model/plan/prune.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/plan/suggestion.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

// Rules are not made of a part of the record.
Result<model::FlowsResponse> calls_of(Invocation& run, bool includes_direct) {
  const std::string service = run.flag("service");
  bool hidden = false;
  MESH_TRY(answer, read_flows(run, service, &hidden));
  if (hidden) return error(Code::Denied, "the result would omit callers that ACLs hide; use a token with 'service:read' and 'node:read' on every caller{}",
                           service.empty() ? ", or select one service with --service NAME" : "");
  if (answer.left_out != 0) return error(Code::Overloaded, "the recorded flows exceed the response limit by {} rows; select one "
                                                           "service with --service NAME", answer.left_out);
  const auto is_other = [&](const auto& flow) { return !service.empty() && !model::same_name(flow.destination, service); };
  std::erase_if(answer.flows, is_other);
  std::erase_if(answer.direct, is_other);
  const bool has_direct = std::ranges::any_of(answer.direct, model::is_testable);
  if (!answer.flows.empty() || (includes_direct && has_direct)) return answer;
  print_warnings(describe_record(answer, {}).gaps);
  const bool has_period = run.has("since") && answer.coverage && answer.coverage->until != WallTime();
  return error(Code::NotFound, "no matching traffic {}; {}",
               has_period ? fmt::format("was recorded from {} to {}", format_time(answer.coverage->since), format_time(answer.coverage->until)) : "has been recorded yet",
               has_direct ? "add --pairs to include the direct connections" : "check 'meshctl flows'");
}

Status suggest(Invocation& run) {
  const std::string service = run.flag("service");
  MESH_TRY(record, calls_of(run, run.has("pairs")));
  MESH_TRY(client, run.client());
  MESH_TRY(present, present_intentions(*client));
  const auto [proposed, notes] = model::suggest(record, service, present, run.has("pairs") ? model::SuggestionScope::Pairs : model::SuggestionScope::Paths);
  show_record_notes(run, describe_record(record, {service.empty() ? std::string(model::kAnyService) : service}), "# ");
  if (run.json()) {
    JsonList list;
    for (const model::Intention& one : proposed) {
      MESH_TRY(json, parse_json(to_json(one)));
      list.push_back(std::move(json));
    }
    run.print_json(JsonValue(std::move(list)));
    return {};
  }
  for (const std::string& note : notes) run.print(fmt::format("# {}\n", printable(note)));
  MESH_TRY(yaml, suggestion_yaml(proposed, present));
  run.print(proposed.empty() ? "# no intentions to suggest\n" : yaml);
  return {};
}

// The exit status tells too: scripts ask by it.
Status test(Invocation& run) {
  MESH_TRY(read, policy_file_at(run.argument(0)));
  const std::vector<model::Intention>& file = read.intentions;
  if (file.empty() && read.complete.empty()) return error(Code::Invalid, "{}: the file contains no intentions", run.argument(0));
  MESH_TRY(record, calls_of(run, true));
  MESH_TRY(client, run.client());
  MESH_TRY(present, present_intentions(*client));
  MESH_TRY(rules, prepared_rules(file, present));
  MESH_TRY(effects, changed_by(*client, laid_over(without_pairs(present, omitted_rules(read, present)), rules), record));
  const std::vector<std::string> gone = tokens_gone(present, rules);
  MESH_TRY(list, effects_json(effects));
  const auto allowed = static_cast<std::size_t>(std::ranges::count(effects.flows, model::FlowFate::Allowed, &model::ChangedFlow::fate));
  const std::size_t denied = effects.flows.size() - allowed + effects.direct.size();
  const auto direct = static_cast<std::size_t>(std::ranges::count_if(record.direct, model::is_testable));
  model::Destinations destinations(read.complete.begin(), read.complete.end());
  for (const model::Intention& rule : rules) destinations.insert(rule.destination);
  const model::RecordNotes notes = describe_record(record, destinations);
  for (const std::string& pair : gone) {
    if (run.json()) list.push_back(JsonValue(JsonMembers{{"Result", JsonValue(std::string("no token needed any more"))}, {"Pair", JsonValue(pair)}}));
    else run.print(fmt::format("{}: a token is no longer required\n", printable(pair)));
  }
  run.show(JsonValue(std::move(list)), fmt::format("{}{} flows tested: {} denied, {} newly allowed{}\n", effects_text(effects), record.flows.size() + direct, denied, allowed, notes.qualifier()));
  show_record_notes(run, notes);
  run.set_exit(denied == 0 ? Exit::Ok : Exit::Denied);
  return {};
}

}  // namespace

std::vector<Command> intention_file_commands() {
  const std::vector<Flag> seen = {since_flag(), {.name = "service", .value = "NAME", .help = "only traffic to this service"}};
  std::vector<Flag> suggesting = seen;
  suggesting.push_back({.name = "pairs", .help = "allow all traffic between each pair of services, including direct callers"});
  return {{.path = "intentions suggest",
           .summary = "Generate intentions that allow only the recorded traffic",
           .details = "Prints YAML based on 'meshctl flows', with methods and paths for HTTP traffic.\n"
                      "Any other request is then denied, so use --pairs for a website. Flows that were\n"
                      "always denied are omitted. Review the output, check it with 'intentions test',\n"
                      "then apply it with 'meshctl apply'.",
           .flags = suggesting,
           .examples = {{"meshctl intentions suggest --pairs --service wiki", "allow the services that have called wiki"},
                        {"meshctl intentions suggest --since 7d > seen.yaml", "generate intentions for a week of traffic"}},
           .run = suggest},
          {.path = "intentions test",
           .summary = "Test a file of intentions against the recorded traffic",
           .details = "Simulates 'meshctl apply' on the current intentions, and lists the flows\n"
                      "that the proxy would deny or newly allow. Audit intentions count as deny.\n"
                      "Headers are not recorded, so header conditions are tested with no headers.\n"
                      "Requests that were allowed are assumed to have had valid tokens.\n"
                      "Direct callers are tested as if they connected through the mesh.\n\n"
                      "Exit status: 4 if any flow would be denied. An incomplete record is a warning.",
           .arguments = {{.name = "FILE", .help = "file in the format of 'intentions suggest', or - for standard input"}},
           .flags = seen,
           .examples = {{"meshctl intentions test seen.yaml --since 7d", "list the flows of the last week whose result would change"}},
           .run = test}};
}

}  // namespace mesh::cli
