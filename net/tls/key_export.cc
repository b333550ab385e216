#include "net/tls/key_export.h"

#include <mbedtls/platform_util.h>

#include <array>

#include "base/text/base64.h"
#include "net/crypto/der.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {
namespace {

// The version and the AlgorithmIdentifier of a PrivateKeyInfo: 0, id-ecPublicKey and prime256v1.
constexpr ByteView kPkcs8P256Prefix{
    "\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07", 24};

// REQUIRES fewer than 256 bytes.
Bytes short_der_element(int tag, ByteView content) {
  Bytes out(1, static_cast<char>(tag));
  if (content.size() >= 128) out += '\x81';
  out += static_cast<char>(content.size());
  return out.append(content);
}

Bytes concatenated_der(const X509List& list) {
  Bytes out;
  for (const mbedtls_x509_crt* each = list.get(); each != nullptr; each = each->next)
    out += der_view(each->raw);
  return out;
}

}  // namespace

Bytes export_chain(const TlsIdentity& identity) { return concatenated_der(identity.parts().chain); }

Bytes export_roots(const TrustBundle& bundle) { return concatenated_der(bundle.parts().roots); }

Result<Bytes> export_pkcs8_key(const TlsIdentity& identity) {
  const mbedtls_pk_context* key = identity.parts().key->get();
  if (!is_p256(*key)) return error(Code::Unsupported, "only P-256 keys can be exported");
  std::array<unsigned char, 200> buffer{};
  const int size = mbedtls_pk_write_key_der(key, buffer.data(), buffer.size());
  if (size < 0) return mbedtls_error(Code::Internal, "cannot export the key", size);
  const Bytes sec1(buffer.end() - size, buffer.end());  // mbedTLS writes at the end
  mbedtls_platform_zeroize(buffer.data(), buffer.size());
  return short_der_element(kDerSequence,
                           Bytes(kPkcs8P256Prefix) + short_der_element(MBEDTLS_ASN1_OCTET_STRING, sec1));
}

Result<std::string> der_to_pem(std::string_view label, ByteView der) {
  constexpr std::size_t kLineBytes = 48;
  std::string pem;
  while (!der.empty()) {
    ByteView value = der;
    if (!take_der(der, kDerSequence)) return error(Code::Corrupt, "the {} is not valid DER", label);
    value.remove_suffix(der.size());
    pem += fmt::format("-----BEGIN {}-----\n", label);
    for (std::size_t at = 0; at < value.size(); at += kLineBytes)
      pem += base64_encode(value.substr(at, kLineBytes)) + '\n';
    pem += fmt::format("-----END {}-----\n", label);
  }
  return pem;
}

}  // namespace mesh::net
