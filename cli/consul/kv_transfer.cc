// `kv export` and `kv import`, in the format of the Consul commands of the same names.
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/base64.h"
#include "base/text/encoding.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/migrate/consul_data.h"
#include "model/kv/kv.h"
#include "model/names.h"
#include "model/rpc/txn.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kKvExportBytesMax = std::size_t{1} << 30;
constexpr std::size_t kKvExportValuesMax = 16'000'000;
constexpr Duration kKvTransferTimeout = minutes(1);
constexpr JsonLimits kKvExportLimits{
    .size_max = kKvExportBytesMax, .unique_names = true, .values_max = kKvExportValuesMax};

#define MESH_EXPORTED_KEY_FIELDS(F)       \
  F(1, std::string, key, "key", "")       \
  F(2, std::uint64_t, flags, "flags", "") \
  F(3, Bytes, value, "value", "", kBytes)
struct ExportedKey {
  MESH_MESSAGE(ExportedKey, MESH_EXPORTED_KEY_FIELDS)
};
MESH_MESSAGE_TABLE(ExportedKey, MESH_EXPORTED_KEY_FIELDS)

std::string without_leading_slashes(const std::string& key) {
  return key.substr(std::min(key.find_first_not_of('/'), key.size()));
}

// One read, so that the export is a consistent snapshot.
Result<JsonValue> read_key_tree(Client& client, const std::string& prefix) {
  std::string body;
  const auto response =
      client.fetch("/v1/kv/" + url_escape(prefix, "/") + "?recurse", [&body](ByteView piece) -> Status {
        if (body.size() + piece.size() > kKvExportBytesMax)
          return error(Code::Overloaded, "the export exceeds 1 GiB; export one prefix at a time");
        body += piece;
        return {};
      });
  if (!response.ok())
    return response.error().code == Code::NotFound ? Result<JsonValue>(JsonValue()) : response.error();
  if (response->headers.get("X-Consul-Results-Filtered-By-ACLs") == "true")
    fmt::print(stderr, "warning: the export omits keys that the token cannot read\n");
  return parse_json(body, kKvExportLimits);
}

Status export_keys(Invocation& run) {
  MESH_TRY(client, run.client(kKvTransferTimeout));
  MESH_TRY(tree,
           read_key_tree(*client, run.argument_count() > 0 ? without_leading_slashes(run.argument(0)) : ""));
  std::string_view separator = "[\n";
  for (const JsonValue& item : tree.items()) {
    MESH_TRY(entry, from_json<ExportedKey>(item));
    run.print(fmt::format("{}\t{{\n\t\t\"key\": {},\n\t\t\"flags\": {},\n\t\t\"value\": \"{}\"\n\t}}",
                          separator, json_text(JsonValue(entry.key)), entry.flags,
                          base64_encode(entry.value)));
    separator = ",\n";
  }
  run.print(tree.items().empty() ? "[]\n" : "\n]\n");
  return {};
}

// Tools that store numbers as doubles quote 64-bit flags.
JsonValue unquote_flags(const JsonValue& item) {
  const auto flags = parse_json(item.string_at("flags"));
  return flags.ok() ? json_with(item, "flags", *flags) : item;
}

Result<ExportedKey> read_exported_key(const JsonValue& item, const std::string& prefix) {
  MESH_TRY(entry, from_json<ExportedKey>(unquote_flags(item), {.refuse_unknown = true, .allow_idle = true}));
  if (entry.key.empty()) return error(Code::Invalid, "key is missing");
  entry.key.insert(0, prefix);
  if (const std::string fault = model::text_fault(entry.key, model::kKvKeyMax); !fault.empty())
    return error(Code::Invalid, "key {}", fault);
  if (entry.value.size() > model::kKvValueMax)
    return error(Code::Invalid, "the value of '{}' exceeds {} bytes", entry.key, model::kKvValueMax);
  return entry;
}

// For YAML, CSV, the output of `kv get`, and log lines that were redirected together with an export.
Error with_export_hint(Error failure, std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  if (text.starts_with('[')) return failure;
  failure.message += " The file must contain only the JSON list that 'kv export' prints, starting with '['.";
  return failure;
}

Result<std::vector<ExportedKey>> read_export(const std::string& path, std::string prefix) {
  if (!prefix.empty() && !prefix.ends_with('/')) prefix += '/';
  MESH_TRY(text, read_input_file(path == "-" ? "/dev/stdin" : path, ByteCount{kKvExportBytesMax}));
  if (text.starts_with("\x1f\x8b"))
    return error(
        Code::Invalid,
        "{} is compressed with gzip; decompress it first, or use 'meshctl migrate' if it is a Consul "
        "snapshot",
        path);
  text = decode_text(text);
  const auto parsed = parse_json(text, kKvExportLimits).context("{}", path);
  if (!parsed.ok()) return with_export_hint(parsed.error(), text);
  const JsonValue& json = *parsed;
  if (!json.is_list()) return error(Code::Invalid, "{}: expected the list that 'kv export' prints", path);
  std::vector<ExportedKey> entries;
  for (const JsonValue& item : json.items()) {
    MESH_TRY(entry, read_exported_key(item, prefix).context("{}: entry {}", path, entries.size() + 1));
    entries.push_back(std::move(entry));
  }
  return entries;
}

// Writes as many entries as fit in one transaction, and returns their number.
Result<std::size_t> write_key_batch(Client& client, std::span<const ExportedKey> entries) {
  std::string body;
  JsonWriter out(body);
  out.begin_list();
  std::size_t count = 0;
  for (const ExportedKey& entry : entries.first(std::min(entries.size(), model::kTxnOpsMax))) {
    if (count != 0 && body.size() + entry.value.size() > model::kKvValueMax) break;
    out.begin_object();
    out.key("KV");
    out.begin_object();
    out.key("Verb");
    out.string("set");
    write_members(out, entry);
    out.end_object();
    out.end_object();
    ++count;
  }
  out.end_list();
  MESH_TRY_STATUS(client.call(net::HttpMethod::Put, "/v1/txn", body));
  return count;
}

Status import_keys(Invocation& run) {
  MESH_TRY_STATUS(reject_empty_flag(run, "prefix"));
  const std::string& path = run.argument(0);
  MESH_TRY(entries, read_export(path.substr(path.starts_with('@') ? 1 : 0),
                                without_leading_slashes(run.flag("prefix"))));
  MESH_TRY(client, run.client(kKvTransferTimeout));
  for (std::size_t done = 0; done < entries.size();) {
    MESH_TRY(count, write_key_batch(*client, std::span(entries).subspan(done))
                        .context("after importing {} of {} keys", done, entries.size()));
    done += count;
  }
  run.show(JsonValue(JsonMembers{{"Imported", JsonValue(entries.size())}}),
           fmt::format("imported {} {}\n", entries.size(), entries.size() == 1 ? "key" : "keys"));
  return {};
}

}  // namespace

std::vector<Command> kv_transfer_commands() {
  return {
      {.path = "kv export",
       .summary = "Print keys as JSON in Consul's export format",
       .arguments = {{.name = "PREFIX", .help = "key prefix (default: all keys)", .optional = true}},
       .flags = {dc_flag()},
       .examples = {{"meshctl kv export app/ > app.json", "save the keys, flags and values under app/"}},
       .run = export_keys},
      {.path = "kv import",
       .summary = "Write the keys of a meshctl or Consul export",
       .details = "Validates the complete file before writing. Existing keys are overwritten, and\n"
                  "none are deleted. An interrupted import can be repeated.",
       .arguments = {{.name = "FILE", .help = "the export, or - for standard input"}},
       .flags = {{.name = "prefix", .value = "PREFIX", .help = "import the keys under this folder"},
                 dc_flag()},
       .examples = {{"meshctl kv import app.json --prefix staging", "write app/color as staging/app/color"}},
       .run = import_keys}};
}

}  // namespace mesh::cli
