// RpcService: dispatches RPC requests to services. It routes a request to its method's destination, decodes
// it, checks the permission and then calls the handler. Its only method of its own is Forward, which carries
// a request from a follower to the leader.
//
// Thread: the raft loop. The RpcServer must not be used after this object or any service is destroyed.
#pragma once

#include <memory>
#include <utility>

#include "server/fsm/state_machine.h"
#include "server/rpc/leader_calls.h"
#include "server/rpc/method.h"

namespace mesh::server {

// A stream that has not started yet. The client may disconnect in the meantime.
class PendingStream {
 public:
  explicit PendingStream(std::unique_ptr<net::RpcServerStream> stream);
  [[nodiscard]] std::unique_ptr<net::RpcServerStream> take();  // null if the client has disconnected
  void finish(const Error& why);

 private:
  struct Observer;
  std::shared_ptr<Observer> observer_;
};

class RpcService {
 public:
  RpcService(net::RpcServer& server, const StateMachine& machine, const RaftHost& host, LeaderCalls& calls);
  RpcService(const RpcService&) = delete;
  RpcService& operator=(const RpcService&) = delete;

  [[nodiscard]] Destination& any_server() { return any_server_; }
  [[nodiscard]] Destination& leader() { return calls_; }

  // `handler` is a member function of `service` with one of these signatures:
  //   Result<Response> (Request<M>&), or Status for an empty response
  //   void (Request<M>&, net::RpcReply)
  //   void (Request<M>&, PendingStream), which requires any_server()
  template <class M, class S, class H>
  void add(Method<M> declaration, S* service, H handler) {
    constexpr bool kStreaming = std::is_invocable_v<H, S*, Request<M>&, PendingStream>;
    using Reply = std::conditional_t<kStreaming, PendingStream, net::RpcReply>;
    const auto method = std::make_shared<const Method<M>>(std::move(declaration));
    auto local = [this, method, service, handler](net::RpcRequest raw, auto sink) {
      auto request = std::make_unique<Request<M>>(Request<M>{std::move(raw.peer), raw.deadline});
      Request<M>* const parsed = request.get();  // owned by `run`
      auto run = [method, service, handler, owned = std::move(request),
                  reply = Reply(std::move(sink))](const Status& allowed) mutable {
        if (allowed.ok()) return call_handler(service, handler, *owned, std::move(reply));
        reply.finish(method->on_rejected ? method->on_rejected(allowed.error()) : allowed.error());
      };
      const Status valid = parse(*method, raw.body, *parsed);
      if (!valid.ok() || method->permission.unauthenticated) return run(valid);
      const auto check = [declared = method.get(), parsed](const State& state) -> Status {
        MESH_TRY(caller, declared->permission.check(state, parsed->peer, parsed->message));
        parsed->caller = std::move(caller);
        return {};
      };
      this->admit(method->permission.freshness, raw.deadline, check, std::move(run));
    };
    if constexpr (kStreaming) {
      CHECK(&method->destination == &any_server_, "stream {} cannot be forwarded", method->path);
      server_.handle_stream({method->path}, std::move(local));
    } else {
      server_.handle({method->path},
                     method->destination.route(method->path, std::move(local), method->retry));
    }
  }

 private:
  struct AnyServer final : Destination {
    Handler route(std::string_view /*path*/, Handler local, RetrySafety /*may_repeat*/) override {
      return local;
    }
  };

  // A host that has not joined is rejected before any decoding work.
  template <class M>
  static Status parse(const Method<M>& method, [[maybe_unused]] ByteView body, Request<M>& request) {
    if (!method.permission.unauthenticated && request.peer.kind == net::RpcPeer::Kind::Joining)
      return not_joined();
    if constexpr (!std::is_same_v<M, NoMessage>) {
      const Status decoded = decode_message(body, M::table(), &request.message, method.limits);
      // Agents match the start of this message.
      if (!decoded.ok()) return error(Code::Invalid, "a bad request: {}", decoded.error().message);
    }
    return {};
  }

  template <class S, class H, class M, class Reply>
  static void call_handler(S* service, H handler, Request<M>& request, Reply reply) {
    if constexpr (std::is_invocable_v<H, S*, Request<M>&, Reply>) {
      (service->*handler)(request, std::move(reply));
    } else {
      const auto result = (service->*handler)(request);
      if (!result.ok()) return reply.finish(result.error());
      Bytes response;
      if constexpr (!std::is_same_v<decltype(result), const Status>) response = encode(*result);
      reply.finish(std::move(response));
    }
  }

  void admit(Freshness freshness, MonoTime deadline, const std::function<Status(const State&)>& check,
             UniqueFunction<void(const Status&)> then);
  void forward(Request<model::ForwardRequest>& request, net::RpcReply reply);

  net::RpcServer& server_;
  const StateMachine& machine_;
  const RaftHost& host_;
  LeaderCalls& calls_;
  AnyServer any_server_;
};

}  // namespace mesh::server
