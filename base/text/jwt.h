// JSON Web Tokens (RFC 7519, in the compact form of RFC 7515) and key sets (RFC 7517) as text: read strictly, and judged but for the
// signature, which needs cryptography (net/crypto/key_set.h). Pure; any thread.
//
// What is refused, by RFC 8725: "none" and every algorithm with a shared secret; an algorithm that is not that of the key; a name that
// comes twice in one object; extensions that must be understood (`crit`); base64url with padding, line breaks or spare bits. Keys that a
// token itself brings or points to (jwk, jku, x5c, x5u) are never looked at.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/text/json.h"
#include "base/schema/message.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh {

#define MESH_JWT_ALGORITHM_VALUES(E)                                                                         \
  E(0, Rs256, "RS256") E(1, Rs384, "RS384") E(2, Rs512, "RS512") E(3, Ps256, "PS256") E(4, Es256, "ES256") E(5, Es384, "ES384") E(6, EdDsa, "EdDSA")
MESH_ENUM(JwtAlgorithm, std::uint8_t, MESH_JWT_ALGORITHM_VALUES)

enum class JwtKeyType : std::uint8_t { Rsa, P256, P384, Ed25519 };

struct JsonWebKey {
  std::string id;  // kid; empty: none
  JwtKeyType type = JwtKeyType::Rsa;
  std::optional<JwtAlgorithm> algorithm{};  // for this one alone
  Bytes first{};   // RSA: the modulus; else the x coordinate, or the point
  Bytes second{};  // RSA: the exponent; P-256 and P-384: the y coordinate

  // Whether a token of that algorithm may be signed by it.
  [[nodiscard]] bool serves(JwtAlgorithm wanted) const;
};

inline constexpr std::size_t kJwksBytesMax = 128 * 1024;
inline constexpr std::size_t kJwksKeysMax = 64;
inline constexpr std::size_t kJwtBytesMax = 16 * 1024;

// Those that tokens can be signed by, maybe none: keys for encryption, of other kinds or with secrets of both sides are left out, as RFC 7517
// section 5 has it. So are those that are malformed or private, which `faults` gets. Error Invalid: it is no key set.
[[nodiscard]] Result<std::vector<JsonWebKey>> parse_jwks(std::string_view text, std::vector<std::string>& faults);

struct JsonWebToken {
  JwtAlgorithm algorithm = JwtAlgorithm::Rs256;
  std::string key_id{};           // kid; empty: none
  std::string_view signed_part{};  // borrowed from the text, as the next one
  std::string_view payload{};      // the claims in base64url
  Bytes signature{};
  JsonValue claims{};
};
// Error Invalid.
[[nodiscard]] Result<JsonWebToken> parse_jwt(std::string_view text);

// When a token counts, the provider's leeway included.
struct JwtTimes {
  WallTime from = WallTime::min();
  WallTime until = WallTime::max();  // from then on it does not
};
// Error Invalid: a claim is no time.
[[nodiscard]] Result<JwtTimes> times_of(const JsonValue& claims, Duration leeway);
// Error Unauthenticated, with the reason for whoever sent it.
[[nodiscard]] Status check_times(const JwtTimes& times, WallTime now);
// It is this text, or a list with it.
[[nodiscard]] bool claim_has(const JsonValue& claim, std::string_view text);
// It is of this issuer and for one of these audiences; empty: any. Error Unauthenticated.
[[nodiscard]] Status check_issuer(const JsonValue& claims, std::string_view issuer, std::span<const std::string> audiences);

}  // namespace mesh
