#include "net/tls/algorithms.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "net/crypto/crypto.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {
namespace {

// Each list is in order of preference and ends with 0.
constexpr std::array kMeshSuites{MBEDTLS_TLS1_3_AES_128_GCM_SHA256,
                                 MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, 0};
constexpr auto kMeshGroups = std::to_array<std::uint16_t>(
    {MBEDTLS_SSL_IANA_TLS_GROUP_X25519, MBEDTLS_SSL_IANA_TLS_GROUP_SECP256R1, 0});
constexpr auto kMeshSignatures = std::to_array<std::uint16_t>({MBEDTLS_TLS1_3_SIG_ECDSA_SECP256R1_SHA256, 0});

constexpr std::array kOutsideSuites{MBEDTLS_TLS1_3_AES_128_GCM_SHA256,
                                    MBEDTLS_TLS1_3_AES_256_GCM_SHA384,
                                    MBEDTLS_TLS1_3_CHACHA20_POLY1305_SHA256,
                                    MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
                                    MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
                                    MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
                                    MBEDTLS_TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
                                    MBEDTLS_TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
                                    MBEDTLS_TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
                                    0};
constexpr auto kOutsideGroups = std::to_array<std::uint16_t>(
    {MBEDTLS_SSL_IANA_TLS_GROUP_X25519, MBEDTLS_SSL_IANA_TLS_GROUP_SECP256R1,
     MBEDTLS_SSL_IANA_TLS_GROUP_SECP384R1, MBEDTLS_SSL_IANA_TLS_GROUP_SECP521R1, 0});
// PKCS #1 precedes PSS only for TLS 1.2 peers. TLS 1.3 always uses PSS.
constexpr auto kOutsideSignatures = std::to_array<std::uint16_t>(
    {MBEDTLS_TLS1_3_SIG_ECDSA_SECP256R1_SHA256, MBEDTLS_TLS1_3_SIG_ECDSA_SECP384R1_SHA384,
     MBEDTLS_TLS1_3_SIG_ECDSA_SECP521R1_SHA512, MBEDTLS_TLS1_3_SIG_RSA_PKCS1_SHA256,
     MBEDTLS_TLS1_3_SIG_RSA_PKCS1_SHA384, MBEDTLS_TLS1_3_SIG_RSA_PKCS1_SHA512,
     MBEDTLS_TLS1_3_SIG_RSA_PSS_RSAE_SHA256, MBEDTLS_TLS1_3_SIG_RSA_PSS_RSAE_SHA384,
     MBEDTLS_TLS1_3_SIG_RSA_PSS_RSAE_SHA512, 0});
const mbedtls_x509_crt_profile kOutsideProfile{
    .allowed_mds = MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA256) | MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA384) |
                   MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA512),
    .allowed_pks = 0xfffffff,
    .allowed_curves = MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP256R1) |
                      MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP384R1) |
                      MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP521R1),
    .rsa_min_bitlen = 2048,
};

std::optional<RecordFormat> record_format_of(int cipher_suite) {
  switch (cipher_suite) {
    case MBEDTLS_TLS1_3_AES_128_GCM_SHA256:
      return RecordFormat::Tls13Aes128;
    case MBEDTLS_TLS1_3_AES_256_GCM_SHA384:
      return RecordFormat::Tls13Aes256;
    case MBEDTLS_TLS1_3_CHACHA20_POLY1305_SHA256:
      return RecordFormat::Tls13ChaCha20;
    case MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:
    case MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256:
      return RecordFormat::Tls12Aes128;
    case MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:
    case MBEDTLS_TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:
      return RecordFormat::Tls12Aes256;
    case MBEDTLS_TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256:
    case MBEDTLS_TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256:
      return RecordFormat::Tls12ChaCha20;
    default:
      return std::nullopt;
  }
}

// RFC 5246, section 6.3: the client's key (side 0), the server's key, then their salts.
TrafficKey key_from_block(RecordFormat format, ByteView block, std::size_t side) {
  const RecordLayout& layout = layout_of(format);
  TrafficKey key;
  key.key = block.substr(side * layout.key_bytes, layout.key_bytes);
  key.salt = block.substr(2 * layout.key_bytes + side * layout.salt_bytes, layout.salt_bytes);
  key.sequence = 1;
  key.format = static_cast<std::uint32_t>(format);
  return key;
}

}  // namespace

void offer_algorithms(mbedtls_ssl_config& config, TlsWorld world) {
  const bool mesh = world == TlsWorld::Mesh;
  mbedtls_ssl_conf_ciphersuites(&config, mesh ? kMeshSuites.data() : kOutsideSuites.data());
  mbedtls_ssl_conf_groups(&config, mesh ? kMeshGroups.data() : kOutsideGroups.data());
  mbedtls_ssl_conf_sig_algs(&config, mesh ? kMeshSignatures.data() : kOutsideSignatures.data());
  mbedtls_ssl_conf_cert_profile(&config, mesh ? &kCertificateProfile : &kOutsideProfile);
  // Only the mesh resumes sessions, and always with a new key exchange.
  mbedtls_ssl_conf_tls13_key_exchange_modes(&config, mesh ? MBEDTLS_SSL_TLS1_3_KEY_EXCHANGE_MODE_EPHEMERAL_ALL
                                                          : MBEDTLS_SSL_TLS1_3_KEY_EXCHANGE_MODE_EPHEMERAL);
}

std::vector<int> outside_suites_among(const std::vector<std::string>& allowed) {
  const auto is_allowed = [&allowed](int suite) {
    const auto format = record_format_of(suite);
    if (!format || layout_of(*format).version == TlsVersion::Tls13) return true;
    std::string name = mbedtls_ssl_get_ciphersuite_name(suite);
    std::ranges::replace(name, '-', '_');
    return std::ranges::find(allowed, name) != allowed.end();
  };
  std::vector<int> suites;
  std::ranges::copy_if(kOutsideSuites, std::back_inserter(suites), is_allowed);
  return suites;
}

ExportedSecrets::~ExportedSecrets() {
  for (Bytes* secret : {&key_block_, &client_secret_, &server_secret_}) wipe(*secret);
}

void ExportedSecrets::on_secret(void* context, mbedtls_ssl_key_export_type type, const unsigned char* secret,
                                std::size_t size, const unsigned char* client_random,
                                const unsigned char* server_random, mbedtls_tls_prf_types prf) {
  auto& self = *static_cast<ExportedSecrets*>(context);
  const ByteView bytes(reinterpret_cast<const char*>(secret), size);
  if (type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_CLIENT_APPLICATION_TRAFFIC_SECRET) self.client_secret_ = bytes;
  if (type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_SERVER_APPLICATION_TRAFFIC_SECRET) self.server_secret_ = bytes;
  if (type != MBEDTLS_SSL_KEY_EXPORT_TLS12_MASTER_SECRET) return;

  constexpr std::size_t kRandomBytes = 32;
  std::array<unsigned char, 2 * kRandomBytes> seed{};
  std::copy_n(client_random, kRandomBytes, std::copy_n(server_random, kRandomBytes, seed.begin()));
  const RecordLayout& longest = layout_of(RecordFormat::Tls12ChaCha20);
  Bytes& block = self.key_block_;
  block.resize(2 * (longest.key_bytes + longest.salt_bytes));
  if (mbedtls_ssl_tls_prf(prf, secret, size, "key expansion", seed.data(), seed.size(),
                          reinterpret_cast<unsigned char*>(block.data()), block.size()) != 0)
    wipe(block);
}

bool ExportedSecrets::derive(int cipher_suite, TrafficKey& client, TrafficKey& server) const {
  const std::optional<RecordFormat> format = record_format_of(cipher_suite);
  if (!format) return false;
  const RecordLayout& layout = layout_of(*format);
  if (layout.version == TlsVersion::Tls12) {
    if (key_block_.empty()) return false;
    client = key_from_block(*format, key_block_, 0);
    server = key_from_block(*format, key_block_, 1);
    return true;
  }
  if (client_secret_.size() != layout.secret_bytes || server_secret_.size() != layout.secret_bytes)
    return false;
  client = derive_traffic_key(*format, client_secret_);
  server = derive_traffic_key(*format, server_secret_);
  server.from_server = true;
  return true;
}

}  // namespace mesh::net
