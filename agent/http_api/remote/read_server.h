// Runs the reads that other agents forward to this server. API loop only.
#pragma once

#include "agent/http_api/call.h"
#include "agent/http_api/shared_reads.h"
#include "model/rpc/remote_read.h"
#include "net/rpc/rpc_local.h"

namespace mesh::agent {

inline constexpr Duration kChunkAcknowledgmentTimeout = seconds(60);

// The agent vouches for its caller, so these routes must return only what every member may replicate.
[[nodiscard]] bool is_forwardable(const Route& route);

class ReadServer {
 public:
  ReadServer(ApiParts& parts, SharedReads& reads);
  ~ReadServer();

  // The channel through which the server in this process delivers reads.
  [[nodiscard]] std::unique_ptr<net::RpcChannel> connect(net::Loop& loop) { return listener_.connect(loop); }
  void on_view(AgentViewPtr view) { view_ = std::move(view); }

 private:
  struct Response;
  class ChunkResponder;

  void accept(const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream);
  [[nodiscard]] Status run(const model::ApiReadRequest& request, const std::shared_ptr<Response>& response);

  ApiParts& parts_;
  SharedReads& reads_;
  AgentViewPtr view_;
  net::RpcServer rpc_;
  net::LocalRpcListener listener_;
  std::map<const Response*, std::shared_ptr<Response>> responses_;  // others hold weak references
};

}  // namespace mesh::agent
