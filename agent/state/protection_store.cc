#include "agent/state/protection_store.h"

#include <utility>

#include "agent/reports/host_ports.h"
#include "agent/state/record_file.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

constexpr RecordFileKind kProtectionFile{.magic = "meshprot", .version = 1};
constexpr Duration kOwnAddressesRest = seconds(1);

#define MESH_STORED_PROTECTIONS_FIELDS(F)        \
  F(1, std::string, cluster_id, "ClusterID", "") \
  F(2, std::uint64_t, index, "Index", "")        \
  F(3, Protections, services, "Services", "")    \
  F(4, ListOf<std::string>, local_addresses, "LocalAddresses", "")
struct StoredProtections {
  MESH_MESSAGE(StoredProtections, MESH_STORED_PROTECTIONS_FIELDS)
};
MESH_MESSAGE_TABLE(StoredProtections, MESH_STORED_PROTECTIONS_FIELDS)

Result<StoredProtections> read_protections(const std::string& path) {
  MESH_TRY(bytes, read_file(path, ByteCount{kRecordBytesMax}));
  MESH_TRY(reader, RecordFileReader::open(kProtectionFile, bytes));
  MESH_TRY(record, reader.next());
  if (!record) return error(Code::Corrupt, "the file is empty");
  return decode<StoredProtections>(*record, {.size_max = kRecordBytesMax, .memory_max = 8 * kRecordBytesMax});
}

Status write_protections(const StoredProtections& stored, const std::string& path) {
  const Bytes record = encode(stored);
  if (record.size() > kRecordBytesMax)
    return error(Code::Invalid, "they take {} bytes; the limit is {}", record.size(), kRecordBytesMax);
  RecordFileWriter writer(kProtectionFile);
  if (!record.empty()) writer.add(record);
  return write_file_atomic(path, writer.finish(), {.mode = 0600});
}

Protections protections_in(const model::Catalog& catalog) {
  Protections found;
  for (const model::Intention* intention : catalog.intentions())
    if (intention->protection && intention->source == model::kAnyService)
      found[model::fold_name(intention->destination)] = *intention->protection;
  return found;
}

}  // namespace

void ProtectionStore::open(net::WorkQueue& disk, const std::string& data_dir, std::string cluster_id) {
  disk_ = &disk;
  path_ = data_dir + "/protection";
  cluster_id_ = std::move(cluster_id);
  auto stored = read_protections(path_);
  if (!stored.ok() && stored.error().code != Code::NotFound) {
    LOG_ERROR("cannot load the protected services; their ports are closed once the agent has a catalog",
              {"file", path_}, {"cause", stored.error()});
    unsaved_ = true;
  }
  if (!stored.ok() || stored->cluster_id != cluster_id_) return;
  index_ = stored->index;
  local_addresses_ = {stored->local_addresses.begin(), stored->local_addresses.end()};
  protections_ = std::make_shared<const Protections>(std::move(stored->services));
}

bool ProtectionStore::follow(const model::Catalog& catalog, MonoTime fresh_at) {
  if (fresh_at < trusted_from_ && catalog.index() < index_) return false;
  const std::uint64_t hash = catalog.table_hash(model::kTableIntentions);
  bool changed = false;
  if (std::exchange(intentions_hash_, hash) != hash) {
    Protections found = protections_in(catalog);
    changed = found != *protections_;
    if (changed) protections_ = std::make_shared<const Protections>(std::move(found));
  }
  if (changed || catalog.index() < index_) {
    index_ = catalog.index();
    unsaved_ = true;
  }
  if (std::exchange(unsaved_, false)) save();
  return changed;
}

bool ProtectionStore::locate(LocalState& local, MonoTime now) {
  LocalAddresses found = local.protected_addresses();
  std::erase_if(found, [&](const std::string& address) { return !is_local(local, address, now); });
  if (found != local_addresses_) {
    local_addresses_ = found;
    save();
  }
  if (found == *local.local_addresses()) return false;
  local.set_local_addresses(std::make_shared<const LocalAddresses>(std::move(found)));
  return true;
}

bool ProtectionStore::is_local(const LocalState& local, const std::string& address, MonoTime now) {
  if (local_addresses_.contains(address) && !local.has_resolved(address)) return true;
  if (!own_read_at_ || now >= *own_read_at_ + kOwnAddressesRest) {
    own_read_at_ = now;
    if (auto own = OwnAddresses::read(); own.ok()) own_ = std::move(*own);
  }
  return application_ip(local, address, own_).has_value();
}

// After a failure, the next change or heartbeat of the catalog repeats the write.
void ProtectionStore::save() {
  if (disk_ == nullptr) return;
  StoredProtections stored;
  stored.cluster_id = cluster_id_;
  stored.index = index_;
  stored.services = *protections_;
  stored.local_addresses = {local_addresses_.begin(), local_addresses_.end()};
  disk_->run_latest(
      path_, [all = std::move(stored), path = path_] { return write_protections(all, path); },
      [this](const Status& written) {
        if (written.ok()) return;
        unsaved_ = true;
        LOG_WARN("cannot save the protected services", {"file", path_}, {"cause", written.error()});
      });
}

}  // namespace mesh::agent
