// Lists the unexpired certificates that the CA has issued, and the revocation list. Pure; any thread.
#pragma once

#include "model/identity/revocation.h"
#include "server/state/state.h"

namespace mesh::server {

// The certificates of a removed host are listed as revoked.
[[nodiscard]] model::CertificatesResponse list_certificates(const State& state,
                                                            const model::CertificatesRequest& request,
                                                            WallTime now);

}  // namespace mesh::server
