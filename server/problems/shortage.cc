#include "server/problems/shortage.h"

#include "server/problems/problem_text.h"
#include "server/problems/symptom.h"

namespace mesh::server {
namespace {

using model::Resource;

constexpr std::size_t kShortagePlacesMax = 64;  // instances of one service
constexpr Duration kPressureLead = minutes(5);  // an older shift is no reason for a new symptom
constexpr double kHostPressureMargin = 0.15;

// In `cause`, {0} is the place, {1} and {2} are the percentages now and before, and {3} is the mount point.
struct ResourceRule {
  Resource resource;
  bool delays;
  bool contended;  // the processes of a host compete for it
  std::string_view noun;
  std::string_view cause;
  std::string_view advice;
};
// The most specific comes first, because a limit also raises the pressure.
constexpr ResourceRule kResourceRules[] = {
    {Resource::OutOfMemory, false, false, "memory", "{0} was killed for lack of memory.",
     "Raise its memory limit, or look for a leak."},
    {Resource::Frozen, false, false, "", "{0} is frozen: its cgroup is suspended.", "Thaw or unpause it."},
    {Resource::Tasks, false, false, "tasks", "{0} has reached its limit of processes and threads.",
     "Raise TasksMax or pids.max, or look for leaked threads."},
    {Resource::CpuQuota, true, false, "CPU",
     "{0} waits for CPU: its quota throttles it in {1:.0f}% of the periods instead of {2:.0f}%.",
     "Raise its CPU quota, add instances or reduce its work."},
    {Resource::MemoryLimit, true, false, "memory",
     "{0} keeps reaching its memory limit, and waits {1:.0f}% of the time instead of {2:.0f}%.",
     "Raise its memory limit, or look for a leak."},
    {Resource::Memory, true, true, "memory", "{0} waits for memory {1:.0f}% of the time instead of {2:.0f}%.",
     "Check its memory limit, and which processes use the memory."},
    {Resource::Io, true, true, "disk time",
     "{0} waits for disk I/O {1:.0f}% of the time instead of {2:.0f}%.",
     "Check the disk, its I/O limits and which processes use it."},
    {Resource::Cpu, true, true, "CPU", "{0} waits for CPU {1:.0f}% of the time instead of {2:.0f}%.",
     "Check which processes use the CPU, or add capacity."},
    {Resource::DiskSpace, false, false, "disk space", "{0} lacks disk space: {3} is {1:.0f}% full.",
     "Free space or inodes on that file system."},
    {Resource::Conntrack, false, true, "connection tracking entries",
     "{0} has filled {1:.0f}% of its connection tracking table.", "Raise net.netfilter.nf_conntrack_max."},
};

const ResourceRule& rule_of(Resource resource) {
  return *std::ranges::find(kResourceRules, resource, &ResourceRule::resource);
}

// The reports on one instance and its host.
class PlaceReports {
 public:
  PlaceReports(const ProblemInput& input, std::string host, std::string id)
      : node(std::move(host)), instance(std::move(id)), resources_(input.resources.find(node)) {}

  // An empty `id` selects the host.
  [[nodiscard]] bool measures(const std::string& id, Resource resource) const {
    const model::ResourceReport* found = report(id);
    return found != nullptr && (found->measured & model::resource_bit(resource)) != 0;
  }

  [[nodiscard]] WallTime start_of(const model::ResourceShift& found) const {
    return resources_->received - found.age;
  }

  // A shift that began at most `lead` before the range, and has lasted about as long.
  [[nodiscard]] const model::ResourceShift* shift(const std::string& id, Resource resource, StepRange range,
                                                  Duration lead = hours(24)) const {
    const model::ResourceReport* found = report(id);
    if (found == nullptr) return nullptr;
    const Duration echo = resource == Resource::OutOfMemory ? minutes(2) : 2 * model::kTrafficStep;
    for (const model::ResourceShift& shift : found->shifts) {
      const bool lasts =
          shift.ended == Duration{} || resources_->received - shift.ended + echo >= range.until;
      const bool fits = start_of(shift) >= range.since - lead;
      if (shift.resource == static_cast<std::uint32_t>(resource) && lasts && fits) return &shift;
    }
    return nullptr;
  }

  // Whether the host's pressure is more than that of one instance, or of those that a quota throttles.
  [[nodiscard]] bool is_contended(const model::ResourceShift& host, StepRange range) const {
    const auto resource = static_cast<Resource>(host.resource);
    double highest = host.before;
    int waiting = 0;
    for (const model::ResourceReport& other : resources_->reports) {
      const model::ResourceShift* own =
          other.instance.empty() || other.shifts.empty() ? nullptr : shift(other.instance, resource, range);
      if (own == nullptr) continue;
      highest = std::max(highest, own->now);
      if (shift(other.instance, Resource::CpuQuota, range) == nullptr) ++waiting;
    }
    // A host's shortage does no harm to an instance that is measured and has enough, unless it is general.
    const bool felt =
        !measures(instance, resource) || instance.empty() || shift(instance, resource, range) != nullptr;
    const bool exceeds = host.now >= highest + kHostPressureMargin;
    return felt ? exceeds || waiting >= 2 : exceeds && waiting >= 2;
  }

  std::string node;
  std::string instance;

 private:
  [[nodiscard]] const model::ResourceReport* report(const std::string& id) const {
    if (resources_ == nullptr) return nullptr;
    const auto found = std::ranges::find(resources_->reports, id, &model::ResourceReport::instance);
    return found == resources_->reports.end() ? nullptr : &*found;
  }

  const model::HostResources* resources_;
};

std::vector<PlaceReports> reported_places(const ProblemInput& input, const ShortageQuery& query) {
  const model::FindingSubject one = model::instance_subject(query.instance);
  if (!one.node.empty()) return {{input, one.node, one.instance}};
  std::vector<PlaceReports> places;
  for (const model::InstanceView& view :
       input.catalog.unjoined_instances_of(query.service, kShortagePlacesMax))
    if (const model::Node* host = input.catalog.node(view.instance->node_id.text()))
      places.emplace_back(input, host->name, view.instance->id);
  return places;
}

std::optional<Shortage> shortage_at(const PlaceReports& place, const ResourceRule& rule,
                                    const ShortageQuery& query) {
  // A wait must explain half of the added one. A queue forms behind a process that waits most of the time.
  const auto find = [&](const std::string& id, Resource resource,
                        Duration lead) -> const model::ResourceShift* {
    const model::ResourceShift* shift = place.shift(id, resource, query.range, lead);
    // A leak slows a process down long before it is killed. Any other late shortage is not the cause.
    if (shift == nullptr ||
        (resource != Resource::OutOfMemory && place.start_of(*shift) > query.range.since + minutes(2)))
      return nullptr;
    if (!rule.delays) return shift;
    return query.wait > 0 && shift->now - shift->before >= std::min(query.wait, 0.7F) / 2 ? shift : nullptr;
  };
  const Resource resource = rule.resource;
  const model::ResourceShift* found = nullptr;
  if (resource == Resource::MemoryLimit) {
    // The page cache reaches the limit harmlessly, so only a wait shows harm.
    if (place.shift(place.instance, resource, query.range) == nullptr) return std::nullopt;
    found = find(place.instance, Resource::Memory, kPressureLead);
    if (found == nullptr) found = find(place.instance, Resource::Io, kPressureLead);
  } else if (const auto* host = find("", resource, kPressureLead);
             host != nullptr && (resource == Resource::DiskSpace ||
                                 (rule.contended && place.is_contended(*host, query.range)))) {
    return Shortage{resource,       *host,
                    place.node,     place.instance,
                    rule.contended, place.shift(place.instance, resource, query.range) != nullptr};
  } else if (!place.instance.empty()) {
    found = find(place.instance, resource, rule.contended ? kPressureLead : hours(24));
  }
  if (found == nullptr) return std::nullopt;
  return Shortage{resource, *found, place.node, place.instance};
}

// A host's pressure does not explain one bad instance if another works well under the same pressure.
bool is_borne_elsewhere(const Shortage& found, const ProblemInput& input, const ShortageQuery& query) {
  if (found.felt || !found.delays() || query.instance.empty()) return false;
  return std::ranges::any_of(
      reported_places(input, {query.service, {}, query.range}), [&](const PlaceReports& other) {
        const model::ResourceShift* shift = other.shift("", found.resource, query.range);
        return other.node != found.node && shift != nullptr &&
               shift->now >= found.shift.now - kHostPressureMargin;
      });
}

}  // namespace

bool Shortage::delays() const { return rule_of(resource).delays; }

std::optional<Shortage> find_shortage(const ProblemInput& input, const ShortageQuery& query) {
  const std::vector<PlaceReports> places = reported_places(input, query);
  for (const ResourceRule& rule : kResourceRules)
    for (const PlaceReports& place : places)
      if (auto found = shortage_at(place, rule, query); found && !is_borne_elsewhere(*found, input, query))
        return found;
  return std::nullopt;
}

void name_shortage(model::Problem& problem, const Shortage& shortage, bool caused) {
  const auto& [resource, shift, node, instance, host_wide, felt] = shortage;
  const ResourceRule& rule = rule_of(resource);
  const std::string place = host_wide || resource == Resource::DiskSpace
                                ? "Host " + node
                                : fmt::format("Instance {} of {} on {}", instance, problem.service, node);
  const std::string cause =
      fmt::format(fmt::runtime(rule.cause), place, 100 * shift.now, 100 * shift.before, shift.where);
  problem.cause = cause + " " + problem.cause;
  problem.actions.insert(problem.actions.begin(), advice_action(fmt::format("{}: {}", place, rule.advice)));
  problem.resource = enum_text(resource);
  // The state of an instance is part of its service. That of a host is its agent's, like a finding.
  if (host_wide || !shift.where.empty()) problem.named_agents.push_back(node);
  problem.named_nodes.push_back(node);
  if (problem.rule.in({"unknown", "instance", "path", "host", "stalled"})) problem.rule = "resource";
  if (!shift.where.empty()) problem.node = node;  // a file system or a parent cgroup, which others share
  if (!host_wide || caused) return;
  problem.id = "node " + node;
  problem.rule = "host";
  problem.node = node;
  problem.title = fmt::format("Lack of {} on host {}", rule.noun, node);
}

void name_calm_resources(model::Problem& problem, const ProblemInput& input, const ShortageQuery& query) {
  const std::vector<PlaceReports> places = reported_places(input, query);
  const auto has_backlog = [&query](const PlaceReports& place) {
    return place.shift(place.instance, Resource::ListenQueue, query.range) != nullptr;
  };
  if (std::ranges::any_of(places, has_backlog))
    problem.cause += fmt::format(" New connections are waiting for {} to accept them.", query.service);
  std::vector<std::string> calm;
  for (const Resource resource : {Resource::Cpu, Resource::Memory, Resource::Io}) {
    const auto has_enough = [&](const PlaceReports& place) {
      const Resource limit = resource == Resource::Cpu ? Resource::CpuQuota : Resource::MemoryLimit;
      return place.measures(place.instance, resource) &&
             place.shift(place.instance, limit, query.range) == nullptr &&
             place.shift(place.instance, resource, query.range) == nullptr &&
             place.shift("", resource, query.range) == nullptr;
    };
    if (!places.empty() && places.size() < kShortagePlacesMax && std::ranges::all_of(places, has_enough))
      calm.emplace_back(rule_of(resource).noun);
  }
  if (calm.empty()) {
    problem.cause += fmt::format(" A lack of resources at {} cannot be ruled out.", query.service);
    return;
  }
  problem.cause += fmt::format(" {} waits no more than usual for {}.",
                               query.instance.empty() ? query.service : "That instance", name_list(calm));
}

}  // namespace mesh::server
