// A gRPC check: passing if the program says that it serves, by gRPC's health checking protocol
// (github.com/grpc/grpc: doc/health-checking.md), by TLS with grpc_use_tls. "host:port" asks about the program as a whole,
// "host:port/NAME" about its gRPC service of that name.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/checks/check_tls.h"
#include "agent/checks/run.h"
#include "net/rpc/rpc_http2.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class GrpcRun final : public CheckRun {
 public:
  GrpcRun(const RunParts& parts, OnDone on_done);

 private:
  void ask(Result<std::unique_ptr<net::ByteStream>> connected);
  void answered(const Result<Bytes>& reply);
  void finish(model::CheckStatus status, std::string_view what);

  const std::string where_;
  const bool tls_;
  const MonoTime deadline_;
  const PeerCheck check_peer_;
  OnDone on_done_;
  net::Dial dial_;
  std::unique_ptr<net::RpcHttp2Channel> channel_;
  std::unique_ptr<net::RpcCall> call_;
};

}  // namespace mesh::agent
