#include "daemon/netns/nomad.h"

#include <sys/stat.h>

#include <filesystem>

#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/text/json.h"
#include "model/service/sidecar.h"
#include "net/loop/loop.h"

namespace mesh::netns {

using agent::containers::Allocation;
using agent::containers::Confirmation;

namespace {

constexpr const char* kDockerSocket = "/var/run/docker.sock";
constexpr ByteCount kAllocationRecordBytesMax{std::size_t{1} << 20};

std::string allocation_name(const std::string& id) {
  return std::string(agent::containers::kAllocationNamePrefix) + id;
}

Error no_namespace(const std::string& allocation) {
  return error(Code::NotFound,
               "allocation {} has no network namespace; a group with a sidecar needs network mode \"bridge\"",
               allocation);
}

Result<std::string> sandbox_of(const std::string& allocation, const Result<JsonValue>& details) {
  if (!details.ok() && details.error().code != Code::NotFound)
    return error(Code::Io, "cannot query Docker for allocation {}: {}", allocation, details.error().message);
  std::string path = details.ok() ? details->string_at({"NetworkSettings", "SandboxKey"}) : "";
  if (path.empty()) return no_namespace(allocation);
  return path;
}

}  // namespace

Nomad::Nomad(const Attachment::Context& context, const std::string& state_dir,
             const std::optional<agent::containers::SidecarRequests>& requests,
             UniqueFunction<void()> on_change)
    : context_(context),
      folder_(state_dir + "/nomad"),
      requests_(requests),
      on_change_(std::move(on_change)) {}

Status Nomad::open(const std::string& socket_path) {
  MESH_TRY_STATUS(make_dirs(folder_, 0700));
  load();
  return socket_.listen(socket_path);
}

void Nomad::load() {
  std::error_code failure;
  for (std::filesystem::directory_iterator file(folder_, failure), end; !failure && file != end;
       file.increment(failure)) {
    const std::string id = file->path().filename();
    if (!agent::containers::is_allocation_id(id)) continue;
    const auto bytes = read_file(file->path(), kAllocationRecordBytesMax);
    auto record = bytes.ok() ? decode<Allocation>(*bytes) : Result<Allocation>(bytes.error());
    if (record.ok())
      allocations_[id] = std::move(*record);
    else
      LOG_WARN("cannot read an allocation's record; restart the allocation", {"allocation", id},
               {"error", record.error()});
  }
}

void Nomad::collect(Inventory& inventory) {
  std::erase_if(allocations_, [this](const auto& entry) {
    if (!Namespace::is_gone(entry.second.netns)) return false;
    (void)remove_tree(folder_ + "/" + entry.first);
    return true;
  });
  for (const auto& [id, allocation] : allocations_) {
    if (!allocation.transparent) continue;
    inventory.outsiders.push_back({.name = allocation_name(id),
                                   .netns = allocation.netns,
                                   .open_ports = std::vector<std::uint32_t>(allocation.open_ports.begin(),
                                                                            allocation.open_ports.end())});
  }
  inventory.poll = inventory.poll || !allocations_.empty();
  inventory.state.awaits_sidecars = !requests_;
  if (!requests_) return;
  std::map<std::string_view, agent::containers::SidecarAdmission> admissions;
  for (const agent::containers::SidecarRequest& request : requests_->sidecars) {
    const std::string_view id = model::nomad_allocation_of(request.id);
    const auto found = allocations_.find(id);
    const Allocation* allocation = found == allocations_.end() ? nullptr : &found->second;
    inventory.workloads.push_back(
        {.created = WallTime::max(), .container = admissions[id].admit(request, allocation)});
  }
}

void Nomad::on_attached(const agent::containers::State& state) {
  outcomes_.clear();
  for (const agent::containers::Container& sidecar : state.sidecars)
    outcomes_[sidecar.service.id] = attachment_failure(sidecar);
  for (const auto& [id, allocation] : allocations_) {
    const auto unguarded = state.unguarded.find(allocation_name(id));
    outcomes_[id] =
        unguarded == state.unguarded.end() ? "" : "cannot close inbound ports: " + unguarded->second;
  }
}

Status Nomad::confirm(std::string_view json) {
  MESH_TRY(confirmation, agent::containers::parse_confirmation(json));
  const std::string& id = confirmation.allocation;
  MESH_TRY(path, find_namespace(confirmation));
  const auto known = allocations_.find(id);
  Allocation next = known == allocations_.end() ? Allocation() : known->second;
  next.netns = path;
  MESH_TRY_STATUS(agent::containers::add_confirmation(confirmation, next));
  const bool changed = known == allocations_.end() || known->second != next;
  if (changed) {
    MESH_TRY_STATUS(check_namespace(id, path));
    MESH_TRY_STATUS(store(id, next));
  }
  // The CNI plugin may have run for a new namespace at the old path.
  if (changed || confirmation.proxy_id.empty()) {
    outcomes_.clear();
    on_change_();
  }
  const auto outcome = outcomes_.find(confirmation.proxy_id.empty() ? id : confirmed_instance(confirmation));
  if (outcome == outcomes_.end())
    return error(Code::Unavailable,
                 "the agent has not requested listeners for allocation {}; run 'meshctl doctor'", id);
  if (!outcome->second.empty()) return error(Code::Precondition, "{}", outcome->second);
  return {};
}

Result<std::string> Nomad::find_namespace(const Confirmation& confirmation) {
  if (!confirmation.netns.empty()) return confirmation.netns;
  const auto known = allocations_.find(confirmation.allocation);
  if (known != allocations_.end() && !Namespace::is_gone(known->second.netns)) return known->second.netns;
  std::string path = "/var/run/netns/" + confirmation.allocation;
  if (!Namespace::is_gone(path)) return path;
  return find_sandbox(confirmation);
}

// A job cannot give a container this name: Nomad names a task's container TASK-ALLOC.
Result<std::string> Nomad::find_sandbox(const Confirmation& confirmation) {
  const std::string& id = confirmation.allocation;
  std::erase_if(lookups_, [this](const auto& entry) {
    return context_.loop.now() - entry.second.started > 2 * kEngineRequestTimeMax;
  });
  if (const auto found = lookups_.find(id); found != lookups_.end() && found->second.sandbox) {
    Result<std::string> sandbox = std::move(*found->second.sandbox);
    lookups_.erase(found);
    return sandbox;
  }
  const std::string engine = confirmation.engine.empty() ? kDockerSocket : confirmation.engine;
  struct stat status{};
  if (::stat(engine.c_str(), &status) != 0) return no_namespace(id);
  if (status.st_uid != 0) return error(Code::Denied, "root does not own {}", engine);
  if (!lookups_.contains(id) && lookups_.size() < kRequestClientsMax) {
    Lookup& lookup = lookups_.try_emplace(id, context_.loop, engine).first->second;
    lookup.client.get(fmt::format("/containers/nomad_init_{}/json", id), [&lookup, id](const auto& response) {
      lookup.sandbox = sandbox_of(id, response.document);
    });
  }
  return error(Code::Unavailable, "Docker has not responded on {}", engine);
}

Status Nomad::check_namespace(const std::string& allocation, const std::string& path) const {
  MESH_TRY(target, Namespace::open(path));
  if (target.inode == context_.host.inode) return no_namespace(allocation);
  for (const auto& [id, other] : allocations_) {
    if (id == allocation) continue;
    if (const auto theirs = Namespace::open(other.netns); theirs.ok() && theirs->inode == target.inode)
      return error(Code::Conflict, "{} is the network namespace of allocation {}", path, id);
  }
  return {};
}

Status Nomad::store(const std::string& id, const Allocation& allocation) {
  if (!allocations_.contains(id) && allocations_.size() >= agent::containers::kContainersMax)
    return error(Code::Overloaded, "this host has reached the limit of {} allocations", allocations_.size());
  MESH_TRY_STATUS(write_file_atomic(folder_ + "/" + id, encode(allocation), {.mode = 0600}));
  allocations_[id] = allocation;
  return {};
}

}  // namespace mesh::netns
