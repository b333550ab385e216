// Intentions by files: proposed from what was seen, and tried on it.
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/commands/policy.h"
#include "model/plan/intention_file.h"
#include "model/plan/prune.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/telemetry/flow_policy.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

// Rules are not made of a part of the record.
Result<std::vector<model::Flow>> calls_of(Invocation& run) {
  const std::string service = run.flag("service");
  bool hidden = false;
  MESH_TRY(answer, read_flows(run, service, &hidden));
  if (hidden) return error(Code::Denied, "the result would omit callers that ACLs hide; use a token with 'service:read' and 'node:read' on every caller{}",
                           service.empty() ? ", or select one service with --service NAME" : "");
  if (answer.left_out != 0) return error(Code::Overloaded, "the recorded flows exceed the response limit by {} rows; select one "
                                                           "service with --service NAME", answer.left_out);
  std::vector<model::Flow> flows = std::move(answer.flows);
  if (!service.empty()) std::erase_if(flows, [&](const model::Flow& flow) { return !model::same_name(flow.destination, service); });
  if (flows.empty()) return error(Code::NotFound, "no matching traffic has been recorded yet; check 'meshctl flows', or "
                                                  "wait a minute if the leader has just changed");
  return flows;
}

Status suggest(Invocation& run) {
  MESH_TRY(flows, calls_of(run));
  MESH_TRY(client, run.client());
  MESH_TRY(present, present_intentions(*client));
  const auto [proposed, notes] = model::propose(flows, present);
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
  MESH_TRY(flows, calls_of(run));
  MESH_TRY(client, run.client());
  MESH_TRY(present, present_intentions(*client));
  MESH_TRY(rules, prepared_rules(file, present));
  MESH_TRY(changed_flows, changed_by(*client, laid_over(without_pairs(present, omitted_rules(read, present)), rules), flows));
  const std::vector<std::string> gone = tokens_gone(present, rules);
  Table table({"RESULT", "SOURCE", "DESTINATION", "METHOD", "PATH", "COUNT", "LAST"});
  JsonList list;
  std::size_t denied = 0;
  for (const auto& [flow, fate] : changed_flows) {
    denied += fate == model::FlowFate::Allowed ? 0 : 1;
    const std::string word(word_for(fate));
    table.add({word, flow.source, flow.destination, flow.method, flow.path, std::to_string(flow.count), format_time(floor<seconds>(flow.last_seen))});
    MESH_TRY(json, parse_json(to_json(flow)));
    list.push_back(JsonValue(JsonMembers{{"Result", JsonValue(word)}, {"Flow", std::move(json)}}));
  }
  const std::size_t changed = list.size();
  for (const std::string& pair : gone) {
    if (run.json()) list.push_back(JsonValue(JsonMembers{{"Result", JsonValue(std::string("no token needed any more"))}, {"Pair", JsonValue(pair)}}));
    else run.print(fmt::format("{}: a token is no longer required\n", printable(pair)));
  }
  run.show(JsonValue(std::move(list)), fmt::format("{}{} flows tested: {} denied, {} newly allowed\n", changed == 0 ? "" : table.text(), flows.size(), denied, changed - denied));
  run.set_exit(denied == 0 ? Exit::Ok : Exit::Denied);
  return {};
}

}  // namespace

std::vector<Command> intention_file_commands() {
  const std::vector<Flag> seen = {since_flag(), {.name = "service", .value = "NAME", .help = "only traffic to this service"}};
  return {{.path = "intentions suggest",
           .summary = "Generate intentions that allow only the recorded traffic",
           .details = "Prints YAML based on 'meshctl flows', with methods and paths for HTTP traffic.\n"
                      "Flows that were always denied are omitted. Review the output, check it with\n"
                      "'intentions test', then apply it with 'meshctl apply'.",
           .flags = seen,
           .examples = {{"meshctl intentions suggest --since 7d > seen.yaml", "generate intentions for a week of traffic"}},
           .run = suggest},
          {.path = "intentions test",
           .summary = "Test a file of intentions against the recorded traffic",
           .details = "Simulates 'meshctl apply' on the current intentions, and lists the flows\n"
                      "that the proxy would deny or newly allow. Audit intentions count as deny.\n"
                      "Headers are not recorded, so header conditions are tested with no headers.\n"
                      "Requests that were allowed are assumed to have had valid tokens.\n\n"
                      "Exit status: 4 if any flow would be denied.",
           .arguments = {{.name = "FILE", .help = "file in the format of 'intentions suggest', or - for standard input"}},
           .flags = seen,
           .examples = {{"meshctl intentions test seen.yaml --since 7d", "list the flows of the last week whose result would change"}},
           .run = test}};
}

}  // namespace mesh::cli
