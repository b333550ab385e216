#include "net/crypto/rsa_sign.h"

#include <nettle/rsa.h>

#include <array>

#include "net/crypto/crypto.h"

namespace mesh::net {

bool sign_with_rsa(Octets key, psa_algorithm_t algorithm, Octets hash, std::span<std::uint8_t> signature) {
  NettleObject<rsa_public_key, rsa_public_key_init, rsa_public_key_clear> public_part;
  NettleObject<rsa_private_key, rsa_private_key_init, rsa_private_key_clear> private_part;
  if (hash.size() != PSA_HASH_LENGTH(PSA_ALG_SIGN_GET_HASH(algorithm)) ||
      rsa_keypair_from_der(public_part.get(), private_part.get(), 0, key.size(), key.data()) != 1 ||
      public_part.get()->size != signature.size())
    return false;

  // The _tr functions are blinded and verify their result.
  const auto sign = [&](auto function, auto... salt) {
    const auto random = [](void*, std::size_t size, std::uint8_t* out) { fill_random({out, size}); };
    GmpInteger result;
    if (function(public_part.get(), private_part.get(), nullptr, random, salt..., hash.data(),
                 result.get()) != 1)
      return false;
    export_integer(result.get(), signature);
    return true;
  };
  std::array<std::uint8_t, SHA512_DIGEST_SIZE> salt{};
  fill_random(salt);
  switch (algorithm) {
    case PSA_ALG_RSA_PKCS1V15_SIGN(PSA_ALG_SHA_256):
      return sign(rsa_sha256_sign_digest_tr);
    case PSA_ALG_RSA_PKCS1V15_SIGN(PSA_ALG_SHA_512):
      return sign(rsa_sha512_sign_digest_tr);
    case PSA_ALG_RSA_PSS(PSA_ALG_SHA_256):
      return sign(rsa_pss_sha256_sign_digest_tr, hash.size(), salt.data());
    case PSA_ALG_RSA_PSS(PSA_ALG_SHA_384):
      return sign(rsa_pss_sha384_sign_digest_tr, hash.size(), salt.data());
    case PSA_ALG_RSA_PSS(PSA_ALG_SHA_512):
      return sign(rsa_pss_sha512_sign_digest_tr, hash.size(), salt.data());
    default:
      return false;
  }
}

}  // namespace mesh::net
