// The `ui` section of the configuration. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/schema/message.h"

namespace mesh::model {

struct Config;

#define MESH_CONFIG_UI_FIELDS(F)                                                              \
  F(1, std::optional<bool>, enabled, "Enabled", "serve /ui/; default: true", kConsulSecurity) \
  F(2, ListOf<std::string>, hosts, "Hosts", "names of reverse proxies, as NAME or NAME:PORT") \
  F(3, std::optional<std::string>, dashboard_url, "DashboardURL", "link for each {{Service.Name}}")
struct ConfigUi {
  MESH_MESSAGE(ConfigUi, MESH_CONFIG_UI_FIELDS)
  [[nodiscard]] bool is_enabled() const { return enabled.value_or(true); }
};

// Each message starts with the key.
[[nodiscard]] std::vector<std::string> ui_config_errors(const ConfigUi& ui);

// The UI's address for a browser on this host. Empty if the UI is disabled or has no TCP port.
[[nodiscard]] std::string ui_url(const Config& config);

}  // namespace mesh::model
