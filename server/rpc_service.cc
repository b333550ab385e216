#include "server/rpc_service.h"

namespace mesh::server {

namespace {

// through: the server that passes the call on.
net::RpcPeer caller_in(const model::ForwardRequest& request, const std::string& through) {
  using PeerKind = net::RpcPeer::Kind;
  switch (request.caller_kind) {
    case model::ForwardKind::Local:
      return {PeerKind::Local, through};
    case model::ForwardKind::Agent:
      return {PeerKind::Agent, request.caller_id, request.caller_key};
    case model::ForwardKind::Server:
      return {PeerKind::Server, request.caller_id, request.caller_key};
    case model::ForwardKind::Sibling:
      return {PeerKind::Sibling, request.caller_id};
    case model::ForwardKind::Joining:
      break;
  }
  return {PeerKind::Joining, ""};
}

// A host that has not joined is rejected before any decoding work.
Status decode_request_body(const Method& method, ByteView body, AnyRequest& request) {
  if (!method.permission.unauthenticated && request.peer.kind == net::RpcPeer::Kind::Joining)
    return not_joined();
  const Status decoded = request.decode(body, method.limits);
  if (!decoded.ok()) return error(Code::Invalid, "a bad request: {}", decoded.error().message).because(ErrorCause::UndecodableRequest);
  return {};
}

}  // namespace

AnyRequest::AnyRequest() = default;
AnyRequest::~AnyRequest() = default;

Permission::Permission(Wish wish, Freshness when)
    : check([wish](const State& state, AnyRequest& request) {
        return authorized(state, request.peer, request.token(), wish);
      }),
      freshness(when),
      unauthenticated(wish == Wish::Join) {}

struct PendingStream::Observer final : net::RpcServerStreamObserver {
  void on_writable() override {}
  void on_closed() override { closed = true; }
  std::unique_ptr<net::RpcServerStream> stream;
  bool closed = false;
};

PendingStream::PendingStream(std::unique_ptr<net::RpcServerStream> stream)
    : observer_(std::make_shared<Observer>()) {
  observer_->stream = std::move(stream);
  observer_->stream->set_observer(observer_.get());
}

std::unique_ptr<net::RpcServerStream> PendingStream::take() {
  observer_->stream->set_observer(nullptr);
  return observer_->closed ? nullptr : std::move(observer_->stream);
}

void PendingStream::finish(const Error& why) {
  if (const auto stream = take()) stream->end(why);
}

RpcService::RpcService(net::RpcServer& server, StateSource& source, LeaderCalls* calls)
    : server_(server), source_(source), calls_(calls) {
  if (calls_ == nullptr) return;
  add<model::ForwardRequest>({model::kForwardPath, Wish::Forward, retry_unsafe, any_server()}, this,
                             &RpcService::forward);
}

// Returns the function that runs a method on this server.
template <class Reply>
auto RpcService::local_handler(const Method& method, RequestFactory factory, Invoker<Reply> invoke) {
  CHECK(method.permission.request_type == nullptr || method.permission.request_type == factory,
        "the permission of {} is for another message type", method.path);
  struct Entry {
    Method method;
    Invoker<Reply> invoke;
  };
  const auto entry = std::make_shared<Entry>(Entry{method, std::move(invoke)});
  return [this, entry, factory](net::RpcRequest raw, auto sink) {
    std::unique_ptr<AnyRequest> owned = factory();
    AnyRequest* const request = owned.get();
    request->peer = std::move(raw.peer);
    request->deadline = raw.deadline;
    auto run = [entry, held = std::move(owned),
                reply = Reply(std::move(sink))](const Status& allowed) mutable {
      if (allowed.ok()) return entry->invoke(*held, std::move(reply));
      const auto& on_rejected = entry->method.on_rejected;
      reply.finish(on_rejected ? on_rejected(allowed.error()) : allowed.error());
    };
    const Permission* const permission = &entry->method.permission;
    const Status valid = decode_request_body(entry->method, raw.body, *request);
    if (!valid.ok() || permission->unauthenticated) return run(valid);
    const auto check = [permission, request](const State& state) -> Status {
      MESH_TRY(caller, permission->check(state, *request));
      request->caller = std::move(caller);
      return {};
    };
    this->admit(permission->freshness, raw.deadline, check, std::move(run));
  };
}

void RpcService::add_erased(const Method& method, RequestFactory factory, Invoker<net::RpcReply> invoke) {
  server_.handle(
      {method.path},
      method.destination.route(method.path, local_handler(method, factory, std::move(invoke)), method.retry));
}

void RpcService::add_erased(const Method& method, RequestFactory factory, Invoker<PendingStream> invoke) {
  CHECK(&method.destination == &any_server_, "stream {} cannot be forwarded", method.path);
  server_.handle_stream({method.path}, local_handler(method, factory, std::move(invoke)));
}

void RpcService::admit(Freshness freshness, MonoTime deadline,
                       const std::function<Status(const State&)>& check,
                       UniqueFunction<void(const Status&)> then) {
  source_.catch_up();
  if (freshness == Freshness::Local) return then(check(source_.state()));
  std::optional<Error> denial;  // stands if this server cannot catch up
  if (freshness == Freshness::Recheck) {
    const RaftStatus status = source_.status();
    const Status allowed =
        status.state_lost
            ? error(Code::Unavailable, "this server's state is corrupt and is being replaced")
            : check(source_.state());
    if (status.serves || (allowed.ok() && !status.far_behind)) return then(allowed);
    if (!status.far_behind) denial = allowed.error();
  }
  source_.read(model::ReadMode::Default, deadline,
               [this, check, denial, then = std::move(then)](const Result<raft::Index>& index) mutable {
                 then(index.ok() ? check(source_.state()) : Status(denial.value_or(index.error())));
               });
}

void RpcService::forward(Request<model::ForwardRequest>& request, net::RpcReply reply) {
  model::ForwardRequest& inner = request.message;
  if (inner.path == model::kForwardPath)
    return reply.finish(error(Code::Invalid, "a request cannot be forwarded twice"));
  calls_->answer_forwarded(inner.path,
                           {caller_in(inner, request.peer.id), std::move(inner.body), request.deadline},
                           std::move(reply));
}

}  // namespace mesh::server
