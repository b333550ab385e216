#include "model/config/ui_config.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/config/config.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ConfigUi, MESH_CONFIG_UI_FIELDS)

std::vector<std::string> ui_config_errors(const ConfigUi& ui) {
  std::vector<std::string> errors;
  const auto allowed = [](char c) {
    return is_letter(c) || is_digit(c) || std::string_view(".-_:[]").find(c) != std::string_view::npos;
  };
  for (const std::string& host : ui.hosts) {
    if (host.empty() || !std::ranges::all_of(host, allowed))
      errors.push_back(
          fmt::format("ui.hosts: \"{}\" is not NAME or NAME:PORT, such as mesh.example.com", host));
  }
  const std::string url = ui.dashboard_url.value_or("");
  if (!url.empty() && !url.starts_with("http://") && !url.starts_with("https://"))
    errors.push_back(fmt::format("ui.dashboard_url: \"{}\" must start with http:// or https://", url));
  return errors;
}

std::string ui_url(const Config& config) {
  const bool https = config.ports.http == kPortOff;
  const std::int32_t port = https ? config.ports.https : config.ports.http;
  if (!config.ui.is_enabled() || port == kPortOff) return {};
  std::string host(https ? config.https_address() : config.http_address());
  if (host == "0.0.0.0") host = "127.0.0.1";
  if (host == "::") host = "::1";
  if (host.find(':') != std::string::npos) host = "[" + host + "]";
  return fmt::format("{}://{}:{}/ui/", https ? "https" : "http", host, port);
}

}  // namespace mesh::model
