// The declaration of an RPC method. Permission, retry safety and destination have no defaults, so a
// declaration that omits one does not compile. RpcService enforces all three.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "server/rpc/authorize.h"

namespace mesh::server {

struct NoMessage {};  // for a method that ignores the request body

// The part of a request that does not depend on the message type.
struct AnyRequest {
  AnyRequest();
  AnyRequest(const AnyRequest&) = delete;
  AnyRequest& operator=(const AnyRequest&) = delete;
  virtual ~AnyRequest();
  virtual Status decode(ByteView body, const DecodeLimits& limits) = 0;
  [[nodiscard]] virtual std::string_view token() const = 0;  // empty if the message has no such field

  net::RpcPeer peer{};
  MonoTime deadline{};
  Caller caller{};  // points into the state: valid only until the handler returns
};

// A decoded and authorized request.
template <class M>
struct Request final : AnyRequest {
  Status decode([[maybe_unused]] ByteView body, [[maybe_unused]] const DecodeLimits& limits) override {
    if constexpr (!std::is_same_v<M, NoMessage>) return decode_message(body, M::table(), &message, limits);
    return {};
  }
  [[nodiscard]] std::string_view token() const override {
    if constexpr (requires { message.token; }) return message.token;
    return {};
  }

  M message{};
};

using RequestFactory = std::unique_ptr<AnyRequest> (*)();
template <class M>
std::unique_ptr<AnyRequest> new_request() {
  return std::unique_ptr<AnyRequest>(new Request<M>);
}

// The state against which a permission is checked.
enum class Freshness : std::uint8_t {
  Local,    // this server's state as it is
  Recheck,  // like Local, but a follower catches up before it denies, or if it is far behind
  Current,  // after a default-mode read, which the handler can rely on too
};

struct Permission {
  using Check = std::function<Result<Caller>(const State&, AnyRequest&)>;

  // If the message has a `token` field, that token must grant the permission.
  Permission(Wish wish, Freshness when = Freshness::Local);  // NOLINT: implicit on purpose
  Permission(Check custom, Freshness when) : check(std::move(custom)), freshness(when) {}
  // For a permission that depends on the message. The check may normalize the message.
  template <class M>
  Permission(Result<Caller> (*custom)(const State&, const net::RpcPeer&, M&), Freshness when)
      : check([custom](const State& state, AnyRequest& request) {
          return custom(state, request.peer, static_cast<Request<std::remove_const_t<M>>&>(request).message);
        }),
        freshness(when),
        request_type(&new_request<std::remove_const_t<M>>) {}

  Check check;
  Freshness freshness;
  bool unauthenticated = false;           // open to hosts that have not joined
  RequestFactory request_type = nullptr;  // null if `check` accepts any request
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

struct Method {
  std::string_view path;
  Permission permission;
  RetrySafety retry;
  Destination& destination;
  DecodeLimits limits{.size_max = net::kRpcMessageBytesMax};
  // Called for a request that is rejected before it reaches the handler. Returns the error to send.
  std::function<Error(const Error&)> on_rejected{};
};

}  // namespace mesh::server
