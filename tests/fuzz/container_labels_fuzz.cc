// A container engine's response yields an error or a valid service, and never a script or an ingress.
#include <cstdint>
#include <string_view>

#include "agent/containers/allocation.h"
#include "agent/containers/labels.h"
#include "base/check.h"

using namespace mesh;

// The input as a confirmation, and as the agent's requests.
static void fuzz_nomad_input(std::string_view text) {
  using namespace agent::containers;
  Allocation allocation;
  if (const auto confirmation = parse_confirmation(text); confirmation.ok()) {
    CHECK(confirmation->allocation.find('/') == std::string::npos);
    CHECK(add_confirmation(*confirmation, allocation).ok());
  }
  const auto requests = decode<SidecarRequests>(text);
  if (!requests.ok()) return;
  SidecarAdmission admission;
  for (const SidecarRequest& request : requests->sidecars) {
    allocation.services[request.id] = request.service;
    const Container container = admission.admit(request, &allocation);
    if (container.failure.empty()) (void)model::instance_of(container.service, model::NodeId());
  }
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  fuzz_nomad_input(text);
  const auto details = parse_json(text);
  if (!details.ok()) return 0;
  auto container = agent::containers::labelled_container(*details, {}, "0::/a/0123456789abcdef/b\n");
  (void)agent::containers::announced_container(details->at({"Config", "Labels"}));
  (void)agent::containers::network_resolvers(*details, *details);
  if (!container.failure.empty()) return 0;
  model::ServiceDefinition& service = container.service;
  if (auto check = agent::containers::engine_check(*details))
    agent::containers::add_engine_check(service, std::move(*check));
  CHECK(model::service_definition_faults(service).empty() && service.ingress.empty());
  CHECK(service.netns.empty() != service.process.cgroup.empty());
  for (const model::CheckDefinition& check : model::checks_of(service)) CHECK(check.args.empty());
  if (agent::containers::redirect_loopback(service).ok())
    CHECK(service.address != "127.0.0.1" || service.port == 0);
  return 0;
}
