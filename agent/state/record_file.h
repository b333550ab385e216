// A file that holds a list of checksummed records (docs/internals/formats/catalog-cache.md): its bytes are made and read here, the
// disk is the caller's. Pure; any thread.
//
// Limits: kRecordBytesMax per record; the caller bounds the file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/function.h"
#include "base/result.h"

namespace mesh::agent {

inline constexpr std::size_t kRecordBytesMax = std::size_t{16} << 20;

struct RecordFileKind {
  std::string_view magic;  // 8 bytes
  std::uint8_t version = 1;
  bool appendable = false;  // has no end marker, and may end after any record
};

class RecordFileWriter {
 public:
  // Continues a file that already has `records` records.
  explicit RecordFileWriter(const RecordFileKind& kind, std::uint64_t records = 0);
  // REQUIRES 1 to kRecordBytesMax bytes.
  void add(ByteView record);
  // The bytes produced since the last call.
  [[nodiscard]] Bytes take() { return std::exchange(out_, {}); }
  // The rest of the file, with the end marker; the writer is used up.
  [[nodiscard]] Bytes finish();

 private:
  void put(ByteView record);

  Bytes out_;
  std::uint64_t ordinal_ = 0;
};

// Returns the next bytes of a file, valid until the next call. Returns fewer only at the end.
using RecordSource = UniqueFunction<Result<ByteView>(std::size_t size)>;
// Borrows the bytes of the file.
[[nodiscard]] RecordSource memory_source(ByteView file);

class RecordFileReader {
 public:
  // Corrupt (not such a file, empty), Unsupported (another version).
  [[nodiscard]] static Result<RecordFileReader> open(const RecordFileKind& kind, ByteView file);
  [[nodiscard]] static Result<RecordFileReader> stream(const RecordFileKind& kind, RecordSource source);
  // The next record, borrowed from the source; none at the end. Corrupt: cut, a wrong checksum, bytes behind the end.
  [[nodiscard]] Result<std::optional<ByteView>> next();

 private:
  RecordFileReader(RecordSource source, bool appendable)
      : source_(std::move(source)), appendable_(appendable) {}

  RecordSource source_;
  bool appendable_;
  std::uint64_t ordinal_ = 0;
};

}  // namespace mesh::agent
