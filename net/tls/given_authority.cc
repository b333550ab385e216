#include "net/tls/given_authority.h"

#include <mbedtls/oid.h>
#include <mbedtls/pem.h>

#include <array>

#include "net/crypto/der.h"
#include "net/crypto/file_formats.h"
#include "net/crypto/pem.h"

namespace mesh::net {
namespace {

// Of a subject and of a key identifier, encoded: a server's chain repeats both, and has to fit into one handshake message.
constexpr std::size_t kGivenNameBytesMax = 384;
constexpr std::size_t kKeyIdentifierBytesMax = 64;

// The extensions that mbedTLS does not read itself.
struct OtherExtensions {
  bool name_constraints = false;
  std::string unknown_critical;  // an OID, in numbers
};

int on_other_extension(void* context, const mbedtls_x509_crt*, const mbedtls_x509_buf* oid, int critical,
                       const unsigned char*, const unsigned char*) {
  auto& found = *static_cast<OtherExtensions*>(context);
  const ByteView name(reinterpret_cast<const char*>(oid->p), oid->len);
  // Policies concern only verifiers that ask for one.
  const bool policy = name == MBEDTLS_OID_CERTIFICATE_POLICIES || name == MBEDTLS_OID_POLICY_MAPPINGS ||
                      name == MBEDTLS_OID_INIHIBIT_ANYPOLICY;
  if (name == MBEDTLS_OID_NAME_CONSTRAINTS) {
    found.name_constraints = true;
  } else if (critical != 0 && !policy) {
    std::array<char, 128> text{};
    found.unknown_critical = mbedtls_oid_get_numeric_string(text.data(), text.size(), oid) > 0 ? text.data() : "?";
  }
  return 0;
}

Result<OtherExtensions> parse_with_extensions(ByteView der, X509List& into) {
  OtherExtensions found;
  const int code = mbedtls_x509_crt_parse_der_with_ext_cb(into.get(), mbedtls_bytes(der), der.size(), 1, on_other_extension, &found);
  if (code == 0) return found;
  return mbedtls_error(Code::Invalid, "the certificate cannot be read; it needs a P-256 key and an RSA or ECDSA signature", code);
}

Result<Bytes> first_certificate(ByteView pem) {
  const Bytes text = normalize_pem(pem);  // mbedTLS wants a zero behind it
  mbedtls_pem_context block;
  mbedtls_pem_init(&block);
  std::size_t used = 0;
  const int code = mbedtls_pem_read_buffer(&block, "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----", mbedtls_bytes(text),
                                           nullptr, 0, &used);
  std::size_t size = 0;
  const unsigned char* content = mbedtls_pem_get_buffer(&block, &size);
  Bytes der = code == 0 ? Bytes(reinterpret_cast<const char*>(content), size) : Bytes();
  mbedtls_pem_free(&block);
  if (const std::string_view cause = certificate_format_error(pem); code != 0 && !cause.empty())
    return error(Code::Invalid, "found no certificate in PEM: {}", cause);
  if (code != 0) return error(Code::Invalid, "found no certificate in PEM: 'openssl x509 -inform DER' converts one from DER");
  return der;
}

Status check_given_uses(const mbedtls_x509_crt& given) {
  if (!is_ca(given) || mbedtls_x509_crt_check_key_usage(&given, MBEDTLS_X509_KU_KEY_CERT_SIGN) != 0)
    return error(Code::Invalid, "this is not a CA certificate: have it issued with basicConstraints CA:TRUE and keyUsage keyCertSign");
  for (const ByteView use : {MBEDTLS_OID_SERVER_AUTH, MBEDTLS_OID_CLIENT_AUTH})
    if (mbedtls_x509_crt_check_extended_key_usage(&given, use.data(), use.size()) != 0)
      return error(Code::Invalid, "the certificate's extendedKeyUsage is too narrow: have it issued with serverAuth and clientAuth");
  return {};
}

}  // namespace

Status parse_given_authority(ByteView pem, X509List& into) {
  MESH_TRY(der, first_certificate(pem));
  MESH_TRY(other, parse_with_extensions(der, into));
  const mbedtls_x509_crt& given = *into.get();
  if (!is_p256(given.pk))
    return error(Code::Unsupported, "the key of the first certificate is not P-256: put the mesh's CA "
                                    "certificate first, or have this CA sign a request from 'meshctl ca "
                                    "request'");
  MESH_TRY_STATUS(check_given_uses(given));
  if (other.name_constraints)
    return error(Code::Unsupported, "the certificate has name constraints, which the mesh cannot enforce: have it issued without them");
  if (!other.unknown_critical.empty())
    return error(Code::Unsupported, "the certificate has the unsupported critical extension {}: have it issued without that extension",
                 other.unknown_critical);
  if (given.subject_raw.len > kGivenNameBytesMax || given.subject_key_id.len > kKeyIdentifierBytesMax)
    return error(Code::Unsupported, "the certificate's subject is over {} bytes, or its key identifier over {}: use a shorter one",
                 kGivenNameBytesMax, kKeyIdentifierBytesMax);
  return {};
}

Bytes key_identifier(const mbedtls_x509_crt& certificate) { return Bytes(der_view(certificate.subject_key_id)); }

}  // namespace mesh::net
