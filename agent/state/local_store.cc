#include "agent/state/local_store.h"

#include "agent/checks/sidecar_health.h"
#include "agent/state/record_file.h"
#include "agent/state/reserved_file.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(LocalRecord, MESH_LOCAL_RECORD_FIELDS)
MESH_MESSAGE_TABLE(LocalStoreReserve, MESH_LOCAL_STORE_RESERVE_FIELDS)

namespace {

constexpr RecordFileKind kStoreKind{.magic = "meshlocl", .version = 1};
constexpr mode_t kStoreFileMode = 0600;

#define MESH_LOCAL_STORE_HEADER_FIELDS(F)                        \
  F(1, model::NodeId, node_id, "NodeID", "whose services")       \
  F(2, WallTime, saved_at, "SavedAt", "when it was written")     \
  F(3, std::string, boot_id, "BootID", "empty if unknown")
struct LocalStoreHeader {
  MESH_MESSAGE(LocalStoreHeader, MESH_LOCAL_STORE_HEADER_FIELDS)
};
MESH_MESSAGE_TABLE(LocalStoreHeader, MESH_LOCAL_STORE_HEADER_FIELDS)

constexpr RecordFileKind kStoreReserveKind{.magic = "meshlocr", .version = 1, .appendable = true};

RecordFileWriter store_writer(const LocalState& local, WallTime saved_at, std::string_view boot_id = {}) {
  RecordFileWriter writer(kStoreKind);
  LocalStoreHeader header;
  header.node_id = local.node().id;
  header.saved_at = saved_at;
  header.boot_id = boot_id;
  writer.add(encode(header));
  return writer;
}

LocalRecord service_record(const LocalService& service, bool with_sidecar) {
  LocalRecord record;
  record.service = service.settings ? service.settings->registered : service.instance;
  if (service.sidecar && with_sidecar && !service.has_file_direct_port()) record.sidecar = *service.sidecar;
  record.sidecar_use = static_cast<std::uint32_t>(service.sidecar_use);
  record.in_allocation = service.in_allocation();
  record.registered_at = service.registered_at;
  record.sidecar_target = service.sidecar_target;
  record.ignored_fields = service.ignored_fields;
  record.claims = service.claims;
  record.preserve_client_ip = service.settings ? service.settings->preserve_client_ip : service.preserve_client_ip;
  return record;
}

// A TTL promises something for its time only; what the agent runs itself is found out anew within an interval.
bool is_young(const model::CheckDefinition& check, Duration age) {
  return age >= Duration{} && age < (check.ttl != Duration{} ? check.ttl : kStoredStatusAgeMax);
}

// The time to deregistration has no bearing on a result, and an upgrade can raise it.
bool tests_the_same(model::CheckDefinition a, const model::CheckDefinition& b) {
  a.deregister_after = b.deregister_after;
  return a == b;
}

class Restorer {
 public:
  Restorer(const StoredLocal& stored, Duration age, LocalState& local) : stored_(stored), age_(age), local_(local) {}

  std::vector<std::string> run() {
    for (const LocalRecord& record : stored_.records)
      if (record.service) add_service(*record.service, record);
    for (const LocalRecord& record : stored_.records) {
      if (record.service && record.sidecar) add_sidecar(record);
      if (record.claims) set_claims(record);
      if (record.check && record.from_api) add_check(*record.check);
      if (record.check && is_young(*record.check, age_)) set_status(record);
    }
    for (const LocalRecord& record : stored_.draining)
      if (record.service && record.sidecar && record.in_allocation && local_.sidecars_enabled()) resume_drain(record);
    return std::move(refused_);
  }

 private:
  void add_service(const model::ServiceInstance& instance, const LocalRecord& record) {
    if (local_.services().contains(instance.id)) return;
    model::ServiceDefinition definition = model::definition_of(instance);
    definition.preserve_client_ip = record.preserve_client_ip;
    note("service", instance.id, local_.add_service(definition, {.source = Source::Api, .now = record.registered_at, .restored = true,
                                                                              .ignored_fields = record.ignored_fields, .sidecar_target = record.sidecar_target,
                                                                              .in_namespace = record.in_allocation}));
  }

  void set_claims(const LocalRecord& record) {
    const std::string& id = record.service ? record.service->id : record.configured_id;
    const LocalService* service = local_.services().find(id);
    if (service != nullptr && (service->source == Source::Api) == record.service.has_value()) local_.set_claims(id, *record.claims);
  }

  void add_check(const model::CheckDefinition& check) {
    if (local_.checks().contains(check.check_id)) return;
    const bool runs = !model::check_type(check).empty();  // else it keeps something out of service
    note("check", check.check_id,
         runs ? local_.add_check(check, Source::Api) : local_.begin_maintenance(check.service_id, check.notes));
  }

  void add_sidecar(const LocalRecord& record) {
    const LocalService* parent = local_.services().find(record.service->id);
    if (parent == nullptr || parent->source != Source::Api || parent->has_file_direct_port()) return;
    // A sidecar that was only stored stays so, because its name and checks were never authorized.
    const bool known = record.sidecar_use <= static_cast<std::uint32_t>(SidecarUse::DirectPort) && record.sidecar->port != 0;
    const SidecarUse use = known ? static_cast<SidecarUse>(record.sidecar_use) : SidecarUse::Stored;
    note("service", record.sidecar->id, local_.set_sidecar(record.service->id, *record.sidecar, use));
  }

  // If the service is still registered, only its sidecar was draining.
  void resume_drain(const LocalRecord& record) {
    const LocalService* registered = local_.services().find(record.service->id);
    const bool only_sidecar = registered != nullptr;
    if (only_sidecar && (registered->sidecar || !registered->in_allocation())) return;
    add_service(*record.service, record);
    add_sidecar(record);
    (void)(only_sidecar ? local_.remove_service(record.sidecar->id) : local_.drain_service(record.service->id));
  }

  // A check that is another one now, or gone, starts anew.
  void set_status(const LocalRecord& record) {
    const LocalCheck* check = local_.checks().find(record.check->check_id);
    if (check == nullptr || !tests_the_same(check->definition, *record.check)) return;
    // The process that passed the check did not survive the reboot.
    const bool is_run = check->row.type != "ttl" && check->row.type != "alias";
    if (stored_.from_earlier_boot && is_run && record.status != model::CheckStatus::Critical) return;
    (void)local_.report_check(record.check->check_id, record.status, record.output);
    if (record.reported_at) local_.note_report(record.check->check_id, *record.reported_at + age_);  // nobody could report meanwhile
  }

  void note(std::string_view what, std::string_view id, const Status& status) {
    if (!status.ok()) refused_.push_back(fmt::format("{} {}: {}", what, id, status.error().message));
  }

  const StoredLocal& stored_;
  Duration age_;
  LocalState& local_;
  std::vector<std::string> refused_;
};

}  // namespace

// Blocking. A reserved copy names the regular file that it overrides, so it lapses when any release replaces that.
class LocalStore::Files {
 public:
  explicit Files(const std::string& directory)
      : directory_(directory), path_(directory + "/local"), draining_path_(directory + "/draining"), reserve_(directory, "reserve", ReservedFile::Kind::Durable) {}

  [[nodiscard]] const std::string& path() const { return path_; }

  Result<Bytes> read() {
    auto bytes = read_file(path_, ByteCount{kLocalStoreBytesMax});
    hash_ = bytes.ok() ? xxh3_64(*bytes) : 0;
    LocalStoreReserve newest;
    reserve_.load([&newest](RecordSource slot) {
      auto copy = parse_store_reserve(std::move(slot));
      if (!copy.ok() || copy->generation <= newest.generation) return false;
      newest = std::move(*copy);
      return true;
    });
    generation_ = newest.generation;
    has_copy_ = !newest.file.empty();
    if (has_copy_ && newest.replaces == hash_) bytes = std::move(newest.file);
    (void)reserve_.reserve();
    return bytes;
  }

  std::vector<LocalRecord> read_draining(const model::NodeId& node_id) {
    const auto bytes = read_file(draining_path_, ByteCount{kLocalStoreBytesMax});
    has_draining_ = bytes.ok();
    if (!bytes.ok()) return {};
    auto stored = parse_local_store(*bytes, node_id);
    if (!stored.ok() || wall_now() - stored->saved_at > kAllocationDrainMax) return {};
    return std::move(stored->records);
  }

  Written write(const LocalState& local) {
    write_draining(local);  // first, so that a crash leaves a service in at least one of the files
    const Bytes bytes = encode_local_store(local, wall_now(), boot_id_);
    if (bytes.size() > kLocalStoreBytesMax)
      return {error(Code::Overloaded, "this node's services take {} MiB; the storage limit is {}", bytes.size() >> 20,
                    kLocalStoreBytesMax >> 20)};
    Status status = make_dirs(directory_);
    if (status.ok()) status = write_file_atomic(path_, bytes, {.mode = kStoreFileMode});
    if (status.ok()) {
      hash_ = xxh3_64(bytes);
      (void)reserve_.reserve();
      if (has_copy_) write_reserve({});  // a copy that overrides no file would apply again if the file were lost
    } else if (bytes.size() < kReservedSlotBytes) {
      // The write may have failed after the rename.
      if (const auto present = read_file(path_, ByteCount{kLocalStoreBytesMax}); present.ok()) hash_ = xxh3_64(*present);
      return {status, write_reserve(bytes)};
    }
    return {status};
  }

 private:
  // A separate file, because an older release would register these services again. A failure only ends their drain
  // at the next restart.
  void write_draining(const LocalState& local) {
    RecordFileWriter writer = store_writer(local, wall_now());
    bool any = false;
    for (const auto& [id, service] : local.services()) {
      if (!service.sidecar_draining) continue;
      writer.add(encode(service_record(service, true)));
      any = true;
    }
    if (any && write_file_atomic(draining_path_, writer.finish(), {.mode = kStoreFileMode}).ok()) has_draining_ = true;
    else if (has_draining_) has_draining_ = !remove_tree(draining_path_).ok();
  }

  bool write_reserve(const Bytes& file) {
    RecordFileWriter slot(kStoreReserveKind);
    slot.add(encode(LocalStoreReserve{++generation_, hash_, file}));
    const bool written = reserve_.write(generation_, slot.take()).ok();
    has_copy_ = !file.empty() || !written;
    return written;
  }

  const std::string boot_id_ = read_boot_id();
  std::string directory_;
  std::string path_;
  std::string draining_path_;
  bool has_draining_ = false;  // that file may exist
  ReservedFile reserve_;
  std::uint64_t hash_ = 0;  // of the regular file
  std::uint64_t generation_ = 0;
  bool has_copy_ = false;  // the newest slot may hold one
};

std::string read_boot_id() {
  const auto id = read_file("/proc/sys/kernel/random/boot_id", ByteCount{64});
  return id.ok() ? *id : std::string();
}

Bytes encode_local_store(const LocalState& local, WallTime saved_at, std::string_view boot_id) {
  RecordFileWriter writer = store_writer(local, saved_at, boot_id);
  for (const auto& [id, service] : local.services()) {
    if (service.source == Source::File && service.claims != ClaimRecord{})
      writer.add(encode(LocalRecord{.claims = service.claims, .configured_id = id}));
    if (service.source != Source::Api || service.draining) continue;
    writer.add(encode(service_record(service, !service.sidecar_draining)));
  }
  for (const auto& [id, check] : local.checks()) {
    LocalRecord record;
    record.check = check.definition;
    record.from_api = check.source == Source::Api;
    record.status = check.row.status;
    record.output = check.row.output;
    record.reported_at = check.reported_at;
    writer.add(encode(record));
  }
  return writer.finish();
}

Result<StoredLocal> parse_local_store(ByteView file, const model::NodeId& node_id, std::string_view boot_id) {
  MESH_TRY(reader, RecordFileReader::open(kStoreKind, file));
  MESH_TRY(first, reader.next());
  if (!first) return error(Code::Corrupt, "the header is missing");
  MESH_TRY(header, decode<LocalStoreHeader>(*first));
  if (header.node_id != node_id)
    return error(Code::Precondition, "the file belongs to node {}, but this is node {}", header.node_id.text(), node_id.text());
  StoredLocal stored{.saved_at = header.saved_at, .records = {}};
  stored.from_earlier_boot = !header.boot_id.empty() && !boot_id.empty() && header.boot_id != boot_id;
  for (;;) {
    MESH_TRY(bytes, reader.next());
    if (!bytes) return stored;
    if (stored.records.size() == 3 * kLocalServicesMax + kLocalChecksMax + 1)  // each, its sidecar and the node may be in maintenance
      return error(Code::Corrupt, "the file exceeds the agent's limit on services and checks");
    MESH_TRY(record, decode<LocalRecord>(*bytes));
    stored.records.push_back(std::move(record));
  }
}

Result<LocalStoreReserve> parse_store_reserve(RecordSource slot) {
  MESH_TRY(reader, RecordFileReader::stream(kStoreReserveKind, std::move(slot)));
  MESH_TRY(record, reader.next());
  return decode<LocalStoreReserve>(record.value_or(ByteView()));
}

std::vector<std::string> restore_local(const StoredLocal& stored, WallTime now, LocalState& local) {
  return Restorer(stored, now - stored.saved_at, local).run();
}

LocalStore::LocalStore(net::Loop& loop, net::WorkQueue& disk, const std::string& data_dir,
                       UniqueFunction<void()> on_saved)
    : disk_(disk),
      files_(std::make_shared<Files>(data_dir + "/services")),
      on_saved_(std::move(on_saved)),
      timer_(loop, [this] { write(); }) {}

std::optional<StoredLocal> LocalStore::load(const model::NodeId& node_id) {
  const auto bytes = files_->read();
  if (!bytes.ok() && bytes.error().code == Code::NotFound) return std::nullopt;
  auto stored = bytes.ok() ? parse_local_store(*bytes, node_id, read_boot_id()) : Result<StoredLocal>(bytes.error());
  if (stored.ok()) stored->draining = files_->read_draining(node_id);
  if (stored.ok()) return std::move(stored).value();
  LOG_WARN("cannot restore the services from the previous run; register them again", {"file", files_->path()},
           {"why", stored.error()});
  return std::nullopt;
}

void LocalStore::changed(LocalState local) {
  waiting_ = std::move(local);
  urgent_ = true;
  attempted_revision_ = 0;  // a repeated request has the same revision, and gets a new attempt
  if (!writing_) write();
}

void LocalStore::status_changed(LocalState local) {
  waiting_ = std::move(local);
  if (!writing_ && timer_.deadline() == kNever) timer_.start_after(kLocalStoreStatusDelay);
}

void LocalStore::flush(LocalState local) {
  waiting_ = std::move(local);
  write();
}

std::optional<Status> LocalStore::outcome(std::uint64_t revision) const {
  if (revision <= saved_revision_) return Status();
  return revision <= attempted_revision_ ? std::optional(last_write_) : std::nullopt;
}

void LocalStore::write() {
  timer_.stop();
  LocalState local = *std::exchange(waiting_, std::nullopt);
  urgent_ = false;
  writing_ = true;
  disk_.run([local, files = files_] { return files->write(local); },
            [this, local](Written result) { written(local, std::move(result)); });
}

void LocalStore::written(LocalState local, Written result) {
  const Status& status = result.file;
  writing_ = false;
  attempted_revision_ = local.revision();
  if (status.ok() || result.reserved) saved_revision_ = local.revision();
  ++counts_.writes_total;
  if (!status.ok()) {
    ++counts_.failures_total;
    if (last_write_.ok()) LOG_WARN("cannot save this node's services", {"file", files_->path()}, {"why", status.error()});
  }
  last_write_ = status;
  if (!status.ok() && !waiting_ && status.error().code != Code::Overloaded) waiting_ = std::move(local);
  if (waiting_ && urgent_) write();
  else if (waiting_) timer_.start_after(kLocalStoreStatusDelay);
  on_saved_();
}

}  // namespace mesh::agent
