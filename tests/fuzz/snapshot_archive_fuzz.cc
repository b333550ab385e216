// The archive around a saved state: the input as gzip, as the tar in it, and as a state that is wrapped and comes out the same.
#include <cstdint>

#include "agent/http_api/v1/snapshot_archive.h"
#include "base/check.h"

using namespace mesh;

namespace {

Result<Bytes> state_in(ByteView archive, std::size_t cut) {
  agent::ArchiveReader reader;
  Bytes state;
  for (const ByteView part : {archive.substr(0, cut), archive.substr(cut)}) {
    reader.feed(part);
    for (;;) {
      MESH_TRY(piece, reader.next());
      if (piece.empty()) break;
      state += piece;
    }
  }
  MESH_TRY_STATUS(reader.finish());
  return state;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  static net::Gzip gzip;
  for (const Bytes& archive : {Bytes(input), gzip.compress(Bytes(input))}) {
    const auto whole = state_in(archive, 0), halved = state_in(archive, archive.size() / 2);
    CHECK(!whole.ok() || (halved.ok() && *whole == *halved));
  }
  agent::ArchiveWriter writer;
  Bytes archive = writer.begin(size);
  for (const ByteView piece : {input.substr(0, size / 3), input.substr(size / 3)}) archive += writer.add(piece);
  archive += writer.end();
  CHECK(state_in(archive, size % archive.size()).value() == input);
  return 0;
}
