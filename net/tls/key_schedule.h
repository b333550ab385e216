// Record formats, and TLS 1.3's derivation of keys from traffic secrets (RFC 8446, sections 7.2 and 7.3).
// Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.h"
#include "net/socket/handed_stream.h"
#include "net/tls/version.h"

namespace mesh::net {

// These numbers are passed between processes (TrafficKey::format). Never reuse one.
enum class RecordFormat : std::uint8_t {
  Tls12Aes128 = 0,
  Tls12Aes256 = 1,
  Tls12ChaCha20 = 2,
  Tls13Aes128 = 3,
  Tls13Aes256 = 4,
  Tls13ChaCha20 = 5,
};

struct RecordLayout {
  TlsVersion version;
  bool chacha20;
  std::size_t key_bytes;
  std::size_t salt_bytes;
  std::size_t secret_bytes;
};

inline constexpr std::size_t kTrafficSecretBytes = 48;  // with SHA-384, the longest
inline constexpr std::size_t kMessageHeaderBytes = 4;   // of a handshake message: type and length

[[nodiscard]] const RecordLayout& layout_of(RecordFormat format);
// Whether the format is known and the other fields fit it.
[[nodiscard]] bool is_valid(const TrafficKey& key);
void wipe(TrafficKey& key);

// Both REQUIRE a TLS 1.3 format and a secret of its length. The sequence number starts at 0.
[[nodiscard]] TrafficKey derive_traffic_key(RecordFormat format, ByteView secret);
[[nodiscard]] TrafficKey derive_next_traffic_key(RecordFormat format, ByteView secret);

}  // namespace mesh::net
