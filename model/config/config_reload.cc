#include "model/config/config_reload.h"

#include <fmt/format.h>

#include "base/check.h"

namespace mesh::model {
namespace {

void copy_config_field(const MessageTable& table, const FieldRow& row, const void* from, void* to) {
  Bytes bytes;
  encode_message(bytes, {table.name, {&row, 1}}, from);
  const Status copied = decode_message(bytes, table, to, {});
  CHECK(copied.ok(), "cannot copy configuration key {}", row.name);
}

bool is_config_section(const FieldRow& row) {
  return row.kind == FieldKind::Message &&
         (row.shape == FieldShape::One || row.shape == FieldShape::Optional);
}

// Creates the section if it is absent.
void* config_section(ConfigFile& file, const FieldRow& row) {
  return row.container == nullptr ? row.in(&file) : row.container->add(row.in(&file), {});
}

// The defaults plus one key of `file`: `row`, or `nested` within it. Comparing two of these treats an omitted
// key and its explicit default as equal.
Config defaults_with_key(const ConfigFile& file, const FieldRow& row, const FieldRow* nested) {
  ConfigFile outer;
  copy_config_field(ConfigFile::table(), row, &file, &outer);
  if (nested == nullptr) return effective_config(outer);
  ConfigFile inner;
  copy_config_field(row.element->message(), *nested, config_section(outer, row), config_section(inner, row));
  return effective_config(inner);
}

// Adds the values that loading derives from sources other than the keys themselves.
ConfigFile resolved_config_file(const Config& config) {
  ConfigFile file = *config.written;
  file.dns = config.dns;
  file.tokens = config.tokens;
  file.addresses = config.addresses;
  return file;
}

Config config_from_file(ConfigFile file) {
  Config config = effective_config(file);
  config.written = std::make_shared<const ConfigFile>(std::move(file));
  return config;
}

}  // namespace

std::vector<std::string> keys_for_restart(const Config& running, const Config& next) {
  const auto differs = [&](const FieldRow& row, const FieldRow* nested) {
    return defaults_with_key(*running.written, row, nested) != defaults_with_key(*next.written, row, nested);
  };
  std::vector<std::string> keys;
  for (const FieldRow& row : ConfigFile::table().rows) {
    if (row.has(kReloadable) || !differs(row, nullptr)) continue;
    if (!is_config_section(row)) {
      keys.emplace_back(row.name);
      continue;
    }
    for (const FieldRow& nested : row.element->message().rows) {
      if (!nested.has(kReloadable) && differs(row, &nested))
        keys.push_back(fmt::format("{}.{}", row.name, nested.name));
    }
  }
  return keys;
}

Config config_after_reload(const Config& running, const Config& next) {
  ConfigFile before = resolved_config_file(running);
  ConfigFile after = resolved_config_file(next);
  ConfigFile merged;
  for (const FieldRow& row : ConfigFile::table().rows) {
    if (row.has(kReloadable) || !is_config_section(row)) {
      copy_config_field(ConfigFile::table(), row, row.has(kReloadable) ? &after : &before, &merged);
      continue;
    }
    for (const FieldRow& nested : row.element->message().rows) {
      const void* from = config_section(nested.has(kReloadable) ? after : before, row);
      copy_config_field(row.element->message(), nested, from, config_section(merged, row));
    }
  }
  return config_from_file(std::move(merged));
}

Bytes encode_config(const Config& config) { return encode(resolved_config_file(config)); }

Result<Config> decode_config(ByteView bytes) {
  MESH_TRY(file, decode<ConfigFile>(bytes));
  return config_from_file(std::move(file));
}

}  // namespace mesh::model
