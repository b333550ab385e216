// Gathers what this process knows for the doctor (doctor_run.h). Agent loop only.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/doctor/facts.h"
#include "agent/view.h"
#include "model/config/config.h"
#include "net/address.h"

namespace mesh::daemon {

class AgentServices;

// What an agent's process knows, and what is to be looked at.
struct DoctorSources {
  const model::Config& config;  // with bind and advertise filled in, if the host has joined
  const agent::AgentView& view;
  std::vector<net::Endpoint> http;
  std::vector<net::Address> dns;
  const AgentServices* mesh = nullptr;  // of a host that has joined, as the next two
  bool server = false;
  std::optional<agent::PoolFact> pool = {};
  std::string link = {};  // how the connection to the servers is
};
[[nodiscard]] agent::DoctorFacts facts_from(const DoctorSources& sources, MonoTime now);

}  // namespace mesh::daemon
