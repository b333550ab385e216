// Whether this host drops its applications' datagrams for mesh addresses. Pure; any thread.
#pragma once

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"

namespace mesh::agent::doctor {

[[nodiscard]] Findings udp_sender_findings(const UdpSenderFact& host);

}  // namespace mesh::agent::doctor
