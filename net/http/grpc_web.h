// gRPC-Web, which browsers speak, as gRPC and back (grpc/grpc: doc/PROTOCOL-WEB.md): messages are the same, the trailers of the answer
// come as its last frame, and all of a body may be base64. Loop of the stream.
#pragma once

#include <memory>

#include "net/http/stream.h"

namespace mesh::net {

[[nodiscard]] bool is_grpc(const HttpHeaders& headers);
[[nodiscard]] bool is_grpc_web(const HttpRequest& head);

// The client's stream, as one of gRPC: its head is changed, the rest when it passes. What is not gRPC in the answer stays as it is. A body
// that is no base64 gets 400, and breaks off. REQUIRES is_grpc_web(head), and that no byte of the body was delivered.
// `input` is set to the observer that takes what the client has delivered earlier.
[[nodiscard]] std::unique_ptr<HttpStream> as_grpc(std::unique_ptr<HttpStream> client, HttpRequest& head, HttpStreamObserver** input = nullptr);

}  // namespace mesh::net
