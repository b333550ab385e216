#include "agent/checks/grpc_run.h"

#include <fmt/core.h>

#include <algorithm>

#include "agent/checks/target.h"

namespace mesh::agent {

using model::CheckStatus;

namespace {

constexpr net::RpcMethod kCheck{"/grpc.health.v1.Health/Check"};

#define MESH_GRPC_HEALTH_REQUEST_FIELDS(F) F(1, std::string, service, "service", "empty: the program as a whole")
struct HealthRequest {
  MESH_MESSAGE(HealthRequest, MESH_GRPC_HEALTH_REQUEST_FIELDS)
};
MESH_MESSAGE_TABLE(HealthRequest, MESH_GRPC_HEALTH_REQUEST_FIELDS)

#define MESH_GRPC_HEALTH_VALUES(E) E(0, Unknown, "UNKNOWN") E(1, Serving, "SERVING") E(2, NotServing, "NOT_SERVING") E(3, ServiceUnknown, "SERVICE_UNKNOWN")
MESH_ENUM(Health, std::uint8_t, MESH_GRPC_HEALTH_VALUES)
MESH_ENUM_TABLE(Health, MESH_GRPC_HEALTH_VALUES)

#define MESH_GRPC_HEALTH_REPLY_FIELDS(F) F(1, Health, status, "status", "")
struct HealthReply {
  MESH_MESSAGE(HealthReply, MESH_GRPC_HEALTH_REPLY_FIELDS)
};
MESH_MESSAGE_TABLE(HealthReply, MESH_GRPC_HEALTH_REPLY_FIELDS)

std::string_view text_of(const Error& refused) {
  switch (refused.code) {
    case Code::Unsupported: return "the application does not implement grpc.health.v1.Health";
    case Code::NotFound: return "the application does not know this service";
    default: return refused.message.empty() ? code_name(refused.code) : std::string_view(refused.message);
  }
}

}  // namespace

GrpcRun::GrpcRun(const RunParts& parts, OnDone on_done)
    : where_(parts.check.grpc),
      tls_(parts.check.grpc_use_tls),
      deadline_(parts.deadline),
      check_peer_(parts.peer_check()),
      on_done_(std::move(on_done)),
      dial_(parts.loop, dial_target(parse_host_port(std::string_view(where_).substr(0, where_.find('/'))), {parts.check, deadline_, tls_ ? &parts.tls : nullptr, {"h2"}, parts.client_certificate, parts.own_namespace, parts.may_probe}),
            [this](Result<std::unique_ptr<net::ByteStream>> connected) { ask(std::move(connected)); }) {}

void GrpcRun::ask(Result<std::unique_ptr<net::ByteStream>> connected) {
  if (!connected.ok()) return finish(CheckStatus::Critical, connected.error().message);
  if (const Status allowed = check_peer_((*connected)->remote()); !allowed.ok()) return finish(CheckStatus::Critical, allowed.error().message);
  const std::size_t slash = std::min(where_.find('/'), where_.size());
  net::RpcHttp2ChannelOptions options;
  options.authority = where_.substr(0, slash);
  options.scheme = tls_ ? "https" : "http";
  options.keepalive_interval = hours(1);  // the call has its deadline, and servers dislike pings
  channel_ = std::make_unique<net::RpcHttp2Channel>(std::move(*connected), options, [](const Status&) {});
  const HealthRequest request{.service = where_.substr(std::min(slash + 1, where_.size()))};
  call_ = channel_->call(kCheck, encode(request), deadline_, [this](const Result<Bytes>& reply) { answered(reply); });
}

void GrpcRun::answered(const Result<Bytes>& reply) {
  if (!reply.ok()) return finish(CheckStatus::Critical, text_of(reply.error()));
  const auto health = decode<HealthReply>(*reply);
  if (!health.ok()) return finish(CheckStatus::Critical, health.error().message);
  finish(health->status == Health::Serving ? CheckStatus::Passing : CheckStatus::Critical, enum_text(health->status));
}

void GrpcRun::finish(CheckStatus status, std::string_view what) { on_done_({status, fmt::format("gRPC {}: {}", where_, what)}); }

}  // namespace mesh::agent
