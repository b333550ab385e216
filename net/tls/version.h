// TLS protocol versions, the process-wide minimum, and the version of the TLS library. Thread-safe.
#pragma once

#include <cstdint>
#include <string>

namespace mesh::net {

enum class TlsVersion : std::uint16_t { Tls12 = 0x0303, Tls13 = 0x0304 };

// Applies to every later handshake and to connections taken over from another process. The default is 1.2.
void set_minimum_tls_version(TlsVersion version);
[[nodiscard]] TlsVersion minimum_tls_version();

// For example "mbedTLS 3.6.7".
[[nodiscard]] std::string tls_library_version();

}  // namespace mesh::net
