// Whether applications see the addresses of their clients (preserve_client_ip). Pure; any thread.
#pragma once

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"

namespace mesh::agent::doctor {

// The accounts under which packages run servers that give local clients more rights by default.
inline constexpr std::string_view kLocalhostTrustingUsers[] = {"postgres", "mysql", "redis", "valkey",
                                                               "rabbitmq"};

[[nodiscard]] Findings client_ip_findings(const ClientIpFact& host, const std::vector<ServiceFact>& services);

}  // namespace mesh::agent::doctor
