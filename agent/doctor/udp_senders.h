// Whether this host drops its applications' datagrams for mesh addresses, and which hosts run a release
// without UDP. Pure; any thread.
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

}  // namespace mesh::agent::doctor
