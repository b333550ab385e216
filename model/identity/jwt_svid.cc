#include "model/identity/jwt_svid.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text/base64.h"
#include "base/text/json.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(JwtSignRequest, MESH_JWT_SIGN_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(JwtSignResponse, MESH_JWT_SIGN_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(JwtPublicKeys, MESH_JWT_PUBLIC_KEYS_FIELDS)

namespace {

bool is_claim_text(std::string_view text) {
  return !text.empty() && text.size() <= kJwtClaimBytesMax &&
         std::all_of(text.begin(), text.end(), is_printable);
}

void write_claim(JsonWriter& out, std::string_view name, std::string_view value) {
  out.key(name);
  out.string(value);
}

}  // namespace

bool is_jwt_issuer(std::string_view url) {
  return is_claim_text(url) && (url.starts_with("https://") || url.starts_with("http://")) &&
         !url.ends_with('/') && url.find_first_of("?# ") == std::string_view::npos;
}

Status check_jwt_audiences(const std::vector<std::string>& audiences) {
  if (audiences.empty() || audiences.size() > kJwtSvidAudiencesMax)
    return error(Code::Invalid, "a JWT-SVID requires 1 to {} audiences", kJwtSvidAudiencesMax);
  if (!std::all_of(audiences.begin(), audiences.end(), is_claim_text))
    return error(Code::Invalid, "an audience must have 1 to {} printable ASCII characters",
                 kJwtClaimBytesMax);
  return {};
}

std::string jwt_svid_signing_input(const JwtSignRequest& request, std::string_view spiffe_id,
                                   std::string_view key_id, WallTime now) {
  std::string header;
  JsonWriter head(header);
  head.begin_object();
  write_claim(head, "alg", "ES256");
  write_claim(head, "kid", key_id);
  write_claim(head, "typ", "JWT");
  head.end_object();

  std::string claims;
  JsonWriter out(claims);
  out.begin_object();
  if (!request.issuer.empty()) write_claim(out, "iss", request.issuer);
  write_claim(out, "sub", spiffe_id);
  out.key("aud");
  out.begin_list();
  for (const std::string& audience : request.audiences) out.string(audience);
  out.end_list();
  out.key("iat");
  out.integer(now.time_since_epoch() / seconds(1));
  out.key("exp");
  out.integer((now + kJwtSvidLifetime).time_since_epoch() / seconds(1));
  out.end_object();
  return base64url_encode(header) + '.' + base64url_encode(claims);
}

std::string jwt_svid_key_set(const JwtPublicKeys& keys, std::string_view use) {
  std::string text;
  JsonWriter out(text);
  out.begin_object();
  out.key("keys");
  out.begin_list();
  for (const auto& [id, point] : keys.points) {
    const std::size_t dot = point.find('.');
    out.begin_object();
    write_claim(out, "kty", "EC");
    write_claim(out, "crv", "P-256");
    write_claim(out, "alg", "ES256");
    write_claim(out, "use", use);
    write_claim(out, "kid", id);
    write_claim(out, "x", point.substr(0, dot));
    write_claim(out, "y", point.substr(dot + 1));
    out.end_object();
  }
  out.end_list();
  out.end_object();
  return text;
}

Error jwt_rpc_error(const Error& failure) {
  if (failure.code != Code::Unsupported) return failure;
  return error(Code::Precondition, "the servers are too old to sign JWT-SVIDs; upgrade all of them");
}

}  // namespace mesh::model
