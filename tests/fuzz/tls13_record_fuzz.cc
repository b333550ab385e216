// TLS 1.3 records with any content, type and padding, up to full size and beyond. The first byte selects the
// cipher and the role. Each record is four bytes (type, length, two for the number of filler bytes) and its
// content. Application data must arrive unchanged, and a reader restored from exported state must behave like
// the original.
#include <cstdint>
#include <vector>

#include "base/check.h"
#include "net/tls/record.h"

namespace {

using namespace mesh;
using namespace mesh::net;

Bytes seal_inner(const TrafficKey& key, ByteView inner) {
  Bytes record{23, 3, 3, 0, 0};
  store_be16(&record[3], inner.size() + kGcmTagBytes);
  record.resize(kRecordHeaderBytes + inner.size() + kGcmTagBytes);
  Bytes nonce = key.salt;
  for (std::size_t n = 0; n < 8; ++n)
    nonce[11 - n] = static_cast<char>(nonce[11 - n] ^ static_cast<char>(key.sequence >> (8 * n)));
  const bool chacha20 = layout_of(static_cast<RecordFormat>(key.format)).chacha20;
  const auto cipher = chacha20 ? make_chacha20_key(key.key) : make_gcm_key(key.key);
  char* const body = &record[kRecordHeaderBytes];
  cipher->seal({nonce, {record.data(), kRecordHeaderBytes}}, inner, body, body + inner.size());
  return record;
}

// Returns false when the connection is over.
bool read_inner(RecordReader& reader, ByteView content, RecordType type, std::size_t padding) {
  static std::vector<char> out(kRecordOpenBytes);
  const TrafficKey before = reader.key();
  const Bytes record = seal_inner(before, Bytes(content) + static_cast<char>(type) + Bytes(padding, '\0'));
  const bool fits = content.size() + padding <= kRecordPlainBytesMax;
  if (fits && padding == 0) {
    Bytes ours(record.size(), '\0');
    CHECK(RecordWriter(before).write(type, content, ours.data()) == record.size() && ours == record);
  }
  const bool is_data = fits && type == RecordType::Data && !content.empty() && !reader.within_message();
  const RecordReader::Step step = reader.next(record, out.data());
  CHECK(!is_data || ByteView(out.data(), step.plain) == content);
  if (step.what == RecordReader::What::Failed) return false;
  CHECK(fits && step.used == record.size());
  RecordReader restored(before);
  CHECK(restored.next(record, out.data()).what == step.what && restored.key() == reader.key());
  return step.what != RecordReader::What::End;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const auto format =
      static_cast<RecordFormat>(static_cast<int>(RecordFormat::Tls13Aes128) + data[0] / 2 % 3);
  TrafficKey key = derive_traffic_key(format, Bytes(layout_of(format).secret_bytes, 's'));
  key.from_server = data[0] % 2 != 0;
  RecordReader reader(key);
  for (ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1); input.size() >= 4;) {
    const auto type = static_cast<RecordType>(input[0] & 0x1f);
    const bool pads = (input[0] & 0x80) != 0;
    const std::size_t filler = read_be16(input.substr(2)) % (kRecordPlainBytesMax + 256);
    Bytes content(input.substr(4, static_cast<std::uint8_t>(input[1])));
    input.remove_prefix(4 + content.size());
    if (!pads) content.append(filler, 'x');
    if (!read_inner(reader, content, type, pads ? filler : 0)) break;
  }
  return 0;
}
