#include "daemon/netns/helper.h"

#include <unistd.h>

#include <algorithm>

#include "agent/containers/labels.h"
#include "base/telemetry/log.h"
#include "cli/config_files.h"
#include "daemon/steer/bpf/namespace_steering.h"

namespace mesh::netns {

using agent::containers::Container;

Helper::Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user,
               std::string state_dir)
    : context_{loop, std::move(host)},
      sources_(std::move(sources)),
      state_dir_(std::move(state_dir)),
      publisher_(loop, user, [this] { reload(); }) {}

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
  declared_.clear();
  for (const model::ServiceDefinition& service : config.services)
    if (!service.netns.empty()) declared_.push_back(agent::containers::declared_container(service));
  const std::set<std::string> paths(config.container_engines.begin(), config.container_engines.end());
  std::erase_if(engines_, [&](const auto& entry) { return !paths.contains(entry.first); });
  for (const std::string& path : paths)
    if (engines_.size() < model::kContainerEnginesMax)
      engines_.try_emplace(path, context_.loop, path, state_dir_, [this] { reconcile(); });
  if (paths.size() > engines_.size())
    config_failure_ = fmt::format("only {} container_engines are supported", model::kContainerEnginesMax);
  if (engines_.empty()) starts_.reset();
  if (!engines_.empty() && starts_ == nullptr) watch_starts();
}

void Helper::watch_starts() {
  starts_ = std::make_unique<StartWatcher>(context_, [this](std::string_view cgroups) {
    const model::ServiceDefinition* service = nullptr;
    for (const auto& [path, engine] : engines_)
      if (service == nullptr) service = engine.find_announced(cgroups);
    return service;
  });
  if (const Status opened = starts_->open(); !opened.ok())
    LOG_WARN("containers will be attached only after they have started", {"error", opened.error()});
}

// Oldest first.
std::vector<const Engine::Entry*> Helper::labelled() const {
  std::vector<const Engine::Entry*> entries;
  for (const auto& [path, engine] : engines_)
    for (const auto& [id, entry] : engine.containers()) entries.push_back(&entry);
  std::ranges::stable_sort(entries, {}, &Engine::Entry::created);
  return entries;
}

void Helper::reconcile() {
  agent::containers::State state;
  std::vector<Outsider> outsiders;
  for (const auto& [path, engine] : engines_) {
    // An incomplete list would make the agent deregister running containers.
    if (awaits_engines_ && !engine.settled() && !engine.known_empty()) return;
    if (engine.settled()) state.engines[path] = engine.failure();
    for (const auto& [id, outsider] : engine.unlabelled()) outsiders.push_back(outsider);
  }
  awaits_engines_ = false;
  state.config_failure = config_failure_;
  attach_all(state, outsiders);
  guard_all(outsiders, state);
  std::map<std::uint64_t, int> descriptors;
  for (const auto& [inode, attachment] : attachments_)
    for (const auto& [id, descriptor] : attachment->descriptors()) descriptors[id] = descriptor.get();
  for (const auto& [inode, guard] : guards_)
    if (guard.link.ok()) descriptors[guard.id] = guard.link->get();
  publisher_.publish(state, std::move(descriptors));
  log_changes(state);
  // No event reports that a namespace was created or deleted.
  if (!state.containers.empty()) poll_timer_.start_after(seconds(1));
}

// In order of precedence for a shared namespace: declarations, then the oldest container.
void Helper::attach_all(agent::containers::State& state, std::vector<Outsider>& outsiders) {
  Attachments previous = std::exchange(attachments_, {});
  state.containers = declared_;
  for (Container& container : state.containers) {
    if (const auto done = attach(container, previous); !done.ok()) container.failure = done.error().message;
    container.host_resolvers = true;
  }
  for (const Engine::Entry* entry : labelled()) {
    Container& container = state.containers.emplace_back(entry->container);
    if (container.failure.empty() && !container.service.netns.empty()) {
      const auto done = attach(container, previous);
      if (!done.ok()) container.failure = done.error().message;
      // DNS must not become a way out of an internal network.
      container.host_resolvers = done.ok() && (*done)->has_default_route();
    }
    if (!container.failure.empty())
      outsiders.push_back(entry->outsider);
    else if (entry->health)
      agent::containers::add_engine_check(container.service, *entry->health);
  }
}

Result<const Attachment*> Helper::attach(Container& container, Attachments& previous) {
  MESH_TRY(target, Namespace::open(container.service.netns));
  const ino_t inode = target.inode;
  if (const auto other = attachments_.find(inode); other != attachments_.end())
    return error(Code::Conflict, "it shares the network of {}, so it calls as {}",
                 other->second->attached().name, other->second->attached().service.name);
  if (attachments_.size() >= agent::containers::kContainersMax)
    return error(Code::Overloaded, "this host has reached the limit of {} namespaces", attachments_.size());
  std::unique_ptr<Attachment> attachment = std::move(previous[inode]);
  if (attachment == nullptr || attachment->broken() || !attachment->matches(container)) {
    attachment = std::make_unique<Attachment>(context_, std::move(target), container);
    MESH_TRY_STATUS(attachment->open(take_early(inode)));
  }
  container = attachment->attached();
  return attachments_.emplace(inode, std::move(attachment)).first->second.get();
}

void Helper::guard_all(const std::vector<Outsider>& outsiders, agent::containers::State& state) {
  Guards previous = std::exchange(guards_, {});
  std::set<std::string> exempt;  // the containers of a pod share a path
  for (const Outsider& outsider : outsiders)
    if (outsider.exempt) exempt.insert(outsider.netns);
  for (const Outsider& outsider : outsiders) {
    const auto target = Namespace::open(outsider.netns);
    if (!target.ok()) continue;
    const ino_t inode = target->inode;
    (void)take_early(inode);
    if (exempt.contains(outsider.netns) || inode == context_.host.inode || attachments_.contains(inode) ||
        guards_.contains(inode))
      continue;
    if (guards_.size() >= agent::containers::kContainersMax) {
      state.unguarded[outsider.name] =
          fmt::format("this host has reached the limit of {} guards", guards_.size());
      continue;
    }
    if (auto kept = previous.extract(inode); kept && kept.mapped().path == outsider.netns)
      guards_.insert(std::move(kept));
    else
      guards_.emplace(inode,
                      Guard{outsider.netns, ++context_.last_id, steer::steer_namespace(target->fd, -1)});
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
  for (const Container& container : state.containers) {
    const std::string& failure = container.failure.empty() ? container.steering_failure : container.failure;
    if (previous.contains(*logged_.emplace(container.name, failure).first)) continue;
    if (failure.empty())
      LOG_INFO("attached to the mesh", {"what", container.name}, {"service", container.service.name});
    else
      LOG_WARN("cannot attach to the mesh", {"what", container.name}, {"why", failure});
  }
}

}  // namespace mesh::netns
