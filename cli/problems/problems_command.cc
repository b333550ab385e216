// meshctl problems: what is broken in the mesh, why, and what to do next.
#include <algorithm>

#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/problems/measurement_text.h"
#include "cli/problems/silence_commands.h"
#include "cli/terminal.h"
#include "model/problems/problem.h"
#include "model/problems/problem_names.h"
#include "model/releases.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kProblemNamesShown = 8;

// One line per value, with the label on the first. The values must be printable already.
std::string problem_section(std::string_view label, const std::vector<std::string>& values) {
  std::string text;
  for (const std::string& value : values)
    text +=
        fmt::format("  {} {}\n", paint(Tone::Dim, fmt::format("{:<9}", text.empty() ? label : "")), value);
  return text;
}

// In whole minutes, so that --watch does not print the list every second.
std::string problem_start_text(WallTime since, WallTime now) {
  const auto age = std::chrono::floor<minutes>(now - since);
  return fmt::format("{} ({} ago)", format_time(std::chrono::floor<seconds>(since)),
                     age < minutes(1) ? "less than a minute" : format_duration(age));
}

std::string affected_caller_text(const model::AffectedCaller& caller) {
  std::string text = caller.via.empty() ? caller.name : fmt::format("{} -> {}", caller.name, caller.via);
  if (caller.errors > 0 || caller.p99 > 0) text += fmt::format(": {:.3g}% errors", caller.errors * 100);
  if (caller.p99 > 0) text += fmt::format(", p99 {:.0f} ms", caller.p99 * 1000);
  return printable(text);
}

std::string problem_text(const model::Problem& problem, WallTime now) {
  std::vector<std::string> common, evidence, callers, changes, actions;
  for (const model::CommonFactor& factor : problem.common)
    common.push_back(printable(fmt::format(
        "{} {}: {:.0f}% of the {} calls, {:.0f}% of all calls", factor.dimension, factor.value,
        factor.share * 100, problem.kind == "slow" ? "slow" : "failed", factor.call_share * 100)));
  for (const std::string& sentence : problem.evidence) evidence.push_back(printable(sentence));
  for (const model::AffectedCaller& caller : problem.callers)
    if (callers.size() < kProblemNamesShown) callers.push_back(affected_caller_text(caller));
  if (problem.callers.size() > callers.size())
    callers.push_back(fmt::format("and {} more", problem.callers.size() - callers.size()));
  for (const model::ProblemEvent& event : problem.events)
    changes.push_back(fmt::format("{} {}{}", format_time(std::chrono::floor<seconds>(event.time)),
                                  printable(event.summary),
                                  event.change == 0 ? "" : fmt::format(" (change {})", event.change)));
  for (const model::ProblemAction& action : problem.actions) {
    actions.push_back(printable(action.text));
    if (!action.command.empty()) actions.push_back("  " + paint(Tone::Strong, printable(action.command)));
  }
  const bool critical = problem.severity == model::ProblemSeverity::Critical;
  std::vector<std::string> place, silence;
  if (std::string text = problem_place_text(problem); !text.empty()) place.push_back(std::move(text));
  if (problem.silence)
    silence.push_back(fmt::format("until {}: {}",
                                  format_time(std::chrono::floor<seconds>(problem.silence->until)),
                                  printable(problem.silence->why)));
  return fmt::format("{}{} {}\n", critical ? paint(Tone::Bad, "CRITICAL") : paint(Tone::Warning, "WARNING"),
                     problem.silence ? " (silenced)" : "", paint(Tone::Strong, printable(problem.title))) +
         problem_section("Since", {problem_start_text(problem.since, now)}) +
         problem_section("Cause", {printable(problem.cause)}) +
         problem_section("Path", problem_path_lines(problem)) + problem_section("Where", place) +
         problem_section("Common", common) + problem_section("Evidence", evidence) +
         problem_section("Callers", callers) + problem_section("Changes", changes) +
         problem_section("Next", actions) + problem_section("Silenced", silence) +
         problem_section("ID", {printable(problem.id)});
}

// Why the list may be incomplete.
std::string problem_list_caveats(const model::ProblemList& list) {
  std::string text;
  if (list.stale)
    text += paint(Tone::Warning, "Problems may be missing: " + printable(list.stale_reason)) + "\n";
  if (!list.unreported_nodes.empty()) {
    const std::size_t shown = std::min(list.unreported_nodes.size(), kProblemNamesShown);
    std::string names;
    for (std::size_t i = 0; i < shown; ++i)
      names += (i == 0 ? "" : ", ") + printable(list.unreported_nodes[i]);
    if (shown < list.unreported_nodes.size())
      names += fmt::format(" and {} more", list.unreported_nodes.size() - shown);
    text += fmt::format(
        "Calls from {} are not counted: no connection to the leader, remote diagnostics off, or release {}\n",
        names, model::last_release_without(model::kTrafficReportsLevel));
  }
  if (list.filtered) text += "ACLs hide some problems or details from this token\n";
  return text;
}

std::string problem_list_text(const model::ProblemList& list) {
  const std::string caveats = problem_list_caveats(list);
  if (list.problems.empty())
    return caveats.empty() ? paint(Tone::Good, "No problems") + "\n" : "No known problems\n" + caveats;
  std::string text;
  for (const model::Problem& problem : list.problems)
    text += (text.empty() ? "" : "\n") + problem_text(problem, wall_now());
  return caveats.empty() ? text : text + "\n" + caveats;
}

Status show_problems(Invocation& run) {
  const std::string service = run.argument_count() == 0 ? "" : run.argument(0);
  if (service.empty() && run.argument_count() != 0) return error(Code::Invalid, "the service name is empty");
  const std::string query = service.empty() ? "" : "?service=" + url_escape(service);
  const auto json = run.get_json("/v1/mesh/problems" + query);
  if (!json.ok() && json.error().code == Code::NotFound)
    return error(Code::Unsupported, "the local agent does not report problems; upgrade and restart it");
  if (!json.ok()) return json.error();
  MESH_TRY(list, read_response<model::ProblemList>(*json));
  if (list.problems.empty() && !service.empty()) {
    MESH_TRY(client, run.client());
    if (const std::string unknown = unknown_filter_warning(*client, service); !unknown.empty())
      return error(Code::NotFound, "{}", printable(unknown));
  }
  run.show(*json, problem_list_text(list));
  if (std::ranges::count(list.problems, model::ProblemSeverity::Critical, &model::Problem::severity) != 0)
    run.set_exit(Exit::Error);
  return {};
}

}  // namespace

std::vector<Command> problems_commands() {
  std::vector<Command> commands = {
      {.path = "problems",
       .summary = "Show what is broken in the mesh and why, worst first",
       .details = "Merges failing or slow calls, failing checks and the hosts' doctor findings into\n"
                  "one entry per cause, with the evidence and the next action. Path leads from the harmed\n"
                  "caller to the cause, with each hop's mean time and other figures, now and before.\n\n"
                  "Exits with 1 if a problem is critical, and with 0 if there are only warnings.",
       .arguments = {{.name = "SERVICE", .help = "only problems that affect this service", .optional = true}},
       .flags = {watch_flag()},
       .examples = {{"meshctl problems", "find the cause of an incident"},
                    {"meshctl problems --service web --watch", "follow the problems that affect web"}},
       .run = show_problems}};
  for (Command& command : silence_commands()) commands.push_back(std::move(command));
  return commands;
}

}  // namespace mesh::cli
