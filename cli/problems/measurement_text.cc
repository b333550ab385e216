#include "cli/problems/measurement_text.h"

#include <fmt/format.h>

#include <algorithm>

#include "cli/output.h"
#include "model/problems/problem_names.h"

namespace mesh::cli {
namespace {

constexpr double kNotableRateFactor = 2;

std::string hop_time_text(double seconds) {
  if (seconds >= 0.9995) return fmt::format("{:.1f} s", seconds);
  return seconds < 0.00001 ? "<0.01 ms" : fmt::format("{:.{}g} ms", seconds * 1000, seconds < 0.01 ? 2 : 3);
}

std::string hop_share_text(double share) {
  return share > 0 && share < 0.001 ? "<0.1%" : fmt::format("{:.3g}%", share * 100);
}

std::string hop_rate_text(double rate) { return fmt::format("{:.{}f}/s", rate, rate < 10 ? 1 : 0); }

std::string hop_figure_text(std::string_view name, std::optional<double> before, std::optional<double> now,
                            std::string (*format)(double)) {
  const std::string current = fmt::format("{} {}", name, now ? format(*now) : "not measured");
  if (before) return fmt::format("{} (was {})", current, format(*before));
  return now ? current + " (not measured before)" : current;
}

std::string hop_figures_text(const model::HopFigures& before, const model::HopFigures& now) {
  std::string text = hop_figure_text("time", before.time, now.time, hop_time_text);
  if (before.errors > 0.0 || now.errors > 0.0)
    text += ", " + hop_figure_text("errors", before.errors, now.errors, hop_share_text);
  if (before.error_replies > 0.0 || now.error_replies > 0.0)
    text += ", " + hop_figure_text("error replies", before.error_replies, now.error_replies, hop_share_text);
  if (before.round_trip || now.round_trip)
    text += ", " + hop_figure_text("round trip", before.round_trip, now.round_trip, hop_time_text);
  if (before.rate && now.rate &&
      std::max(*before.rate, *now.rate) > kNotableRateFactor * std::min(*before.rate, *now.rate))
    text += ", " + hop_figure_text("rate", before.rate, now.rate, hop_rate_text);
  return text;
}

}  // namespace

std::string measured_time_cell(std::optional<double> seconds) {
  if (!seconds) return std::string(kUnmeasuredCell);
  return *seconds < 0.00001 ? "<0.01ms" : fmt::format("{:.{}f}ms", 1000 * *seconds, *seconds < 0.001 ? 2 : 1);
}

std::string measured_share_cell(std::optional<double> share) {
  if (!share) return std::string(kUnmeasuredCell);
  return *share > 0 && *share < 0.001 ? "<0.1%" : fmt::format("{:.1f}%", 100 * *share);
}

std::vector<std::string> problem_path_lines(const model::Problem& problem) {
  std::vector<std::string> lines;
  std::size_t width = 0;
  for (const model::ProblemHop& hop : problem.path) {
    lines.push_back(printable(fmt::format("{} -> {}:", hop.source, hop.destination)));
    width = std::max(width, display_width(lines.back()));
  }
  for (std::size_t i = 0; i < lines.size(); ++i) {
    lines[i].append(width + 1 - display_width(lines[i]), ' ');
    lines[i] += hop_figures_text(problem.path[i].before, problem.path[i].now);
  }
  return lines;
}

std::string problem_place_text(const model::Problem& problem) {
  if (problem.path.empty() && problem.resource.empty()) return {};
  std::string text = problem.rule->infrastructure ? "" : problem.service;
  if (!problem.node.empty()) text += (text.empty() ? "node " : " on node ") + problem.node;
  if (!problem.resource.empty() && !text.empty()) text += fmt::format(" (resource: {})", problem.resource);
  return printable(text);
}

}  // namespace mesh::cli
