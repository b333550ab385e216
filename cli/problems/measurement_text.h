// Response times, round trips and error replies as text. What was not measured never reads as zero.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "model/problems/problem.h"

namespace mesh::cli {

// Table cells. Each is one word, because programs split rows at spaces.
inline constexpr std::string_view kUnmeasuredCell = "n/a";
[[nodiscard]] std::string measured_time_cell(std::optional<double> seconds);
[[nodiscard]] std::string measured_share_cell(std::optional<double> share);

// One printable line for each hop, with its time and the other figures that tell something.
[[nodiscard]] std::vector<std::string> problem_path_lines(const model::Problem& problem);
// The place at which the path ends, and its scarce resource. Empty without a path or a resource.
[[nodiscard]] std::string problem_place_text(const model::Problem& problem);

}  // namespace mesh::cli
