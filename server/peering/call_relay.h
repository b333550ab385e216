// CallRelay: answers requests with the results of calls on another channel, and propagates cancellation.
#pragma once

#include "net/rpc/rpc.h"

namespace mesh::server {

class CallRelay {
 public:
  using Id = std::uint64_t;

  CallRelay() = default;
  CallRelay(const CallRelay&) = delete;
  CallRelay& operator=(const CallRelay&) = delete;

  // Fails the request with Overloaded beyond the limits in peer_channels.h. `path` is not copied.
  [[nodiscard]] Id add(std::string_view path, net::RpcRequest request, net::RpcReply reply);
  // These do nothing if the request has already ended.
  void send(Id id, net::RpcChannel& channel);
  void finish(Id id, Result<Bytes> result);

 private:
  struct Entry {
    std::string_view path;
    net::RpcRequest request;
    std::size_t bytes;
    net::RpcReply reply;
    std::unique_ptr<net::RpcCall> call;
  };

  std::map<Id, Entry> entries_;
  Id last_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace mesh::server
