#include "federation/tunnel_header.h"

#include <algorithm>

#include "net/crypto/crypto.h"
#include "net/crypto/digest.h"

namespace mesh::federation {
namespace {

struct TunnelStatusName {
  std::string_view label, text;
};

TunnelStatusName tunnel_status_name(TunnelStatus status) {
  switch (status) {
    case TunnelStatus::Ok:
      return {"ok", "accepted the connection"};
    case TunnelStatus::Denied:
      return {"denied", "does not know this peering, or its token has expired"};
    case TunnelStatus::NoLink:
      return {"no_link", "has no link to the peer"};
    case TunnelStatus::Overloaded:
      return {"overloaded", "is overloaded"};
    case TunnelStatus::NotReady:
      return {"not_ready", "is not ready"};
    case TunnelStatus::Malformed:
      return {"malformed", "did not understand the request"};
    case TunnelStatus::NodeUnreachable:
      return {"node_unreachable", "reports that the peer's gateway cannot reach the host"};
    case TunnelStatus::NodeDenied:
      return {"node_denied", "reports that the peer's gateway denies access to the host"};
    case TunnelStatus::PeerOverloaded:
      return {"peer_overloaded", "reports that the peer's gateway is overloaded"};
  }
  return {"unknown", "rejected the connection"};
}

bool is_tunnel_id(std::string_view text) {
  return text.find_first_not_of("0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-") ==
         std::string_view::npos;
}

}  // namespace

Bytes make_tunnel_challenge() {
  return Bytes(kTunnelMagic) + net::random_bytes(kTunnelChallengeBytes - kTunnelMagic.size());
}

Bytes encode_tunnel_header(const TunnelHeader& header) {
  Bytes out(1, static_cast<char>(header.kind));
  for (const std::string* field : {&header.id, &header.node_id, &header.mac}) {
    const std::size_t size = std::min(field->size(), kTunnelFieldBytesMax + 1);  // too long stays too long
    out += static_cast<char>(size);
    out.append(*field, 0, size);
  }
  return out;
}

Result<std::optional<TunnelHeader>> parse_tunnel_header(ByteView bytes) {
  using Parsed = std::optional<TunnelHeader>;
  if (bytes.empty()) return Parsed();
  TunnelHeader header{.kind = static_cast<HeaderKind>(bytes.front())};
  if (header.kind < HeaderKind::ControlLink || header.kind > HeaderKind::Diagnose)
    return error(Code::Corrupt, "unknown tunnel header kind {}", static_cast<unsigned>(header.kind));
  bytes.remove_prefix(1);
  for (std::string* field : {&header.id, &header.node_id, &header.mac}) {
    if (bytes.empty()) return Parsed();
    const std::size_t size = static_cast<std::uint8_t>(bytes.front());
    if (size > kTunnelFieldBytesMax) return error(Code::Corrupt, "a tunnel header field has {} bytes", size);
    if (bytes.size() <= size) return Parsed();
    *field = bytes.substr(1, size);
    bytes.remove_prefix(1 + size);
  }
  if (!bytes.empty()) return error(Code::Corrupt, "the client sent data before the gateway's response");
  const bool names_node = header.kind == HeaderKind::Data || header.kind == HeaderKind::Diagnose;
  if (header.id.empty() || !is_tunnel_id(header.id) || !is_tunnel_id(header.node_id) ||
      header.node_id.empty() == names_node)
    return error(Code::Corrupt, "the tunnel header has an invalid ID");
  return Parsed(std::move(header));
}

Bytes tunnel_mac(TunnelHeader header, ByteView challenge, ByteView key) {
  header.mac.clear();
  return net::hmac_sha256(key, Bytes(challenge) + encode_tunnel_header(header));
}

std::string_view tunnel_status_label(TunnelStatus status) { return tunnel_status_name(status).label; }
std::string_view tunnel_status_text(TunnelStatus status) { return tunnel_status_name(status).text; }

}  // namespace mesh::federation
