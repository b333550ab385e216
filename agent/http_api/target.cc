#include "agent/http_api/target.h"

#include <algorithm>

#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "model/names.h"

namespace mesh::agent {

std::string_view Target::sameness_group() const {
  const std::string_view name = query.get("sameness-group").value_or("");
  return name.empty() ? query.get("sg").value_or("") : name;
}

bool Target::flag(std::string_view name) const {
  const auto value = query.get(name);
  return value && *value != "0" && !model::same_name(*value, "false");
}

Result<std::optional<std::uint64_t>> Target::number(std::string_view name) const {
  const auto text = query.get(name);
  // An empty cas must not turn a conditional write into an unconditional one.
  if (!text || (text->empty() && name != "cas")) return std::optional<std::uint64_t>();
  const auto value = parse_integer<std::uint64_t>(*text);
  if (!value) return error(Code::Invalid, "{}: \"{}\" is not a whole number from 0 to 2^64-1", name, *text);
  return value;
}

Result<ReadOptions> read_options(const Target& target) {
  ReadOptions options;
  if (target.query.items().empty()) return options;
  const bool stale = target.flag("stale");
  const bool consistent = target.flag("consistent");
  options.cached = target.flag("cached");
  if (consistent && (stale || options.cached)) {
    return error(Code::Invalid, "{}, consistent: mutually exclusive; specify only one", stale ? "stale" : "cached");
  }
  if (stale) options.mode = model::ReadMode::Stale;
  if (consistent) options.mode = model::ReadMode::Consistent;
  MESH_TRY(index, target.number("index"));
  options.min_index = index.value_or(0);
  if (const auto wait = target.query.get("wait"); wait && !wait->empty()) {
    const auto duration = parse_duration(*wait);
    if (!duration || *duration < Duration{0}) {
      return error(Code::Invalid, "wait: \"{}\" is not a duration such as 10s or 1m30s", *wait).because(ErrorCause::InvalidDuration);
    }
    if (*duration > Duration{0}) options.wait = std::min<Duration>(*duration, kWaitMax);
  }
  return options;
}

Status check_place(const net::QueryParameters& query, const net::HttpHeaders& headers) {
  const auto check = [](std::string_view name, std::string_view value) -> Status {
    if (value.empty() || value == "default" || value == "*") return {};
    return error(Code::Invalid, "{}: \"{}\" is not supported: a mesh has one namespace and partition, \"default\"", name, value);
  };
  for (const auto& [parameter, value] : query.items())
    if (const std::string_view name = parameter; name == "ns" || name == "partition")
      MESH_TRY_STATUS(check(name, value));
  for (const std::string_view name : {"X-Consul-Namespace", "X-Consul-Partition"}) MESH_TRY_STATUS(check(name, headers.get(name).value_or("")));
  return {};
}

Status check_datacenter(std::string_view dc, std::string_view own) {
  if (dc.empty() || model::same_name(dc, own)) return {};
  return no_path_to(dc, fmt::format("this request can only be served in \"{}\"", own));
}

Error no_path_to(std::string_view dc, std::string_view reason) {
  return error(Code::Precondition, "No path to datacenter \"{}\": {}", dc, reason);
}

}  // namespace mesh::agent
