#include "daemon/netns/helper.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "cli/config_files.h"

namespace mesh::netns {

using agent::containers::Container;

Helper::Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user)
    : context_{loop, std::move(host)},
      sources_(std::move(sources)),
      publisher_(loop, user, [this] { reload(); }) {}

Status Helper::start() {
  MESH_TRY(config, cli::load_config(sources_));
  MESH_TRY_STATUS(publisher_.listen(agent::containers::helper_socket_path(config.run_dir)));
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
      engines_.try_emplace(path, context_.loop, path, [this] { reconcile(); });
  if (paths.size() > engines_.size())
    config_failure_ = fmt::format("only {} container_engines are supported", model::kContainerEnginesMax);
}

// In order of precedence for a shared namespace: declarations, then the oldest container.
std::vector<Container> Helper::wanted() const {
  std::map<std::pair<WallTime, std::string>, const Container*> by_age;
  for (const auto& [path, engine] : engines_)
    for (const auto& [id, entry] : engine.containers()) by_age[{entry.created, id}] = &entry.container;
  std::vector<Container> all = declared_;
  for (const auto& [key, container] : by_age) all.push_back(*container);
  return all;
}

void Helper::reconcile() {
  agent::containers::State state;
  for (const auto& [path, engine] : engines_) {
    // After a restart, an incomplete list would make the agent deregister running containers.
    if (!published_ && !engine.settled()) return;
    if (engine.settled()) state.engines[path] = engine.failure();
  }
  published_ = true;
  state.config_failure = config_failure_;
  state.containers = wanted();
  Attachments previous = std::exchange(attachments_, {});
  for (Container& container : state.containers) {
    if (!container.failure.empty() || container.service.netns.empty()) continue;
    if (const Status done = attach(container, previous); !done.ok()) container.failure = done.error().message;
  }
  std::map<std::uint64_t, int> descriptors;
  for (const auto& [inode, attachment] : attachments_)
    for (const auto& [id, descriptor] : attachment->descriptors()) descriptors[id] = descriptor.get();
  publisher_.publish(state, std::move(descriptors));
  log_changes(state);
  // No event reports that a namespace was created or deleted.
  if (!state.containers.empty()) poll_timer_.start_after(seconds(1));
}

Status Helper::attach(Container& container, Attachments& previous) {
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
    MESH_TRY_STATUS(attachment->open());
  }
  container = attachment->attached();
  attachments_.emplace(inode, std::move(attachment));
  return {};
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
