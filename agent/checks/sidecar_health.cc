#include "agent/checks/sidecar_health.h"

#include <fmt/format.h>

namespace mesh::agent {

bool SidecarHealth::report(ListenerPlace place, ListenerStates states) {
  ListenerStates& current = place == ListenerPlace::Host ? host_ : allocations_;
  if (current == states) return false;
  current = std::move(states);
  return true;
}

std::string SidecarHealth::problem(const LocalService& service, bool assume_open) const {
  const model::DirectListener& listener = *service.direct;
  const ListenerStates& states = listener.allocation.empty() ? host_ : allocations_;
  if (const auto found = states.find(service.instance.id); found != states.end()) return found->second;
  if (assume_open) return {};
  if (listener.allocation.empty())
    return fmt::format("the direct port {} is not open yet; see 'meshctl doctor'", listener.bind_port);
  return fmt::format("waiting for meshd-netns to attach allocation {}; see 'meshctl doctor'",
                     listener.allocation);
}

}  // namespace mesh::agent
