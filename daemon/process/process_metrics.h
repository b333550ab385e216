// Metrics of the process itself: what the log held back, contained faults, memory, CPU, TLS handshakes.
#pragma once

#include <string_view>

#include "base/telemetry/metrics.h"

namespace mesh::net {
class HandshakePool;
}

namespace mesh::daemon {

// 0: the system does not tell.
struct Resident {
  std::size_t bytes = 0;
  std::size_t anonymous_bytes = 0;  // without the pages of files
  std::size_t mapped_bytes = 0;     // what RLIMIT_AS counts, resident or not
  std::size_t data_bytes = 0;       // likewise RLIMIT_DATA, plus the main stack
};
[[nodiscard]] Resident resident();

// The registry may be read on any thread afterwards.
void register_process_metrics(MetricRegistry& metrics);
// As meshd_PURPOSE_tls_*; purpose: "mesh" or "rpc". The pool must outlive the last reading.
void register_tls_metrics(MetricRegistry& metrics, const net::HandshakePool& pool, std::string_view purpose);

}  // namespace mesh::daemon
