// A request that reaches its handler still encoded, so that the raft loop only authorizes and queues it.
// The message must have no token, because the permission check cannot see one.
#pragma once

#include "server/rpc/method.h"

namespace mesh::server {

template <class M>
struct EncodedReport {
  Bytes body{};
  DecodeLimits limits{};

  // Any thread. Errors: Invalid.
  [[nodiscard]] Result<M> decoded() const {
    Result<M> message = mesh::decode<M>(body, limits);
    if (message.ok()) return message;
    return error(Code::Invalid, "a bad request: {}", message.error().message)
        .because(ErrorCause::UndecodableRequest);
  }
};

template <class M>
struct Request<EncodedReport<M>> final : AnyRequest {
  Status decode(ByteView body, const DecodeLimits& limits) override {
    if (body.size() > limits.size_max)
      return error(Code::Invalid, "the report has {} bytes; the limit is {}", body.size(), limits.size_max);
    message = {Bytes(body), limits};
    return {};
  }
  [[nodiscard]] std::string_view token() const override { return {}; }

  EncodedReport<M> message{};
};

}  // namespace mesh::server
