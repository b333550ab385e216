// The name of a service or caller together with its site.
#pragma once

#include <string>
#include <string_view>

namespace mesh::model {

inline constexpr std::string_view kPeerPrefix = "peer/";

struct ServiceKey {
  std::string peer{};  // the local name of a peering; empty for this cluster
  std::string name{};  // a service; a caller can also be "node/NAME", and a rule's source a wildcard

  // "web" or "peer/west/web". Names contain no slash, so a local name never has the second form. Malformed
  // text parses as a local name, which matches no service.
  [[nodiscard]] static ServiceKey parse(std::string_view text);
  [[nodiscard]] std::string text() const;
  [[nodiscard]] bool is_local() const { return peer.empty(); }

  friend bool operator==(const ServiceKey&, const ServiceKey&) = default;
};

[[nodiscard]] inline bool is_peer_key(std::string_view text) { return text.starts_with(kPeerPrefix); }

}  // namespace mesh::model
