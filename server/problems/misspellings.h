// Finds the mistyped service names behind failing calls. Pure; any thread.
#pragma once

#include "server/problems/problem_finder.h"

namespace mesh::server {

// A service without instances to which the routes of `service` lead, or empty.
[[nodiscard]] std::string missing_route_target(const model::Catalog& catalog, const std::string& service);

// The registered service that `name` most likely means, or empty.
[[nodiscard]] std::string similar_service(const model::Catalog& catalog, std::string_view name);

// An intention that would allow these calls if one of its names were not mistyped, or null.
[[nodiscard]] const model::Intention* mistyped_intention(const ProblemInput& input, std::string_view source,
                                                         std::string_view destination);

}  // namespace mesh::server
