#include "model/catalog/snapshot_file.h"

#include "base/check.h"
#include "base/hash.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(SnapshotHead, MESH_SNAPSHOT_HEAD_FIELDS)
MESH_MESSAGE_TABLE(SnapshotTable, MESH_SNAPSHOT_TABLE_FIELDS)
MESH_MESSAGE_TABLE(SnapshotEnd, MESH_SNAPSHOT_END_FIELDS)

namespace {

constexpr std::size_t kFrontBytes = 5;  // kind and length
constexpr std::size_t kChecksumBytes = 8;
constexpr DecodeLimits kPayloadLimits{.size_max = kSnapshotRecordBytesMax, .memory_max = 64 * kSnapshotRecordBytesMax};

}  // namespace

// --- tally

void SnapshotTally::add(const RowChange& row) {
  SnapshotTable& table = tables_[row.table_id];
  table.table_id = row.table_id;
  ++table.rows;
  table.hash += row_hash(row.table_id, row.key, *row.value);
}

SnapshotEnd SnapshotTally::end() const {
  SnapshotEnd end;
  for (const auto& [id, table] : tables_) end.tables.push_back(table);
  return end;
}

// --- writer

void SnapshotWriter::append(Bytes& out, SnapshotKind kind, ByteView payload) {
  CHECK(payload.size() <= kSnapshotRecordBytesMax, "invalid record size of {} bytes", payload.size());
  const std::size_t begin = out.size();
  out.push_back(static_cast<char>(kind));
  append_be32(out, static_cast<std::uint32_t>(payload.size()));
  out.append(payload);
  checksum_ = xxh3_64(ByteView(out).substr(begin), checksum_);
  append_be64(out, checksum_);
}

Bytes SnapshotWriter::begin(const SnapshotHead& head) {
  Bytes out(kSnapshotMagic);
  out.push_back(static_cast<char>(kSnapshotVersion));
  append(out, SnapshotKind::Head, encode(head));
  return out;
}

Bytes SnapshotWriter::rows(std::vector<RowChange> rows) {
  for (const RowChange& row : rows) tally_.add(row);
  ChangeSet payload;
  payload.rows = std::move(rows);
  Bytes out;
  append(out, SnapshotKind::Rows, encode(payload));
  return out;
}

Bytes SnapshotWriter::end() {
  Bytes out;
  append(out, SnapshotKind::End, encode(tally_.end()));
  return out;
}

// --- reader

Error SnapshotReader::damaged(std::string_view what) const {
  return error(Code::Corrupt, "the snapshot is corrupt at byte {}: {}", offset_, what);
}

void SnapshotReader::feed(ByteView bytes) {
  buffer_.erase(0, used_);
  used_ = 0;
  buffer_.append(bytes);
}

Status SnapshotReader::read_magic() {
  const ByteView front(buffer_);
  if (front.starts_with("\x1f\x8b")) return error(Code::Invalid, "this file is an archive; if meshd created it, extract the snapshot with 'tar -xzOf FILE state.bin > STATE'");
  if (!front.starts_with(kSnapshotMagic)) return error(Code::Invalid, "not a meshd snapshot (the MESHSNAP header is missing)");
  const auto version = static_cast<std::uint8_t>(front[kSnapshotMagic.size()]);
  if (version != kSnapshotVersion)
    return error(Code::Unsupported, "the snapshot has format version {}, but this release reads {}: use the release that wrote it, or a later one",
                 version, kSnapshotVersion);
  used_ = kSnapshotMagic.size() + 1;
  offset_ = used_;
  begun_ = true;
  return {};
}

Result<std::optional<SnapshotReader::Record>> SnapshotReader::next() {
  if (!begun_) {
    if (buffer_.size() <= kSnapshotMagic.size()) return std::optional<Record>();
    MESH_TRY_STATUS(read_magic());
  }
  const ByteView rest = ByteView(buffer_).substr(used_);
  if (complete_ && !rest.empty()) return damaged("trailing data");
  if (rest.size() < kFrontBytes) return std::optional<Record>();
  const std::size_t length = read_be32(rest.substr(1));
  if (length > kSnapshotRecordBytesMax) return damaged(fmt::format("invalid record size of {} bytes", length));
  const std::size_t size = kFrontBytes + length;
  if (rest.size() < size + kChecksumBytes) return std::optional<Record>();
  const std::uint64_t checksum = xxh3_64(rest.substr(0, size), checksum_);
  if (checksum != read_be64(rest.substr(size))) return damaged(fmt::format("checksum mismatch in a record of {} bytes", length));
  Record record;
  record.kind = static_cast<SnapshotKind>(rest.front());
  record.payload = rest.substr(kFrontBytes, length);
  MESH_TRY_STATUS(take(record));
  checksum_ = checksum;
  used_ += size + kChecksumBytes;
  offset_ += size + kChecksumBytes;
  return std::optional(std::move(record));
}

Status SnapshotReader::take(Record& record) {
  if ((record.kind == SnapshotKind::Head) == headed_) return damaged("records are out of order");
  switch (record.kind) {
    case SnapshotKind::Head: {
      MESH_TRY(head, decode<SnapshotHead>(record.payload, kPayloadLimits).context("while reading the snapshot header"));
      head_ = std::move(head);
      headed_ = true;
      return {};
    }
    case SnapshotKind::Rows:
      return take_rows(record);
    case SnapshotKind::End: {
      MESH_TRY(end, decode<SnapshotEnd>(record.payload, kPayloadLimits).context("while reading the snapshot trailer"));
      if (end != tally_.end()) return damaged("the rows do not match the trailer");
      end_ = std::move(end);
      complete_ = true;
      return {};
    }
  }
  return error(Code::Unsupported, "the snapshot contains a record of kind {} at byte {}, which requires a later release",
               static_cast<unsigned>(record.kind), offset_);
}

Status SnapshotReader::take_rows(Record& record) {
  MESH_TRY(changes, decode<ChangeSet>(record.payload, kPayloadLimits).context("while reading snapshot rows"));
  for (const RowChange& row : changes.rows) {
    std::pair<TableId, Bytes> place(row.table_id, row.key);
    if (!row.value || (last_ && place <= *last_)) return damaged("a row has no value or is out of order");
    if (table_name(row.table_id).empty())
      return error(Code::Unsupported, "the snapshot contains table {} from a later release: restore it with that release", row.table_id.value());
    tally_.add(row);
    last_ = std::move(place);
  }
  record.rows = std::move(changes.rows);
  return {};
}

Status SnapshotReader::finish() const {
  if (complete_ && used_ == buffer_.size()) return {};
  if (!begun_) return error(Code::Invalid, "not a meshd snapshot: the file has only {} bytes", buffer_.size());
  return error(Code::Corrupt, "the snapshot is truncated at byte {}, in the record that starts at byte {}",
               offset_ + buffer_.size() - used_, offset_);
}

}  // namespace mesh::model
