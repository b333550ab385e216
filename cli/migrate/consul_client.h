// A blocking client of Consul's HTTP API, configured by the environment variables of the `consul` command.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/text/json.h"
#include "net/http/client.h"
#include "net/url.h"

namespace mesh::cli {

inline constexpr std::size_t kConsulResponseBytesMax = std::size_t{1} << 30;

struct ConsulResponse {
  JsonValue body;  // null if the status was 404
  std::uint64_t index = 0;
};

// Consul distinguishes many errors only by their text. Since 1.9, intention requests fail with this one
// while Connect is off.
inline constexpr std::string_view kConnectDisabled = "Connect must be enabled";
[[nodiscard]] bool failed_with(const Result<ConsulResponse>& response, std::string_view text);

class ConsulClient {
 public:
  ConsulClient(net::Loop& loop, Duration timeout) : loop_(loop), timeout_(timeout), http_(loop) {}

  // Empty arguments default to the environment.
  [[nodiscard]] Status configure(std::string address, std::string token_file);

  // `path` is relative to /v1/. Reads are consistent, and a response that ACLs have filtered is an error.
  [[nodiscard]] Result<ConsulResponse> get(std::string_view path);
  [[nodiscard]] Status put(std::string_view path, Bytes body);
  [[nodiscard]] const std::string& name() const { return address_; }

 private:
  Result<net::HttpResponse> send(net::HttpMethod method, std::string_view path, Bytes body);

  net::Loop& loop_;
  Duration timeout_;
  std::string address_;
  std::string token_;
  net::HttpUrl url_;
  std::optional<net::Endpoint> socket_;
  net::HttpTls tls_;
  net::Http1Client http_;
};

}  // namespace mesh::cli
