// This server's copy of the flow record's file. It is stored on disk, and replaced by a newer copy from the
// leader. A new leader first looks for a newer copy on the other servers (docs/internals/formats/flows.md).
//
// Thread: the raft loop. The file is read and written on the blocking pool.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::string_view kFlowPullPath = "/mesh.Server/FlowPull";

#define MESH_FLOW_PULL_FIELDS(F)                                         \
  F(1, WallTime, after, "After", "the time of the caller's copy")        \
  F(2, WallTime, saved_at, "SavedAt", "of the copy that it is fetching") \
  F(3, std::uint64_t, offset, "Offset", "in that copy")
struct FlowPull {
  MESH_MESSAGE(FlowPull, MESH_FLOW_PULL_FIELDS)
};

#define MESH_FLOW_PULL_RESPONSE_FIELDS(F)                                     \
  F(1, WallTime, saved_at, "SavedAt", "")                                     \
  F(2, std::uint64_t, size, "Size", "of the file; 0: there is no newer copy") \
  F(3, std::uint64_t, offset, "Offset", "0 if the copy has been replaced")    \
  F(4, Bytes, chunk, "Chunk", "", kBytes)
struct FlowPullResponse {
  MESH_MESSAGE(FlowPullResponse, MESH_FLOW_PULL_RESPONSE_FIELDS)
};

class FlowCopies {
 public:
  using File = std::shared_ptr<const Bytes>;  // never null; empty if there is no copy

  FlowCopies(ServiceParts parts, std::string folder);

  void serve(RpcService& rpc);
  // These two cancel each other. `then` gets the newest copy of a majority, or of the servers that respond.
  void follow();
  void collect(UniqueFunction<void(File)> then);
  // Stores the file and offers it to the other servers, unless the current copy is as new.
  void put(Bytes file, WallTime saved_at);
  [[nodiscard]] WallTime saved_at() const { return saved_at_; }

 private:
  struct Fetch {
    std::unique_ptr<net::RpcCall> call;
    WallTime saved_at{};
    Bytes file;
    bool finished = false;
    bool succeeded = false;
  };

  [[nodiscard]] Result<FlowPullResponse> on_pull(const Request<FlowPull>& request);
  void start();
  void fetch(raft::ServerId server);
  void on_chunk(raft::ServerId server, const Result<Bytes>& reply);
  void finish(raft::ServerId server, const Status& status);
  void finish_collecting();

  ServiceParts parts_;
  std::string folder_;
  bool loaded_ = false;
  bool failing_ = false;  // the last write failed
  File file_ = std::make_shared<const Bytes>();
  WallTime saved_at_{};
  UniqueFunction<void(File)> on_collected_;
  std::map<raft::ServerId, Fetch> fetches_;
  net::Timer timer_;
  net::WorkQueue disk_{parts_.loop.ref(), net::WorkerPool::blocking()};
};

}  // namespace mesh::server
