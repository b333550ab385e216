// Names of systemd units, templates and their instances; see systemd.unit(5). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

namespace mesh {

// "worker@.service" for "worker@1.service" and for itself. Empty if the unit is neither.
[[nodiscard]] inline std::string template_of_unit(std::string_view unit) {
  const std::size_t at = unit.find('@');
  if (at == 0 || at == std::string_view::npos || !unit.ends_with(".service")) return {};
  return std::string(unit.substr(0, at)) + "@.service";
}

[[nodiscard]] inline bool is_template_unit(std::string_view unit) {
  return !unit.empty() && unit == template_of_unit(unit);
}

// Turns systemctl's pattern "worker@*.service" into the template. Other names are unchanged.
[[nodiscard]] inline std::string canonical_unit(std::string_view unit) {
  const std::size_t at = unit.find('@');
  const bool is_pattern = at != 0 && at != std::string_view::npos && unit.substr(at) == "@*.service";
  return is_pattern ? template_of_unit(unit) : std::string(unit);
}

// Whether `name` is the unit or its template.
[[nodiscard]] inline bool covers_unit(std::string_view name, std::string_view unit) {
  return !name.empty() && (name == unit || name == template_of_unit(unit));
}

// The control group of a system unit without Slice=, relative to the root.
[[nodiscard]] inline std::string default_cgroup_of(std::string_view unit) {
  std::string path = "system.slice/";
  if (!template_of_unit(unit).empty()) {
    path += "system-";
    for (const char c : unit.substr(0, unit.find('@')))
      path += c == '-' ? "\\x2d" : c == '\\' ? "\\x5c" : std::string(1, c);
    path += ".slice/";
  }
  return path.append(unit);
}

}  // namespace mesh
