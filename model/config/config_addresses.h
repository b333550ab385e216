// The settings that take address lists and templates. Internal to config.cc. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/config/config.h"

namespace mesh::model {

inline constexpr std::size_t kListenAddressesMax = 32;  // in one setting

// Rewrites lists under client and addresses as the space-separated text that flags and Consul use.
void join_address_lists(YamlNode& root);

// Why `value` is invalid for bind, advertise, client or addresses.*; empty if it is valid. Templates are only
// parsed.
[[nodiscard]] std::string address_setting_error(std::string_view key, std::string_view value);
// The remedy for such an error, or empty.
[[nodiscard]] std::string address_setting_hint(std::string_view key, std::string_view why);

// Evaluates the templates. Errors: Unavailable if one selects nothing, as it may early in a boot; Invalid.
[[nodiscard]] Status resolve_addresses(ConfigFile& file, ListInterfaces list_interfaces);
// The same for advertise_ipv4 and advertise_ipv6. The host works without them, so a template that fails is
// removed. Returns a warning for each.
[[nodiscard]] std::vector<std::string> resolve_dual_stack(ConfigFile& file, ListInterfaces list_interfaces);

// Call this before resolve_addresses().
[[nodiscard]] Config::AddressTemplates address_templates_of(const ConfigFile& file);

}  // namespace mesh::model
