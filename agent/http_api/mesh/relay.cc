#include "agent/http_api/mesh/relay.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/mesh/service_tap.h"
#include "base/telemetry/log.h"
#include "model/acl/visible_traffic.h"
#include "model/names.h"
#include "model/rpc/relay.h"
#include "net/crypto/random_uuid.h"

namespace mesh::agent {
namespace {

constexpr auto kRelayableRoutes = std::to_array<std::string_view>(
    {"/v1/mesh/doctor", "/v1/mesh/connections", "/v1/mesh/explain", "/v1/mesh/probe", "/v1/mesh/tax",
     "/v1/mesh/traffic", kTapRoute, kLogRoute, "/v1/mesh/drain", "/v1/mesh/undrain",
     "/v1/mesh/protect/verify"});

// The target decides. Checking here as well hides which nodes exist from a caller without access.
model::Need need_at_origin(const Route& route, Call& call, std::string_view node) {
  if (const auto need = route.need_for(call.rights(), node)) return *need;
  if (route.path == "/v1/mesh/protect/verify")
    return model::intentions_to(call.target().query.get("service").value_or(""), model::AclAccess::Write);
  return call.target().query.get("service") ? model::kOwnsSomeService
                                            : to_write(model::AclResource::Node, node);
}

// Released agents relay neither logs nor drains. Empty for the other routes.
std::string_view local_alternative(std::string_view target) {
  if (target.starts_with(kLogRoute)) return "meshctl logs";
  if (target.starts_with("/v1/mesh/drain")) return "meshctl maint --enable";
  return target.starts_with("/v1/mesh/undrain") ? "meshctl maint --disable" : "";
}

bool taps_service_hosts(const Route& route, const Call& call) {
  return route.path == kTapRoute && !call.target().query.get("hosts").value_or("").empty();
}

// Polls an open tap. The target authorizes every poll, and closes the tap when the polls stop.
class RemoteTap {
 public:
  RemoteTap(ApiParts& parts, model::RelayRequest request) : parts_(parts), request_(std::move(request)) {
    request_.resume = true;
  }

  bool next(std::string& out) {
    out += std::exchange(lines_, {});
    if (open_ && poll_ == nullptr) {
      poll_ = parts_.servers.channel().call(
          {model::kRelayPath}, encode(request_), parts_.loop.now() + kReadTime,
          [this](const Result<Bytes>& reply) { on_reply(relay_response(reply)); });
    }
    return open_;
  }

 private:
  void on_reply(Result<model::RelayResponse> response) {
    parts_.loop.destroy_later(std::move(poll_));
    const bool ok = response.ok() && response->status == 200;
    open_ = ok && response->more;
    if (ok)
      lines_ = std::move(response->body);
    else
      LOG_INFO("remote tap closed", {"node", request_.node},
               {"why", response.ok() ? response->body : response.error().message});
  }

  ApiParts& parts_;
  model::RelayRequest request_;
  std::string lines_;
  bool open_ = true;
  std::unique_ptr<net::RpcCall> poll_;
};

class RelayedRequest final : public Transfer {
 public:
  RelayedRequest(std::unique_ptr<Call> call, model::RelayRequest request, FairQuota::Slot slot)
      : parts_(call->parts()), call_(std::move(call)), request_(std::move(request)), slot_(std::move(slot)) {
    rpc_ = parts_.servers.channel().call({model::kRelayPath}, encode(request_),
                                         call_->deadline(model::kRelayTimeout),
                                         [this](const Result<Bytes>& reply) {
                                           respond(relay_response(reply));
                                           parts_.mesh->relays.remove(*this);
                                         });
  }

 private:
  // The other node chooses neither the content type nor arbitrary headers.
  void respond(Result<model::RelayResponse> response) {
    if (!response.ok()) return call_->fail(response.error());
    if (const std::string_view command = local_alternative(request_.target);
        !command.empty() && response->error_kind == code_name(Code::Unsupported))
      return call_->fail(error(Code::Unsupported,
                               "node {} runs an older release; upgrade it, or run '{}' on that host",
                               request_.node, command));
    if (response->status != 200) {
      net::HttpResponse failure =
          plain_text(static_cast<int>(std::clamp(response->status, 400U, 599U)), response->body);
      if (net::valid_header_value(response->error_kind))
        failure.headers.set("X-Mesh-Error", response->error_kind);
      return call_->reply(std::move(failure));
    }
    if (request_.tap.empty()) return call_->reply(json_response(std::move(response->body), {}));
    LineStream::Options options = log_stream_options(request_.node, kRemoteTapPoll);
    if (request_.target.starts_with(kTapRoute)) {
      auto permitted = admit_tap(*call_, {request_.node});
      if (!permitted.ok()) return call_->fail(permitted.error());
      options.content_type = "application/x-ndjson";
      options.permitted = std::move(*permitted);
    }
    LineStream::start(std::move(call_), std::move(options),
                      [tap = std::make_unique<RemoteTap>(parts_, request_)](
                          const model::Rights&, std::string& out) { return tap->next(out); });
  }

  ApiParts& parts_;
  std::unique_ptr<Call> call_;
  model::RelayRequest request_;
  FairQuota::Slot slot_;
  std::unique_ptr<net::RpcCall> rpc_;
};

}  // namespace

Result<model::RelayResponse> relay_response(const Result<Bytes>& reply) {
  if (reply.ok()) return decode<model::RelayResponse>(*reply);
  if (reply.error().code != Code::Unsupported) return reply.error();
  return error(Code::Unsupported, "this agent's server cannot relay requests; upgrade every server");
}

std::string relayed_target(std::string_view path, const Call& call) {
  std::string target = fmt::format("{}?", path);
  for (const auto& [name, value] : call.target().query.items()) {
    if (name == "token") continue;
    target += fmt::format("{}={}&", net::percent_encode(name, net::Slash::Keep),
                          net::percent_encode(value, net::Slash::Keep));
  }
  target.pop_back();
  return target;
}

bool is_relayable(const Route& route) { return std::ranges::count(kRelayableRoutes, route.path) != 0; }

bool targets_other_node(const Route& route, const Call& call) {
  if (taps_service_hosts(route, call)) return true;
  const std::string_view node = call.target().query.get("node").value_or("");
  return !node.empty() && is_relayable(route) && !model::same_name(node, call.view().local.node().name);
}

void relay_to_node(const Route& route, std::unique_ptr<Call> call) {
  if (taps_service_hosts(route, *call)) return tap_service_hosts(std::move(call));
  const net::QueryParameters& query = call->target().query;
  model::RelayRequest request{.node = std::string(*query.get("node")),
                              .token = call->caller().token,
                              .post = route.method == net::HttpMethod::Post,
                              .target = relayed_target(route.path, *call),
                              .tap = is_relayed_stream(route) ? net::random_uuid() : "",
                              .user = user_of(*call)};
  if (!call->permits(need_at_origin(route, *call, request.node))) return;
  MeshParts& mesh = *call->parts().mesh;
  FairQuota::Slot slot = mesh.relay_quota.acquire(call->caller().client);
  if (slot == nullptr)
    return call->fail(error(Code::Overloaded, "too many requests to other nodes; retry later"));
  mesh.relays.add(std::make_unique<RelayedRequest>(std::move(call), std::move(request), std::move(slot)));
}

}  // namespace mesh::agent
