#include "agent/capture/registered_writer.h"

#include "agent/capture/exposure.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/host/cgroup_tree.h"

namespace mesh::daemon {

RegisteredWriter::RegisteredWriter(net::Loop& loop, MetricRegistry& metrics, const std::string& run_folder)
    : disk_(loop.ref(), net::WorkerPool::blocking()),
      path_(fmt::format("{}/{}", run_folder, agent::kRegisteredFile)),
      addresses_(metrics.gauge({.name = "meshd_registered_addresses", .help = "Service addresses that transparent capture redirects into the mesh."})),
      timer_(loop, [this] { write(); }) {}

void RegisteredWriter::configure(agent::GuardedDefinitions guarded) {
  const auto is_guarded = [](const model::ServiceDefinition& one) { return one.exposure != model::Exposure::Open; };
  const auto is_scoped = [&](const model::ServiceDefinition& one) { return is_guarded(one) && one.exposure_scope == model::ExposureScope::Service; };
  guarded_ = std::move(guarded);
  guards_ = agent::guarded_ports(guarded_.services, *found_, guarded_.files);
  const bool waits = found_->empty() && (guarded_.finds_ports || std::ranges::any_of(guarded_.services, is_scoped));
  timer_.start_after(waits ? kForeignAddressWait : Duration::zero());
  held_until_ = waits ? timer_.deadline() : MonoTime{};
}

void RegisteredWriter::set_found_addresses(const std::shared_ptr<const agent::AddressesByInstance>& found) {
  if (found == found_) return;
  found_ = found;
  if (!found_->empty()) held_until_ = {};
  auto guards = agent::guarded_ports(guarded_.services, *found_, guarded_.files);
  if (guards == guards_) return;
  guards_ = std::move(guards);
  timer_.start_after(Duration::zero());
}

bool RegisteredWriter::tracks_addresses(const agent::AgentView& view) const {
  if (has_rules_) return view.use(model::Topic::addresses());
  const model::Catalog& catalog = view.catalog;
  if (catalog.is_partial()) return catalog.holds(model::Topic::addresses());
  return catalog.settings().replication == model::Replication::Full ||
         catalog.instance_count() <= model::kSubscriptionsThreshold;
}

void RegisteredWriter::update(const agent::AgentView& view) {
  const model::ConfigEntry* settings = view.catalog.config_entry(model::ConfigKind::Mesh, {});
  const bool confined = settings != nullptr && settings->transparent_proxy.mesh_destinations_only;
  const bool known = tracks_addresses(view);
  // While the index loads, meshd-steer keeps redirecting the previous addresses, so the proxy needs them too.
  if (!known && !has_rules_ && addresses_known_) feed_ = {};
  const bool changed = known && feed_.update(view.catalog);
  const bool other_mode = known != addresses_known_ || confined != mesh_destinations_only_;
  if (!changed && !other_mode && timer_.deadline() == kNever) return;
  mesh_destinations_only_ = confined;
  addresses_known_ = known;
  const Duration unused_rest = kUnusedAddressRest * static_cast<Duration::rep>(feed_.local_count());
  const Duration rest = has_rules_ || other_mode ? kRegisteredRest : std::max(kRegisteredRest, unused_rest);
  timer_.start_at(std::min(timer_.deadline(), std::max(held_until_, mono_now() + rest)));
}

void RegisteredWriter::write() {
  agent::Registered registered{.agent_cgroup = net::cgroup_path_of("self").value_or(""), .addresses = feed_.addresses(), .guards = guards_,
                               .addresses_known = addresses_known_, .mesh_destinations_only = mesh_destinations_only_,
                               .ranges = feed_.ranges(), .processes = agent::guarded_processes(guarded_.services, guarded_.files)};
  addresses_.set(static_cast<double>(registered.addresses.size()));
  // Whoever runs meshd-steer reads it; the catalog is no secret on this host.
  auto job = [path = path_, registered = std::move(registered)] { return write_file_atomic(path, agent::to_text(registered), {.mode = 0644}); };
  disk_.run_latest(path_, std::move(job), [](const Status& written) {
    if (!written.ok()) LOG_WARN("cannot update meshd-steer; capture and exposure rules keep their previous addresses", {"cause", written.error()});
  });
}

}  // namespace mesh::daemon
