// A saved state. The bytes are read as a file, and, since hardly any change keeps a checksum right, as records that are framed
// first: each a kind and a length in two bytes. Cut in other places the same comes out.
#include <cstddef>
#include <cstdint>

#include "base/check.h"
#include "base/hash.h"
#include "model/catalog/snapshot_file.h"

using namespace mesh;
using namespace mesh::model;

namespace {

Bytes framed(ByteView bytes) {
  Bytes out(kSnapshotMagic);
  out.push_back(static_cast<char>(kSnapshotVersion));
  std::uint64_t checksum = 0;
  while (bytes.size() > 3) {
    const std::size_t wanted = static_cast<unsigned char>(bytes[1]) * std::size_t{256} + static_cast<unsigned char>(bytes[2]);
    const ByteView payload = bytes.substr(3, wanted);
    const std::size_t begin = out.size();
    out.push_back(bytes[0]);
    append_be32(out, static_cast<std::uint32_t>(payload.size()));
    out += payload;
    checksum = xxh3_64(ByteView(out).substr(begin), checksum);
    append_be64(out, checksum);
    bytes.remove_prefix(3 + payload.size());
  }
  return out;
}

struct Outcome {
  std::size_t rows = 0;
  std::string why;
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

Outcome read(ByteView file, std::size_t piece) {
  Outcome out;
  SnapshotReader reader;
  while (!file.empty()) {
    reader.feed(file.substr(0, piece));
    file.remove_prefix(std::min(piece, file.size()));
    while (true) {
      const auto record = reader.next();
      if (!record.ok()) {
        out.why = record.error().message;
        return out;
      }
      if (!*record) break;
      out.rows += (*record)->rows.size();
    }
  }
  if (const Status whole = reader.finish(); !whole.ok()) out.why = whole.error().message;
  return out;
}

void check(ByteView file) { CHECK(read(file, 1 << 20) == read(file, 7), "pieces of another size read differently"); }

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView bytes(reinterpret_cast<const char*>(data), size);
  check(bytes);
  check(framed(bytes));
  return 0;
}
