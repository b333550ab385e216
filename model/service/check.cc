#include "model/service/check.h"

#include <algorithm>
#include <array>

#include "base/text/integer.h"
#include "model/names.h"

namespace mesh::model {

MESH_ENUM_TABLE(CheckStatus, MESH_CHECK_STATUS_VALUES)
MESH_MESSAGE_TABLE(TextList, MESH_TEXT_LIST_FIELDS)
MESH_ENUM_TABLE(ScriptChecks, MESH_SCRIPT_CHECKS_VALUES)
MESH_MESSAGE_TABLE(Flap, MESH_FLAP_FIELDS)
MESH_MESSAGE_TABLE(CheckDefinition, MESH_CHECK_DEFINITION_FIELDS)
MESH_MESSAGE_TABLE(Check, MESH_CHECK_FIELDS)

namespace {

auto check_kinds(const CheckDefinition& check) {
  using Kind = std::pair<std::string_view, bool>;
  return std::array{Kind{"http", !check.http.empty()},
                    Kind{"tcp", !check.tcp.empty()},
                    Kind{"grpc", !check.grpc.empty()},
                    Kind{"ttl", check.ttl != Duration{}},
                    Kind{"udp", !check.udp.empty()},
                    Kind{"h2ping", !check.h2ping.empty()},
                    Kind{check.container.empty() ? "script" : "docker", !check.args.empty()},
                    Kind{"os_service", !check.os_service.empty()},
                    Kind{"listener", !check.listener.empty()},
                    Kind{"alias", !check.alias_service.empty() || !check.alias_node.empty()}};
}

std::string check_socket_fault(const CheckDefinition& check) {
  if (check.listener.starts_with('/')) {
    if (const std::string fault = socket_path_fault(check.listener); !fault.empty()) return "listener " + fault;
  } else if (!check.listener.empty() && !is_socket_address(std::string_view(check.listener).substr(check.listener.starts_with("udp://") ? 6 : 0))) {
    return fmt::format("listener \"{}\" is not a valid address; write it as 10.0.0.5:3306, [::1]:3306, udp://127.0.0.1:514 or /run/app.sock", check.listener.substr(0, 64));
  }
  if (check.socket_path.empty()) return {};
  if (!check.http.starts_with("http://") && check.tcp.empty() && check.grpc.empty() && check.h2ping.empty())
    return "socket_path is valid only with tcp, grpc, h2ping or an http:// URL";
  const std::string fault = socket_path_fault(check.socket_path);
  return fault.empty() ? fault : "socket_path " + fault;
}

}  // namespace

bool is_socket_address(std::string_view text) {
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || parse_integer<std::uint16_t>(text.substr(colon + 1)).value_or(0) == 0) return false;
  const std::string_view ip = text.substr(0, colon);
  const bool brackets = ip.size() > 2 && ip.front() == '[' && ip.back() == ']';
  const bool v6 = ip.find(':') != std::string_view::npos;
  return brackets == v6 && is_ip(std::string(brackets ? ip.substr(1, ip.size() - 2) : ip));
}

std::string socket_path_fault(std::string_view path) {
  if (path.starts_with('/') && !path.ends_with('/') && text_fault(path, kUnixBindBytesMax).empty()) return {};
  return fmt::format("\"{}\" is not a valid socket path; use an absolute path of at most {} bytes, such as /run/app.sock", path.substr(0, 64), kUnixBindBytesMax);
}

std::string_view check_type(const CheckDefinition& definition) {
  for (const auto& [name, set] : check_kinds(definition))
    if (set) return name;
  return "";
}

std::string check_definition_fault(const CheckDefinition& definition) {
  constexpr std::string_view kKinds = "http, tcp, grpc, ttl, udp, h2ping, args, os_service, alias_service and listener (conf.d only)";
  if (const auto fault = text_fault(definition.check_id, kCheckIdMax); !fault.empty()) return "check_id " + fault;
  const std::string id = fold_name(definition.check_id);
  if (same_name(id, kSerfHealth) || id == "_node_maintenance" || id.starts_with("_service_maintenance:")) return "check_id is reserved for a built-in check";
  int kinds = 0;
  for (const auto& [name, set] : check_kinds(definition)) kinds += set;
  if (kinds != 1) return fmt::format("a check {} one of {}", kinds == 0 ? "needs" : "can have only", kKinds);
  const Flap& flap = definition.flap;
  if (flap.falls == 1 || flap.falls > kFlapFallsMax) return fmt::format("flap.falls must be from 2 to {}", kFlapFallsMax);
  if (std::min(flap.within, flap.hold) < Duration{} || std::max({flap.within, flap.hold, definition.interval}) > hours(24 * 365))
    return "flap.within, flap.hold and interval must be from 0s to a year";
  if (definition.ttl < Duration{}) return "ttl is negative";
  if (definition.timeout < Duration{}) return "timeout is negative";
  if (definition.deregister_after < Duration{}) return "deregister_critical_service_after is negative";
  if (definition.interval != Duration{} && definition.interval < kCheckIntervalMin) {
    return "interval must be at least 100ms";
  }
  const bool web = definition.http.starts_with("http://") || definition.http.starts_with("https://");
  if (!definition.http.empty() && !web) return "http is not a URL that starts with http:// or https://";
  return check_socket_fault(definition);
}

}  // namespace mesh::model
