// The algorithms that a handshake offers, and the record keys that it yields. Private to net/tls.
//
// Mesh: AES-128-GCM, X25519 or P-256, and ECDSA on P-256 with SHA-256.
// Outside: also AES-256-GCM, ChaCha20-Poly1305, P-384, P-521, RSA (PSS and PKCS #1), SHA-384 and SHA-512.
#pragma once

#include <mbedtls/ssl.h>

#include <optional>
#include <string>
#include <vector>

#include "net/tls/certificate.h"
#include "net/tls/key_schedule.h"

namespace mesh::net {

void offer_algorithms(mbedtls_ssl_config& config, TlsWorld world);

// The zero-terminated list of outside suites, without the TLS 1.2 suites whose IANA names `allowed` lacks.
[[nodiscard]] std::vector<int> outside_suites_among(const std::vector<std::string>& allowed);

// Collects the secrets that mbedTLS exports during a handshake, and wipes them when destroyed.
class ExportedSecrets {
 public:
  ExportedSecrets() = default;
  ~ExportedSecrets();
  ExportedSecrets(const ExportedSecrets&) = delete;
  ExportedSecrets& operator=(const ExportedSecrets&) = delete;

  void collect_from(mbedtls_ssl_context& ssl) { mbedtls_ssl_set_export_keys_cb(&ssl, on_secret, this); }

  // The application keys of both sides. Their sequence numbers count TLS 1.2's Finished but not TLS 1.3's
  // tickets. Returns false if the handshake has not come that far.
  [[nodiscard]] bool derive(int cipher_suite, TrafficKey& client, TrafficKey& server) const;

 private:
  static void on_secret(void* context, mbedtls_ssl_key_export_type type, const unsigned char* secret,
                        std::size_t size, const unsigned char* client_random,
                        const unsigned char* server_random, mbedtls_tls_prf_types prf);

  Bytes key_block_;  // TLS 1.2
  Bytes client_secret_;
  Bytes server_secret_;
};

}  // namespace mesh::net
