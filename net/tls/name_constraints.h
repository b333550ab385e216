// X.509 name constraints (RFC 5280, section 4.2.1.10), which mbedTLS ignores. Private to net/tls.
// Thread-safe.
#pragma once

#include <mbedtls/x509_crt.h>

#include <span>

#include "base/result.h"
#include "net/crypto/der.h"

namespace mesh::net {

inline constexpr std::size_t kNameComparisonsMax = 250'000;  // per certificate and constraining CA

// Checks GeneralNames against the value of a nameConstraints extension. Malformed constraints are an error,
// and so is a constrained name of a type other than DNS, IP address, email, URI or directory name.
Status check_names(ByteView constraints, std::span<const DerElement> names);

// `chain` runs from the root to the leaf. Only a server's common name can act as a host name.
// Errors: Unauthenticated.
Status check_name_constraints(std::span<const mbedtls_x509_crt* const> chain, bool leaf_is_server);

}  // namespace mesh::net
