// Tells `meshctl explain` why a service that is registered is not in the mesh. Pure; any thread.
//
// The proxy's tables omit such a service, so its own explanation is the same as for an unknown name.
#pragma once

#include <string>
#include <vector>

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/view.h"
#include "model/telemetry/connection.h"

namespace mesh::agent::doctor {

struct RegistrationFacts {
  const AgentView& view;
  const proxy::ProxySnapshot& snapshot;
  std::vector<CertificateFact> certificates;
  std::vector<std::string> forbidden;  // configured services that the host's join token does not allow
};

// Adds the cause and its fix to the steps that proxy::explain() returned for the question.
void explain_absent_services(const RegistrationFacts& facts, const model::ExplainQuestion& question,
                             Findings& steps);

}  // namespace mesh::agent::doctor
