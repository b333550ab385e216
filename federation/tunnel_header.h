// The start of every connection to a mesh gateway: challenge, header, status byte.
// See docs/internals/formats/tunnel.md.
#pragma once

#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::federation {

inline constexpr std::string_view kTunnelMagic = "MGW1";
inline constexpr std::size_t kTunnelChallengeBytes = 20;  // including the magic
inline constexpr std::size_t kTunnelFieldBytesMax = 64;

enum class HeaderKind : std::uint8_t {
  // From a peer's gateway.
  ControlLink = 1,
  DataLink,
  ReverseControlLink,
  ReverseDataLink,
  // From a joining server.
  Establish,
  // From a local host. This and the following kinds are signed with the tunnel key.
  Data,
  Control,
  // From a local gateway to a server.
  DeliverControl,
  DeliverEstablish,
  // From a local host whose data tunnel has just failed. The status is the cause, or Ok if none is known.
  Diagnose,
};

enum class TunnelStatus : std::uint8_t {
  Ok,
  Denied,
  NoLink,
  Overloaded,
  NotReady,
  Malformed,
  // Only in response to Diagnose: the peer's gateway rejected a tunnel.
  NodeUnreachable,
  NodeDenied,
  PeerOverloaded,
};

struct TunnelHeader {
  HeaderKind kind = HeaderKind::Data;
  std::string id{};  // the dialer's cluster ID for a link, otherwise the gateway's peering ID
  std::string node_id{};
  Bytes mac{};

  [[nodiscard]] bool is_link() const { return kind < HeaderKind::Establish; }
  friend bool operator==(const TunnelHeader&, const TunnelHeader&) = default;
};

[[nodiscard]] Bytes make_tunnel_challenge();
[[nodiscard]] Bytes encode_tunnel_header(const TunnelHeader& header);
// No value means that more bytes are needed. Bytes after the header are an error.
[[nodiscard]] Result<std::optional<TunnelHeader>> parse_tunnel_header(ByteView bytes);
[[nodiscard]] Bytes tunnel_mac(TunnelHeader header, ByteView challenge, ByteView key);

[[nodiscard]] inline Bytes encode_tunnel_status(TunnelStatus status) { return {static_cast<char>(status)}; }
[[nodiscard]] std::string_view tunnel_status_label(TunnelStatus status);
[[nodiscard]] std::string_view tunnel_status_text(TunnelStatus status);

}  // namespace mesh::federation
