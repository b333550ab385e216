#include "net/crypto/key_set.h"

#include "net/crypto/der.h"
#include "net/crypto/mbedtls.h"
#include "net/crypto/pem.h"

namespace mesh::net {

namespace {

Result<std::shared_ptr<const PublicKey>> public_key(const JsonWebKey& key) {
  switch (key.type) {
    case JwtKeyType::Rsa: return rsa_key(key.first, key.second);
    case JwtKeyType::P256: return elliptic_key(EllipticCurve::P256, key.first, key.second);
    case JwtKeyType::P384: return elliptic_key(EllipticCurve::P384, key.first, key.second);
    case JwtKeyType::Ed25519: break;
  }
  return ed25519_key(key.first);
}

SignatureKind signature_kind(JwtAlgorithm algorithm) {
  switch (algorithm) {
    case JwtAlgorithm::Rs256: return SignatureKind::RsaSha256;
    case JwtAlgorithm::Rs384: return SignatureKind::RsaSha384;
    case JwtAlgorithm::Rs512: return SignatureKind::RsaSha512;
    case JwtAlgorithm::Ps256: return SignatureKind::RsaPssSha256;
    case JwtAlgorithm::Es256: return SignatureKind::EcdsaSha256;
    case JwtAlgorithm::Es384: return SignatureKind::EcdsaSha384;
    case JwtAlgorithm::EdDsa: break;
  }
  return SignatureKind::Ed25519;
}

// These two read DER that mbedTLS has written, so it is well-formed.
ByteView subject_public_key(ByteView der) {
  ByteView info = take_der(der, kDerSequence).value();
  (void)take_der(info);
  return take_der(info, MBEDTLS_ASN1_BIT_STRING).value().substr(1);
}

Bytes take_unsigned(ByteView& der) {
  const ByteView number = take_der(der, MBEDTLS_ASN1_INTEGER).value();
  return Bytes(number.substr(number.starts_with('\0') ? 1 : 0));
}

Result<JsonWebKey> key_in_pem(const std::string& text) {
  const Bytes pem = normalize_pem(text);
  PkKey key;
  const int code = mbedtls_pk_parse_public_key(key.get(), mbedtls_bytes(pem), pem.size() + 1);  // PEM is known by its NUL
  if (code != 0) return mbedtls_error(Code::Invalid, "not a PEM public key", code);
  const std::size_t bits = nist_curve_bits(*key.get());
  if (!is_rsa(*key.get()) && bits != 256 && bits != 384) return error(Code::Invalid, "the key's curve must be P-256 or P-384");
  const Bytes der = public_key_der(*key.get());
  ByteView value = subject_public_key(der);
  if (bits == 0) {
    ByteView numbers = take_der(value, kDerSequence).value();
    return JsonWebKey{.id = {}, .first = take_unsigned(numbers), .second = take_unsigned(numbers)};
  }
  return JsonWebKey{.id = {}, .type = bits == 256 ? JwtKeyType::P256 : JwtKeyType::P384,
                    .first = Bytes(value.substr(1, bits / 8)), .second = Bytes(value.substr(1 + bits / 8))};
}

}  // namespace

Result<KeySet> KeySet::from_jwks(std::string_view text, std::vector<std::string>& faults) {
  MESH_TRY(keys, parse_jwks(text, faults));
  KeySet set;
  for (const JsonWebKey& key : keys)
    if (const Status added = set.add(key); !added.ok()) faults.push_back(fmt::format("the key '{}': {}", key.id.substr(0, 64), added.error().message));
  return set;
}

Result<KeySet> KeySet::from_pems(std::span<const std::string> pems) {
  KeySet set;
  for (const std::string& pem : pems) {
    MESH_TRY(key, key_in_pem(pem).context("key {}", set.size() + 1));
    MESH_TRY_STATUS(set.add(std::move(key)).context("key {}", set.size() + 1));
  }
  return set;
}

Status KeySet::add(JsonWebKey what) {
  MESH_TRY(key, public_key(what));
  keys_.push_back({std::move(what), std::move(key)});
  return {};
}

Status KeySet::check_signature(const JsonWebToken& token) const {
  std::size_t tried = 0;
  for (const Key& key : keys_) {
    const bool named = token.key_id.empty() || key.what.id.empty() || key.what.id == token.key_id;
    if (!named || !key.what.serves(token.algorithm)) continue;
    if (key.key->has_signed(signature_kind(token.algorithm), token.signed_part, token.signature)) return {};
    if (++tried == kTokenKeysTriedMax) break;
  }
  if (tried != 0) return error(Code::Unauthenticated, "the token's signature is invalid");
  return error(Code::Unauthenticated, "no issuer key matches the token's kid and algorithm {}", enum_text(token.algorithm));
}

}  // namespace mesh::net
