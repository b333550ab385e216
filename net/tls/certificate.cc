#include "net/tls/certificate.h"

#include <mbedtls/md.h>
#include <mbedtls/oid.h>
#include <mbedtls/x509_csr.h>

#include <array>

#include "net/crypto/crypto.h"
#include "net/crypto/der.h"
#include "net/crypto/mbedtls_compat.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {

namespace {

constexpr std::size_t kCsrBytesMax = 4096;

using X509Csr = MbedtlsObject<mbedtls_x509_csr, mbedtls_x509_csr_init, mbedtls_x509_csr_free>;
using X509CsrWriter =
    MbedtlsObject<mbedtls_x509write_csr, mbedtls_x509write_csr_init, mbedtls_x509write_csr_free>;

}  // namespace

Result<CertificateInfo> read_certificate(ByteView der) {
  if (der.size() > kCertificatePemBytesMax)
    return error(Code::Invalid, "a certificate of {} bytes exceeds the limit of {}", der.size(), kCertificatePemBytesMax);
  X509List list;
  const int code = mbedtls_x509_crt_parse_der(list.get(), mbedtls_bytes(der), der.size());
  if (code != 0) return mbedtls_error(Code::Invalid, "read a certificate", code);
  if (!is_p256(list.get()->pk)) return error(Code::Unsupported, "the certificate's key must use curve P-256");
  return describe_certificate(*list.get());
}

Result<std::vector<CertificateInfo>> read_certificates(ByteView pem) {
  X509List list;
  MESH_TRY_STATUS(parse_certificates(pem, list));
  std::vector<CertificateInfo> result;
  for (const mbedtls_x509_crt* one = list.get(); one != nullptr; one = one->next) {
    MESH_TRY(info, describe_certificate(*one));
    result.push_back(std::move(info));
  }
  return result;
}

Result<Bytes> make_csr(ByteView key_pem) {
  MESH_TRY(key, parse_private_key(key_pem));
  X509CsrWriter writer;
  mbedtls_x509write_csr_set_md_alg(writer.get(), MBEDTLS_MD_SHA256);
  mbedtls_x509write_csr_set_key(writer.get(), key->get());
  // mbedTLS does not read a request with an empty subject. Nobody looks at this one.
  const int named = mbedtls_x509write_csr_set_subject_name(writer.get(), "CN=mesh");
  if (named != 0) return mbedtls_error(Code::Internal, "set the subject of a certificate request", named);
  std::array<unsigned char, kCsrBytesMax> buffer;
  const int size =
      compat::with_rng(mbedtls_x509write_csr_der, writer.get(), buffer.data(), buffer.size());
  if (size <= 0) return mbedtls_error(Code::Internal, "write a certificate request", size);
  const char* end = reinterpret_cast<const char*>(buffer.data()) + buffer.size();
  return Bytes(end - size, static_cast<std::size_t>(size));
}

Result<Bytes> make_authority_csr(ByteView key_pem, const std::string& common_name) {
  MESH_TRY(key, parse_private_key(key_pem));
  X509CsrWriter writer;
  mbedtls_x509write_csr_set_md_alg(writer.get(), MBEDTLS_MD_SHA256);
  mbedtls_x509write_csr_set_key(writer.get(), key->get());
  constexpr ByteView kOid = MBEDTLS_OID_BASIC_CONSTRAINTS;
  int code = mbedtls_x509write_csr_set_extension(writer.get(), kOid.data(), kOid.size(), 0, mbedtls_bytes(kIsAuthority),
                                                 kIsAuthority.size());
  if (code == 0) code = mbedtls_x509write_csr_set_key_usage(writer.get(), MBEDTLS_X509_KU_KEY_CERT_SIGN | MBEDTLS_X509_KU_CRL_SIGN);
  if (code == 0) code = mbedtls_x509write_csr_set_subject_name(writer.get(), root_name(common_name, *key->get()).c_str());
  std::array<unsigned char, kCsrBytesMax> buffer;
  if (code == 0) code = compat::with_rng(mbedtls_x509write_csr_pem, writer.get(), buffer.data(), buffer.size());
  if (code != 0) return mbedtls_error(Code::Internal, "write a certificate request", code);
  return Bytes(reinterpret_cast<const char*>(buffer.data()));
}

Result<CsrInfo> read_csr(ByteView der) {
  if (der.size() > kCsrBytesMax)
    return error(Code::Invalid, "a certificate request of {} bytes exceeds the limit of {}", der.size(), kCsrBytesMax);
  X509Csr csr;
  int code = mbedtls_x509_csr_parse_der(csr.get(), mbedtls_bytes(der), der.size());
  if (code != 0) return mbedtls_error(Code::Invalid, "read a certificate request", code);
  const mbedtls_x509_csr& raw = *csr.get();
  if (!is_p256(raw.pk)) return error(Code::Unsupported, "the certificate request's key must use curve P-256");
  if (der_view(raw.sig_oid) != MBEDTLS_OID_ECDSA_SHA256)
    return error(Code::Unsupported, "a certificate request is not signed with ECDSA and SHA-256");
  const Bytes hash = sha256(ByteView(reinterpret_cast<const char*>(raw.cri.p), raw.cri.len));
  const mbedtls_x509_buf& signature = compat::signature_of(raw);
  code = mbedtls_pk_verify(&csr.get()->pk, MBEDTLS_MD_SHA256, mbedtls_bytes(hash), hash.size(), signature.p, signature.len);
  if (code != 0) return mbedtls_error(Code::Invalid, "check the signature of a certificate request", code);
  CsrInfo info;
  info.public_key = public_key_der(raw.pk);
  info.key_hash = sha256(info.public_key);
  return info;
}

}  // namespace mesh::net
