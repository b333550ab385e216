// Everything to review when mbedTLS is upgraded: each use of a private field, and each call that differs
// between 3.6 and 4.1. Private to net/.
#pragma once

#include <mbedtls/ssl.h>
#include <mbedtls/x509_csr.h>

#include <cstdint>

#include "net/crypto/mbedtls.h"

#if !defined(MBEDTLS_THREADING_C) || !defined(MBEDTLS_SSL_PROTO_TLS1_3)
#error "meshd needs an mbedTLS that was built with MBEDTLS_THREADING_C and MBEDTLS_SSL_PROTO_TLS1_3"
#endif

namespace mesh::net::compat {

#if MBEDTLS_VERSION_MAJOR < 4

inline constexpr std::uint32_t kEcdsaOnly =
    MBEDTLS_X509_ID_FLAG(MBEDTLS_PK_ECKEY) | MBEDTLS_X509_ID_FLAG(MBEDTLS_PK_ECDSA);

// Calls a function whose last two parameters, the random generator, were removed in 4.0.
template <class Function, class... Args>
int with_rng(Function function, Args... args) {
  return function(args..., mbedtls_random, nullptr);
}

inline void configure(mbedtls_ssl_config& config) {
  mbedtls_ssl_conf_rng(&config, mbedtls_random, nullptr);
  mbedtls_ssl_conf_tls13_enable_signal_new_session_tickets(
      &config, MBEDTLS_SSL_TLS1_3_SIGNAL_NEW_SESSION_TICKETS_ENABLED);
}

#else

inline constexpr std::uint32_t kEcdsaOnly = MBEDTLS_X509_ID_FLAG(MBEDTLS_PK_SIGALG_ECDSA);

template <class Function, class... Args>
int with_rng(Function function, Args... args) {
  return function(args...);
}

inline void configure(mbedtls_ssl_config&) {}

#endif

inline int handshake_state(const mbedtls_ssl_context& ssl) { return ssl.MBEDTLS_PRIVATE(state); }

// The size of the handshake message that is being read.
inline std::size_t incoming_message_bytes(const mbedtls_ssl_context& ssl) {
  return ssl.MBEDTLS_PRIVATE(in_hslen);
}

// REQUIRES that no context uses `config` yet. Has no effect without the patch in net/mbedtls/prepare.py.
inline void enlarge_input_buffer(mbedtls_ssl_config& config, std::size_t extra_bytes) {
  mbedtls_ssl_conf_set_user_data_n(&config, extra_bytes);
}

// The public getter works only once the handshake is over.
inline int cipher_suite(const mbedtls_ssl_context& ssl) {
  const mbedtls_ssl_session* session = ssl.MBEDTLS_PRIVATE(session_negotiate);
  return session != nullptr ? mbedtls_ssl_session_get_ciphersuite_id(session)
                            : mbedtls_ssl_get_ciphersuite_id_from_ssl(&ssl);
}

// Valid after MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE.
inline std::uint8_t received_alert(const mbedtls_ssl_context& ssl) { return ssl.MBEDTLS_PRIVATE(in_msg)[1]; }

inline bool encrypts_output(const mbedtls_ssl_context& ssl) {
  return ssl.MBEDTLS_PRIVATE(transform_out) != nullptr;
}

// The number of records that mbedTLS has written under its current key.
inline std::uint64_t write_sequence(const mbedtls_ssl_context& ssl) {
  std::uint64_t sequence = 0;
  for (const unsigned char byte : ssl.MBEDTLS_PRIVATE(cur_out_ctr)) sequence = sequence << 8 | byte;
  return sequence;
}

inline ByteView ticket_of(const mbedtls_ssl_session& session) {
  return {reinterpret_cast<const char*>(session.MBEDTLS_PRIVATE(ticket)),
          session.MBEDTLS_PRIVATE(ticket_len)};
}

inline const mbedtls_x509_buf& signature_of(const mbedtls_x509_csr& request) {
  return request.MBEDTLS_PRIVATE(sig);
}

// The public setters take text, which does not preserve a name byte for byte.
inline mbedtls_asn1_named_data*& issuer_of(mbedtls_x509write_cert& writer) {
  return writer.MBEDTLS_PRIVATE(issuer);
}
inline mbedtls_asn1_named_data*& subject_of(mbedtls_x509write_cert& writer) {
  return writer.MBEDTLS_PRIVATE(subject);
}
inline bool is_multi_valued(const mbedtls_x509_name& name) { return name.MBEDTLS_PRIVATE(next_merged) != 0; }

}  // namespace mesh::net::compat
