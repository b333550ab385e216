#include "model/policy/jwt_provider.h"

#include <algorithm>
#include <set>

#include "base/text/base64.h"
#include "base/text/jwt.h"
#include "base/text/time_text.h"
#include "model/routing/config_entry.h"
#include "model/faults.h"
#include "model/policy/verified_claims.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(JwtClaim, MESH_JWT_CLAIM_FIELDS)
MESH_MESSAGE_TABLE(JwtAccepted, MESH_JWT_ACCEPTED_FIELDS)
MESH_MESSAGE_TABLE(JwtRequirement, MESH_JWT_REQUIREMENT_FIELDS)
MESH_MESSAGE_TABLE(LocalKeySet, MESH_LOCAL_KEY_SET_FIELDS)
MESH_MESSAGE_TABLE(KeySetBackOff, MESH_KEY_SET_BACK_OFF_FIELDS)
MESH_MESSAGE_TABLE(KeySetRetry, MESH_KEY_SET_RETRY_FIELDS)
MESH_MESSAGE_TABLE(JwksTrustedCa, MESH_JWKS_TRUSTED_CA_FIELDS)
MESH_MESSAGE_TABLE(JwksTls, MESH_JWKS_TLS_FIELDS)
MESH_MESSAGE_TABLE(JwksCluster, MESH_JWKS_CLUSTER_FIELDS)
MESH_MESSAGE_TABLE(RemoteKeySet, MESH_REMOTE_KEY_SET_FIELDS)
MESH_MESSAGE_TABLE(JsonWebKeySet, MESH_JSON_WEB_KEY_SET_FIELDS)
MESH_MESSAGE_TABLE(JwtHeader, MESH_JWT_HEADER_FIELDS)
MESH_MESSAGE_TABLE(JwtNamed, MESH_JWT_NAMED_FIELDS)
MESH_MESSAGE_TABLE(JwtLocation, MESH_JWT_LOCATION_FIELDS)
MESH_MESSAGE_TABLE(JwtForwarding, MESH_JWT_FORWARDING_FIELDS)
MESH_MESSAGE_TABLE(ApiConsumer, MESH_API_CONSUMER_FIELDS)
MESH_MESSAGE_TABLE(JwtCache, MESH_JWT_CACHE_FIELDS)

namespace {

constexpr std::size_t kKeyHashDigits = 64;

void local_faults(const LocalKeySet& local, Faults& faults) {
  constexpr std::string_view kAt = "JSONWebKeySet.Local";
  if (local.jwks.empty() == local.filename.empty()) return faults.add("{} needs one of JWKS and Filename", kAt);
  if (!local.filename.empty() && !local.filename.starts_with('/')) faults.add("{}.Filename {} is not an absolute path", kAt, local.filename.substr(0, 64));
  if (local.jwks.empty()) return;
  const auto text = base64_decode(local.jwks);
  if (!text.ok()) return faults.add("{}.JWKS is not base64: {}", kAt, text.error().message);
  std::vector<std::string> of_keys;
  const auto keys = parse_jwks(*text, of_keys);
  if (!keys.ok()) return faults.add("{}.JWKS: {}", kAt, keys.error().message);
  for (const std::string& fault : of_keys) faults.add("{}.JWKS: {}", kAt, fault);
  if (keys->empty() && of_keys.empty()) faults.add("{}.JWKS has no RSA, P-256, P-384 or Ed25519 signing key", kAt);
}

void remote_faults(const RemoteKeySet& remote, Faults& faults) {
  constexpr std::string_view kAt = "JSONWebKeySet.Remote";
  const bool known = remote.uri.starts_with("https://") || remote.uri.starts_with("http://");
  if (!known || remote.uri.size() > kServiceMetaValueMax) faults.add("{}.URI '{}' is not an https:// or http:// URL", kAt, remote.uri.substr(0, 64));
  const auto check = [&](std::string_view name, Duration declared, Duration least) {
    faults.duration(fmt::format("{}.{}", kAt, name), declared, least, kKeySetPauseMax);
  };
  if (remote.cluster.tls_certificates) trusted_ca_faults("JSONWebKeySet.Remote.JWKSCluster.TLSCertificates.TrustedCA", remote.cluster.tls_certificates->trusted_ca, remote.uri, faults);
  const KeySetBackOff& back_off = remote.retry_policy.retry_policy_back_off;
  check("CacheDuration", remote.cache_duration, kKeySetCacheMin);
  check("RetryPolicy.RetryPolicyBackOff.BaseInterval", back_off.base_interval, kKeySetBackOffMin);
  check("RetryPolicy.RetryPolicyBackOff.MaxInterval", back_off.max_interval, kKeySetBackOffMin);
  if (back_off.max_interval != Duration{} && back_off.max_interval < back_off.base_interval)
    faults.add("{}.RetryPolicy.RetryPolicyBackOff: MaxInterval is less than BaseInterval", kAt);
}

void location_faults(const std::string& at, const JwtLocation& location, Faults& faults) {
  if (int{location.header.has_value()} + int{location.query_param.has_value()} + int{location.cookie.has_value()} != 1)
    return faults.add("{} needs one of Header, QueryParam and Cookie", at);
  const std::string& name = location.header ? location.header->name : location.cookie ? location.cookie->name : location.query_param->name;
  if (location.query_param ? name.empty() : !is_header_name(name)) faults.add("{}: '{}' is not a valid name", at, name.substr(0, 64));
}

bool is_key_hash(std::string_view text) {
  const auto digit = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); };
  return text.size() == kKeyHashDigits && std::all_of(text.begin(), text.end(), digit);
}

void consumer_faults(const ConfigEntry& entry, Faults& faults) {
  faults.at_most("Consumers", entry.consumers.size(), kApiConsumersMax);
  std::set<std::string> names, hashes;
  for (const ApiConsumer& one : entry.consumers) {
    faults.name("Consumers: a Name", one.name);
    if (one.limits) consumer_limits_faults(one.name, *one.limits, faults);
    if (!names.insert(fold_name(one.name)).second) faults.add("Consumers: {} is listed twice", one.name.substr(0, 64));
    faults.at_most(fmt::format("Consumers: KeyHashes of {}", one.name.substr(0, 64)), one.key_hashes.size(), kApiKeysMax);
    for (const std::string& hash : one.key_hashes)
      if (!is_key_hash(hash)) faults.add("Consumers: a KeyHash of {} is not a SHA-256 hash of {} lowercase hex digits; generate keys with 'meshctl config key'", one.name.substr(0, 64), kKeyHashDigits);
      else if (!hashes.insert(hash).second) faults.add("Consumers: {} has a key that is already in use", one.name.substr(0, 64));
  }
  if (!entry.issuer.empty() || !entry.audiences.empty() || entry.clock_skew_seconds != 0) faults.add("Issuer, Audiences and ClockSkewSeconds apply to JWTs and cannot be combined with Consumers");
  for (const JwtLocation& location : entry.locations)
    if (location.cookie) faults.add("Locations: an API key must be in a Header or QueryParam, not in a Cookie");
}

}  // namespace

void trusted_ca_faults(std::string_view at, const JwksTrustedCa& ca, std::string_view uri, Faults& faults) {
  if (int{!ca.filename.empty()} + int{!ca.inline_string.empty()} + int{!ca.inline_bytes.empty()} != 1)
    return faults.add("{} needs one of Filename, InlineString and InlineBytes", at);
  if (!uri.starts_with("https:")) faults.add("{} needs an https:// URI", at);
  if (!ca.filename.empty() && !ca.filename.starts_with('/')) faults.add("{}.Filename {} is not an absolute path", at, ca.filename.substr(0, 64));
  if (ca.filename.empty() && ca.inline_pem().find("-----BEGIN CERTIFICATE-----") == std::string::npos) faults.add("{} contains no PEM certificate", at);
}

Status check_requirement(const JwtRequirement& requirement) {
  if (requirement.providers.empty() || requirement.providers.size() > kJwtProvidersMax)
    return error(Code::Invalid, "JWT.Providers has {} entries; specify 1 to {}", requirement.providers.size(), kJwtProvidersMax);
  for (const JwtAccepted& one : requirement.providers) {
    if (const std::string_view fault = name_fault(one.name); !fault.empty()) return error(Code::Invalid, "JWT.Providers: the Name '{}' {}", one.name.substr(0, 64), fault);
    if (one.verify_claims.size() > kJwtClaimsMax) return error(Code::Invalid, "JWT: more than {} VerifyClaims for {}", kJwtClaimsMax, one.name);
    for (const JwtClaim& claim : one.verify_claims)
      if (claim.path.empty() || claim.path.size() > kJwtClaimsMax) return error(Code::Invalid, "JWT: VerifyClaims of {} need a Path of 1 to {} names", one.name, kJwtClaimsMax);
  }
  return {};
}

void jwt_provider_faults(const ConfigEntry& entry, Faults& faults) {
  if (entry.oidc) {
    oidc_client_faults(entry, faults);
  } else if (!entry.consumers.empty()) {
    consumer_faults(entry, faults);
    if (entry.json_web_key_set) faults.add("specify either JSONWebKeySet (for JWTs) or Consumers (for API keys)");
  } else if (!entry.json_web_key_set || entry.json_web_key_set->local.has_value() == entry.json_web_key_set->remote.has_value()) faults.add("JSONWebKeySet needs one of Local and Remote");
  else if (entry.json_web_key_set->local) local_faults(*entry.json_web_key_set->local, faults);
  else remote_faults(*entry.json_web_key_set->remote, faults);
  faults.at_most("Audiences", entry.audiences.size(), kJwtAudiencesMax);
  faults.at_most("Locations", entry.locations.size(), kJwtLocationsMax);
  for (std::size_t i = 0; i < std::min(entry.locations.size(), kJwtLocationsMax); ++i) location_faults(fmt::format("Locations[{}]", i), entry.locations[i], faults);
  if (entry.forwarding && (!is_header_name(entry.forwarding->header_name) || is_framing_header(entry.forwarding->header_name)))
    faults.add("Forwarding.HeaderName '{}' is an invalid or reserved header name", entry.forwarding->header_name.substr(0, 64));
  if (entry.clock_skew_seconds > kClockSkewSecondsMax) faults.add("ClockSkewSeconds {} exceeds {}", entry.clock_skew_seconds, kClockSkewSecondsMax);
}

std::string JwksTrustedCa::inline_pem() const {
  const auto decoded = base64_decode(inline_bytes);
  return inline_string.empty() && decoded.ok() ? *decoded : inline_string;
}

std::vector<JwtLocation> locations_of(const ConfigEntry& provider) {
  if (!provider.locations.empty()) return provider.locations;
  JwtLocation header, parameter;
  if (!provider.consumers.empty()) {
    header.header = JwtHeader{.name = "x-api-key"};
    parameter.query_param = JwtNamed{.name = "api_key"};
    return {header, parameter};
  }
  header.header = JwtHeader{.name = "authorization", .value_prefix = "Bearer "};
  parameter.query_param = JwtNamed{.name = "access_token"};
  return {header, parameter};
}

const JwtClaim* missing_claim(const JsonValue& claims, const JwtAccepted& accepted) {
  for (const JwtClaim& wanted : accepted.verify_claims) {
    const JsonValue* value = &claims;
    for (const std::string& name : wanted.path) value = value == nullptr ? nullptr : verified_claim(*value, name);
    if (value == nullptr) return &wanted;
    const std::optional<bool> flag = value->boolean();
    if (flag ? wanted.value != (*flag ? "true" : "false") : !claim_has(*value, wanted.value)) return &wanted;
  }
  return nullptr;
}

}  // namespace mesh::model
