#include "net/oidc/responses.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text/integer.h"
#include "net/oidc/discovery.h"

namespace mesh::net {
namespace {

constexpr Duration kOidcPollIntervalDefault = seconds(5);  // RFC 8628 section 3.2

// Some providers send the number as a string.
Duration oidc_seconds(const JsonValue& body, std::string_view name) {
  const JsonValue* value = body.find(name);
  if (value == nullptr) return {};
  const auto count = value->is_string() ? parse_integer<std::int64_t>(*value->string()) : value->integer();
  return seconds(std::clamp<std::int64_t>(count.value_or(0), 0, kOidcLifetimeMax / seconds(1)));
}

Result<JsonValue> oidc_body(const HttpResponse& response) {
  auto body = parse_json(response.body, {.size_max = kOidcResponseBytesMax});
  const std::string code = body.ok() ? body->string_at("error") : "";
  const bool busy = response.status == 429 || response.status >= 500;
  if (!code.empty()) {
    const bool of_grant = code == "invalid_grant" || code == "access_denied" || code == "expired_token";
    const Code rejected = of_grant ? Code::Unauthenticated : Code::Precondition;
    return error(busy ? Code::Unavailable : rejected, "the OIDC provider returned {}",
                 oidc_error_text(code, body->string_at("error_description")));
  }
  if (response.status != 200)
    return error(busy ? Code::Unavailable : Code::Precondition, "the OIDC provider returned status {}",
                 response.status);
  if (!body.ok() || !body->is_object())
    return error(Code::Invalid, "the OIDC provider's response is not a JSON object");
  return body;
}

}  // namespace

Result<OidcTokens> parse_oidc_tokens(const HttpResponse& response) {
  MESH_TRY(body, oidc_body(response));
  OidcTokens tokens{.id_token = body.string_at("id_token"),
                    .access_token = body.string_at("access_token"),
                    .refresh_token = body.string_at("refresh_token"),
                    .lifetime = oidc_seconds(body, "expires_in")};
  if (tokens.id_token.empty() && tokens.access_token.empty())
    return error(Code::Invalid, "the OIDC provider's response has no token");
  for (const std::string* token : {&tokens.id_token, &tokens.access_token, &tokens.refresh_token})
    if (!std::all_of(token->begin(), token->end(), is_printable))
      return error(Code::Invalid, "the OIDC provider's response has a token that is not printable ASCII");
  return tokens;
}

Result<OidcDeviceCode> parse_oidc_device_code(const HttpResponse& response) {
  MESH_TRY(body, oidc_body(response));
  OidcDeviceCode code{.device_code = body.string_at("device_code"),
                      .user_code = body.string_at("user_code"),
                      .verification_url = body.string_at("verification_uri"),
                      .complete_url = body.string_at("verification_uri_complete"),
                      .lifetime = oidc_seconds(body, "expires_in"),
                      .interval = oidc_seconds(body, "interval")};
  // Google uses this name.
  if (code.verification_url.empty()) code.verification_url = body.string_at("verification_url");
  if (code.interval == Duration{}) code.interval = kOidcPollIntervalDefault;
  if (code.device_code.empty() || code.user_code.empty() || code.lifetime == Duration{} ||
      !std::all_of(code.user_code.begin(), code.user_code.end(), is_printable))
    return error(Code::Invalid, "the OIDC provider's response lacks device_code, user_code or expires_in");
  if (!oidc_url(code.verification_url).ok())
    return error(Code::Invalid, "the OIDC provider's response has no https verification_uri");
  if (!oidc_url(code.complete_url).ok()) code.complete_url.clear();
  return code;
}

Result<JsonValue> add_oidc_userinfo(const JsonValue& claims, const HttpResponse& response) {
  if (response.headers.get("content-type").value_or("").starts_with("application/jwt")) return claims;
  const auto body = oidc_body(response);
  if (!body.ok() && body.error().code == Code::Precondition) return claims;
  if (!body.ok()) return body.error();
  // OpenID Connect Core section 5.3.2.
  if (body->string_at("sub") != claims.string_at("sub"))
    return error(Code::Unauthenticated, "the UserInfo response is for another subject");
  JsonMembers members = claims.members();
  for (const auto& member : body->members())
    if (claims.find(member.first) == nullptr) members.push_back(member);
  return JsonValue(std::move(members));
}

std::string oidc_error_code(const HttpResponse& response) {
  const auto body = parse_json(response.body, {.size_max = kOidcResponseBytesMax});
  return body.ok() ? body->string_at("error") : "";
}

std::string oidc_error_text(std::string_view code, std::string_view description) {
  std::string text(code);
  if (!description.empty()) text.append(": ").append(description);
  text.resize(std::min(text.size(), kOidcErrorBytesMax));
  return printable_text(text);
}

}  // namespace mesh::net
