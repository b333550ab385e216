// Findings about the certificates of API gateways, and about public listeners on a server. Pure; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/view.h"
#include "model/acme/status.h"
#include "net/tls/acme.h"

namespace mesh::agent {

// A model::DescribeChain.
inline void describe_chain(ByteView chain, model::GatewayCertificate& out) {
  const auto leaf = net::read_outside_leaf(chain);
  if (!leaf.ok()) return;
  out.issuer = leaf->info.issuer;
  out.serial = leaf->info.serial;
  out.not_before = leaf->info.not_before;
  out.not_after = leaf->info.not_after;
}

namespace doctor {

// A server reports every certificate in use, and an agent those of its own gateways.
[[nodiscard]] Findings gateway_certificate_findings(const AgentView& view, WallTime now);

// The ACME certificates that this host's listeners have, which can lag behind those of the leader.
[[nodiscard]] Findings served_certificate_findings(const proxy::ProxySnapshot& snapshot, WallTime now);

[[nodiscard]] Findings public_server_findings(const AgentView& view, const proxy::ProxySnapshot& snapshot);

}  // namespace doctor
}  // namespace mesh::agent
