#include "agent/state/record_file.h"

#include "base/check.h"
#include "base/hash.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kMagicBytes = 8;
constexpr std::size_t kHeadBytes = 12;  // of a record: length, checksum

}  // namespace

RecordFileWriter::RecordFileWriter(const RecordFileKind& kind, std::uint64_t records) : ordinal_(records) {
  CHECK(kind.magic.size() == kMagicBytes);
  if (records > 0) return;
  out_.append(kind.magic);
  out_.push_back(static_cast<char>(kind.version));
}

void RecordFileWriter::add(ByteView record) {
  CHECK(!record.empty() && record.size() <= kRecordBytesMax, "a record of {} bytes", record.size());
  put(record);
}

void RecordFileWriter::put(ByteView record) {
  append_be32(out_, static_cast<std::uint32_t>(record.size()));
  append_be64(out_, xxh3_64(record, ordinal_++));
  out_.append(record);
}

Bytes RecordFileWriter::finish() {
  put({});
  return std::move(out_);
}

RecordSource memory_source(ByteView file) {
  return [file](std::size_t size) mutable -> Result<ByteView> {
    const ByteView piece = file.substr(0, size);
    file.remove_prefix(piece.size());
    return piece;
  };
}

Result<RecordFileReader> RecordFileReader::open(const RecordFileKind& kind, ByteView file) {
  return stream(kind, memory_source(file));
}

Result<RecordFileReader> RecordFileReader::stream(const RecordFileKind& kind, RecordSource source) {
  MESH_TRY(file, source(kMagicBytes + 1));
  if (file.size() <= kMagicBytes || !file.starts_with(kind.magic)) return error(Code::Corrupt, "unrecognized file format");
  const auto version = static_cast<std::uint8_t>(file[kMagicBytes]);
  if (version != kind.version)
    return error(Code::Unsupported, "format version {}; this release supports {}", unsigned{version}, unsigned{kind.version});
  return RecordFileReader(std::move(source), kind.appendable);
}

Result<std::optional<ByteView>> RecordFileReader::next() {
  const auto truncated = [this] { return error(Code::Corrupt, "the file is truncated in record {}", ordinal_); };
  MESH_TRY(head, source_(kHeadBytes));
  if (head.empty() && appendable_) return std::optional<ByteView>();
  if (head.size() < kHeadBytes) return truncated();
  const std::size_t size = read_be32(head);
  const std::uint64_t checksum = read_be64(head.substr(4));
  if (size > kRecordBytesMax) return truncated();
  MESH_TRY(record, source_(size));
  if (record.size() < size) return truncated();
  if (xxh3_64(record, ordinal_) != checksum) return error(Code::Corrupt, "checksum mismatch in record {}", ordinal_);
  ++ordinal_;
  if (!record.empty() || appendable_) return std::optional(record);
  MESH_TRY(rest, source_(1));
  if (!rest.empty()) return error(Code::Corrupt, "trailing bytes after the end marker");
  return std::optional<ByteView>();
}

}  // namespace mesh::agent
