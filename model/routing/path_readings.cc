#include "model/routing/path_readings.h"

#include "base/ascii.h"
#include "base/text/uri.h"
#include "model/routing/mesh_entry.h"

namespace mesh::model {
namespace {

bool has_hex_digits(std::string_view text, std::size_t at, std::size_t count) {
  const std::string_view digits = text.substr(std::min(at, text.size()), count);
  return digits.size() == count && std::ranges::all_of(digits, [](char c) { return hex_value(c) >= 0; });
}

// Some servers decode these, each in its own way.
bool has_unicode_escape(std::string_view path) {
  for (std::size_t at = path.find('%'); at != std::string_view::npos; at = path.find('%', at + 1))
    if (has_hex_digits(path, at + 2, 4) && to_lower(path[at + 1]) == 'u') return true;
  return false;
}

std::string decode_one(std::string_view path, std::string_view escape, char decoded) {
  std::string out;
  std::size_t copied = 0;
  for (std::size_t at = path.find('%'); at != std::string_view::npos; at = path.find('%', at + 1)) {
    if (!same_text(path.substr(at, escape.size()), escape)) continue;
    if (decoded == '%' && !has_hex_digits(path, at + escape.size(), 2)) continue;
    out.append(path.substr(copied, at - copied)).push_back(decoded);
    copied = at + escape.size();
  }
  return out.append(path.substr(copied));
}

std::string backslashes_as_slashes(std::string_view path) {
  std::string out(path);
  std::ranges::replace(out, '\\', '/');
  return out;
}

std::string merge_slashes(std::string_view path) {
  return normalize_segments(path, {.keep_dot_segments = true, .merge_slashes = true});
}

// URL parsers read //NAME/PATH as a host and a path.
std::string skip_host(std::string_view path) {
  if (!path.starts_with("//")) return std::string(path);
  const std::size_t slash = path.find('/', path.find_first_not_of('/'));
  return slash == std::string_view::npos ? "/" : std::string(path.substr(slash));
}

// Dot segments must not cancel a delimiter at which a second parser would stop.
std::string stop_before_dots(std::string_view path, std::string_view delimiter) {
  const std::size_t at = path.find(delimiter);
  return std::string(path.find("..", at) == std::string_view::npos ? path : path.substr(0, at));
}

// A step is skipped unless the path contains its trigger. Each result begins with a slash.
struct ReadingStep {
  std::string_view trigger;
  std::string (*apply)(std::string_view path);
};
constexpr ReadingStep kReadingSteps[] = {
    {"", normalize_escapes},
    {"%2", [](std::string_view path) { return decode_one(path, "%2f", '/'); }},
    {"%5", [](std::string_view path) { return decode_one(path, "%5c", '/'); }},
    {"%3", [](std::string_view path) { return decode_one(path, "%3b", ';'); }},
    {"%25", [](std::string_view path) { return decode_one(path, "%25", '%'); }},
    {"%00", [](std::string_view path) { return std::string(path.substr(0, path.find("%00"))); }},
    {"%3F", [](std::string_view path) { return stop_before_dots(path, "%3F"); }},
    {"%23", [](std::string_view path) { return stop_before_dots(path, "%23"); }},
    {";", [](std::string_view path) { return stop_before_dots(path, ";"); }},
    {"\\", backslashes_as_slashes},
    {";", without_parameters},
    {"//", merge_slashes},
    {"//", skip_host},
    {"/.", without_dot_segments},
    {"%2", [](std::string_view path) { return normalize_segments(path, {}); }},
};

}  // namespace

std::optional<std::vector<std::string>> path_readings(std::string_view path) {
  if (path == "*") return {{"*", "/", "/*"}};
  if (!path.starts_with('/') || has_unicode_escape(path)) return std::nullopt;
  std::vector<std::string> readings{std::string(path)};
  std::size_t bytes = path.size();
  for (std::size_t next = 0; next < readings.size(); ++next) {
    for (const auto& [trigger, apply] : kReadingSteps) {
      if (readings[next].find(trigger) == std::string::npos) continue;
      std::string reading = apply(readings[next]);
      if (std::ranges::find(readings, reading) != readings.end()) continue;
      bytes += reading.size();
      if (readings.size() == kPathReadingsMax || bytes > kPathReadingsBytesMax) return std::nullopt;
      readings.push_back(std::move(reading));
    }
  }
  return readings;
}

}  // namespace mesh::model
