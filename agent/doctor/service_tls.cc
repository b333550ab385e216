#include "agent/doctor/service_tls.h"

namespace mesh::agent::doctor {

Findings service_tls_findings(std::span<const proxy::TlsFailure> failures,
                              const proxy::LocalInstances& instances) {
  Findings out;
  for (const proxy::TlsFailure& failure : failures) {
    const auto found = instances.find(failure.instance);
    if (found == instances.end() || found->second.tls != failure.server) continue;
    const std::string& name = failure.server.name;
    out.push_back(fault(
        {"service-tls", found->second.service, {.service = found->second.service}},
        fmt::format("TLS to the external server {} fails: {}", name, failure.text),
        fmt::format(
            "have the operator of {} renew or correct its certificate, or correct the name, CA and client "
            "certificate that this host uses for {}; the mesh's CA is not involved",
            name, found->second.service)));
  }
  return out;
}

}  // namespace mesh::agent::doctor
