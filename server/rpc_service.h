// RpcService: dispatches RPC requests to services. It routes a request to its method's destination, decodes
// it, checks the permission and then calls the handler. Its only method of its own is Forward, which carries
// a request from a follower to the leader.
//
// Thread: the loop of its StateSource. The RpcServer must not be used after this object or any service is destroyed.
#pragma once

#include <memory>
#include <utility>

#include "server/fsm/state_machine.h"
#include "server/rpc/leader_calls.h"
#include "server/rpc/method.h"
#include "server/rpc/state_source.h"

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
  // Only the raft loop has `calls`, which leader() requires.
  RpcService(net::RpcServer& server, StateSource& source, LeaderCalls* calls = nullptr);
  RpcService(const RpcService&) = delete;
  RpcService& operator=(const RpcService&) = delete;

  [[nodiscard]] Destination& any_server() { return any_server_; }
  [[nodiscard]] Destination& leader() { return *calls_; }

  // `handler` is a member function of `service` with one of these signatures:
  //   Result<Response> (Request<M>&), or Status for an empty response
  //   void (Request<M>&, net::RpcReply)
  //   void (Request<M>&, PendingStream), which requires any_server()
  template <class M, class S, class H>
  void add(const Method& method, S* service, H handler) {
    using Reply = std::conditional_t<std::is_invocable_v<H, S*, Request<M>&, PendingStream>, PendingStream,
                                     net::RpcReply>;
    add_erased(method, &new_request<M>, Invoker<Reply>([service, handler](AnyRequest& request, Reply reply) {
                 call_handler(service, handler, static_cast<Request<M>&>(request), std::move(reply));
               }));
  }

 private:
  struct AnyServer final : Destination {
    Handler route(std::string_view /*path*/, Handler local, RetrySafety /*may_repeat*/) override {
      return local;
    }
  };

  template <class Reply>
  using Invoker = UniqueFunction<void(AnyRequest&, Reply)>;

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

  void add_erased(const Method& method, RequestFactory factory, Invoker<net::RpcReply> invoke);
  void add_erased(const Method& method, RequestFactory factory, Invoker<PendingStream> invoke);
  template <class Reply>
  auto local_handler(const Method& method, RequestFactory factory, Invoker<Reply> invoke);
  void admit(Freshness freshness, MonoTime deadline, const std::function<Status(const State&)>& check,
             UniqueFunction<void(const Status&)> then);
  void forward(Request<model::ForwardRequest>& request, net::RpcReply reply);

  net::RpcServer& server_;
  StateSource& source_;
  LeaderCalls* calls_;
  AnyServer any_server_;
};

}  // namespace mesh::server
