// What a server's services and duties work with, and what their calls have in common. RpcService owns them all.
//
// Thread: the raft loop. What the parts name outlives whoever has them.
#pragma once

#include <functional>
#include <string>

#include "base/schema/message.h"
#include "base/telemetry/metrics.h"
#include "model/rpc/command.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "server/ca/ca.h"
#include "server/consensus/raft_host.h"
#include "server/fsm/state_machine.h"

namespace mesh::server {

struct ServiceParts {
  net::Loop& loop;
  RaftHost& host;
  const StateMachine& machine;
  Ca& ca;
  std::function<void(model::Command, RaftHost::OnResult)> propose;  // RpcService::propose
  std::string node_id;                                              // of this server
  MetricRegistry* metrics;                                          // may be null

  [[nodiscard]] const State& state() const { return machine.state(); }
};

// Errors: Invalid.
template <Message M>
[[nodiscard]] Result<M> read_request(const net::RpcRequest& request, const DecodeLimits& limits) {
  Result<M> message = decode<M>(request.body, limits);
  if (!message.ok()) return error(Code::Invalid, "a bad request: {}", message.error().message);
  return message;
}

template <Message M>
[[nodiscard]] Result<Bytes> encoded(const Result<M>& answer) {
  return answer.ok() ? Result<Bytes>(encode(*answer)) : Result<Bytes>(answer.error());
}

}  // namespace mesh::server
