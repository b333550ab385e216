#include "daemon/kubernetes/pods.h"

#include <fmt/ranges.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <filesystem>

#include "agent/doctor/finding.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "daemon/kubernetes/cni_install.h"
#include "daemon/netns/attachment.h"
#include "model/identity/token.h"

namespace mesh::kubernetes {
namespace {

constexpr ByteCount kSandboxFileBytesMax{std::size_t{4} << 20};
constexpr Duration kSandboxSearchInterval = seconds(5);
constexpr Duration kClientHookRetryInterval = minutes(1);

bool has_file_system(const std::string& path, std::uint32_t magic) {
  struct statfs system{};
  return statfs(path.c_str(), &system) == 0 && static_cast<std::uint32_t>(system.f_type) == magic;
}

// Without a BPF file system, connections that outlive this pod lose their addresses.
steer::ClientHookDirs client_hook_dirs(const Pods::Options& options) {
  steer::ClientHookDirs dirs;
  if (has_file_system(options.bpf_dir, BPF_FS_MAGIC)) dirs.bpf_folder = options.bpf_dir + "/meshd-kubernetes";
  for (const std::string& root : {options.cgroup_dir + "/unified", options.cgroup_dir})
    if (has_file_system(root, CGROUP2_SUPER_MAGIC)) dirs.cgroup_root = root;
  return dirs;
}

model::Finding split_services_finding(const std::string& names) {
  return agent::doctor::warning(
      {"containers", "Services"},
      "callers in the mesh reach only the pods in the mesh, although other endpoints are ready: " + names,
      "give all pods of a Service the same mesh.enabled and mesh.open-ports, or select them with separate "
      "Services");
}

std::vector<Sandbox> cached_sandboxes(const std::string& cache_dir) {
  std::vector<Sandbox> all;
  for (const std::filesystem::path& path : files_in(cache_dir + "/results")) {
    const auto text = read_file(path, kSandboxFileBytesMax);
    if (auto sandbox = text.ok() ? cached_sandbox(*text) : std::nullopt) all.push_back(std::move(*sandbox));
  }
  return all;
}

}  // namespace

Pods::Pods(const Options& options) : options_(options) {
  // If the file is lost, find_running_pods() recovers.
  const auto bytes = read_file(options.state_dir + "/sandboxes", kSandboxFileBytesMax);
  if (auto stored = bytes.ok() ? decode<Sandboxes>(*bytes) : bytes.error(); stored.ok())
    sandboxes_ = std::move(*stored);
}

void Pods::set_plan(Plan plan) {
  for (const auto& [key, pod] : plan.pods)
    if (pod.runs && !pods_.contains(key)) next_search_ = {};
  namespaces_ = std::move(plan.namespaces);
  counted_ = std::move(plan.counted);
  split_services_ = std::move(plan.split_services);
  opted_out_ = std::move(plan.opted_out);
  pods_ = std::move(plan.pods);
  if (!options_.all_listeners)
    std::erase_if(plan.frontends.by_address, [](const auto& entry) { return entry.first.ends_with(":0"); });
  if (frontends_ == nullptr || *frontends_ != plan.frontends)
    frontends_ = std::make_shared<const proxy::FrontendTable>(std::move(plan.frontends));
}

Result<bool> Pods::add(const Sandbox& sandbox, const std::vector<std::string>& allowed_services) {
  const auto known = opted_out_.find(sandbox.pod);
  // The API server knows a static pod under another UID.
  if (known != opted_out_.end() && (known->second.uid == sandbox.uid || known->second.account.empty()))
    return false;
  const auto pod = pods_.find(sandbox.pod);
  if (pod == pods_.end() || pod->second.uid != sandbox.uid)
    return error(Code::Unavailable, "the API server has not reported pod {} on this node", sandbox.pod);
  if (!pod->second.container.failure.empty())
    return error(Code::Invalid, "{}", pod->second.container.failure);
  const std::string& service = pod->second.container.service.name;
  if (!allowed_services.empty() && !model::service_allowed(allowed_services, service))
    return error(Code::Denied,
                 "the node's join token allows only the services {}, not {}; see 'meshctl kubernetes trust "
                 "--services'",
                 fmt::join(allowed_services, ","), service);
  MESH_TRY_STATUS(netns::Namespace::open(sandbox.netns));
  if (std::exchange(sandboxes_.by_uid[sandbox.uid], sandbox) != sandbox) MESH_TRY_STATUS(store());
  return true;
}

Status Pods::outcome(const std::string& pod) const {
  const auto found = failures_.find("pod " + pod);
  if (found == failures_.end()) return error(Code::Unavailable, "pod {} is not attached yet", pod);
  return found->second.empty() ? Status() : error(Code::Precondition, "{}", found->second);
}

// A pod that is merely unknown keeps its rules: its containers can outlive a forced deletion.
bool Pods::has_left_mesh(const std::string& key, const std::string& uid) const {
  const auto pod = opted_out_.find(key);
  return !namespaces_.contains(namespace_of(key)) || (pod != opted_out_.end() && pod->second.uid == uid);
}

void Pods::collect(netns::Inventory& inventory) {
  const std::size_t removed = std::erase_if(sandboxes_.by_uid, [&](const auto& entry) {
    const bool left = has_left_mesh(entry.second.pod, entry.second.uid);
    if (left) inventory.released.push_back(entry.second.netns);
    return left || netns::Namespace::is_gone(entry.second.netns);
  });
  if (removed != 0) (void)store();  // a stale entry is removed again
  find_running_pods();
  for (const auto& [key, pod] : pods_) {
    const auto sandbox = sandboxes_.by_uid.find(pod.uid);
    if (sandbox == sandboxes_.by_uid.end() && !pod.runs) continue;
    netns::Workload workload{.created = WallTime::max(), .container = pod.container, .health = pod.health};
    agent::containers::Container& container = workload.container;
    container.firewall.counted = counted_.contains(namespace_of(key));
    if (options_.preserve_client_ip && !container.service.preserve_client_ip)
      container.service.preserve_client_ip = true;
    if (sandbox == sandboxes_.by_uid.end()) {
      if (container.failure.empty())
        container.failure = "its network namespace was not found; restart the pod";
    } else if (sandbox->second.ip.empty()) {
      container.failure = "it has no IPv4 address";
    } else {
      container.service.netns = sandbox->second.netns;
      container.firewall.was_running = sandbox->second.was_running;
      container.firewall.own_queries = own_queries_;
      container.dial_address = sandbox->second.ip;
      container.service.all_listeners = options_.all_listeners;
      container.service.meta[std::string(model::kPodIpMeta)] = sandbox->second.ip;
      container.network_resolvers = options_.resolvers;
    }
    inventory.workloads.push_back(std::move(workload));
  }
  inventory.frontends = frontends_;
  inventory.state.findings = findings_;
  if (!split_services_.empty()) inventory.state.findings.push_back(split_services_finding(split_services_));
  inventory.poll = true;
  attach_client_hooks(inventory);
}

// No meshd-steer runs on a node, so this process loads the programs.
void Pods::attach_client_hooks(netns::Inventory& inventory) {
  const bool needed = inventory.wants_client_table ||
                      std::ranges::any_of(inventory.workloads, [](const netns::Workload& workload) {
                        return workload.container.service.preserve_client_ip.value_or(false);
                      });
  if (needed && (!client_hooks_ || !client_hooks_->ok()) && mono_now() >= next_attach_) {
    next_attach_ = mono_now() + kClientHookRetryInterval;
    client_hooks_.emplace(steer::attach_client_hooks(client_hook_dirs(options_)));
    if (!client_hooks_->ok())
      LOG_WARN("pods cannot see the addresses of their clients", {"error", client_hooks_->error()});
  }
  if (client_hooks_ && client_hooks_->ok()) inventory.client_table = (*client_hooks_)->table.get();
}

std::set<std::string> Pods::known_namespaces() const {
  std::set<std::string> paths;
  for (const auto& [uid, sandbox] : sandboxes_.by_uid) paths.insert(sandbox.netns);
  for (const Sandbox& sandbox : cached_sandboxes(options_.cni_cache_dir)) paths.insert(sandbox.netns);
  return paths;
}

void Pods::remove_client_hooks() {
  client_hooks_.reset();
  next_attach_ = kNever;  // the agent still requests them
  const std::string folder = client_hook_dirs(options_).bpf_folder;
  if (const Status removed = folder.empty() ? Status() : steer::remove_client_hooks(folder); !removed.ok())
    LOG_WARN("cannot remove the client address programs", {"error", removed.error()});
}

void Pods::on_attached(const agent::containers::State& state) {
  failures_.clear();
  for (const agent::containers::Container& container : state.containers)
    failures_[container.name] = attachment_failure(container);
}

// For pods that started before the plugin was installed, or before their namespace opted in.
void Pods::find_running_pods() {
  const auto is_missing = [this](const auto& entry) {
    return entry.second.runs && !sandboxes_.by_uid.contains(entry.second.uid);
  };
  if (mono_now() < next_search_ || std::none_of(pods_.begin(), pods_.end(), is_missing)) return;
  next_search_ = mono_now() + kSandboxSearchInterval;
  bool found = false;
  for (Sandbox& sandbox : cached_sandboxes(options_.cni_cache_dir)) {
    sandbox.was_running = true;
    const auto pod = pods_.find(sandbox.pod);
    if (pod != pods_.end() && pod->second.uid == sandbox.uid && netns::Namespace::open(sandbox.netns).ok())
      found |= sandboxes_.by_uid.emplace(sandbox.uid, sandbox).second;
  }
  if (const Status stored = found ? store() : Status(); !stored.ok())
    LOG_WARN("cannot record the pods' network namespaces", {"error", stored.error()});
}

Status Pods::store() const {
  return write_file_atomic(options_.state_dir + "/sandboxes", encode(sandboxes_), {.mode = 0600});
}

}  // namespace mesh::kubernetes
