#include "agent/containers/registrations.h"

#include <algorithm>

namespace mesh::agent::containers {
namespace {

// Shows the reason as the check's output, and overrules a status that was set through the API.
void report_engine_check(const model::ServiceDefinition& service, LocalState& local) {
  for (const model::CheckDefinition& check : service.checks)
    if (check.check_id == std::string(kEngineCheckPrefix) + service.id && check.status)
      (void)local.report_check(check.check_id, *check.status, check.notes);
}

SidecarRequest sidecar_request_of(const LocalService& service) {
  SidecarRequest request;
  request.id = service.instance.id;
  request.service = service.instance.name;
  if (service.sidecar_target) request.local_address = service.sidecar_target->address;
  request.local_port = service.dialled().port;
  request.bind_address = service.direct->bind_address;
  request.bind_port = service.direct->bind_port;
  request.transparent = service.direct->transparent;
  const auto capture = service.instance.meta.find("mesh-capture");
  request.capture = capture != service.instance.meta.end() && capture->second == "true";
  request.upstreams = service.instance.upstreams;
  for (const model::ExposedPath& path : service.direct->exposed)
    if (std::ranges::count(request.exposed_ports, path.listener_port) == 0)
      request.exposed_ports.push_back(path.listener_port);
  return request;
}

}  // namespace

SidecarRequests sidecar_requests(const LocalState& local) {
  constexpr std::size_t kFramingBytes = 8;
  SidecarRequests requests;
  std::size_t bytes_left = kSidecarRequestBytesMax;
  for (const auto& [id, service] : local.services()) {
    if (!service.in_allocation() || service.direct == nullptr) continue;
    SidecarRequest request = sidecar_request_of(service);
    const std::size_t bytes = encode(request).size() + kFramingBytes;
    if (bytes > bytes_left) continue;
    bytes_left -= bytes;
    requests.sidecars.push_back(std::move(request));
  }
  return requests;
}

Rejections Registrations::apply(const std::vector<model::ServiceDefinition>& services, WallTime now,
                                LocalState& local, const Authorize& authorize) {
  Rejections rejections;
  decltype(registered_) next;
  for (const model::ServiceDefinition& service : services) {
    Status status = authorize(service);
    if (status.ok()) status = add(service, now, local);
    if (status.ok()) report_engine_check(service, local);
    if (status.ok())
      next.emplace(service.id, service);
    else
      rejections.emplace(service.id, status.error().message);
  }
  for (const auto& [id, service] : registered_) {
    const LocalService* current = local.services().find(id);
    if (current != nullptr && current->container && !next.contains(id)) (void)local.remove_service(id);
  }
  registered_ = std::move(next);
  return rejections;
}

Status Registrations::add(const model::ServiceDefinition& service, WallTime now, LocalState& local) const {
  if (const LocalService* current = local.services().find(service.id)) {
    if (!current->container)
      return error(Code::Conflict, "another service on this host has the ID {}; deregister it", service.id);
    const auto previous = registered_.find(service.id);
    if (previous != registered_.end() && previous->second == service) return {};
  }
  return local.add_service(service, {.source = Source::File,
                                     .replace_existing_checks = true,
                                     .now = now,
                                     .container = true,
                                     .in_namespace = !service.netns.empty()});
}

}  // namespace mesh::agent::containers
