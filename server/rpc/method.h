// The declaration of an RPC method. Permission, retry safety and destination have no defaults, so a
// declaration that omits one does not compile. RpcService enforces all three.
#pragma once

#include <functional>
#include <string_view>

#include "server/rpc/authorize.h"

namespace mesh::server {

// A decoded and authorized request.
template <class M>
struct Request {
  net::RpcPeer peer;
  MonoTime deadline;
  M message{};
  Caller caller{};  // points into the state: valid only until the handler returns
};

struct NoMessage {};  // for a method that ignores the request body

// The state against which a permission is checked.
enum class Freshness : std::uint8_t {
  Local,    // this server's state as it is
  Recheck,  // like Local, but a follower catches up before it denies, or if it is far behind
  Current,  // after a default-mode read, which the handler can rely on too
};

template <class M>
struct Permission {
  using Check = std::function<Result<Caller>(const State&, const net::RpcPeer&, M&)>;

  // If the message has a `token` field, that token must grant the permission.
  Permission(Wish wish, Freshness when = Freshness::Local)  // NOLINT: implicit on purpose
      : Permission(std::bind_front(require, wish), when) {
    unauthenticated = wish == Wish::Join;
  }
  // For a permission that depends on the message. The check may normalize the message.
  Permission(Check custom, Freshness when) : check(std::move(custom)), freshness(when) {}

  static Result<Caller> require(Wish wish, const State& state, const net::RpcPeer& peer, const M& message) {
    std::string_view token;
    if constexpr (requires { message.token; }) token = message.token;
    return authorized(state, peer, token, wish);
  }

  Check check;
  Freshness freshness;
  bool unauthenticated = false;  // open to hosts that have not joined
};

// Whether a request whose outcome is unknown may be sent again.
using RetrySafety = bool (&)(const Bytes& request);
inline bool retry_safe(const Bytes& /*request*/) { return true; }
inline bool retry_unsafe(const Bytes& /*request*/) { return false; }

// Selects the server that runs a method. RpcService provides any_server() and leader(); a service can
// implement others, such as another datacenter. The server that runs the method checks the permission, so a
// destination that forwards a request must also forward the caller's identity.
class Destination {
 public:
  using Handler = std::function<void(net::RpcRequest, net::RpcReply)>;
  virtual ~Destination() = default;
  // Returns the handler for incoming requests. `local` runs the method on this server.
  virtual Handler route(std::string_view path, Handler local, RetrySafety may_repeat) = 0;
};

template <class M>
struct Method {
  std::string_view path;
  Permission<M> permission;
  RetrySafety retry;
  Destination& destination;
  DecodeLimits limits{.size_max = net::kRpcMessageBytesMax};
  // Called for a request that is rejected before it reaches the handler. Returns the error to send.
  std::function<Error(const Error&)> on_rejected{};
};

}  // namespace mesh::server
