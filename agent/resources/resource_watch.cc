#include "agent/resources/resource_watch.h"

#include <set>

#include "agent/proxy_config/proxy_feed.h"
#include "agent/resources/sampler.h"
#include "base/clock.h"
#include "net/host/own_address.h"

namespace mesh::agent::resources {
namespace {

constexpr std::size_t kWatchedPortsMax = 4;     // of one instance
constexpr std::size_t kContainerIdDigits = 12;  // at the end of a labelled container's instance ID
constexpr Duration kSampleAgeMax = minutes(1);

std::vector<net::Address> listening_candidates(const LocalState& local, const LocalService& service) {
  if (service.in_namespace) return {};
  const model::ServiceInstance target = service.dialled();
  auto declared = dial_ip(target.address);
  if (!declared)
    if (const std::string own = local.host_address(target.address, nullptr); !own.empty())
      declared = dial_ip(own);
  if (!declared) return {};
  std::vector<net::IpAddress> ips{*declared};
  if (*declared == net::IpAddress::loopback()) {
    ips.push_back(net::ipv6_loopback());
    if (const auto node = dial_ip(local.node().address)) ips.push_back(*node);
  }
  std::vector<net::Address> addresses;
  for (std::size_t i = 0; i < std::min(target.ports.size(), kWatchedPortsMax); ++i)
    for (const net::IpAddress& ip : ips)
      if (target.ports[i].port != 0) addresses.push_back({ip, target.ports[i].port});
  return addresses;
}

}  // namespace

std::vector<WatchedInstance> watched_instances(const LocalState& local) {
  std::vector<WatchedInstance> watched;
  for (const auto& [id, service] : local.services()) {
    if (watched.size() + 1 == model::kResourceReportsMax) break;  // one is the host's
    if (service.link != nullptr || service.claims.remote_only) continue;
    const model::ProcessMatch& rule = service.instance.process;
    WatchedInstance one{id, listening_candidates(local, service), rule.unit, rule.cgroup};
    if (const std::string suffix = id.substr(id.rfind('-') + 1);
        service.container && suffix.size() == kContainerIdDigits)
      one.container_id = suffix;
    watched.push_back(std::move(one));
  }
  return watched;
}

bool has_new_shift(const std::vector<model::ResourceReport>& before,
                   const std::vector<model::ResourceReport>& now) {
  std::set<std::pair<std::string_view, std::uint32_t>> known;
  for (const model::ResourceReport& report : before)
    for (const model::ResourceShift& shift : report.shifts)
      if (shift.ended == Duration{}) known.emplace(report.instance, shift.resource);
  for (const model::ResourceReport& report : now)
    for (const model::ResourceShift& shift : report.shifts)
      if (shift.ended == Duration{} && !known.contains({report.instance, shift.resource})) return true;
  return false;
}

ResourceWatch::ResourceWatch(net::Loop& loop, UniqueFunction<void()> on_shift)
    : loop_(loop),
      on_shift_(std::move(on_shift)),
      watched_(std::make_shared<const std::vector<WatchedInstance>>()),
      sampler_(std::make_unique<Sampler>(KernelPaths(), net::cgroup_path_of("self").value_or(""))),
      last_(std::make_unique<Sample>()),
      timer_(loop, [this] { sample(); }),
      queue_(loop.ref(), net::WorkerPool::blocking()) {
  timer_.start_after(kSampleInterval);
}

ResourceWatch::~ResourceWatch() = default;

void ResourceWatch::on_view(const AgentView& view) {
  if (std::exchange(revision_, view.local.definition_revision()) != view.local.definition_revision())
    watched_ = std::make_shared<const std::vector<WatchedInstance>>(watched_instances(view.local));
}

void ResourceWatch::sample() {
  auto job = [sampler = sampler_.get(), shared = watched_] {
    std::vector<WatchedInstance> watched = *shared;
    find_listeners(watched);
    return sampler->sample(watched, mono_now());
  };
  queue_.run(std::move(job), [this](Sample sample) { on_sample(std::move(sample)); });
}

void ResourceWatch::on_sample(Sample sample) {
  const std::size_t intervals = (watched_->size() + kInstancesPerInterval - 1) / kInstancesPerInterval;
  timer_.start_after(kSampleInterval * std::max<std::int64_t>(static_cast<std::int64_t>(intervals), 1));
  const bool shifted = has_new_shift(last_->reports, sample.reports);
  *last_ = std::move(sample);
  if (shifted) on_shift_();
}

std::vector<model::ResourceReport> ResourceWatch::reports() const {
  const Duration age = std::max(loop_.now() - last_->time, Duration{});
  if (age > kSampleAgeMax) return {};
  std::vector<model::ResourceReport> reports = last_->reports;
  for (model::ResourceReport& report : reports) {
    for (model::ResourceShift& shift : report.shifts) {
      shift.age += age;
      if (shift.ended != Duration{}) shift.ended += age;
    }
  }
  return reports;
}

std::vector<MemoryKillFact> ResourceWatch::memory_kills() const {
  std::vector<MemoryKillFact> facts = last_->memory_kills;
  for (MemoryKillFact& fact : facts) fact.ago += std::max(loop_.now() - last_->time, Duration{});
  return facts;
}

}  // namespace mesh::agent::resources
