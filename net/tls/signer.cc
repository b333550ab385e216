#include <mbedtls/oid.h>
#include <mbedtls/x509_crt.h>
#include <mbedtls/x509_csr.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "base/ascii.h"
#include "base/text/time_text.h"
#include "net/crypto/crypto.h"
#include "net/crypto/mbedtls_compat.h"
#include "net/tls/acme.h"
#include "net/tls/certificate.h"
#include "net/tls/given_authority.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {

struct Signer::Parts {
  X509List root;
  std::unique_ptr<PkKey> key;
  CertificateInfo info;
  Bytes key_identifier;
};

namespace {

constexpr std::size_t kNamesBytesMax = 8192;         // of one leaf, encoded
constexpr std::size_t kCertificateTextBytesMax = 24 * 1024;
constexpr std::size_t kCommonNameBytesMax = 40;
constexpr std::size_t kNamePartsMax = 16;

// ---- DER, as far as mbedTLS has no writer ----

void append_der(Bytes& out, unsigned char tag, ByteView content) {
  CHECK(content.size() < 0x10000);
  const auto size = static_cast<unsigned>(content.size());
  out += static_cast<char>(tag);
  if (size >= 0x100) {
    out += '\x82';
    out += static_cast<char>(size >> 8);
  } else if (size >= 0x80) {
    out += '\x81';
  }
  out += static_cast<char>(size & 0xff);
  out += content;
}

// RFC 5280, 4.2.1.6: GeneralNames ::= SEQUENCE OF; uniformResourceIdentifier [6], dNSName [2], both IA5String, implicit.
Bytes subject_alt_name(ByteView uri, const std::vector<std::string>& dns_names) {
  Bytes names;
  if (!uri.empty()) append_der(names, 0x86, uri);
  for (const std::string& name : dns_names) append_der(names, 0x82, name);
  Bytes out;
  append_der(out, 0x30, names);
  return out;
}

// RFC 5280, 4.2.1.12: a SEQUENCE of serverAuth (1.3.6.1.5.5.7.3.1) and clientAuth (...3.2).
constexpr char kServerAndClient[] = "\x30\x14\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02";

Status check_text(std::string_view what, ByteView text) {
  if (is_printable_word(text)) return {};
  if (text.empty()) return error(Code::Invalid, "{} is empty", what);
  return error(Code::Invalid, "{} contains a byte that is not printable ASCII", what);
}

// YYYYMMDDhhmmss, as mbedTLS takes it.
Result<std::string> validity_text(WallTime time) {
  using namespace std::chrono;
  const auto whole = floor<std::chrono::seconds>(sys_time<Duration>(time.time_since_epoch()));
  const auto day = floor<days>(whole);
  const year_month_day date(day);
  const hh_mm_ss clock(whole - day);
  const int year = static_cast<int>(date.year());
  if (year < 2000) return error(Code::Invalid, "a certificate cannot be valid in the year {}", year);
  return fmt::format("{:04}{:02}{:02}{:02}{:02}{:02}", year, static_cast<unsigned>(date.month()),
                     static_cast<unsigned>(date.day()), clock.hours().count(), clock.minutes().count(),
                     clock.seconds().count());
}

// ---- the writer ----

class CertificateWriter {
 public:
  CertificateWriter() {
    mbedtls_x509write_crt_init(&raw_);
    mbedtls_x509write_crt_set_md_alg(&raw_, MBEDTLS_MD_SHA256);
    mbedtls_x509write_crt_set_version(&raw_, MBEDTLS_X509_CRT_VERSION_3);
  }
  ~CertificateWriter() {
    if (issuer_.used) compat::issuer_of(raw_) = nullptr;
    if (subject_.used) compat::subject_of(raw_) = nullptr;
    mbedtls_x509write_crt_free(&raw_);
  }
  CertificateWriter(const CertificateWriter&) = delete;
  CertificateWriter& operator=(const CertificateWriter&) = delete;

  mbedtls_x509write_cert* get() { return &raw_; }

  // The first failure is kept; what comes after it does nothing.
  template <class... Args>
  void set(int (*setter)(mbedtls_x509write_cert*, Args...), std::type_identity_t<Args>... args) {
    if (code_ == 0) code_ = setter(&raw_, args...);
  }
  void extension(ByteView oid, bool critical, ByteView value) {
    set(mbedtls_x509write_crt_set_extension, oid.data(), oid.size(), critical ? 1 : 0, mbedtls_bytes(value), value.size());
  }
  Status set_validity(const Validity& validity) {
    if (validity.not_before >= validity.not_after) return error(Code::Invalid, "the certificate would expire before it becomes valid");
    MESH_TRY(from, validity_text(validity.not_before));
    MESH_TRY(to, validity_text(validity.not_after));
    set(mbedtls_x509write_crt_set_validity, from.c_str(), to.c_str());
    return {};
  }
  Status set_serial(ByteView serial) {
    const bool good = !serial.empty() && serial.size() <= kSerialBytesMax && (serial[0] & 0x80) == 0 &&
                      serial.find_first_not_of('\0') != ByteView::npos;
    if (!good) return error(Code::Invalid, "a serial number must be positive and 1 to {} bytes long", kSerialBytesMax);
    serial.remove_prefix(serial.find_first_not_of('\0'));  // DER wants the shortest form
    set(mbedtls_x509write_crt_set_serial_raw, const_cast<unsigned char*>(mbedtls_bytes(serial)), serial.size());
    return {};
  }
  Status set_issuer(const mbedtls_x509_name& name) { return issuer_.borrow(name, compat::issuer_of(raw_)); }
  Status set_subject(const mbedtls_x509_name& name) { return subject_.borrow(name, compat::subject_of(raw_)); }
  // Empty: the SHA-1 of the key, here and below.
  void set_subject_key_identifier(ByteView identifier) {
    if (identifier.empty()) return set(mbedtls_x509write_crt_set_subject_key_identifier);
    Bytes value;
    append_der(value, MBEDTLS_ASN1_OCTET_STRING, identifier);
    extension(MBEDTLS_OID_SUBJECT_KEY_IDENTIFIER, false, value);
  }
  // RFC 5280, 4.2.1.1: SEQUENCE { keyIdentifier [0] }
  void set_authority_key_identifier(ByteView identifier) {
    if (identifier.empty()) return set(mbedtls_x509write_crt_set_authority_key_identifier);
    Bytes field, value;
    append_der(field, 0x80, identifier);
    append_der(value, 0x30, field);
    extension(MBEDTLS_OID_AUTHORITY_KEY_IDENTIFIER, false, value);
  }

  Result<Bytes> pem() {
    if (code_ != 0) return mbedtls_error(Code::Internal, "prepare a certificate", code_);
    std::vector<unsigned char> buffer(kCertificateTextBytesMax);
    const int code = compat::with_rng(mbedtls_x509write_crt_pem, &raw_, buffer.data(), buffer.size());
    if (code != 0) return mbedtls_error(Code::Internal, "sign a certificate", code);
    return Bytes(reinterpret_cast<const char*>(buffer.data()));
  }

  Result<Bytes> der() {
    if (code_ != 0) return mbedtls_error(Code::Internal, "prepare a certificate", code_);
    std::vector<unsigned char> buffer(kCertificateTextBytesMax);
    const int size = compat::with_rng(mbedtls_x509write_crt_der, &raw_, buffer.data(), buffer.size());
    if (size <= 0) return mbedtls_error(Code::Internal, "sign a certificate", size);
    return Bytes(buffer.end() - size, buffer.end());
  }

 private:
  struct BorrowedName {
    Status borrow(const mbedtls_x509_name& name, mbedtls_asn1_named_data*& into);
    std::array<mbedtls_asn1_named_data, kNamePartsMax> parts{};
    bool used = false;
  };

  mbedtls_x509write_cert raw_;
  BorrowedName issuer_;
  BorrowedName subject_;
  int code_ = 0;
};

// A name as another certificate has it, byte for byte: mbedTLS keeps a name to write with the last part first.
Status CertificateWriter::BorrowedName::borrow(const mbedtls_x509_name& name, mbedtls_asn1_named_data*& into) {
  mbedtls_asn1_named_data* head = nullptr;
  std::size_t count = 0;
  for (const mbedtls_x509_name* part = &name; part != nullptr && part->oid.p != nullptr; part = part->next) {
    if (count == parts.size() || compat::is_multi_valued(*part))
      return error(Code::Unsupported, "the CA's subject has over {} parts, or a multi-valued one: use a simpler one", parts.size());
    parts[count] = *part;
    parts[count].next = head;
    head = &parts[count++];
  }
  if (head == nullptr) return error(Code::Unsupported, "the root has no name");
  into = head;
  used = true;
  return {};
}

Status check_common_name(std::string_view name) {
  const bool sized = !name.empty() && name.size() <= kCommonNameBytesMax;
  constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 .-";
  if (!sized || name.find_first_not_of(kAllowed) != std::string_view::npos)
    return error(Code::Invalid, "a root's name must be 1 to {} letters, digits, spaces, dots or hyphens",
                 kCommonNameBytesMax);
  return {};
}

Status check_leaf(const LeafSpec& spec) {
  if (spec.uri.empty() && spec.dns_names.empty()) return error(Code::Invalid, "a leaf needs a name");
  if (!spec.uri.empty()) MESH_TRY_STATUS(check_text("the URI of a leaf", spec.uri));
  if (spec.uri.size() > kCertificateNameBytesMax) return error(Code::Invalid, "the URI of a leaf is too long");
  if (spec.dns_names.size() >= kCertificateNamesMax)
    return error(Code::Invalid, "a leaf certificate can have at most {} names", kCertificateNamesMax);
  std::size_t bytes = spec.uri.size();
  for (const std::string& name : spec.dns_names) {
    MESH_TRY_STATUS(check_text("a DNS name of a leaf", name));
    if (name.size() > kCertificateNameBytesMax) return error(Code::Invalid, "a DNS name of a leaf is too long");
    bytes += name.size() + 4;
  }
  if (bytes > kNamesBytesMax) return error(Code::Invalid, "the leaf certificate's names exceed {} bytes", kNamesBytesMax);
  return {};
}

// What the certificate of a root says, whoever signs it.
Status set_root(CertificateWriter& writer, const std::string& uri, const Validity& validity) {
  Bytes serial = random_bytes(16);
  serial[0] = static_cast<char>((serial[0] & 0x3f) | 0x40);
  MESH_TRY_STATUS(writer.set_serial(serial));
  MESH_TRY_STATUS(writer.set_validity(validity));
  writer.extension(MBEDTLS_OID_BASIC_CONSTRAINTS, true, kIsAuthority);
  writer.set(mbedtls_x509write_crt_set_key_usage,
             static_cast<unsigned>(MBEDTLS_X509_KU_KEY_CERT_SIGN | MBEDTLS_X509_KU_CRL_SIGN));
  writer.extension(MBEDTLS_OID_SUBJECT_ALT_NAME, false, subject_alt_name(uri, {}));
  return {};
}

// All by which a leaf finds its issuer. `other` must outlive the writer.
Status set_subject_like(CertificateWriter& writer, mbedtls_x509_crt& other) {
  mbedtls_x509write_crt_set_subject_key(writer.get(), &other.pk);
  writer.set_subject_key_identifier(key_identifier(other));
  return writer.set_subject(other.subject);
}

Result<std::unique_ptr<PkKey>> parse_given_key(ByteView key_pem, const mbedtls_x509_crt& certificate) {
  auto key = parse_private_key(key_pem);
  if (!key.ok()) return error(Code::Invalid, "the key is not an unencrypted P-256 key in PEM: 'openssl pkey' decrypts and converts");
  // A key file states its public half; only a signature shows that the private half fits it.
  MESH_TRY(proof, make_csr(key_pem));
  if (same_key(certificate.pk, *(*key)->get()) && read_csr(proof).ok()) return key;
  return error(Code::Precondition, "the key does not belong to the first certificate: provide the key that signed its certificate request");
}

}  // namespace

Result<Signer::Root> Signer::make_root(const RootSpec& spec) {
  MESH_TRY_STATUS(check_common_name(spec.common_name));
  MESH_TRY_STATUS(check_text("the trust domain", spec.trust_domain));
  if (spec.trust_domain.size() > kCertificateNameBytesMax / 2) return error(Code::Invalid, "the trust domain is too long");
  Root root;
  root.key_pem = make_key_pem();
  MESH_TRY(key, parse_private_key(root.key_pem));
  const std::string name = root_name(spec.common_name, *key->get());

  CertificateWriter writer;
  mbedtls_x509write_crt_set_subject_key(writer.get(), key->get());
  mbedtls_x509write_crt_set_issuer_key(writer.get(), key->get());
  writer.set(mbedtls_x509write_crt_set_issuer_name, name.c_str());
  writer.set(mbedtls_x509write_crt_set_subject_name, name.c_str());
  writer.set(mbedtls_x509write_crt_set_subject_key_identifier);
  MESH_TRY_STATUS(set_root(writer, "spiffe://" + spec.trust_domain, spec.validity));
  MESH_TRY(pem, writer.pem());
  root.certificate_pem = std::move(pem);
  return root;
}

Result<Signer::Adopted> Signer::adopt(const Root& given, const std::string& trust_domain, Validity validity) {
  X509List certificate;
  MESH_TRY_STATUS(parse_given_authority(given.certificate_pem, certificate));
  MESH_TRY(key, parse_given_key(given.key_pem, *certificate.get()));
  MESH_TRY(info, describe_certificate(*certificate.get(), TlsWorld::Outside));
  if (info.not_after <= validity.not_before)
    return error(Code::Precondition, "the certificate expired on {}: have a new one issued", format_time(info.not_after));
  validity.not_after = std::min(validity.not_after, info.not_after);

  CertificateWriter writer;
  mbedtls_x509write_crt_set_issuer_key(writer.get(), key->get());
  MESH_TRY_STATUS(writer.set_issuer(certificate.get()->subject));
  MESH_TRY_STATUS(set_subject_like(writer, *certificate.get()));
  MESH_TRY_STATUS(set_root(writer, "spiffe://" + trust_domain, validity));
  MESH_TRY(pem, writer.pem());
  return Adopted{std::move(pem), std::move(info)};
}

Signer::Signer(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Signer::Signer(Signer&&) noexcept = default;
Signer& Signer::operator=(Signer&&) noexcept = default;
Signer::~Signer() = default;

const CertificateInfo& Signer::root() const { return parts_->info; }

Result<Signer> Signer::from_pem(ByteView certificate_pem, ByteView key_pem) {
  auto parts = std::make_unique<Parts>();
  MESH_TRY_STATUS(parse_certificates(certificate_pem, parts->root));
  MESH_TRY(key, parse_private_key(key_pem));
  const mbedtls_x509_crt& root = *parts->root.get();
  if (!same_key(root.pk, *key->get())) return error(Code::Precondition, "the key does not match the root certificate");
  if (!is_ca(root) || mbedtls_x509_crt_check_key_usage(&root, MBEDTLS_X509_KU_KEY_CERT_SIGN) != 0)
    return error(Code::Precondition, "the root certificate may not sign certificates");
  MESH_TRY(info, describe_certificate(root));
  parts->key = std::move(key);
  parts->info = std::move(info);
  parts->key_identifier = key_identifier(root);
  return Signer(std::move(parts));
}

Result<Bytes> Signer::sign_leaf(const LeafSpec& spec) const {
  MESH_TRY_STATUS(check_leaf(spec));
  PkKey subject;
  const int code = mbedtls_pk_parse_public_key(subject.get(), mbedtls_bytes(spec.public_key), spec.public_key.size());
  if (code != 0) return mbedtls_error(Code::Invalid, "read the key of a leaf", code);
  if (!is_p256(*subject.get())) return error(Code::Unsupported, "the leaf certificate's key must use curve P-256");

  CertificateWriter writer;
  mbedtls_x509write_crt_set_subject_key(writer.get(), subject.get());
  mbedtls_x509write_crt_set_issuer_key(writer.get(), parts_->key->get());
  MESH_TRY_STATUS(writer.set_issuer(parts_->root.get()->subject));
  MESH_TRY_STATUS(writer.set_serial(spec.serial));
  MESH_TRY_STATUS(writer.set_validity(spec.validity));
  writer.extension(MBEDTLS_OID_BASIC_CONSTRAINTS, true, ByteView("\x30\x00", 2));
  writer.set(mbedtls_x509write_crt_set_key_usage, static_cast<unsigned>(MBEDTLS_X509_KU_DIGITAL_SIGNATURE));
  writer.extension(MBEDTLS_OID_EXTENDED_KEY_USAGE, false, ByteView(kServerAndClient, sizeof kServerAndClient - 1));
  writer.set(mbedtls_x509write_crt_set_subject_key_identifier);
  writer.set_authority_key_identifier(parts_->key_identifier);
  // Critical, since the subject is empty (RFC 5280, 4.2.1.6).
  writer.extension(MBEDTLS_OID_SUBJECT_ALT_NAME, true, subject_alt_name(spec.uri, spec.dns_names));
  return writer.pem();
}

Result<Bytes> Signer::cross_sign(ByteView root_pem) const {
  X509List other;
  MESH_TRY_STATUS(parse_certificates(root_pem, other));
  MESH_TRY(info, describe_certificate(*other.get()));
  if (!info.authority || info.uris.size() != 1) return error(Code::Invalid, "'{}' is not a mesh root certificate", info.subject);
  CertificateWriter writer;
  MESH_TRY_STATUS(set_subject_like(writer, *other.get()));
  mbedtls_x509write_crt_set_issuer_key(writer.get(), parts_->key->get());
  MESH_TRY_STATUS(writer.set_issuer(parts_->root.get()->subject));
  // Not cut to this root's expiry, which limits the chain anyway: mbedTLS would skip an expired link, even with accepts_expired_ca.
  MESH_TRY_STATUS(set_root(writer, info.uris[0], {info.not_before, info.not_after}));
  writer.set_authority_key_identifier(parts_->key_identifier);
  return writer.pem();
}

Result<Bytes> make_server_csr(ByteView key_pem, const std::string& host) {
  constexpr std::size_t kSubjectHostBytesMax = 64;  // RFC 5280, ub-common-name
  constexpr ByteView kOid = MBEDTLS_OID_SUBJECT_ALT_NAME;
  MESH_TRY_STATUS(check_leaf({{}, {}, {host}, {}, {}}));
  MESH_TRY(key, parse_private_key(key_pem));
  const MbedtlsObject<mbedtls_x509write_csr, mbedtls_x509write_csr_init, mbedtls_x509write_csr_free> writer;
  mbedtls_x509write_csr_set_md_alg(writer.get(), MBEDTLS_MD_SHA256);
  mbedtls_x509write_csr_set_key(writer.get(), key->get());
  const Bytes names = subject_alt_name({}, {host});
  int code = mbedtls_x509write_csr_set_extension(writer.get(), kOid.data(), kOid.size(), 0, mbedtls_bytes(names), names.size());
  if (code == 0 && host.size() <= kSubjectHostBytesMax) code = mbedtls_x509write_csr_set_subject_name(writer.get(), ("CN=" + host).c_str());
  std::vector<unsigned char> buffer(kCertificateTextBytesMax);
  const int size = code != 0 ? code : compat::with_rng(mbedtls_x509write_csr_der, writer.get(), buffer.data(), buffer.size());
  if (size <= 0) return mbedtls_error(Code::Internal, "write a certificate request", size);
  return Bytes(buffer.end() - size, buffer.end());
}

// RFC 8737, section 3. The CA checks only the two extensions.
Result<Bytes> make_challenge_certificate(ByteView key_pem, const std::string& host, ByteView key_authorization) {
  MESH_TRY_STATUS(check_leaf({{}, {}, {host}, {}, {}}));
  MESH_TRY(key, parse_private_key(key_pem));
  CertificateWriter writer;
  mbedtls_x509write_crt_set_subject_key(writer.get(), key->get());
  mbedtls_x509write_crt_set_issuer_key(writer.get(), key->get());
  writer.set(mbedtls_x509write_crt_set_issuer_name, "CN=ACME challenge");
  writer.set(mbedtls_x509write_crt_set_subject_name, "CN=ACME challenge");
  writer.set(mbedtls_x509write_crt_set_validity, "20000101000000", "20991231235959");
  MESH_TRY_STATUS(writer.set_serial("\x01"));
  writer.extension(MBEDTLS_OID_SUBJECT_ALT_NAME, false, subject_alt_name({}, {host}));
  Bytes digest;
  append_der(digest, MBEDTLS_ASN1_OCTET_STRING, sha256(key_authorization));
  writer.extension(kAcmeIdentifierOid, true, digest);
  return writer.der();
}

}  // namespace mesh::net
