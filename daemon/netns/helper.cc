#include "daemon/netns/helper.h"

#include <unistd.h>

#include <algorithm>

#include "agent/capture/registered.h"
#include "agent/containers/labels.h"
#include "base/telemetry/log.h"
#include "cli/config_files.h"
#include "daemon/process/memory_file.h"
#include "daemon/steer/bpf/namespace_steering.h"

namespace mesh::netns {

using agent::containers::Container;

Helper::Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user,
               std::string state_dir, Runtime* scheduler)
    : context_{loop, std::move(host)},
      sources_(std::move(sources)),
      state_dir_(std::move(state_dir)),
      scheduler_(scheduler),
      publisher_(
          loop, user, [this] { reload(); }, [this](auto requests) { on_requests(std::move(requests)); }) {}

Status Helper::start() {
  MESH_TRY(config, cli::load_config(sources_));
  const std::string socket_path = agent::containers::helper_socket_path(config.run_dir);
  // The first helper after a boot finds no socket. It must not wait: Docker starts only after the agent is
  // ready.
  awaits_engines_ = access(socket_path.c_str(), F_OK) == 0;
  MESH_TRY_STATUS(publisher_.listen(socket_path));
  configure(config);
  reconcile();
  return {};
}

void Helper::reload() {
  if (const auto config = cli::load_config(sources_); config.ok()) {
    configure(*config);
  } else {
    LOG_ERROR("reload failed; the previous configuration stays in effect", {"why", config.error()});
    config_failure_ = "cannot load the configuration";  // the details may quote a secret
  }
  reconcile();
}

void Helper::configure(const model::Config& config) {
  config_failure_.clear();
  declared_.configure(config.services);
  firewalls_.set_registered_path(fmt::format("{}/{}", config.run_dir, agent::kRegisteredFile));
  const std::set<std::string> paths(config.container_engines.begin(), config.container_engines.end());
  std::erase_if(engines_, [&](const auto& entry) { return !paths.contains(entry.first); });
  for (const std::string& path : paths)
    if (engines_.size() < model::kContainerEnginesMax)
      engines_.try_emplace(path, context_.loop, path, state_dir_, [this] { reconcile(); });
  if (paths.size() > engines_.size())
    config_failure_ = fmt::format("only {} container_engines are supported", model::kContainerEnginesMax);
  if (engines_.empty()) starts_.reset();
  if (!engines_.empty() && starts_ == nullptr) watch_starts();
  sidecars_enabled_ = config.sidecars_enabled;
  if (!sidecars_enabled_) {
    nomad_.reset();
  } else if (const Status opened = open_nomad(config.run_dir); !opened.ok()) {
    config_failure_ = "cannot accept Nomad's allocations: " + opened.error().message;
  }
}

Status Helper::open_nomad(const std::string& run_dir) {
  if (nomad_ != nullptr) return {};
  auto nomad = std::make_unique<Nomad>(context_, state_dir_, requests_, [this] { reconcile(); });
  MESH_TRY_STATUS(nomad->open(agent::containers::nomad_socket_path(run_dir)));
  nomad_ = std::move(nomad);
  return {};
}

// The requests outlast their agent, so that connections wait in the listeners while it restarts.
void Helper::on_requests(agent::containers::SidecarRequests requests) {
  if (requests_ == requests) return;
  requests_ = std::move(requests);
  requests_timer_.start_at(next_requests_);
}

void Helper::apply_requests() {
  reconcile();
  next_requests_ = mono_now() + kSidecarRequestIntervalMin;
}

void Helper::watch_starts() {
  const auto on_start = [this] {
    for (auto& [path, engine] : engines_) engine.read_recent_events();
  };
  starts_ = std::make_unique<StartWatcher>(context_, firewalls_, on_start, [this](std::string_view cgroups) {
    const Container* container = nullptr;
    for (const auto& [path, engine] : engines_)
      if (container == nullptr) container = engine.find_announced(cgroups);
    return container;
  });
  if (const Status opened = starts_->open(); !opened.ok())
    LOG_WARN("containers will be attached only after they have started", {"error", opened.error()});
}

std::vector<Runtime*> Helper::runtimes() {
  std::vector<Runtime*> all{&declared_};
  for (auto& [path, engine] : engines_) all.push_back(&engine);
  if (nomad_ != nullptr) all.push_back(nomad_.get());
  if (scheduler_ != nullptr) all.push_back(scheduler_);
  return all;
}

void Helper::reconcile() {
  const std::vector<Runtime*> all = runtimes();
  // An incomplete list would make the agent deregister running containers.
  if (awaits_engines_ && !std::ranges::all_of(all, &Runtime::complete)) return;
  awaits_engines_ = false;
  Inventory inventory;
  inventory.wants_client_table = requests_ && requests_->client_table;
  for (Runtime* runtime : all) runtime->collect(inventory);
  agent::containers::State& state = inventory.state;
  state.config_failure = config_failure_;
  attach_all(inventory);
  guard_all(inventory.outsiders, state);
  apply_firewalls(inventory);
  for (Runtime* runtime : all) runtime->on_attached(state);
  std::map<std::uint64_t, int> descriptors;
  for (const auto& [key, attachment] : attachments_)
    for (const auto& [id, descriptor] : attachment->descriptors()) descriptors[id] = descriptor.get();
  for (const auto& [inode, guard] : guards_)
    if (guard.link.ok()) descriptors[guard.id] = guard.link->get();
  if (frontends_file_) descriptors[state.frontends = frontends_id_] = frontends_file_.get();
  if (inventory.client_table >= 0) {
    if (client_table_id_ == 0) client_table_id_ = ++context_.last_id;
    descriptors[state.client_table = client_table_id_] = inventory.client_table;
  }
  publisher_.publish(state, std::move(descriptors));
  log_changes(state);
  // No event reports that a namespace was created or deleted.
  if (inventory.poll || !inventory.workloads.empty()) poll_timer_.start_after(seconds(1));
}

void Helper::stop_dns_redirect() {
  redirect_dns_until_ = {};
  reconcile();
}

void Helper::apply_firewalls(Inventory& inventory) {
  if (inventory.frontends != frontends_) set_frontends(inventory.frontends);
  if (has_agent() && redirect_dns_until_ != MonoTime{})
    redirect_dns_until_ = mono_now() + kDnsRedirectPatience;
  firewalls_.set_dns_redirect(mono_now() < redirect_dns_until_);
  std::vector<Container*> containers;
  for (auto* list : {&inventory.state.containers, &inventory.state.sidecars})
    for (Container& container : *list)
      if (!container.service.netns.empty()) containers.push_back(&container);
  firewalls_.apply(containers, inventory.outsiders);
  for (const std::string& path : inventory.released) firewalls_.remove(path);
}

void Helper::set_frontends(std::shared_ptr<const proxy::FrontendTable> frontends) {
  auto file = daemon::write_memory_file(encode(*frontends));
  if (!file.ok()) {
    LOG_WARN("cannot pass the frontends to the agent; retrying", {"error", file.error()});
    return;
  }
  frontends_ = std::move(frontends);
  frontends_file_ = std::move(*file);
  frontends_id_ = ++context_.last_id;
  firewalls_.set_frontends(*frontends_);
}

// In order of precedence for a shared namespace: declarations, the oldest container, then sidecars.
void Helper::attach_all(Inventory& inventory) {
  Attachments previous = std::exchange(attachments_, {});
  std::vector<Workload*> ordered;
  for (Workload& workload : inventory.workloads) ordered.push_back(&workload);
  std::ranges::stable_sort(ordered, {}, &Workload::created);
  for (Workload* workload : ordered) {
    auto& list = workload->container.sidecar ? inventory.state.sidecars : inventory.state.containers;
    Container& container = list.emplace_back(std::move(workload->container));
    if (sidecars_enabled_ && workload->labelled_by_job)
      container.failure = "a Nomad job cannot choose its identity with labels; give it a sidecar_service";
    if (container.failure.empty() && !container.service.netns.empty()) {
      const auto done = attach(container, previous);
      if (!done.ok()) container.failure = done.error().message;
      // DNS must not become a way out of an internal network.
      container.host_resolvers = workload->always_resolves ||
                                 (done.ok() && !container.firewall.scheduled && (*done)->has_default_route());
    }
    if (!container.failure.empty())
      inventory.outsiders.push_back(workload->outsider);
    else if (workload->health)
      agent::containers::add_engine_check(container.service, *workload->health);
  }
}

Result<const Attachment*> Helper::attach(Container& container, Attachments& previous) {
  MESH_TRY(target, Namespace::open(container.service.netns));
  const Attachments::key_type key{target.inode, container.sidecar ? container.service.id : ""};
  const Attachment* other = attachment_in(key.first);
  if (other != nullptr && (!container.sidecar || !other->attached().sidecar || attachments_.contains(key)))
    return error(Code::Conflict, "it shares the network of {}, so it calls as {}", other->attached().name,
                 other->attached().service.name);
  if (attachments_.size() >= agent::containers::kContainersMax)
    return error(Code::Overloaded, "this host has reached the limit of {} namespaces", attachments_.size());
  std::unique_ptr<Attachment> attachment = std::move(previous[key]);
  if (attachment == nullptr || attachment->broken() || !attachment->matches(container)) {
    // A workload keeps its unchanged listeners when its scheduler updates it.
    const bool is_update = container.sidecar || container.firewall.scheduled;
    std::unique_ptr<Attachment> early = is_update ? std::move(attachment) : take_early(key.first);
    attachment = std::make_unique<Attachment>(context_, std::move(target), container);
    MESH_TRY_STATUS(attachment->open(std::move(early)));
  }
  container = attachment->attached();
  return attachments_.emplace(key, std::move(attachment)).first->second.get();
}

const Attachment* Helper::attachment_in(ino_t inode) const {
  const auto first = attachments_.lower_bound({inode, ""});
  return first != attachments_.end() && first->first.first == inode ? first->second.get() : nullptr;
}

void Helper::guard_all(std::vector<Outsider>& outsiders, agent::containers::State& state) {
  Guards previous = std::exchange(guards_, {});
  std::set<std::string> exempt;  // the containers of a pod share a path
  for (const Outsider& outsider : outsiders)
    if (outsider.exempt) exempt.insert(outsider.netns);
  // A namespace has one guard. Closing ports takes precedence, and has no exemptions.
  std::stable_partition(outsiders.begin(), outsiders.end(),
                        [](const Outsider& one) { return one.open_ports.has_value(); });
  for (const Outsider& outsider : outsiders) {
    auto target = Namespace::open(outsider.netns);
    if (!target.ok() && outsider.open_ports) state.unguarded[outsider.name] = target.error().message;
    if (!target.ok()) continue;
    const ino_t inode = target->inode;
    (void)take_early(inode);
    const Attachment* attached = attachment_in(inode);
    const bool needless =
        exempt.contains(outsider.netns) || (attached != nullptr && !attached->attached().sidecar);
    if ((needless && !outsider.open_ports) || inode == context_.host.inode || guards_.contains(inode))
      continue;
    if (guards_.size() >= agent::containers::kContainersMax) {
      state.unguarded[outsider.name] =
          fmt::format("this host has reached the limit of {} guards", guards_.size());
      continue;
    }
    auto kept = previous.extract(inode);
    if (kept && kept.mapped().path == outsider.netns && kept.mapped().open_ports == outsider.open_ports) {
      guards_.insert(std::move(kept));
    } else {
      auto link = steer::guard_namespace(target->fd, outsider.open_ports);
      guards_.emplace(inode, Guard{outsider.netns, ++context_.last_id, std::move(link), outsider.open_ports,
                                   outsider.open_ports ? std::move(target->fd) : UniqueFd()});
    }
    if (const Guard& guard = guards_.at(inode); guard.link.ok())
      state.guards.push_back(guard.id);
    else
      state.unguarded[outsider.name] = guard.link.error().message;
  }
}

std::unique_ptr<Attachment> Helper::take_early(ino_t inode) {
  return starts_ == nullptr ? nullptr : starts_->take(inode);
}

void Helper::log_changes(const agent::containers::State& state) {
  const auto previous = std::exchange(logged_, {});
  const auto log_change = [&](const Container& container) {
    const std::string& failure = attachment_failure(container);
    if (previous.contains(*logged_.emplace(container.name, failure).first)) return;
    if (failure.empty())
      LOG_INFO("attached to the mesh", {"what", container.name}, {"service", container.service.name});
    else
      LOG_WARN("cannot attach to the mesh", {"what", container.name}, {"why", failure});
  };
  for (const Container& container : state.containers) log_change(container);
  // A registration normally precedes its confirmation, which supplies the namespace.
  for (const Container& sidecar : state.sidecars)
    if (!sidecar.service.netns.empty()) log_change(sidecar);
}

}  // namespace mesh::netns
