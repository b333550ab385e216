// Empty files that joining creates in the data directory. Each enables behavior that an upgrade from
// an earlier release must not enable automatically. Pure; any thread.
#pragma once

#include <string>

namespace mesh::model {

// Consul's files follow Consul's rules in full (consul_upgrade.h), and so do sidecar targets.
[[nodiscard]] inline std::string consul_rules_path(const std::string& data_dir) {
  return data_dir + "/consul-rules";
}

// conf_dir_all_formats defaults to true.
[[nodiscard]] inline std::string all_formats_path(const std::string& data_dir) {
  return data_dir + "/all-formats";
}

// http_config.remote_diagnostics defaults to true.
[[nodiscard]] inline std::string remote_diagnostics_path(const std::string& data_dir) {
  return data_dir + "/remote-diagnostics";
}

// A listener on ::1 can be a service's application without a `process` rule that vouches for it.
[[nodiscard]] inline std::string ipv6_loopback_path(const std::string& data_dir) {
  return data_dir + "/ipv6-loopback";
}

// The default for bind is the source address of the route to the servers, which differed from the default
// route's at the join.
[[nodiscard]] inline std::string server_route_path(const std::string& data_dir) {
  return data_dir + "/server-route";
}

// The tokens in token_persistence.import_from are imported automatically.
[[nodiscard]] inline std::string token_import_path(const std::string& data_dir) {
  return data_dir + "/token-import";
}

}  // namespace mesh::model
