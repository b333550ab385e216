// One GET request at a time to a container engine. Loop thread.
#pragma once

#include <string>

#include "base/text/json.h"
#include "net/http/client.h"

namespace mesh::netns {

inline constexpr Duration kEngineRequestTimeMax = seconds(10);
inline constexpr std::size_t kEngineResponseBytesMax = std::size_t{16} << 20;

class EngineClient {
 public:
  struct Response {
    Result<JsonValue> document;
    bool responded = false;  // if only with an error
  };

  EngineClient(net::Loop& loop, std::string socket_path)
      : loop_(loop), socket_path_(std::move(socket_path)) {}

  // Cancels the previous request. May be called from its completion.
  void get(std::string target, UniqueFunction<void(const Response&)> on_done);
  void cancel() { request_.reset(); }
  // True from get() until cancel().
  [[nodiscard]] bool busy() const { return request_ != nullptr; }
  [[nodiscard]] bool is_podman() const { return podman_; }

 private:
  net::Loop& loop_;
  std::string socket_path_;
  net::Http1Client client_{loop_};
  std::unique_ptr<net::Http1Call> request_;
  bool podman_ = false;
};

[[nodiscard]] std::string escaped(std::string_view text);

}  // namespace mesh::netns
