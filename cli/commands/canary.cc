// meshctl canary: shows and controls a splitter's canary.
#include <fmt/ranges.h>

#include <algorithm>

#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/routing/canary_control.h"

namespace mesh::cli {
namespace {

std::string canary_latency_cell(double ms) {
  if (ms == 0) return "-";
  const double floor_ms = std::chrono::duration<double, std::milli>(model::kLatencyFloor).count();
  return fmt::format("{}{:.0f}ms", ms <= floor_ms ? "<" : "", ms);
}

std::vector<std::string> canary_figures_row(std::string name, double weight,
                                            const model::CanaryFigures& figures) {
  const double share = 100 * static_cast<double>(figures.failed) /
                       static_cast<double>(std::max<std::uint64_t>(figures.calls, 1));
  return {std::move(name),
          fmt::format("{:.4g}%", weight),
          std::to_string(figures.calls),
          figures.calls == 0 ? "-" : fmt::format("{} ({:.3g}%)", figures.failed, share),
          canary_latency_cell(figures.median_ms),
          canary_latency_cell(figures.p95_ms)};
}

std::string canary_headline(const model::CanaryProgress& progress) {
  std::string text = fmt::format("Canary {} of {}: {}, {:.4g}% of requests", progress.target,
                                 progress.service, progress.state, progress.weight);
  if (progress.step != 0)
    text += fmt::format(", step {} of {} ({:.4g}%)", progress.step, progress.steps.size(),
                        fmt::join(progress.steps, "%, "));
  return printable(text) + "\n";
}

std::string canary_status_text(const model::CanaryProgress& progress) {
  std::string text = canary_headline(progress);
  if (!progress.waiting_for.empty()) text += fmt::format("Waiting for {}\n", printable(progress.waiting_for));
  if (progress.canary && progress.baseline) {
    Table figures({"THIS STEP", "WEIGHT", "CALLS", "ERRORS", "MEDIAN", "P95"});
    figures.add(canary_figures_row("canary", progress.weight, *progress.canary));
    figures.add(canary_figures_row("baseline", 100 - progress.weight, *progress.baseline));
    text += "\n" + figures.text();
  }
  if (progress.history.empty()) return text;
  Table steps({"TIME", "WEIGHT", "REASON"});
  for (const model::CanaryChange& change : progress.history)
    steps.add({format_time(std::chrono::floor<seconds>(change.at)), fmt::format("{:.4g}%", change.weight),
               change.reason});
  return text + "\n" + steps.text();
}

std::string canary_path(const Invocation& run) { return "/v1/mesh/canaries/" + url_escape(run.argument(0)); }

Status show_canary(Invocation& run) {
  MESH_TRY(response, run.get_json(canary_path(run)));
  return run.show_response(response, canary_status_text);
}

Status control_canary(Invocation& run, std::string_view action) {
  std::string path = fmt::format("{}?action={}", canary_path(run), action);
  if (run.has("full")) path += "&full";
  if (run.has("cas")) path += "&cas=" + url_escape(run.flag("cas"));
  MESH_TRY(response, run.call_json(net::HttpMethod::Post, path));
  return run.show_response(response, canary_headline);
}

}  // namespace

std::vector<Command> canary_commands() {
  const Argument service{.name = "SERVICE", .help = "service whose splitter has the canary"};
  const Flag cas{.name = "cas", .value = "INDEX", .help = "fail unless the splitter has this ModifyIndex"};
  return {{.path = "canary status",
           .summary = "Compare a canary with its baseline and show its progress",
           .arguments = {service},
           .examples = {{"meshctl canary status web", "show the step, its figures and what it waits for"}},
           .run = show_canary},
          {.path = "canary promote",
           .summary = "Advance a canary to its next step without waiting",
           .details = "A paused canary also resumes.",
           .arguments = {service},
           .flags = {{.name = "full", .help = "skip all remaining steps and finish"}, cas},
           .examples = {{"meshctl canary promote web", "go to the next weight"},
                        {"meshctl canary promote web --full", "go to the final weight"}},
           .run = [](Invocation& run) { return control_canary(run, "promote"); }},
          {.path = "canary pause",
           .summary = "Hold a canary at its current weight",
           .details = "A paused canary is still rolled back if it clearly has more errors.",
           .arguments = {service},
           .flags = {cas},
           .examples = {{"meshctl canary pause web", "stop advancing until it is resumed"}},
           .run = [](Invocation& run) { return control_canary(run, "pause"); }},
          {.path = "canary resume",
           .summary = "Let a paused canary advance again",
           .arguments = {service},
           .flags = {cas},
           .examples = {{"meshctl canary resume web", "restart the current step"}},
           .run = [](Invocation& run) { return control_canary(run, "resume"); }},
          {.path = "canary abort",
           .summary = "Roll a canary back and send all requests to the baseline",
           .details = "To try again, change the canary's version in the splitter.",
           .arguments = {service},
           .flags = {cas},
           .examples = {{"meshctl canary abort web", "set the canary's weight to zero"}},
           .run = [](Invocation& run) { return control_canary(run, "abort"); }}};
}

}  // namespace mesh::cli
