// Whether this host drops its applications' datagrams for mesh addresses, and which hosts run a release
// without UDP. Any thread; only conntrack_findings() does I/O.
#pragma once

#include <set>

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "model/catalog/catalog.h"

namespace mesh::agent::doctor {

[[nodiscard]] Findings udp_sender_findings(const UdpSenderFact& host);

// The hosts of a service, or the host of node/NAME, that predate UDP. A partial catalog knows only some.
[[nodiscard]] std::set<std::string> hosts_without_udp(const model::Catalog& catalog, std::string_view name);
// For `doctor` on the host with this node ID.
[[nodiscard]] Findings older_udp_sender_findings(const model::Catalog& catalog, std::string_view node_id);
// For `explain`.
[[nodiscard]] Findings older_udp_path_findings(const model::Catalog& catalog, std::string_view source,
                                               std::string_view destination);

inline constexpr std::uint64_t kConntrackWarningPercent = 80;

// Whether the kernel's connection tracking table, which a guarded UDP port turns on for the whole host, is
// nearly full. A kernel without the module has no table, and no finding.
[[nodiscard]] Findings conntrack_findings(const std::string& folder = "/proc/sys/net/netfilter");

}  // namespace mesh::agent::doctor
