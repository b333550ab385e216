#include "model/peering/token.h"

#include "base/hash.h"
#include "base/text/base64.h"
#include "base/text/encoding.h"
#include "base/uuid.h"
#include "model/peering/peer_messages.h"
#include "model/peering/site_validation.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PeeringToken, MESH_PEERING_TOKEN_FIELDS)

namespace {

std::string peering_token_text(ByteView body) {
  return fmt::format("{}{}.{:016x}", kPeeringTokenPrefix, base64url_encode(body), xxh3_64(body));
}

}  // namespace

std::string format_peering_token(const PeeringToken& token) { return peering_token_text(encode(token)); }

Result<PeeringToken> parse_peering_token(std::string_view text) {
  if (text.size() > kPeeringTokenBytesMax)
    return error(Code::Invalid, "the peering token is longer than {} bytes", kPeeringTokenBytesMax);
  std::string compact = decode_text(text);
  std::erase_if(compact, [](char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; });
  if (compact.starts_with("eyJ"))  // JSON in base64
    return error(Code::Invalid, "this looks like a Consul peering token; both clusters must run meshd");
  if (!compact.starts_with(kPeeringTokenPrefix))
    return error(Code::Invalid, "not a peering token; run 'meshctl peer token NAME' in the other cluster");
  const std::string_view rest = std::string_view(compact).substr(kPeeringTokenPrefix.size());
  const auto body = base64url_decode(rest.substr(0, rest.find('.')));
  if (!body.ok() || peering_token_text(*body) != compact)
    return error(Code::Invalid, "the peering token is truncated or corrupt; copy it again");
  auto token = decode<PeeringToken>(*body, kPeerDecodeLimits);
  if (!token.ok() || token->secret.size() != kPeeringSecretBytes || !Uuid::parse(token->peering_id).ok())
    return error(Code::Invalid, "the peering token is malformed; generate a new one");
  MESH_TRY_STATUS(validate_peer_site(token->site).context("invalid peering token"));
  return token;
}

}  // namespace mesh::model
