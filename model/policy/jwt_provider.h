// Who signs the JSON Web Tokens (RFC 7519) of requests, or who calls with which API key, and which of them an intention asks for. JSON is
// Consul's: an entry of the kind jwt-provider has the former, `JWT` of an intention or permission the latter. Plain values; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/text/json.h"
#include "base/schema/message.h"
#include "model/policy/consumer_limits.h"
#include "model/releases.h"

namespace mesh::model {

class Faults;
struct ConfigEntry;

// ---- of intentions ----

#define MESH_JWT_CLAIM_FIELDS(F)                                                                             \
  F(1, ListOf<std::string>, path, "Path", "names of claims, from the outermost to the one that is meant")    \
  F(2, std::string, value, "Value", "a text; of a list: one of its texts")
struct JwtClaim {
  MESH_MESSAGE(JwtClaim, MESH_JWT_CLAIM_FIELDS)
};

#define MESH_JWT_ACCEPTED_FIELDS(F)                                                                          \
  F(1, std::string, name, "Name", "of the jwt-provider")                                                     \
  F(2, ListOf<JwtClaim>, verify_claims, "VerifyClaims", "all must hold", kOmitEmpty | kConsulSecurity)
struct JwtAccepted {
  MESH_MESSAGE(JwtAccepted, MESH_JWT_ACCEPTED_FIELDS)
};

#define MESH_JWT_REQUIREMENT_FIELDS(F)                                                                       \
  F(1, ListOf<JwtAccepted>, providers, "Providers", "a token of one of them suffices", kConsulSecurity)
struct JwtRequirement {
  MESH_MESSAGE(JwtRequirement, MESH_JWT_REQUIREMENT_FIELDS)
};

// ---- of a jwt-provider ----

#define MESH_LOCAL_KEY_SET_FIELDS(F)                                                                         \
  F(1, std::string, jwks, "JWKS", "the key set itself, in base64", kOmitEmpty, kSince<2>)                    \
  F(2, std::string, filename, "Filename", "or a file with it, on every host that has a service that asks for it", kOmitEmpty, kSince<2>)
struct LocalKeySet {
  MESH_VERSIONED_MESSAGE(LocalKeySet, MESH_LOCAL_KEY_SET_FIELDS)
};

#define MESH_KEY_SET_BACK_OFF_FIELDS(F)                                                                      \
  F(1, Duration, base_interval, "BaseInterval", "after the first failure, doubled by each that follows; 0: 1s", kOmitEmpty, kSince<2>) \
  F(2, Duration, max_interval, "MaxInterval", "0: ten times BaseInterval", kOmitEmpty, kSince<2>)
struct KeySetBackOff {
  MESH_VERSIONED_MESSAGE(KeySetBackOff, MESH_KEY_SET_BACK_OFF_FIELDS)
};

#define MESH_KEY_SET_RETRY_FIELDS(F)                                                                         \
  F(1, std::uint32_t, num_retries, "NumRetries", "no effect: it is asked until it answers", kOmitEmpty, kSince<2>) \
  F(2, KeySetBackOff, retry_policy_back_off, "RetryPolicyBackOff", "", kOmitEmpty, kSince<2>)
struct KeySetRetry {
  MESH_VERSIONED_MESSAGE(KeySetRetry, MESH_KEY_SET_RETRY_FIELDS)
};

#define MESH_JWKS_TRUSTED_CA_FIELDS(F)                                                                       \
  F(1, std::string, filename, "Filename", "PEM file on each host that fetches the keys", kOmitEmpty | kConsulSecurity, kSince<3>) \
  F(2, std::string, inline_string, "InlineString", "PEM text", kOmitEmpty | kConsulSecurity, kSince<3>)      \
  F(3, std::string, inline_bytes, "InlineBytes", "PEM text in base64", kOmitEmpty | kConsulSecurity, kSince<3>)
struct JwksTrustedCa {
  MESH_VERSIONED_MESSAGE(JwksTrustedCa, MESH_JWKS_TRUSTED_CA_FIELDS)
  [[nodiscard]] std::string inline_pem() const;  // empty if there is none
};

#define MESH_JWKS_TLS_FIELDS(F) F(1, JwksTrustedCa, trusted_ca, "TrustedCA", "replaces the system's CAs", kOmitEmpty | kConsulSecurity, kSince<3>)
struct JwksTls {
  MESH_VERSIONED_MESSAGE(JwksTls, MESH_JWKS_TLS_FIELDS)
};

#define MESH_JWKS_CLUSTER_FIELDS(F)                                                                          \
  F(1, std::string, discovery_type, "DiscoveryType", "no effect: every fetch resolves the host", kOmitEmpty, kSince<3>) \
  F(2, std::optional<JwksTls>, tls_certificates, "TLSCertificates", "", kOmitEmpty | kConsulSecurity, kSince<3>) \
  F(3, Duration, connect_timeout, "ConnectTimeout", "no effect: RequestTimeoutMs includes connecting", kOmitEmpty, kSince<3>)
struct JwksCluster {
  MESH_VERSIONED_MESSAGE(JwksCluster, MESH_JWKS_CLUSTER_FIELDS)
};

inline constexpr Feature kJwksCluster{kJwksClusterLevel, OlderAgents::Excluded, "JWKSCluster or UseSNI"};

#define MESH_REMOTE_KEY_SET_FIELDS(F)                                                                        \
  F(1, std::string, uri, "URI", "http or https", 0, kSince<2>)                                               \
  F(2, std::uint32_t, request_timeout_ms, "RequestTimeoutMs", "0: 5 s", kOmitEmpty, kSince<2>)               \
  F(3, Duration, cache_duration, "CacheDuration", "then it is fetched again; 0: 5m, or a shorter max-age", kOmitEmpty, kSince<2>) \
  F(4, bool, fetch_asynchronously, "FetchAsynchronously", "no effect: it is always fetched beside the requests", kOmitEmpty, kSince<2>) \
  F(5, KeySetRetry, retry_policy, "RetryPolicy", "", kOmitEmpty, kSince<2>)                                  \
  F(6, JwksCluster, cluster, "JWKSCluster", "", kOmitEmpty | kConsulSecurity, kJwksCluster)                  \
  F(7, bool, use_sni, "UseSNI", "no effect: the server name is always sent", kOmitEmpty, kJwksCluster)
struct RemoteKeySet {
  MESH_VERSIONED_MESSAGE(RemoteKeySet, MESH_REMOTE_KEY_SET_FIELDS)
};

#define MESH_JSON_WEB_KEY_SET_FIELDS(F)                                                                      \
  F(1, std::optional<LocalKeySet>, local, "Local", "", kOmitEmpty, kSince<2>)                                \
  F(2, std::optional<RemoteKeySet>, remote, "Remote", "", kOmitEmpty, kSince<2>)
struct JsonWebKeySet {
  MESH_VERSIONED_MESSAGE(JsonWebKeySet, MESH_JSON_WEB_KEY_SET_FIELDS)
};

#define MESH_JWT_HEADER_FIELDS(F)                                                                            \
  F(1, std::string, name, "Name", "", 0, kSince<2>)                                                          \
  F(2, std::string, value_prefix, "ValuePrefix", "before the token, such as 'Bearer '", kOmitEmpty, kSince<2>) \
  F(3, bool, forward, "Forward", "the program gets the header, too", kOmitEmpty, kSince<2>)
struct JwtHeader {
  MESH_VERSIONED_MESSAGE(JwtHeader, MESH_JWT_HEADER_FIELDS)
};

#define MESH_JWT_NAMED_FIELDS(F) F(1, std::string, name, "Name", "", 0, kSince<2>)
struct JwtNamed {
  MESH_VERSIONED_MESSAGE(JwtNamed, MESH_JWT_NAMED_FIELDS)
};

// Exactly one is set.
#define MESH_JWT_LOCATION_FIELDS(F)                                                                          \
  F(1, std::optional<JwtHeader>, header, "Header", "", kOmitEmpty, kSince<2>)                                \
  F(2, std::optional<JwtNamed>, query_param, "QueryParam", "", kOmitEmpty, kSince<2>)                        \
  F(3, std::optional<JwtNamed>, cookie, "Cookie", "", kOmitEmpty, kSince<2>)
struct JwtLocation {
  MESH_VERSIONED_MESSAGE(JwtLocation, MESH_JWT_LOCATION_FIELDS)
};

#define MESH_JWT_FORWARDING_FIELDS(F)                                                                        \
  F(1, std::string, header_name, "HeaderName", "gets the token's claims, in base64url", 0, kSince<2>)        \
  F(2, bool, pad_forward_payload_header, "PadForwardPayloadHeader", "with the padding of base64", kOmitEmpty, kSince<2>)
struct JwtForwarding {
  MESH_VERSIONED_MESSAGE(JwtForwarding, MESH_JWT_FORWARDING_FIELDS)
};

// Who calls with an API key: a secret that says who it is as a token does, without anybody who signs it.
#define MESH_API_CONSUMER_FIELDS(F)                                                                          \
  F(1, std::string, name, "Name", "", 0, kSince<2>)                                                          \
  F(2, ListOf<std::string>, key_hashes, "KeyHashes", "SHA-256 of each of its keys, in hex", 0, kSince<2>)  \
  F(3, std::optional<ConsumerLimits>, limits, "Limits", "enforced by gateways", kOmitEmpty, kSecuritySince<4>)
struct ApiConsumer {
  MESH_VERSIONED_MESSAGE(ApiConsumer, MESH_API_CONSUMER_FIELDS)
};

#define MESH_JWT_CACHE_FIELDS(F)                                                                             \
  F(1, std::uint32_t, size, "Size", "no effect: good tokens are always remembered, as many as docs/reference/limits.md says", kOmitEmpty, kSince<2>)
struct JwtCache {
  MESH_VERSIONED_MESSAGE(JwtCache, MESH_JWT_CACHE_FIELDS)
};

inline constexpr std::size_t kJwtProvidersMax = 16;  // of one requirement
inline constexpr std::size_t kJwtClaimsMax = 32;     // of one provider in it, and names in the path of one
inline constexpr std::size_t kJwtLocationsMax = 8;
inline constexpr std::size_t kJwtAudiencesMax = 64;
inline constexpr std::size_t kApiConsumersMax = 1024;
inline constexpr std::size_t kApiKeysMax = 8;  // of one
inline constexpr std::uint32_t kClockSkewSecondsDefault = 30;
inline constexpr std::uint32_t kClockSkewSecondsMax = 3600;
inline constexpr Duration kKeySetCacheDefault = minutes(5);
inline constexpr Duration kKeySetCacheMin = seconds(1);
inline constexpr Duration kKeySetTimeDefault = seconds(5);  // for one answer
inline constexpr Duration kKeySetBackOffDefault = seconds(1);
inline constexpr Duration kKeySetBackOffMin = milliseconds(100);
inline constexpr Duration kKeySetPauseMax = hours(24);  // until it is asked again, after an answer or a failure

// The first claim that does not hold; null: all do.
[[nodiscard]] const JwtClaim* missing_claim(const JsonValue& claims, const JwtAccepted& accepted);
// What is wrong with it; Invalid.
[[nodiscard]] Status check_requirement(const JwtRequirement& requirement);

// All that is wrong with what an entry of the kind jwt-provider has of its own.
void jwt_provider_faults(const ConfigEntry& entry, Faults& faults);
// `at` is the field, and `uri` the server that the CA vouches for.
void trusted_ca_faults(std::string_view at, const JwksTrustedCa& ca, std::string_view uri, Faults& faults);

// Where its tokens are looked for, in this order: as declared, or the header Authorization behind "Bearer " and then the parameter
// access_token; API keys: X-API-Key and api_key.
[[nodiscard]] std::vector<JwtLocation> locations_of(const ConfigEntry& provider);

}  // namespace mesh::model
