// The client's side of a gRPC connection for bench/load, with one unary call at a time. It does no I/O.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"

namespace mesh::bench {

class GrpcClient {
 public:
  GrpcClient() {
    nghttp2_session_callbacks* callbacks = nullptr;
    CHECK(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    CHECK(nghttp2_session_client_new(&session_, callbacks, this) == 0);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, nullptr, 0);
  }
  ~GrpcClient() { nghttp2_session_del(session_); }
  GrpcClient(const GrpcClient&) = delete;
  GrpcClient& operator=(const GrpcClient&) = delete;

  // Returns the bytes to send, which include the acknowledgments that are due.
  std::string call(std::string_view path, std::string_view message) {
    body_.assign(1, '\0');
    for (const int shift : {24, 16, 8, 0}) body_ += static_cast<char>(message.size() >> shift);
    body_ += message;
    ended_ = succeeded_ = false;
    const std::array headers = {field(":method", "POST"),
                                field(":scheme", "http"),
                                field(":path", path),
                                field(":authority", "localhost"),
                                field("content-type", "application/grpc"),
                                field("te", "trailers")};
    const nghttp2_data_provider body{{}, read_body};
    nghttp2_submit_request(session_, nullptr, headers.data(), headers.size(), &body, nullptr);
    return output();
  }

  // Returns the bytes that are due.
  std::string output() {
    std::string out;
    const std::uint8_t* bytes = nullptr;
    for (ssize_t size = 0; (size = nghttp2_session_mem_send(session_, &bytes)) > 0;)
      out.append(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
    return out;
  }

  // Returns whether the data ended the call.
  bool receive(std::string_view data) {
    const auto* bytes = reinterpret_cast<const std::uint8_t*>(data.data());
    return nghttp2_session_mem_recv(session_, bytes, data.size()) < 0 || std::exchange(ended_, false);
  }
  [[nodiscard]] bool succeeded() const { return succeeded_; }

 private:
  static nghttp2_nv field(std::string_view name, std::string_view value) {
    const auto bytes = [](std::string_view text) {
      return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));
    };
    return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
  }

  static ssize_t read_body(nghttp2_session* /*session*/, std::int32_t /*stream*/, std::uint8_t* buffer,
                           std::size_t size, std::uint32_t* flags, nghttp2_data_source* /*source*/,
                           void* self) {
    std::string& body = static_cast<GrpcClient*>(self)->body_;
    const std::size_t copied = body.copy(reinterpret_cast<char*>(buffer), size);
    body.erase(0, copied);
    if (body.empty()) *flags |= NGHTTP2_DATA_FLAG_EOF;
    return static_cast<ssize_t>(copied);
  }

  static int on_header(nghttp2_session* /*session*/, const nghttp2_frame* /*frame*/, const std::uint8_t* name,
                       std::size_t name_size, const std::uint8_t* value, std::size_t value_size,
                       std::uint8_t /*flags*/, void* self) {
    if (std::string_view(reinterpret_cast<const char*>(name), name_size) == "grpc-status")
      static_cast<GrpcClient*>(self)->succeeded_ = value_size == 1 && *value == '0';
    return 0;
  }

  static int on_close(nghttp2_session* /*session*/, std::int32_t /*stream*/, std::uint32_t /*code*/,
                      void* self) {
    static_cast<GrpcClient*>(self)->ended_ = true;
    return 0;
  }

  nghttp2_session* session_ = nullptr;
  std::string body_;
  bool ended_ = false;
  bool succeeded_ = false;
};

}  // namespace mesh::bench
