#include "server/traffic/flow_copies.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "server/traffic/flow_file.h"
#include "server/traffic/traffic_store.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(FlowPull, MESH_FLOW_PULL_FIELDS)
MESH_MESSAGE_TABLE(FlowPullResponse, MESH_FLOW_PULL_RESPONSE_FIELDS)

namespace {

constexpr std::size_t kFlowChunkBytes = std::size_t{512} << 10;
constexpr Duration kFlowCollectPoll = milliseconds(10);
constexpr Duration kFlowPullEvery = seconds(2);
constexpr Duration kFlowPullTimeout = seconds(5);
constexpr Duration kFlowPullOfReleased = seconds(30);  // after a leader that has no such method

std::string flow_file_path(const std::string& folder) { return folder + "/flows"; }

Status write_flow_file(const std::string& folder, ByteView file) {
  MESH_TRY_STATUS(make_dirs(folder));
  struct statvfs disk{};
  if (statvfs(folder.c_str(), &disk) != 0) return io_error(folder, errno);
  if (std::uint64_t{disk.f_bavail} * disk.f_frsize < kTrafficDiskReserve)
    return error(Code::Io, "less than {} MiB are free in {}", kTrafficDiskReserve >> 20, folder);
  return write_file_atomic(flow_file_path(folder), file);
}

Result<std::pair<Bytes, WallTime>> read_flow_file(const std::string& folder) {
  MESH_TRY(file, read_file(flow_file_path(folder), ByteCount(kFlowFileBytesMax)));
  MESH_TRY(time, flow_file_time(file));
  return std::pair(std::move(file), time);
}

}  // namespace

FlowCopies::FlowCopies(ServiceParts parts, std::string folder)
    : parts_(std::move(parts)), folder_(std::move(folder)), timer_(parts_.loop, [this] { start(); }) {
  disk_.run([path = folder_] { return read_flow_file(path); },
            [this](Result<std::pair<Bytes, WallTime>> read) {
              if (read.ok()) {
                file_ = std::make_shared<const Bytes>(std::move(read->first));
                saved_at_ = read->second;
              } else if (read.error().code != Code::NotFound) {
                LOG_WARN("cannot load the flow record; the other servers and the agents will supply it",
                         {"why", read.error()});
              }
              loaded_ = true;
              start();
            });
}

void FlowCopies::serve(RpcService& rpc) {
  rpc.add<FlowPull>({kFlowPullPath, Wish::ReadCatalog, retry_safe, rpc.any_server()}, this,
                    &FlowCopies::on_pull);
}

Result<FlowPullResponse> FlowCopies::on_pull(const Request<FlowPull>& request) {
  if (request.caller.kind != net::RpcPeer::Kind::Server)
    return error(Code::Denied, "only servers may replicate the flow record");
  if (!loaded_) return error(Code::Unavailable, "this server has not loaded the flow record yet");
  const FlowPull& pull = request.message;
  if (saved_at_ <= pull.after) return FlowPullResponse{.saved_at = saved_at_};
  const std::uint64_t offset = pull.saved_at == saved_at_ && pull.offset < file_->size() ? pull.offset : 0;
  return FlowPullResponse{saved_at_, file_->size(), offset, file_->substr(offset, kFlowChunkBytes)};
}

void FlowCopies::put(Bytes file, WallTime saved_at) {
  if (saved_at <= saved_at_) return;
  file_ = std::make_shared<const Bytes>(std::move(file));
  saved_at_ = saved_at;
  disk_.run_latest(
      "flows", [folder = folder_, content = file_] { return write_flow_file(folder, *content); },
      [this](const Status& written) {
        if (!written.ok() && !failing_) LOG_WARN("cannot save the flow record", {"why", written.error()});
        failing_ = !written.ok();
      });
}

void FlowCopies::follow() { collect(nullptr); }

void FlowCopies::collect(UniqueFunction<void(File)> then) {
  on_collected_ = std::move(then);
  fetches_.clear();
  timer_.start_after(Duration::zero());
}

void FlowCopies::start() {
  if (!loaded_) return;
  // The record is opened with the members, so the state must be current.
  if (on_collected_ && !parts_.host.serves()) return timer_.start_after(kFlowCollectPoll);
  timer_.stop();
  fetches_.clear();
  const raft::ServerId self = parts_.host.core().self();
  std::vector<raft::ServerId> servers{parts_.host.core().leader()};
  if (on_collected_) {
    const auto& voters = parts_.host.core().configuration().voters;
    servers.assign(voters.begin(), voters.end());
  }
  std::erase_if(servers,
                [self](raft::ServerId server) { return server == self || server == raft::kNoServer; });
  for (const raft::ServerId server : servers) fetches_.try_emplace(server);
  for (const raft::ServerId server : servers) fetch(server);
  finish_collecting();
}

void FlowCopies::fetch(raft::ServerId server) {
  Fetch& state = fetches_.at(server);
  net::RpcChannel* channel = parts_.transport.channel_to(server);
  if (channel == nullptr) return finish(server, error(Code::Unavailable, "the server's address is unknown"));
  timer_.start_after(2 * kFlowPullTimeout);  // in case the server is removed, and its channel with it
  state.call = channel->call({kFlowPullPath}, encode(FlowPull{saved_at_, state.saved_at, state.file.size()}),
                             parts_.loop.now() + kFlowPullTimeout,
                             [this, server](const Result<Bytes>& reply) { on_chunk(server, reply); });
}

void FlowCopies::on_chunk(raft::ServerId server, const Result<Bytes>& reply) {
  const auto response =
      reply.ok() ? decode<FlowPullResponse>(*reply) : Result<FlowPullResponse>(reply.error());
  if (!response.ok()) return finish(server, response.error());
  if (response->size == 0) return finish(server, {});
  Fetch& state = fetches_.at(server);
  if (response->offset == 0) state.file.clear();
  if (response->offset != state.file.size() || response->chunk.empty() || response->size > kFlowFileBytesMax)
    return finish(server, error(Code::Corrupt, "invalid chunk of the flow record"));
  state.saved_at = response->saved_at;
  state.file += response->chunk;
  if (state.file.size() < response->size) return fetch(server);
  const auto time = flow_file_time(state.file);
  if (time.ok()) put(std::move(state.file), *time);
  finish(server, time.ok() ? Status() : Status(time.error()));
}

void FlowCopies::finish(raft::ServerId server, const Status& status) {
  Fetch& state = fetches_.at(server);
  free_bytes(state.file);
  state.finished = true;
  state.succeeded = status.ok();
  if (on_collected_) return finish_collecting();
  const bool is_released = !status.ok() && status.error().code == Code::Unsupported;
  if (!parts_.host.is_leader()) timer_.start_after(is_released ? kFlowPullOfReleased : kFlowPullEvery);
}

void FlowCopies::finish_collecting() {
  const auto copies =
      1 + std::ranges::count_if(fetches_, [](const auto& one) { return one.second.succeeded; });
  const bool has_majority = 2 * static_cast<std::size_t>(copies) > fetches_.size() + 1;
  if (!on_collected_ ||
      (!has_majority && !std::ranges::all_of(fetches_, [](const auto& one) { return one.second.finished; })))
    return;
  timer_.stop();
  for (auto& [server, state] : fetches_) state.call.reset();
  std::exchange(on_collected_, nullptr)(file_);
}

}  // namespace mesh::server
