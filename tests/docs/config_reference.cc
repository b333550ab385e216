// Generates the key tables of docs/reference/configuration.md from the field tables. The page supplies only
// each key's position and description. Without --write, fails if the page is stale.
#include <fmt/format.h>

#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "base/os/file.h"
#include "base/schema/message_tree.h"
#include "model/config/config.h"

namespace mesh {
namespace {

using Rows = std::map<std::string, std::string>;  // key -> generated cells

// Some members are named differently from their key, such as the one for tokens.default.
std::string key_name(const FieldRow& field) {
  std::string name(field.json.substr(0, field.json.find('|')));
  if (same_spelling(name, field.name)) return std::string(field.name);
  for (char& c : name)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return name;
}

std::string element_type(const FieldRow& field) {
  if (field.kind == FieldKind::Bool) return "boolean";
  if (field.kind == FieldKind::Int || field.kind == FieldKind::Uint) return "integer";
  if (field.kind == FieldKind::Double) return "number";
  if (field.kind == FieldKind::Interval) return "duration";
  if (field.kind == FieldKind::Message) return "object";
  if (field.kind != FieldKind::Enum) return "string";
  std::string values;
  for (const EnumRow& value : field.element->enumeration().rows)
    values += fmt::format("{}`{}`", values.empty() ? "" : ", ", value.text);
  return values;
}

bool is_collection(const FieldRow& field) {
  return field.shape == FieldShape::List || field.shape == FieldShape::Map;
}

std::string type_cell(const FieldRow& field) {
  if (!is_collection(field)) return element_type(field);
  return fmt::format("{} of {}s", field.shape == FieldShape::List ? "list" : "map", element_type(field));
}

// Setting a key to its default must not change the effective configuration.
Status check_default(const std::string& key, std::string_view value) {
  std::string yaml = fmt::format("{}: {}\n", key, value);
  if (const auto dot = key.find('.'); dot != std::string::npos) yaml.replace(dot, 1, ":\n  ");
  model::ConfigTexts texts;
  texts.yaml.push_back({"default", yaml});
  MESH_TRY(config, model::parse_config({}, texts));
  config.written.reset();
  config.dns = {};  // the agent applies these defaults, so only their syntax is checked here
  if (config == model::effective_config({})) return {};
  return error(Code::Invalid, "{}: the field table has the default {}, but Config has another", key, value);
}

// A field's doc string states a fixed default as "default VALUE".
Result<std::string> default_cell(const std::string& key, const FieldRow& field) {
  constexpr std::string_view kMarker = "default ";
  const auto start = field.doc.rfind(kMarker);
  if (start == std::string_view::npos || field.doc.find("default:") < start)
    return std::string(field.kind == FieldKind::Bool && field.shape == FieldShape::One ? "`false`" : "unset");
  std::string_view value = field.doc.substr(start + kMarker.size());
  value = value.substr(0, value.find_first_of(":;"));
  if (value.find(' ') != std::string_view::npos) return std::string("unset");  // depends on other keys
  MESH_TRY_STATUS(check_default(key, value));
  return fmt::format("`{}`", value);
}

std::string flag_cell(const std::string& key) {
  for (const model::Setting& setting : model::settings())
    if (setting.path == key) return fmt::format("`--{}`", setting.flag);
  return {};
}

Status add_rows(const MessageTable& table, const std::string& prefix, bool section_reloads, Rows& rows) {
  for (const FieldRow& field : table.rows) {
    const std::string key = prefix + key_name(field);
    const bool reloads = section_reloads || field.has(model::kReloadable);
    if (field.kind == FieldKind::Message && !is_collection(field)) {
      MESH_TRY_STATUS(add_rows(field.element->message(), key + ".", reloads, rows));
      continue;
    }
    MESH_TRY(value, default_cell(key, field));
    rows[key] =
        fmt::format("{} | {} | {} | {}", type_cell(field), value, flag_cell(key), reloads ? "yes" : "no");
  }
  return {};
}

// Takes the line's key out of `rows`.
Result<std::string> generate_row(const std::string& line, Rows& rows) {
  const std::string key = line.substr(3, line.find('`', 3) - 3);
  const auto row = rows.extract(key);
  if (row.empty()) return error(Code::Invalid, "{} is unknown or listed twice; delete its row", key);
  const auto last_cell = line.rfind('|', line.size() - 2);
  if (last_cell == 0 || line.find_first_not_of(" |", last_cell) == std::string::npos)
    return error(Code::Invalid, "{} has no description; write one in its last cell", key);
  return fmt::format("| `{}` | {} {}", key, row.mapped(), line.substr(last_cell));
}

Status update_page(const std::string& path, bool write) {
  Rows rows;
  MESH_TRY_STATUS(add_rows(model::ConfigFile::table(), "", false, rows));
  MESH_TRY(page, read_file(path, ByteCount{1 << 20}));
  std::istringstream lines(page);
  std::string output;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("| `")) {
      MESH_TRY(row, generate_row(line, rows));
      if (!write && row != line) return error(Code::Invalid, "stale row; --write changes it to:\n{}", row);
      line = row;
    }
    output += line + "\n";
  }
  if (!rows.empty())
    return error(Code::Invalid, "a key is missing; add \"| `{}` | DESCRIPTION |\" and run with --write",
                 rows.begin()->first);
  if (!write) return {};
  return write_file_atomic(path, output, {.mode = 0644});
}

}  // namespace
}  // namespace mesh

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  const bool write = arguments.size() == 2 && arguments.front() == "--write";
  if (!write && arguments.size() != 1) {
    fmt::print(stderr, "usage: config_reference [--write] docs/reference/configuration.md\n");
    return 2;
  }
  const mesh::Status status = mesh::update_page(arguments.back(), write);
  if (!status.ok()) fmt::print(stderr, "{}: {}\n", arguments.back(), status.error().message);
  return status.ok() ? 0 : 1;
}
