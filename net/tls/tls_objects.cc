#include "net/tls/tls_objects.h"

#include <arpa/inet.h>
#include <mbedtls/oid.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "base/ascii.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "net/crypto/crypto.h"
#include "net/crypto/der.h"
#include "net/crypto/file_formats.h"
#include "net/crypto/mbedtls_compat.h"
#include "net/crypto/pem.h"
#include "net/tls/name_constraints.h"

namespace mesh::net {

const mbedtls_x509_crt_profile kCertificateProfile{
    .allowed_mds = MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA256),
    .allowed_pks = compat::kEcdsaOnly,
    .allowed_curves = MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP256R1),
    .rsa_min_bitlen = 0xffff,
};

namespace {

constexpr unsigned char kTagDnsName = MBEDTLS_ASN1_CONTEXT_SPECIFIC | MBEDTLS_X509_SAN_DNS_NAME;
constexpr unsigned char kTagUri = MBEDTLS_ASN1_CONTEXT_SPECIFIC | MBEDTLS_X509_SAN_UNIFORM_RESOURCE_IDENTIFIER;

std::string serial_text(const mbedtls_x509_buf& serial) {
  std::string text = to_hex(der_view(serial));
  const std::size_t first = text.find_first_not_of('0');
  return first == std::string::npos ? "0" : text.substr(first);
}

std::string name_text(const mbedtls_x509_name& name) {
  std::array<char, 512> text{};
  if (mbedtls_x509_dn_gets(text.data(), text.size(), &name) < 0) return "(too long)";
  return printable_text(text.data());
}

Status add_name(ByteView name, std::vector<std::string>& to) {
  if (!is_printable_word(name)) return error(Code::Invalid, "a certificate name contains invalid bytes");
  if (name.size() > kCertificateNameBytesMax)
    return error(Code::Invalid, "a certificate name of {} bytes exceeds the limit of {}", name.size(),
                 kCertificateNameBytesMax);
  to.emplace_back(name);
  return {};
}

Status read_names(const mbedtls_x509_crt& certificate, CertificateInfo& info) {
  if (mbedtls_x509_crt_has_ext_type(&certificate, MBEDTLS_X509_EXT_SUBJECT_ALT_NAME) == 0) return {};
  std::size_t count = 0;
  for (const mbedtls_x509_sequence* name = &certificate.subject_alt_names; name != nullptr; name = name->next) {
    if (++count > kCertificateNamesMax)
      return error(Code::Invalid, "a certificate has more than {} names", kCertificateNamesMax);
    const auto tag = static_cast<unsigned char>(name->buf.tag);
    if (tag == kTagUri) MESH_TRY_STATUS(add_name(der_view(name->buf), info.uris));
    if (tag == kTagDnsName) MESH_TRY_STATUS(add_name(der_view(name->buf), info.dns_names));
  }
  return {};
}

// Names the first of `count` certificates in the text that cannot be parsed.
std::string describe_skipped(ByteView text, int count) {
  constexpr ByteView kBegin = "-----BEGIN CERTIFICATE-----";
  std::size_t position = 1;
  for (std::size_t at = text.find(kBegin); at != ByteView::npos; ++position) {
    const std::size_t next = text.find(kBegin, at + 1);
    const Bytes block(text.substr(at, next - at));
    const X509List alone;
    if (const int code = mbedtls_x509_crt_parse(alone.get(), mbedtls_bytes(block), block.size() + 1); code != 0)
      return mbedtls_error(Code::Invalid, fmt::format("certificate {} was skipped ({} in total)", position, count), code).message;
    at = next;
  }
  return fmt::format("{} certificates were skipped", count);
}

}  // namespace

WallTime to_wall_time(const mbedtls_x509_time& time) {
  using namespace std::chrono;
  if (time.year >= 2262) return WallTime::max();  // beyond what nanoseconds in 64 bits can say
  if (time.year < 1970) return WallTime{};
  const sys_days day = year(time.year) / static_cast<unsigned>(time.mon) / static_cast<unsigned>(time.day);
  return WallTime(day.time_since_epoch() + std::chrono::hours(time.hour) + std::chrono::minutes(time.min) +
                  std::chrono::seconds(time.sec));
}

Status parse_certificates(ByteView pem, X509List& into, TlsWorld world, std::string* skipped) {
  const bool mesh = world == TlsWorld::Mesh;
  const std::size_t bytes_max = mesh ? kCertificatePemBytesMax : kOutsidePemBytesMax;
  const std::size_t count_max = mesh ? kCertificateChainMax : kOutsideListMax;
  if (pem.size() > bytes_max) return error(Code::Invalid, "certificates of {} bytes exceed the limit of {}", pem.size(), bytes_max);
  const Bytes text = normalize_pem(pem);  // mbedTLS wants the zero behind it to be counted
  const int code = mbedtls_x509_crt_parse(into.get(), mbedtls_bytes(text), text.size() + 1);
  if (code < 0) {
    const std::string_view cause = pem.empty() ? "the certificate is empty" : certificate_format_error(pem);
    return cause.empty() ? mbedtls_error(Code::Invalid, "read certificates in PEM", code) : error(Code::Invalid, "{}", cause);
  }
  if (code > 0 && mesh) return error(Code::Invalid, "cannot parse {} of the PEM certificates", code);
  if (code > 0) {
    const std::string why = describe_skipped(text, code);
    LOG_WARN("cannot parse every certificate of a PEM file", {"why", why});
    if (skipped != nullptr && skipped->empty()) *skipped = why;
  }
  std::size_t count = 0;
  for (const mbedtls_x509_crt* one = into.get(); one != nullptr; one = one->next) {
    if (++count > count_max) return error(Code::Invalid, "more than {} certificates in one chain or list", count_max);
    if (mesh && !is_p256(one->pk)) return error(Code::Unsupported, "the certificate's key must use curve P-256");
  }
  return {};
}

Bytes key_hash_of_certificate(const mbedtls_x509_crt& certificate) { return sha256(der_view(certificate.pk_raw)); }

std::string root_name(const std::string& common_name, const mbedtls_pk_context& key) {
  constexpr std::size_t kKeyHashDigits = 8;
  return fmt::format("CN={} {}", common_name, to_hex(sha256(public_key_der(key))).substr(0, kKeyHashDigits));
}

Result<CertificateInfo> describe_certificate(const mbedtls_x509_crt& certificate, TlsWorld world) {
  CertificateInfo info;
  if (world == TlsWorld::Mesh) MESH_TRY_STATUS(read_names(certificate, info));
  info.serial = serial_text(certificate.serial);
  info.not_before = to_wall_time(certificate.valid_from);
  info.not_after = to_wall_time(certificate.valid_to);
  info.key_hash = key_hash_of_certificate(certificate);
  info.subject = name_text(certificate.subject);
  info.issuer = name_text(certificate.issuer);
  info.authority = is_ca(certificate);
  return info;
}

bool same_key(const mbedtls_pk_context& certified, const mbedtls_pk_context& key) {
  if (is_p256(certified) && is_p256(key)) return public_key_der(certified) == public_key_der(key);
  return compat::with_rng(mbedtls_pk_check_pair, &certified, &key) == 0;
}

bool is_strong_key(const mbedtls_pk_context& key) {
  const std::size_t bits = mbedtls_pk_get_bitlen(&key);
  return is_rsa(key) ? bits >= 2048 && bits <= 8192 : nist_curve_bits(key) >= 256;
}

bool is_signing_certificate(const mbedtls_x509_crt& certificate) {
  if (is_ca(certificate)) return true;
  if (mbedtls_x509_crt_has_ext_type(&certificate, MBEDTLS_X509_EXT_KEY_USAGE) == 0) return false;
  return mbedtls_x509_crt_check_key_usage(&certificate, MBEDTLS_X509_KU_KEY_CERT_SIGN) == 0 ||
         mbedtls_x509_crt_check_key_usage(&certificate, MBEDTLS_X509_KU_CRL_SIGN) == 0;
}

Bytes address_bytes(const std::string& text) {
  char address[sizeof(in6_addr)];
  if (inet_pton(AF_INET, text.c_str(), address) == 1) return Bytes(address, sizeof(in_addr));
  return inet_pton(AF_INET6, text.c_str(), address) == 1 ? Bytes(address, sizeof address) : Bytes();
}

bool is_for_address(const mbedtls_x509_crt& certificate, const std::string& text) {
  constexpr int kTagAddress = MBEDTLS_ASN1_CONTEXT_SPECIFIC | MBEDTLS_X509_SAN_IP_ADDRESS;
  const Bytes address = address_bytes(text);
  for (const mbedtls_x509_sequence* name = &certificate.subject_alt_names; name != nullptr; name = name->next) {
    if (name->buf.tag == kTagAddress && der_view(name->buf) == address) return true;
    if (name->buf.tag == kTagDnsName && der_view(name->buf) == text) return true;
  }
  if (mbedtls_x509_crt_has_ext_type(&certificate, MBEDTLS_X509_EXT_SUBJECT_ALT_NAME) != 0) return false;
  for (const mbedtls_x509_name* part = &certificate.subject; part != nullptr; part = part->next)
    if (der_view(part->oid) == MBEDTLS_OID_AT_CN && der_view(part->val) == text) return true;
  return false;
}

ErrorCause verdict_cause(std::uint32_t flags) {
  if ((flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0) return ErrorCause::UntrustedIssuer;
  if ((flags & MBEDTLS_X509_BADCERT_EXPIRED) != 0) return ErrorCause::CertificateExpired;
  return (flags & MBEDTLS_X509_BADCERT_FUTURE) != 0 ? ErrorCause::CertificateNotYetValid : ErrorCause::None;
}

std::string describe_verdict(std::uint32_t flags, const mbedtls_x509_crt& leaf) {
  if ((flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0)
    return fmt::format("its issuer is not trusted ({})", name_text(leaf.issuer));
  if ((flags & MBEDTLS_X509_BADCERT_EXPIRED) != 0)
    return fmt::format("a certificate in the chain has expired (not after {})", format_time(to_wall_time(leaf.valid_to)));
  if ((flags & MBEDTLS_X509_BADCERT_FUTURE) != 0)
    return fmt::format("a certificate in the chain is not valid yet (not before {}): check the clocks",
                       format_time(to_wall_time(leaf.valid_from)));
  if ((flags & MBEDTLS_X509_BADCERT_CN_MISMATCH) != 0) return "it was issued for another name";
  constexpr std::uint32_t kUsage =
      MBEDTLS_X509_BADCERT_KEY_USAGE | MBEDTLS_X509_BADCERT_EXT_KEY_USAGE | MBEDTLS_X509_BADCERT_NS_CERT_TYPE;
  if ((flags & kUsage) != 0) return "its key usage does not permit this role (client or server)";
  constexpr std::uint32_t kAlgorithm =
      MBEDTLS_X509_BADCERT_BAD_MD | MBEDTLS_X509_BADCERT_BAD_PK | MBEDTLS_X509_BADCERT_BAD_KEY;
  if ((flags & kAlgorithm) != 0) return "its signature algorithm or key type is not supported";
  return fmt::format("it was not accepted (0x{:x})", flags);
}

namespace {

struct ChainCheck {
  WallTime now;
  std::vector<const mbedtls_x509_crt*> path{};  // root first
};

// mbedTLS judges by the clock of the machine; replaced by the time in question.
int judge_at(void* context, mbedtls_x509_crt* certificate, int, std::uint32_t* flags) {
  auto& check = *static_cast<ChainCheck*>(context);
  check.path.push_back(certificate);
  const WallTime time = check.now;
  *flags &= ~static_cast<std::uint32_t>(MBEDTLS_X509_BADCERT_EXPIRED | MBEDTLS_X509_BADCERT_FUTURE);
  if (time < to_wall_time(certificate->valid_from)) *flags |= MBEDTLS_X509_BADCERT_FUTURE;
  // not_after is the last valid second: all of it.
  const WallTime last = to_wall_time(certificate->valid_to);
  if (last != WallTime::max() && time >= last + seconds(1)) *flags |= MBEDTLS_X509_BADCERT_EXPIRED;
  return 0;
}

}  // namespace

Result<std::uint32_t> check_chain(const mbedtls_x509_crt& chain, const X509List& anchors, WallTime now) {
  std::uint32_t flags = 0;
  ChainCheck check{now};
  const int code =
      mbedtls_x509_crt_verify_with_profile(const_cast<mbedtls_x509_crt*>(&chain), anchors.get(), nullptr,
                                           &kCertificateProfile, nullptr, &flags, judge_at, &check);
  if (code == 0) {
    MESH_TRY_STATUS(check_name_constraints(check.path, false));
    return std::uint32_t{0};
  }
  if (code == MBEDTLS_ERR_X509_CERT_VERIFY_FAILED && flags != 0) return flags;
  return mbedtls_error(Code::Unauthenticated, "verify a certificate chain", code);
}

}  // namespace mesh::net
