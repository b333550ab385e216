#include "net/tls/identity.h"

#include <mbedtls/oid.h>

#include "base/ascii.h"
#include "net/crypto/der.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {

// ---- TlsIdentity ----

TlsIdentity::TlsIdentity(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
TlsIdentity::~TlsIdentity() = default;

Result<std::shared_ptr<const TlsIdentity>> TlsIdentity::from_pem(ByteView chain_pem, ByteView key_pem, TlsWorld world) {
  auto parts = std::make_unique<Parts>();
  MESH_TRY_STATUS(parse_certificates(chain_pem, parts->chain, world));
  MESH_TRY(key, world == TlsWorld::Mesh ? parse_private_key(key_pem) : parse_any_private_key(key_pem));
  if (!same_key(parts->chain.get()->pk, *key->get()))
    return error(Code::Precondition, "the key does not match the first certificate");
  if (world == TlsWorld::Outside && !is_strong_key(*key->get()))
    return error(Code::Unsupported, "the key must be RSA (2048 to 8192 bits), P-256, P-384 or P-521");
  MESH_TRY(leaf, describe_certificate(*parts->chain.get(), world));
  parts->key = std::move(key);
  std::shared_ptr<TlsIdentity> identity(new TlsIdentity(std::move(parts)));
  identity->leaf_ = std::move(leaf);
  return std::shared_ptr<const TlsIdentity>(std::move(identity));
}

bool TlsIdentity::has_name(std::string_view name) const {
  constexpr int kDnsNameTag = MBEDTLS_ASN1_CONTEXT_SPECIFIC | MBEDTLS_X509_SAN_DNS_NAME;
  const mbedtls_x509_crt& leaf = *parts_->chain.get();
  if (mbedtls_x509_crt_has_ext_type(&leaf, MBEDTLS_X509_EXT_SUBJECT_ALT_NAME) == 0) {
    for (const mbedtls_x509_name* part = &leaf.subject; part != nullptr; part = part->next)
      if (der_view(part->oid) == MBEDTLS_OID_AT_CN && same_text(der_view(part->val), name)) return true;
    return false;
  }
  for (const mbedtls_x509_sequence* one = &leaf.subject_alt_names; one != nullptr; one = one->next)
    if (one->buf.tag == kDnsNameTag && same_text(der_view(one->buf), name)) return true;
  return false;
}

// ---- TrustBundle ----

TrustBundle::TrustBundle(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
TrustBundle::~TrustBundle() = default;

Result<std::shared_ptr<const TrustBundle>> TrustBundle::from_pem(const std::vector<std::string>& pems, TlsWorld world) {
  auto parts = std::make_unique<Parts>();
  std::vector<CertificateInfo> roots;
  for (const std::string& pem : pems) MESH_TRY_STATUS(parse_certificates(pem, parts->roots, world, &parts->skipped));
  if (pems.empty()) return error(Code::Invalid, "the trust bundle has no root certificate");
  for (mbedtls_x509_crt* root = parts->roots.get(); root != nullptr; root = root->next) {
    MESH_TRY(info, describe_certificate(*root, world));
    if (!info.authority && world == TlsWorld::Mesh) return error(Code::Precondition, "'{}' is not a CA certificate", info.subject);
    roots.push_back(std::move(info));
  }
  std::shared_ptr<TrustBundle> bundle(new TrustBundle(std::move(parts)));
  bundle->roots_ = std::move(roots);
  bundle->world_ = world;
  return std::shared_ptr<const TrustBundle>(std::move(bundle));
}

Result<CertificateInfo> TrustBundle::verify(ByteView chain_pem, WallTime now) const {
  X509List chain;
  MESH_TRY_STATUS(parse_certificates(chain_pem, chain, world_));
  MESH_TRY(flags, check_chain(*chain.get(), parts_->roots, now));
  if (flags != 0)
    return error(Code::Unauthenticated, "certificate rejected: {}", describe_verdict(flags, *chain.get())).because(verdict_cause(flags));
  return describe_certificate(*chain.get());
}

}  // namespace mesh::net
