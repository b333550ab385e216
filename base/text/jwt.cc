#include "base/text/jwt.h"

#include <algorithm>
#include <set>

#include "base/text/base64.h"

namespace mesh {

MESH_ENUM_TABLE(JwtAlgorithm, MESH_JWT_ALGORITHM_VALUES)

namespace {

constexpr int kDepthMax = 16;
constexpr std::size_t kKeyIdBytesMax = 1024;

Result<JsonValue> read_object(std::string_view text, std::size_t size_max) {
  MESH_TRY(value, parse_json(text, {.size_max = size_max, .depth_max = kDepthMax, .unique_names = true}));
  if (!value.is_object()) return error(Code::Invalid, "{} instead of an object", value.describe());
  return value;
}

// Empty: there is none.
Result<std::string> text_in(const JsonValue& object, std::string_view name) {
  const JsonValue* value = object.find(name);
  if (value == nullptr) return std::string();
  const auto text = value->string();
  if (!text || text->empty()) return error(Code::Invalid, "{} is {}, not a string", name, value->describe());
  return std::string(*text);
}

Result<Bytes> number_in(const JsonValue& key, std::string_view name) {
  MESH_TRY(text, text_in(key, name));
  if (text.empty()) return error(Code::Invalid, "{} is missing", name);
  return base64url_decode(text).context("{}", name);
}

std::optional<JwtKeyType> key_type(std::string_view kty, std::string_view crv) {
  if (kty == "RSA") return JwtKeyType::Rsa;
  if (kty == "EC" && crv == "P-256") return JwtKeyType::P256;
  if (kty == "EC" && crv == "P-384") return JwtKeyType::P384;
  if (kty == "OKP" && crv == "Ed25519") return JwtKeyType::Ed25519;
  return std::nullopt;
}

// Nothing: it has no such field, or names what is wanted.
bool is_for_signatures(const JsonValue& key) {
  const JsonValue* use = key.find("use");
  const JsonValue* operations = key.find("key_ops");
  const auto is = [](const JsonValue& value, std::string_view wanted) { return value.string() == wanted; };
  if (use != nullptr && !is(*use, "sig")) return false;
  return operations == nullptr ||
         std::any_of(operations->items().begin(), operations->items().end(), [&](const JsonValue& one) { return is(one, "verify"); });
}

// Nothing: it is left out.
Result<std::optional<JsonWebKey>> read_key(const JsonValue& key) {
  if (!key.is_object()) return error(Code::Invalid, "{} instead of an object", key.describe());
  MESH_TRY(kty, text_in(key, "kty"));
  MESH_TRY(crv, text_in(key, "crv"));
  MESH_TRY(alg, text_in(key, "alg"));
  MESH_TRY(kid, text_in(key, "kid"));
  if (kty.empty()) return error(Code::Invalid, "kty is missing");
  if (kid.size() > kKeyIdBytesMax) return error(Code::Invalid, "kid exceeds {} bytes", kKeyIdBytesMax);
  const auto type = key_type(kty, crv);
  if (!type || !is_for_signatures(key)) return std::optional<JsonWebKey>();
  if (key.find("d") != nullptr) return error(Code::Invalid, "this is a private key, which would let any reader of the entry sign tokens; use the public key");
  JsonWebKey out{.id = std::move(kid), .type = *type};
  if (!alg.empty()) {
    const EnumTable& known = enum_table(JwtAlgorithm{});
    const auto row = std::find_if(known.rows.begin(), known.rows.end(), [&](const EnumRow& one) { return one.text == alg; });
    if (row == known.rows.end()) return std::optional<JsonWebKey>();
    out.algorithm = static_cast<JwtAlgorithm>(row->value);
    if (!out.serves(*out.algorithm)) return error(Code::Invalid, "alg {} does not match the key type {} {}", alg, kty, crv);
  }
  const bool rsa = *type == JwtKeyType::Rsa;
  MESH_TRY(first, number_in(key, rsa ? "n" : "x"));
  out.first = std::move(first);
  if (*type == JwtKeyType::Ed25519) return std::optional(std::move(out));
  MESH_TRY(second, number_in(key, rsa ? "e" : "y"));
  out.second = std::move(second);
  return std::optional(std::move(out));
}

Result<JsonValue> read_part(std::string_view part, std::string_view what) {
  MESH_TRY(text, base64url_decode(part).context("token {}", what));
  return read_object(text, kJwtBytesMax).context("token {}", what);
}

Result<JwtAlgorithm> algorithm_in(const JsonValue& header) {
  MESH_TRY(name, text_in(header, "alg"));
  for (const EnumRow& one : enum_table(JwtAlgorithm{}).rows)
    if (one.text == name) return static_cast<JwtAlgorithm>(one.value);  // by the letter (RFC 7515 section 4.1.1)
  return error(Code::Invalid, "unsupported algorithm '{}'", name.substr(0, 32));
}

// Nothing: there is none. Times beyond the clock's range are its end.
Result<std::optional<WallTime>> time_in(const JsonValue& claims, std::string_view name) {
  const JsonValue* value = claims.find(name);
  if (value == nullptr) return std::optional<WallTime>();
  const auto at = value->real();
  if (!at) return error(Code::Invalid, "claim {} is {}, not a number of seconds", name, value->describe());
  constexpr double kEnd = 9e9;  // the year 2255
  return std::optional(WallTime(duration_cast<Duration>(std::chrono::duration<double>(std::clamp(*at, 0.0, kEnd)))));
}

}  // namespace

bool JsonWebKey::serves(JwtAlgorithm wanted) const {
  if (algorithm && *algorithm != wanted) return false;
  switch (wanted) {
    case JwtAlgorithm::Rs256:
    case JwtAlgorithm::Rs384:
    case JwtAlgorithm::Rs512:
    case JwtAlgorithm::Ps256: return type == JwtKeyType::Rsa;
    case JwtAlgorithm::Es256: return type == JwtKeyType::P256;
    case JwtAlgorithm::Es384: return type == JwtKeyType::P384;
    case JwtAlgorithm::EdDsa: return type == JwtKeyType::Ed25519;
  }
  return false;
}

Result<std::vector<JsonWebKey>> parse_jwks(std::string_view text, std::vector<std::string>& faults) {
  MESH_TRY(set, read_object(text, kJwksBytesMax));
  const JsonValue* keys = set.find("keys");
  if (keys == nullptr || !keys->is_list()) return error(Code::Invalid, "the key set has no `keys` list");
  if (keys->items().size() > kJwksKeysMax) return error(Code::Invalid, "the key set has more than {} keys", kJwksKeysMax);
  std::vector<JsonWebKey> out;
  std::set<std::pair<std::string, JwtKeyType>> ids;
  for (std::size_t i = 0; i < keys->items().size(); ++i) {
    auto read = read_key(keys->items()[i]);
    if (!read.ok()) {
      faults.push_back(fmt::format("keys[{}]: {}", i, read.error().message));
      continue;
    }
    std::optional<JsonWebKey>& key = *read;
    if (!key) continue;
    if (key->id.empty() || ids.emplace(key->id, key->type).second) out.push_back(std::move(*key));
    else faults.push_back(fmt::format("keys[{}]: duplicate kid", i));
  }
  return out;
}

Result<JsonWebToken> parse_jwt(std::string_view text) {
  if (text.size() > kJwtBytesMax) return error(Code::Invalid, "the size exceeds {} bytes", kJwtBytesMax);
  const std::size_t first = text.find('.');
  const std::size_t second = first == text.npos ? text.npos : text.find('.', first + 1);
  if (second == text.npos || text.find('.', second + 1) != text.npos) return error(Code::Invalid, "a signed token must have three parts");
  MESH_TRY(header, read_part(text.substr(0, first), "header"));
  JsonWebToken out;
  MESH_TRY(algorithm, algorithm_in(header));
  out.algorithm = algorithm;
  if (header.find("crit") != nullptr) return error(Code::Invalid, "critical extensions (crit) are not supported");
  MESH_TRY(key_id, text_in(header, "kid"));
  out.key_id = std::move(key_id);
  out.signed_part = text.substr(0, second);
  out.payload = text.substr(first + 1, second - first - 1);
  MESH_TRY(claims, read_part(out.payload, "claims"));
  out.claims = std::move(claims);
  MESH_TRY(signature, base64url_decode(text.substr(second + 1)).context("token signature"));
  out.signature = std::move(signature);
  return out;
}

Result<JwtTimes> times_of(const JsonValue& claims, Duration leeway) {
  MESH_TRY(from, time_in(claims, "nbf"));
  MESH_TRY(until, time_in(claims, "exp"));
  JwtTimes out;
  if (from) out.from = *from - leeway;
  if (until) out.until = *until + leeway;
  return out;
}

Status check_times(const JwtTimes& times, WallTime now) {
  if (now >= times.until) return error(Code::Unauthenticated, "the token has expired");
  if (now < times.from) return error(Code::Unauthenticated, "the token is not valid yet");
  return {};
}

bool claim_has(const JsonValue& claim, std::string_view text) {
  return claim.string() == text || std::any_of(claim.items().begin(), claim.items().end(), [text](const JsonValue& one) { return one.string() == text; });
}

Status check_issuer(const JsonValue& claims, std::string_view issuer, std::span<const std::string> audiences) {
  const JsonValue* by = claims.find("iss");
  if (!issuer.empty() && (by == nullptr || by->string() != issuer)) return error(Code::Unauthenticated, "the token has the wrong issuer");
  const JsonValue* audience = claims.find("aud");
  const auto is_meant = [audience](const std::string& one) { return audience != nullptr && claim_has(*audience, one); };
  if (audiences.empty() || std::any_of(audiences.begin(), audiences.end(), is_meant)) return {};
  return error(Code::Unauthenticated, "the token has the wrong audience");
}

}  // namespace mesh
