// Findings about open connections that bypass the mesh. Such a caller works until it reconnects, which may be
// long after its calls were denied or the port was closed. Blocks; any thread.
#pragma once

#include <span>

#include "agent/capture/direct_calls.h"
#include "agent/doctor/finding.h"
#include "agent/state/local_state.h"

namespace mesh::agent::doctor {

// Of other hosts, to counted and closed ports.
[[nodiscard]] Findings inbound_bypass_findings(const LocalState& local);
[[nodiscard]] Findings inbound_bypass_findings(const LocalState& local,
                                               std::span<const DirectClient> clients);

// Of captured processes, to registered addresses.
[[nodiscard]] Findings captured_bypass_findings(const CaptureScope& captures,
                                                const proxy::RegisteredTable& registered);
[[nodiscard]] Findings captured_bypass_findings(const CaptureScope& captures, std::span<const Dials> calls);

}  // namespace mesh::agent::doctor
