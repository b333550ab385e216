// Path templates: paths that differ in an id are one. "/users/42/orders" is "/users/{}/orders"; "{}" is one segment, "*" at the end all
// that follows. Pure; any thread.
//
// A segment is an id if it is a number or a date, a UUID, at least 8 hexadecimal digits with a decimal one among them, at least 16
// characters with 4 decimal digits, or has an '@' inside. Any other stands for itself, until there are too many
// in its place: "{*}", fold_paths(). That is also what is over 64 characters, or looks like a template itself.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "model/policy/intention.h"

namespace mesh::model {

inline constexpr std::size_t kTemplateBytesMax = 256;   // what is longer or deeper ends with '*'
inline constexpr std::size_t kTemplateDepthMax = 12;    // segments
inline constexpr std::size_t kSegmentsApartMax = 30;    // in one place, with all else the same; more are "{*}"
inline constexpr std::size_t kTemplatesMax = kPermissionsMax;  // of one method between two services; more are cut to what they begin with

// Adds the template of a path. REQUIRES that normal_path() gave the path.
void append_path_template(std::string& out, std::string_view path);

// Whether every path of `part` is one of `whole`, too.
[[nodiscard]] bool covers(std::string_view whole, std::string_view part);

// What each of these becomes so that none covers another, no place has over kSegmentsApartMax names, and there are `max` at most.
[[nodiscard]] std::map<std::string, std::string> fold_paths(const std::vector<std::string>& templates, std::size_t max = kTemplatesMax);

// Whether `added`, which is one of the templates, gives fold_paths() work that the others do not. Takes linear time.
// REQUIRES that no other template covers it.
[[nodiscard]] bool needs_folding(const std::vector<std::string_view>& templates, std::string_view added);

// What matches the paths of the template, and others only where these have something very like an id.
[[nodiscard]] HttpMatch match_of(std::string_view path_template);

// Paths of the template, with ids of several kinds and names, for what decides by path.
[[nodiscard]] std::vector<std::string> sample_paths(std::string_view path_template);

}  // namespace mesh::model
