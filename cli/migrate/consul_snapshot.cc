#include "cli/migrate/consul_snapshot.h"

#include <algorithm>
#include <charconv>

#include "base/text/time_text.h"
#include "cli/invocation.h"
#include "cli/migrate/msgpack.h"
#include "net/crypto/crypto.h"
#include "net/http/gunzip.h"
#include "net/tar.h"

namespace mesh::cli {
namespace {

enum class ConsulRecord : std::uint8_t {
  Register = 0,
  Key = 2,
  Session = 3,
  LegacyAcl = 4,
  Coordinates = 6,
  Query = 7,
  Autopilot = 9,
  Intention = 12,
  CaRoot = 13,
  CaProvider = 14,
  CaConfig = 15,
  Index = 16,
  Token = 17,
  Policy = 19,
  Entry = 22,
  Role = 23,
  BindingRule = 25,
  AuthMethod = 27,
  Federation = 30,
  VirtualIp = 32,
  Peering = 35,
};

Result<Bytes> decompress_snapshot(ByteView file, std::size_t bytes_max) {
  constexpr std::size_t kChunkBytes = 256 * 1024;
  if (!file.starts_with("\x1f\x8b"))
    return error(Code::Invalid, "not a Consul snapshot; create one with 'consul snapshot save'");
  net::Gunzip gunzip;
  gunzip.feed(file);
  Bytes archive;
  while (true) {
    MESH_TRY(chunk, gunzip.read(kChunkBytes));
    if (chunk.empty()) break;
    if (archive.size() + chunk.size() > bytes_max)
      return error(Code::Invalid, "the snapshot expands to more than {} MiB", bytes_max >> 20);
    archive += chunk;
  }
  if (!gunzip.is_whole()) return error(Code::Corrupt, "the snapshot is truncated");
  return archive;
}

Result<ByteView> verified_state(ByteView archive) {
  constexpr std::size_t kFilesMax = 16;
  std::map<ByteView, ByteView> files;
  while (archive.size() >= net::kTarBlock && archive.front() != '\0') {
    const ByteView header = archive.substr(0, net::kTarBlock);
    archive.remove_prefix(net::kTarBlock);
    std::uint64_t size = UINT64_MAX;
    std::from_chars(header.data() + net::kTarSizeAt, header.data() + net::kTarTimeAt, size, 8);
    if (size > archive.size() || files.size() == kFilesMax)
      return error(Code::Corrupt, "the tar archive is malformed");
    const ByteView content = archive.substr(0, size);
    if (content.starts_with("MESHSNAP"))
      return error(Code::Invalid, "this is a meshd snapshot; use 'meshctl snapshot restore'");
    files[header.substr(0, header.find('\0'))] = content;
    archive.remove_prefix(std::min<std::uint64_t>(size + net::tar_padding(size), archive.size()));
  }
  for (const ByteView name : {"meta.json", "state.bin"}) {
    const std::string line = fmt::format("{}  {}", to_hex(net::sha256(files[name])), name);
    if (files["SHA256SUMS"].find(line) == ByteView::npos)
      return error(Code::Corrupt, "{} is missing or does not match its checksum", name);
  }
  MESH_TRY(meta, parse_json(files["meta.json"]).context("meta.json"));
  if (meta.unsigned_at("Version") != 1)
    return error(Code::Unsupported, "unknown snapshot version; import from the running cluster instead");
  return files["state.bin"];
}

// Go's binary time has a version byte, seconds since the year 1, nanoseconds and the zone. A value in any
// other form stays as it is, and fails validation later.
JsonValue with_text_time(const JsonValue& record, std::string_view name) {
  constexpr std::uint64_t kUnixEpoch = 62'135'596'800, kSecondsMax = 9'000'000'000;
  const Bytes raw = record.string_at(name);
  if (raw.size() < 15 || (raw[0] != 1 && raw[0] != 2)) return record;
  const std::uint64_t since_year_one = read_be64(ByteView(raw).substr(1));
  if (since_year_one == 0) return json_without(record, {name});
  const seconds since_epoch(std::clamp(since_year_one, kUnixEpoch, kUnixEpoch + kSecondsMax) - kUnixEpoch);
  const WallTime time(since_epoch + std::chrono::nanoseconds(read_be32(ByteView(raw).substr(9))));
  return json_with(record, name, JsonValue(format_time(time)));
}

// An entry is a nested encoding of its kind and a request. Some kinds nest the entry itself once more.
Result<JsonValue> snapshot_entry(const JsonValue& record, std::size_t& budget) {
  ByteView nested = record.string().value_or("");
  MESH_TRY(kind, read_msgpack(nested, budget));
  MESH_TRY(request, read_msgpack(nested, budget));
  const JsonValue& entry = request.at("Entry");
  if (entry.is_object()) return json_with(entry, "Kind", std::move(kind));
  nested = entry.string().value_or("");
  MESH_TRY(inner, read_msgpack(nested, budget));
  return json_with(inner, "Kind", std::move(kind));
}

// Consul derives the Protocol of a proxy-defaults from its Config, and hides it only from the API.
JsonValue without_computed_fields(const JsonValue& entry) {
  return entry.string_at("Kind") == "proxy-defaults" ? json_without(entry, {"Protocol"}) : entry;
}

const char* skipped_kind(ConsulRecord type) {
  switch (type) {
    case ConsulRecord::Session:
      return "session";
    case ConsulRecord::Coordinates:
      return "coordinate";
    case ConsulRecord::Autopilot:
      return "autopilot";
    case ConsulRecord::VirtualIp:
      return "virtual IP";
    case ConsulRecord::Peering:
      return "peering";
    case ConsulRecord::CaRoot:
    case ConsulRecord::CaProvider:
    case ConsulRecord::CaConfig:
      return "CA";
    default:
      return "other";
  }
}

void add_registration(ConsulData& data, const JsonValue& record) {
  if (!record.string_at("PeerName").empty()) {
    ++data.skipped["peering"];
    return;
  }
  if (data.datacenter.empty()) data.datacenter = record.string_at("Datacenter");
  ConsulNode& node = data.nodes[record.string_at("Node")];
  if (record.at("Service").is_object()) node.services.push_back(record.at("Service"));
  if (record.at("Check").is_object()) node.checks.push_back(record.at("Check"));
  if (node.node.is_null()) node.node = json_without(record, {"Service", "Check"});
}

Status add_snapshot_record(ConsulData& data, KeyMap& keys, ByteView& state, std::size_t& budget) {
  using model::AclKind;
  const auto type = static_cast<ConsulRecord>(state.front());
  state.remove_prefix(1);
  MESH_TRY(record, read_msgpack(state, budget));
  for (const JsonValue* object : {&std::as_const(record), &record.at("Service")})
    for (const char* field : {"Namespace", "Partition"})
      if (const std::string tenant = object->string_at(field); !tenant.empty() && tenant != "default")
        return error(Code::Unsupported, "namespaces and admin partitions are not supported");
  switch (type) {
    case ConsulRecord::Register:
      add_registration(data, record);
      break;
    case ConsulRecord::Key:
      add_consul_key(keys, record, record.string_at("Value"));
      break;
    case ConsulRecord::Query:
      data.queries.push_back(std::move(record));
      break;
    case ConsulRecord::Intention:
      data.intentions.push_back(std::move(record));
      break;
    case ConsulRecord::Token:
      data.acl[AclKind::Token].push_back(
          with_text_time(with_text_time(record, "CreateTime"), "ExpirationTime"));
      break;
    case ConsulRecord::Policy:
      data.acl[AclKind::Policy].push_back(std::move(record));
      break;
    case ConsulRecord::Role:
      data.acl[AclKind::Role].push_back(std::move(record));
      break;
    case ConsulRecord::BindingRule:
      data.acl[AclKind::BindingRule].push_back(std::move(record));
      break;
    case ConsulRecord::AuthMethod:
      data.acl[AclKind::AuthMethod].push_back(std::move(record));
      break;
    case ConsulRecord::Entry: {
      MESH_TRY(entry, snapshot_entry(record, budget));
      data.entries.push_back(without_computed_fields(entry));
      break;
    }
    case ConsulRecord::Index:
      if (record.string_at("Key") == "kvs" || record.string_at("Key") == "tombstones")
        data.key_index = std::max(data.key_index, record.unsigned_at("Value"));
      break;
    case ConsulRecord::LegacyAcl:
      return error(Code::Unsupported, "ACLs from before Consul 1.4 are not supported; upgrade Consul first");
    case ConsulRecord::Federation:
      data.inventory->datacenters.insert(record.at("State").string_at("Datacenter"));
      break;
    case ConsulRecord::CaConfig:
      data.inventory->leaf_ttl = consul_leaf_ttl(record);
      [[fallthrough]];
    default:
      ++data.skipped[skipped_kind(type)];
  }
  return {};
}

}  // namespace

Result<ConsulData> read_consul_state(ByteView state) {
  const std::size_t size = state.size();
  std::size_t budget = kConsulRecordValuesMax;
  MESH_TRY(header, read_msgpack(state, budget));
  if (header.unsigned_at("LastIndex") == 0) return error(Code::Corrupt, "state.bin has no header");
  ConsulData data;
  data.inventory = ConsulInventory();
  KeyMap keys;
  for (std::size_t values = 0; !state.empty(); values += kConsulRecordValuesMax - budget) {
    if (values > kConsulSnapshotValuesMax) return error(Code::Invalid, "the snapshot has too many records");
    budget = kConsulRecordValuesMax;
    const std::size_t offset = size - state.size();
    MESH_TRY_STATUS(add_snapshot_record(data, keys, state, budget).context("state.bin, byte {}", offset));
  }
  data.keys = std::make_shared<const KeyMap>(std::move(keys));
  return data;
}

Result<ConsulData> read_consul_snapshot(ByteView file, std::size_t bytes_max) {
  MESH_TRY(archive, decompress_snapshot(file, bytes_max));
  MESH_TRY(state, verified_state(archive));
  return read_consul_state(state);
}

}  // namespace mesh::cli
