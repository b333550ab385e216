// The roots that all programs of this host believe. Any thread that may block.
#pragma once

#include <memory>

#include "net/tls/identity.h"

namespace mesh::net {

// In PEM. NotFound.
[[nodiscard]] Result<Bytes> read_system_roots();
// Errors also: those of TrustBundle::from_pem.
[[nodiscard]] Result<std::shared_ptr<const TrustBundle>> load_system_roots();

}  // namespace mesh::net
