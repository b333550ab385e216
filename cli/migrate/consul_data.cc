#include "cli/migrate/consul_data.h"

#include "base/text/time_text.h"

namespace mesh::cli {

std::string consul_leaf_ttl(const JsonValue& ca) {
  if (ca.string_at("Provider").empty()) return {};
  const JsonValue& config = ca.at("Config");
  if (const std::uint64_t ns = config.unsigned_at("LeafCertTTL"); ns != 0 && ns <= INT64_MAX)
    return format_duration(
        std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(static_cast<std::int64_t>(ns))));
  const std::string text = config.string_at("LeafCertTTL");
  return text.empty() ? "72h" : text;
}

void add_consul_key(KeyMap& keys, const JsonValue& entry, Bytes value) {
  const std::string key = entry.string_at("Key");
  keys[key] = {.key = key,
               .value = std::move(value),
               .flags = entry.unsigned_at("Flags"),
               .lock_index = entry.unsigned_at("LockIndex"),
               .session = entry.string_at("Session"),
               .create_index = entry.unsigned_at("CreateIndex"),
               .modify_index = entry.unsigned_at("ModifyIndex")};
}

}  // namespace mesh::cli
