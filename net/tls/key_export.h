// Certificates and keys in the formats that other TLS libraries load. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "net/tls/identity.h"

namespace mesh::net {

// Concatenated DER certificates. A chain starts with its leaf.
[[nodiscard]] Bytes export_chain(const TlsIdentity& identity);
[[nodiscard]] Bytes export_roots(const TrustBundle& bundle);
// Unencrypted PKCS #8 in DER. Errors: Unsupported unless the key is on P-256.
[[nodiscard]] Result<Bytes> export_pkcs8_key(const TlsIdentity& identity);

// One PEM block for each of the concatenated DER values. Errors: Corrupt.
[[nodiscard]] Result<std::string> der_to_pem(std::string_view label, ByteView der);

}  // namespace mesh::net
