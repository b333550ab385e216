#include "daemon/netns/engine_client.h"

#include "net/loop/loop.h"
#include "net/url.h"

namespace mesh::netns {
namespace {

Result<JsonValue> parse_engine_response(const net::HttpResponse& response) {
  if (response.status == 200) return parse_json(response.body, {.size_max = kEngineResponseBytesMax});
  return error(response.status == 404 ? Code::NotFound : Code::Unavailable, "the engine returned status {}",
               response.status);
}

}  // namespace

std::string escaped(std::string_view text) { return net::percent_encode(text, net::Slash::Escape); }

void EngineClient::get(std::string target, UniqueFunction<void(const Response&)> on_done) {
  net::HttpRequest request;
  request.target = std::move(target);
  auto on_response = [this, next = std::move(on_done)](const Result<net::HttpResponse>& response) mutable {
    if (!response.ok()) return next({.document = response.error(), .responded = false});
    podman_ = podman_ || response->headers.get("Libpod-Api-Version").has_value();
    next({.document = parse_engine_response(*response), .responded = true});
  };
  request_ = client_.send(std::move(request),
                          {.to = net::UnixPath{socket_path_},
                           .deadline = loop_.now() + kEngineRequestTimeMax,
                           .body_bytes_max = kEngineResponseBytesMax},
                          std::move(on_response));
}

}  // namespace mesh::netns
