#include "net/tls/key_schedule.h"

#include <nettle/hmac.h>
#include <nettle/nettle-meta.h>

#include <array>
#include <cstring>

#include "base/check.h"
#include "net/crypto/crypto.h"

namespace mesh::net {
namespace {

constexpr std::array<RecordLayout, 6> kRecordLayouts{{
    {TlsVersion::Tls12, false, kTrafficKeyBytes, kTrafficSaltBytes, 0},
    {TlsVersion::Tls12, false, 32, kTrafficSaltBytes, 0},
    {TlsVersion::Tls12, true, 32, 12, 0},
    {TlsVersion::Tls13, false, kTrafficKeyBytes, 12, SHA256_DIGEST_SIZE},
    {TlsVersion::Tls13, false, 32, 12, SHA384_DIGEST_SIZE},
    {TlsVersion::Tls13, true, 32, 12, SHA256_DIGEST_SIZE},
}};

// HKDF-Expand-Label with an empty context. No output is longer than the hash, so it is a single HMAC.
Bytes expand_label(ByteView secret, ByteView label, std::size_t size) {
  Bytes info{0, static_cast<char>(size), static_cast<char>(label.size())};
  info.append(label).append({0, 1});  // the context's length, then HKDF's block counter
  const nettle_mac& hmac = secret.size() == SHA384_DIGEST_SIZE ? nettle_hmac_sha384 : nettle_hmac_sha256;
  CHECK(secret.size() == hmac.key_size && size <= hmac.digest_size);
  union {
    hmac_sha256_ctx sha256;
    hmac_sha512_ctx sha384;
  } state{};
  Bytes out(size, '\0');
  hmac.set_key(&state, reinterpret_cast<const std::uint8_t*>(secret.data()));
  hmac.update(&state, info.size(), reinterpret_cast<const std::uint8_t*>(info.data()));
  hmac.digest(&state, size, reinterpret_cast<std::uint8_t*>(out.data()));
  explicit_bzero(&state, sizeof state);
  return out;
}

}  // namespace

const RecordLayout& layout_of(RecordFormat format) {
  return kRecordLayouts.at(static_cast<std::size_t>(format));
}

bool is_valid(const TrafficKey& key) {
  if (key.format >= kRecordLayouts.size()) return false;
  const RecordLayout& layout = kRecordLayouts[key.format];
  // In TLS 1.2, record 0 was the Finished message.
  if (layout.version == TlsVersion::Tls12 && key.sequence == 0) return false;
  return key.key.size() == layout.key_bytes && key.salt.size() == layout.salt_bytes &&
         key.secret.size() == layout.secret_bytes && key.message_header.size() <= kMessageHeaderBytes;
}

void wipe(TrafficKey& key) {
  wipe(key.key);
  wipe(key.secret);
}

TrafficKey derive_traffic_key(RecordFormat format, ByteView secret) {
  const RecordLayout& layout = layout_of(format);
  CHECK(secret.size() == layout.secret_bytes);
  TrafficKey key;
  key.key = expand_label(secret, "tls13 key", layout.key_bytes);
  key.salt = expand_label(secret, "tls13 iv", layout.salt_bytes);
  key.format = static_cast<std::uint32_t>(format);
  key.secret = secret;
  return key;
}

TrafficKey derive_next_traffic_key(RecordFormat format, ByteView secret) {
  Bytes next = expand_label(secret, "tls13 traffic upd", secret.size());
  TrafficKey key = derive_traffic_key(format, next);
  wipe(next);
  return key;
}

}  // namespace mesh::net
