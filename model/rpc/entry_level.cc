#include "model/rpc/entry_level.h"

#include <algorithm>
#include <type_traits>
#include <vector>

#include "model/routing/config_entry.h"

namespace mesh::model {
namespace {

// `Cmd` is Command or const Command.
template <class Cmd>
auto written_entries(Cmd& command) {
  std::vector<std::conditional_t<std::is_const_v<Cmd>, const ConfigEntry, ConfigEntry>*> entries;
  if (command.config_put()) entries.push_back(&command.config_put()->entry);
  if (!command.migrate()) return entries;
  for (auto& item : command.migrate()->items)
    if (item.entry) entries.push_back(&*item.entry);
  return entries;
}

template <class Predicate>
bool any_header_value(const ConfigEntry& entry, Predicate test) {
  const auto in_changes = [&test](const HeaderChanges& changes) {
    const auto matches = [&test](const auto& header) { return test(header.second); };
    return std::ranges::any_of(changes.set, matches) || std::ranges::any_of(changes.add, matches);
  };
  const auto in_headers = [&](const auto& owner) {
    return in_changes(owner.request_headers) || in_changes(owner.response_headers);
  };
  const auto in_filters = [&](const auto& owner) {
    return std::ranges::any_of(owner.filters.headers, in_changes) ||
           std::ranges::any_of(owner.response_filters.headers, in_changes);
  };
  const auto in_listener = [&](const GatewayListener& listener) {
    return std::ranges::any_of(listener.services, in_headers);
  };
  const auto in_rule = [&](const GatewayRule& rule) {
    return in_filters(rule) || std::ranges::any_of(rule.services, in_filters);
  };
  return std::ranges::any_of(entry.routes, in_headers, &ServiceRoute::destination) ||
         std::ranges::any_of(entry.splits, in_headers) || std::ranges::any_of(entry.listeners, in_listener) ||
         std::ranges::any_of(entry.rules, in_rule);
}

template <class Predicate>
bool any_gateway_tls(const ConfigEntry& entry, Predicate test) {
  return test(entry.tls) || std::ranges::any_of(entry.listeners, test, &GatewayListener::tls);
}

bool restricts_tls(const GatewayTls& tls) {
  const bool capped = tls.max_version != EntryTlsVersion::Auto && tls.max_version != EntryTlsVersion::V13;
  return tls.min_version == EntryTlsVersion::V13 || capped || !tls.cipher_suites.empty();
}

// A listener's harmless version matters if it overrides a restriction of the gateway.
bool has_redundant_tls_versions(const ConfigEntry& entry) {
  const auto has_version = [](const GatewayTls& tls) {
    return tls.min_version != EntryTlsVersion::Auto || tls.max_version != EntryTlsVersion::Auto;
  };
  return any_gateway_tls(entry, has_version) && !any_gateway_tls(entry, restricts_tls);
}

bool mixes_catch_all_host(const GatewayListener& listener) {
  return std::ranges::any_of(listener.services, [](const IngressService& service) {
    return service.hosts.size() > 1 && std::ranges::count(service.hosts, "*") != 0;
  });
}

bool is_level_4_entry(const ConfigEntry& entry) {
  const auto was_rejected = [](std::string_view value) {
    return value.size() > kServiceMetaValueMax || value.find('%') != value.rfind('%');
  };
  return has_optional_settings(entry) || !setting_needing_new_agents(entry).empty() ||
         any_header_value(entry, was_rejected) || std::ranges::any_of(entry.listeners, mixes_catch_all_host);
}

// The state machine rejects rows that do not decode.
bool restores_level_4_entry(const RestoreCommand& body) {
  const auto changes = decode<ChangeSet>(body.rows);
  return changes.ok() && std::ranges::any_of(changes->rows, [](const RowChange& row) {
           if (row.table_id != kTableConfig || !row.value) return false;
           const auto entry = decode<ConfigEntry>(*row.value);
           return entry.ok() && is_level_4_entry(*entry);
         });
}

}  // namespace

std::string_view setting_needing_new_agents(const ConfigEntry& entry) {
  if (any_header_value(entry, is_header_template)) return "header variables or %%";
  if (any_gateway_tls(entry, restricts_tls)) return "TLS versions or cipher suites";
  const auto has_several = [](const GatewayTls& tls) { return tls.certificates.size() > 1; };
  return any_gateway_tls(entry, has_several) ? "several certificates on a listener" : "";
}

bool has_optional_settings(const ConfigEntry& entry) {
  return entry.transparent_proxy.dialed_directly.has_value() || has_redundant_tls_versions(entry);
}

void drop_optional_settings(Command& command) {
  const auto clear = [](GatewayTls& tls) { tls.min_version = tls.max_version = EntryTlsVersion::Auto; };
  for (ConfigEntry* entry : written_entries(command)) {
    entry->transparent_proxy.dialed_directly.reset();
    if (!has_redundant_tls_versions(*entry)) continue;
    clear(entry->tls);
    std::ranges::for_each(entry->listeners, clear, &GatewayListener::tls);
  }
  command.level = level_of(command);
}

bool enables_direct_dialing(const Command& command) {
  return std::ranges::any_of(written_entries(command), [](const ConfigEntry* entry) {
    return entry->transparent_proxy.dialed_directly.value_or(false);
  });
}

bool has_level_4_entry(const Command& command) {
  if (command.restore()) return restores_level_4_entry(*command.restore());
  return std::ranges::any_of(written_entries(command),
                             [](const ConfigEntry* entry) { return is_level_4_entry(*entry); });
}

}  // namespace mesh::model
