#include "agent/proxy/telemetry/recent_failures.h"

#include <algorithm>

#include "model/policy/principal.h"

namespace mesh::proxy {

void RecentFailures::record(const Event& event, MonoTime now) {
  if (event.source.empty() || event.destination.empty()) return;
  const std::string_view source = model::is_person_source(event.source) ? model::kAnyPerson : event.source;
  const auto matches = [&](const RecentFailure& group) {
    return group.reason == event.reason && group.inbound == event.inbound && group.source == source &&
           group.destination == event.destination && group.udp == event.udp;
  };
  const auto update = [&](std::vector<RecentFailure>& groups) {
    auto group = std::find_if(groups.begin(), groups.end(), matches);
    if (group == groups.end()) {
      if (groups.size() == kRecentFailuresMax) groups.pop_back();
      group = groups.insert(groups.end(), {event.inbound, std::string(source), std::string(event.destination),
                                           event.reason, 0, now, event.udp});
    }
    group->count = now - group->last > kRecentFailureAge ? 1 : group->count + 1;
    group->last = now;
    std::rotate(groups.begin(), group, group + 1);
  };
  groups_.change(update, Groups::Wake::Nobody);
}

std::vector<RecentFailure> RecentFailures::list(MonoTime now) const {
  auto groups = groups_.read([](const std::vector<RecentFailure>& all) { return all; });
  std::erase_if(groups, [now](const RecentFailure& group) { return now - group.last > kRecentFailureAge; });
  return groups;
}

}  // namespace mesh::proxy
