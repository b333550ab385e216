#include "agent/http_api/remote/read_server.h"

#include "agent/http_api/sites.h"
#include "base/uuid.h"
#include "model/peering/forwarding.h"

namespace mesh::agent {
namespace {

constexpr Duration kOriginCatchUpTimeout = seconds(1);
constexpr auto kOtherForwardableRoutes = std::to_array<std::string_view>(
    {"/v1/coordinate/nodes", "/v1/coordinate/node/+node", "/v1/mesh/changes", "/v1/mesh/history/state",
     "/v1/mesh/migration/rows", "/v1/mesh/protect", "/v1/mesh/protection"});

Result<gossip::UserEvent> parse_sibling_event(ByteView body) {
  MESH_TRY(request, decode<model::FireEventRequest>(body));
  MESH_TRY(event, decode<gossip::UserEvent>(request.event));
  event.name = request.name;  // the name that the server authorized
  event.version = 1;
  event.ltime = 0;
  if (!Uuid::parse(event.id).ok()) return error(Code::Invalid, "the event's ID is not a UUID");
  MESH_TRY_STATUS(gossip::check_event(event));
  for (const std::string& filter : {event.node_filter, event.service_filter, event.tag_filter})
    MESH_TRY_STATUS(check_event_filter(filter));
  return event;
}

void fire_sibling_event(FireEvent& fire, const net::RpcRequest& request, net::RpcReply reply) {
  auto event = parse_sibling_event(request.body);
  if (!event.ok()) return reply.finish(event.error());
  if (!fire) return reply.finish(error(Code::Unsupported, "this agent cannot fire events"));
  fire(std::move(*event), [pending = std::move(reply)](const Result<gossip::UserEvent>& fired) mutable {
    fired.ok() ? pending.finish(encode(*fired)) : pending.finish(fired.error());
  });
}

}  // namespace

bool is_forwardable(const Route& route) {
  if (route.method != net::HttpMethod::Get) return route.path == "/v1/mesh/preview";
  return route.scope == Scope::Shared || std::ranges::count(kOtherForwardableRoutes, route.path) != 0;
}

struct ReadServer::Response final : net::RpcServerStreamObserver {
  Response(ReadServer& owner, std::unique_ptr<net::RpcServerStream> opened)
      : server(owner), stream(std::move(opened)), stalled(owner.parts_.loop, [this] {
          end(error(Code::Timeout, "the client stopped reading the response"));
        }) {}

  void start(const net::HttpResponse& headers, net::SharedBytes content) {
    body = std::move(content);
    next.status = static_cast<std::uint32_t>(headers.status);
    next.size = body->size();
    next.index = server.view_->catalog.index();
    for (const auto& [name, value] : headers.headers.fields()) {
      next.headers.emplace_back(name);
      next.headers.emplace_back(value);
    }
    send(model::kApiReadWindow);
  }

  void send(std::size_t chunks) {
    stalled.start_after(kChunkAcknowledgmentTimeout);
    for (; chunks != 0; --chunks) {
      next.data = body->substr(sent, model::kApiReadChunkBytes);
      sent += next.data.size();
      stream->send(net::share(encode(std::exchange(next, {}))));
      if (sent == body->size()) return end({});
    }
  }

  void end(Status status) {
    stream->end(std::move(status));
    server.responses_.erase(this);
  }

  void on_message(ByteView /*acknowledgment*/) override {
    if (body != nullptr) send(1);
  }
  void on_writable() override {}
  void on_closed() override {
    if (read) server.reads_.cancel(*read);
    server.responses_.erase(this);
  }

  ReadServer& server;
  std::unique_ptr<net::RpcServerStream> stream;
  net::Timer stalled;
  std::optional<SharedReads::ReadId> read;
  model::ApiReadChunk next;
  net::SharedBytes body;
  std::size_t sent = 0;
};

class ReadServer::ChunkResponder final : public Responder {
 public:
  ChunkResponder(const std::string& node, std::weak_ptr<Response> response)
      : Responder("node " + node), response_(std::move(response)) {}

  void reply(net::HttpResponse response) override {
    const net::SharedBytes body = net::share(std::exchange(response.body, {}));
    send(std::move(response), body);
  }
  void send(net::HttpResponse headers, const net::SharedBytes& body) override {
    if (const auto open = response_.lock()) open->start(headers, body);
  }
  void interrupt(const Error& why) override {
    if (const auto open = response_.lock()) open->end(error(Code::Unavailable, "{}", why.message));
  }

 private:
  std::weak_ptr<Response> response_;
};

ReadServer::ReadServer(ApiParts& parts, SharedReads& reads)
    : parts_(parts), reads_(reads), listener_(parts.loop, rpc_) {
  rpc_.handle_stream({model::kApiReadPath}, std::bind_front(&ReadServer::accept, this));
  rpc_.handle({model::kFireEventPath}, std::bind_front(fire_sibling_event, std::ref(parts.host.fire)));
}

// The streams end with Unavailable, so the agents retry on another server.
ReadServer::~ReadServer() {
  for (const auto& [key, response] : responses_)
    if (response->read) reads_.cancel(*response->read);
}

void ReadServer::accept(const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream) {
  auto read = decode<model::ApiReadRequest>(request.body);
  if (!read.ok()) return stream->end(read.error());
  if (view_ == nullptr || !view_->replica_ready || view_->catalog.is_partial())
    return stream->end(error(Code::Unavailable, "the server is starting"));
  const auto response = std::make_shared<Response>(*this, std::move(stream));
  responses_.emplace(response.get(), response);
  response->stream->set_observer(response.get());
  // The caller may already have seen a write, or use a token, that has not reached this server.
  const std::uint64_t index = read->index;
  parts_.catch_up.await(index, parts_.loop.now() + kOriginCatchUpTimeout,
                        [this, message = std::move(*read), weak = std::weak_ptr(response)](const auto&) {
                          const auto open = weak.lock();
                          if (open == nullptr) return;
                          if (Status started = run(message, open); !started.ok())
                            open->end(std::move(started));
                        });
}

Status ReadServer::run(const model::ApiReadRequest& request, const std::shared_ptr<Response>& response) {
  const auto route = std::ranges::find_if(
      routes(), [&](const Route& each) { return each.path == request.route && is_forwardable(each); });
  if (route == routes().end())
    return error(Code::Unsupported, "the server does not accept this read from agents");
  const auto is_argument = [](char c) { return c == ':' || c == '*' || c == '+'; };
  if (std::ssize(request.arguments) != std::ranges::count_if(route->path, is_argument))
    return error(Code::Invalid, "wrong number of arguments for {}", route->path);
  // Even a stale read must not use older ACLs than the agent has.
  if (view_->catalog.index() < request.index)
    return error(Code::Unavailable, "the server is behind this agent");
  MESH_TRY(query, net::QueryParameters::parse(request.query));
  Target target{{}, std::move(query), {request.viewer.accessor, request.viewer.unrestricted}};
  target.bearer.origin = request.origin;
  MESH_TRY_STATUS(resolve_site(*route, *view_, target));
  if (!target.sibling.empty()) return error(Code::Invalid, "dc: this read is not served from an import");
  for (const std::string& argument : request.arguments) {
    MESH_TRY(decoded, net::percent_decode(argument));
    target.arguments.push_back(std::move(decoded));
  }
  auto responder = std::make_unique<ChunkResponder>(request.origin, response);
  if (route->blocking()) {
    response->read = reads_.start(*route, std::move(target), view_, std::move(responder));
    return {};
  }

  net::HttpRequest http;
  http.body = request.body;
  ApiCaller caller;
  caller.client = responder->client();
  caller.writer = Bearer{request.writer.accessor, request.writer.unrestricted};
  auto call = std::make_unique<Call>(parts_, std::move(http), std::move(target), std::move(caller), view_,
                                     std::make_unique<net::HttpExchange>(nullptr));
  call->respond_through(std::move(responder));
  const auto need = route->need_for(call->rights(), request.origin);
  if (!need || call->permits(*need)) std::get<ActHandler>(route->handler)(std::move(call));
  return {};
}

}  // namespace mesh::agent
