#include "agent/http_api/v1/peering_status.h"

#include "model/names.h"
#include "model/peering/api.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

// `body` is one PeeringInfo or a list of them.
Result<Bytes> merge_stream_status(const Bytes& body, const Result<Bytes>& response, bool pretty) {
  if (!response.ok()) return response.error();
  MESH_TRY(live, decode<model::PeeringStatusResponse>(*response));
  MESH_TRY(json, parse_json(body, {.size_max = body.size()}));
  Bytes merged;
  JsonWriter out(merged, {.pretty = pretty});
  if (json.is_list()) out.begin_list();
  using Items = std::span<const JsonValue>;
  for (const JsonValue& item : json.is_list() ? Items(json.items()) : Items(&json, 1)) {
    MESH_TRY(info, from_json<model::PeeringInfo>(item));
    const auto status = std::ranges::find(live.peerings, info.name, &model::PeeringLiveStatus::name);
    if (status != live.peerings.end()) info.stream = *status;
    write_json(out, info);
  }
  if (json.is_list()) out.end_list();
  if (pretty) merged += '\n';
  return merged;
}

class StreamStatusResponder final : public Responder {
 public:
  StreamStatusResponder(ApiParts& parts, model::PeeringReadRequest request, bool pretty,
                        std::unique_ptr<Responder> next)
      : Responder(next->client()),
        parts_(parts),
        request_(std::move(request)),
        pretty_(pretty),
        next_(std::move(next)) {}

  void reply(net::HttpResponse response) override { next_->reply(std::move(response)); }

  void send(net::HttpResponse headers, const net::SharedBytes& body) override {
    if (body->starts_with("[]") || headers.headers.get("X-Consul-KnownLeader") != "true")
      return next_->send(std::move(headers), body);
    auto on_status = [next = std::move(next_), head = std::move(headers), body,
                      pretty = pretty_](const Result<Bytes>& response) mutable {
      auto merged = merge_stream_status(*body, response, pretty);
      if (!merged.ok()) return next->send(std::move(head), body);
      next->send(std::move(head), net::share(std::move(*merged)));
    };
    parts_.servers.request({model::kPeeringStatusPath}, encode(request_),
                           parts_.loop.now() + kStreamStatusTimeout, std::move(on_status));
  }

 private:
  ApiParts& parts_;
  model::PeeringReadRequest request_;
  bool pretty_;
  std::unique_ptr<Responder> next_;
};

}  // namespace

std::unique_ptr<Responder> with_stream_status(ApiParts& parts, const Target& target, std::string token,
                                              std::unique_ptr<Responder> next) {
  model::PeeringReadRequest request;
  request.token = std::move(token);
  if (!target.arguments.empty()) request.name = model::fold_name(target.arguments.front());
  return std::make_unique<StreamStatusResponder>(parts, std::move(request), target.flag("pretty"),
                                                 std::move(next));
}

}  // namespace mesh::agent
