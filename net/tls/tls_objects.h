// mbedTLS's X.509 objects with owners, and how its verdicts read. For net/tls only; any thread, one at a time.
#pragma once

#include <mbedtls/x509_crt.h>

#include <cstdint>
#include <memory>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "net/crypto/mbedtls.h"
#include "net/tls/certificate.h"
#include "net/tls/identity.h"
#include "net/tls/tickets.h"

namespace mesh::net {

// Owns an mbedTLS object.
template <class Raw, void (*init)(Raw*), void (*destroy)(Raw*)>
class MbedtlsObject {
 public:
  MbedtlsObject() {
    init_mbedtls();
    init(&raw_);
  }
  ~MbedtlsObject() { destroy(&raw_); }
  MbedtlsObject(const MbedtlsObject&) = delete;
  MbedtlsObject& operator=(const MbedtlsObject&) = delete;
  [[nodiscard]] Raw* get() const { return const_cast<Raw*>(&raw_); }

 private:
  Raw raw_;
};

// A list of certificates. mbedTLS takes non-const pointers to what it only reads.
using X509List = MbedtlsObject<mbedtls_x509_crt, mbedtls_x509_crt_init, mbedtls_x509_crt_free>;

struct TlsIdentity::Parts {
  X509List chain;
  std::unique_ptr<PkKey> key;
  std::unique_ptr<TlsTickets> tickets = std::make_unique<TlsTickets>();  // the one part that changes
};

struct TrustBundle::Parts {
  X509List roots;
  std::string skipped;  // see parse_certificates()
};

// ECDSA with SHA-256 on P-256, for every certificate of a chain.
extern const mbedtls_x509_crt_profile kCertificateProfile;

// BasicConstraints ::= SEQUENCE { cA TRUE }
inline constexpr ByteView kIsAuthority = "\x30\x03\x01\x01\xff";

// Appends the certificates of a PEM text to `into`, which may hold some already. Outside the mesh, those that cannot be
// parsed are skipped with a warning in the log, which is also stored in `skipped` if that is empty.
Status parse_certificates(ByteView pem, X509List& into, TlsWorld world = TlsWorld::Mesh, std::string* skipped = nullptr);
// All but the extensions that only TLS itself looks at; of Outside without the names, of which there may be any number.
[[nodiscard]] Result<CertificateInfo> describe_certificate(const mbedtls_x509_crt& certificate, TlsWorld world = TlsWorld::Mesh);
// Of a certificate, and of a private key.
[[nodiscard]] bool same_key(const mbedtls_pk_context& certified, const mbedtls_pk_context& key);
[[nodiscard]] inline bool is_ca(const mbedtls_x509_crt& certificate) { return mbedtls_x509_crt_get_ca_istrue(&certificate) == 1; }
// Has cA, keyCertSign or cRLSign, none of which a SPIFFE leaf may have (X509-SVID, section 5.2).
[[nodiscard]] bool is_signing_certificate(const mbedtls_x509_crt& certificate);
// The 4 or 16 bytes of an IP address; empty if `text` is not one.
[[nodiscard]] Bytes address_bytes(const std::string& text);
// Whether the certificate names this IP address: as an iPAddress, or as text where a host name belongs.
[[nodiscard]] bool is_for_address(const mbedtls_x509_crt& certificate, const std::string& text);
// Good for TlsWorld::Outside.
[[nodiscard]] bool is_strong_key(const mbedtls_pk_context& key);
[[nodiscard]] Bytes key_hash_of_certificate(const mbedtls_x509_crt& certificate);
// "CN=<common_name> <first digits of the key's hash>": no two roots have the same.
[[nodiscard]] std::string root_name(const std::string& common_name, const mbedtls_pk_context& key);

// What is wrong with a chain, by mbedTLS's flags (not 0), in words: "it has expired (not after ...)".
[[nodiscard]] std::string describe_verdict(std::uint32_t flags, const mbedtls_x509_crt& leaf);
[[nodiscard]] ErrorCause verdict_cause(std::uint32_t flags);

// mbedTLS's flags for a chain (leaf first) that shall lead to one of `anchors` and be valid at `now`; 0: good.
[[nodiscard]] Result<std::uint32_t> check_chain(const mbedtls_x509_crt& chain, const X509List& anchors, WallTime now);

[[nodiscard]] WallTime to_wall_time(const mbedtls_x509_time& time);

}  // namespace mesh::net
