#include "model/config/config_addresses.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/schema/message_tree.h"

namespace mesh::model {
namespace {

void join_address_list(YamlNode& list) {
  const auto is_text = [](const YamlNode& item) { return item.kind == YamlNode::Kind::Scalar; };
  if (list.items.empty() || !std::ranges::all_of(list.items, is_text)) return;
  list.kind = YamlNode::Kind::Scalar;
  for (const YamlNode& item : std::exchange(list.items, {}))
    list.scalar += (list.scalar.empty() ? "" : " ") + item.scalar;
}

Result<std::vector<std::string>> resolve_address_list(std::string_view key, const std::string& text,
                                                      ListInterfaces list_interfaces) {
  if (list_interfaces == nullptr || !is_address_template(text)) return split_addresses(text);
  MESH_TRY(interfaces, list_interfaces());
  MESH_TRY(expanded, expand_address_template(text, interfaces).context("{}", key));
  std::vector<std::string> addresses = split_addresses(expanded);
  if (addresses.empty())
    return error(Code::Unavailable, "{}: {} matches no address of this host; compare it with 'ip address'",
                 key, text);
  return addresses;
}

}  // namespace

void join_address_lists(YamlNode& root) {
  for (YamlNode::Entry& entry : root.entries) {
    if (same_spelling(entry.name, "client")) join_address_list(entry.value);
    if (!same_spelling(entry.name, "addresses")) continue;
    for (YamlNode::Entry& listener : entry.value.entries) join_address_list(listener.value);
  }
}

std::string address_setting_error(std::string_view key, std::string_view value) {
  const std::vector<std::string> words = split_addresses(value);
  if (words.empty()) return fmt::format("{}: \"\" is not an IP address", key);
  for (const std::string& word : words) {
    if (is_address_template(word)) {
      if (const auto parsed = expand_address_template(word, {}); !parsed.ok())
        return fmt::format("{}: {}", key, parsed.error().message);
    } else if (!is_network(word) || word.find('/') != std::string::npos) {
      return fmt::format("{}: \"{}\" is not an IP address", key, word);
    } else if (key == (word.find(':') == std::string::npos ? "advertise_ipv6" : "advertise_ipv4")) {
      return fmt::format("{}: \"{}\" is not an IPv{} address", key, word, key.back());
    }
  }
  const std::size_t limit = key == "bind" || key.starts_with("advertise") ? 1 : kListenAddressesMax;
  if (words.size() <= limit) return {};
  return fmt::format("{}: \"{}\" has {} addresses; the limit is {}", key, value, words.size(), limit);
}

std::string address_setting_hint(std::string_view key, std::string_view why) {
  if (why.ends_with("is not an IPv4 address")) return "use advertise_ipv6 for this address";
  if (why.ends_with("is not an IPv6 address")) return "use advertise_ipv4 for this address";
  if (!why.ends_with("is not an IP address")) return {};
  if (key == "advertise_ipv4") return "write it as 10.0.0.1";
  return key == "advertise_ipv6" ? "write it as fd00::1" : "write it as 10.0.0.1 or fd00::1";
}

Status resolve_addresses(ConfigFile& file, ListInterfaces list_interfaces) {
  const std::pair<std::string_view, std::optional<std::string>*> listeners[] = {
      {"bind", &file.bind},
      {"advertise", &file.advertise},
      {"advertise_wan", &file.advertise_wan},
      {"client", &file.client},
      {"addresses.http", &file.addresses.http},
      {"addresses.https", &file.addresses.https},
      {"addresses.dns", &file.addresses.dns}};
  for (const auto& [key, value] : listeners) {
    if (!*value) continue;
    MESH_TRY(addresses, resolve_address_list(key, **value, list_interfaces));
    *value = fmt::format("{}", fmt::join(addresses, " "));
    if (std::string why = address_setting_error(key, **value); !why.empty())
      return Error{Code::Invalid, std::move(why)};
  }
  const auto resolve_entries = [list_interfaces](std::string_view key,
                                                 std::vector<std::string>& entries) -> Status {
    for (const std::string& entry : std::exchange(entries, {})) {
      // Braces in exec= and provider= belong to the command.
      if (!is_address_template(entry) || entry.find('=') < entry.find("{{") ||
          !expand_address_template(entry, {}).ok()) {
        entries.push_back(entry);
        continue;
      }
      MESH_TRY(addresses, resolve_address_list(key, entry, list_interfaces));
      entries.insert(entries.end(), addresses.begin(), addresses.end());
    }
    return {};
  };
  if (file.dns) MESH_TRY_STATUS(resolve_entries("dns.recursors", file.dns->recursors));
  return resolve_entries("join", file.join);
}

std::vector<std::string> resolve_dual_stack(ConfigFile& file, ListInterfaces list_interfaces) {
  std::vector<std::string> warnings;
  for (const auto& [key, value] : {std::pair("advertise_ipv4", &file.advertise_ipv4),
                                   std::pair("advertise_ipv6", &file.advertise_ipv6)}) {
    std::optional<std::string>& setting = *value;
    if (!setting) continue;
    const auto addresses = resolve_address_list(key, *setting, list_interfaces);
    if (addresses.ok()) setting = fmt::format("{}", fmt::join(*addresses, " "));
    const std::string why = addresses.ok() ? address_setting_error(key, *setting) : addresses.error().message;
    if (why.empty()) continue;
    warnings.push_back(why + "; the setting has no effect for now");
    setting.reset();
  }
  return warnings;
}

Config::AddressTemplates address_templates_of(const ConfigFile& file) {
  const auto if_template = [](const std::optional<std::string>& value) {
    return value && is_address_template(*value) ? *value : std::string();
  };
  return {.bind = if_template(file.bind), .advertise = if_template(file.advertise)};
}

}  // namespace mesh::model
