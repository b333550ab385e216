// Parts of request targets and of http URLs. Any thread; values only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace mesh::net {

// %XX decoded; Invalid for a truncated or non-hex escape. '+' stays (paths).
[[nodiscard]] Result<std::string> percent_decode(std::string_view text);
// Everything but the unreserved characters of RFC 3986 is escaped; '/' is kept if keep_slash.
enum class Slash { Keep, Escape };
[[nodiscard]] std::string percent_encode(std::string_view text, Slash slash);

// "a=1&b&a=2" in order, decoded, '+' as space; a parameter without '=' has an empty value.
inline constexpr std::size_t kQueryParametersMax = 256;
class QueryParameters {
 public:
  static Result<QueryParameters> parse(std::string_view query);
  [[nodiscard]] bool has(std::string_view name) const { return get(name).has_value(); }
  [[nodiscard]] std::optional<std::string_view> get(std::string_view name) const;  // the first
  [[nodiscard]] std::vector<std::string_view> all(std::string_view name) const;
  [[nodiscard]] const std::vector<std::pair<std::string, std::string>>& items() const { return items_; }

 private:
  std::vector<std::pair<std::string, std::string>> items_;
};

// "http://HOST[:PORT][/PATH][?QUERY]", without a user part; https only for who says that it can do TLS.
struct HttpUrl {
  enum class Schemes : std::uint8_t { Http, HttpAndHttps };
  std::string host;  // without brackets
  std::uint16_t port = 80;
  std::string target = "/";
  bool tls = false;
  [[nodiscard]] std::string host_header() const;
  [[nodiscard]] std::string authority() const;  // HOST:PORT, also for the default port
  [[nodiscard]] std::string origin() const;     // SCHEME://HOST:PORT in lower case
  static Result<HttpUrl> parse(std::string_view text, Schemes schemes = Schemes::Http);
};

// Removes USER:PASSWORD@ from a URL and returns it as "Basic ..." (RFC 7617). Empty if the URL has none.
[[nodiscard]] std::string take_basic_credentials(std::string& url);

}  // namespace mesh::net
