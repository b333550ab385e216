// OpenSSL and GnuTLS as the other side of a connection, in the test's own thread. They have no socket: the test carries their
// bytes, in pieces of its choice. Both ask for the peer's certificate and verify it.
#pragma once

#include <gnutls/gnutls.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cerrno>
#include <optional>
#include <string>

#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net {

class ForeignTls {
 public:
  struct Options {
    bool client = false;
    std::string chain_file, key_file, root_file;
    TlsVersion version = TlsVersion::Tls13;
    std::string cipher{};     // in the library's own spelling; empty: its defaults
    bool fragments = false;   // records of at most 512 bytes, also during the handshake
    bool retry_hello = false; // the first key share does not fit, which causes a HelloRetryRequest
    Bytes session{};          // a client resumes this
  };

  ForeignTls() = default;
  virtual ~ForeignTls() = default;
  ForeignTls(const ForeignTls&) = delete;
  ForeignTls& operator=(const ForeignTls&) = delete;

  // Goes on with the handshake, or reads records.
  virtual void feed(ByteView wire) = 0;
  virtual void write_record(ByteView plain) = 0;
  virtual void close_notify() = 0;
  virtual void update_key(bool request_update) = 0;
  [[nodiscard]] virtual Bytes saved_session() = 0;
  [[nodiscard]] virtual bool resumed() = 0;

  Bytes outgoing;  // for the wire
  Bytes received;  // plain
  bool secured = false;
  bool ended = false;
  std::optional<int> fatal_alert;  // that it was sent

 protected:
  unsigned char ticket_key_[80] = {1};  // the same for every server, so that one resumes another's sessions
  char buffer_[16 * 1024] = {};
};

class OpensslPeer final : public ForeignTls {
 public:
  explicit OpensslPeer(const Options& options) {
    SSL_CTX* const context = SSL_CTX_new(TLS_method());
    REQUIRE(SSL_CTX_use_certificate_chain_file(context, options.chain_file.c_str()) == 1);
    REQUIRE(SSL_CTX_use_PrivateKey_file(context, options.key_file.c_str(), SSL_FILETYPE_PEM) == 1);
    REQUIRE(SSL_CTX_load_verify_file(context, options.root_file.c_str()) == 1);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    SSL_CTX_set_max_proto_version(context, static_cast<int>(options.version));
    SSL_CTX_set_session_id_context(context, ticket_key_, 1);
    REQUIRE(SSL_CTX_set_tlsext_ticket_keys(context, ticket_key_, sizeof ticket_key_) == 1);
    const auto set_cipher = options.version == TlsVersion::Tls13 ? SSL_CTX_set_ciphersuites : SSL_CTX_set_cipher_list;
    if (!options.cipher.empty()) REQUIRE(set_cipher(context, options.cipher.c_str()) == 1);
    if (options.retry_hello) REQUIRE(SSL_CTX_set1_groups_list(context, "X448:P-256") == 1);
    if (options.fragments) SSL_CTX_set_max_send_fragment(context, 512);
    if (options.fragments) SSL_CTX_set_block_padding(context, 64);
    ssl_ = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_bio(ssl_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_accept_state(ssl_);
    if (!options.client) return;
    SSL_set_connect_state(ssl_);
    SSL_set_tlsext_host_name(ssl_, kServerName);
    SSL_set1_host(ssl_, kServerName);
    if (options.session.empty()) return;
    const auto* der = reinterpret_cast<const unsigned char*>(options.session.data());
    SSL_SESSION* const session = d2i_SSL_SESSION(nullptr, &der, static_cast<long>(options.session.size()));
    REQUIRE(SSL_set_session(ssl_, session) == 1);
    SSL_SESSION_free(session);
  }
  ~OpensslPeer() override { SSL_free(ssl_); }

  void feed(ByteView wire) override {
    BIO_write(SSL_get_rbio(ssl_), wire.data(), static_cast<int>(wire.size()));
    ERR_clear_error();
    int count = 0;
    while ((count = SSL_read(ssl_, buffer_, sizeof buffer_)) > 0) received.append(buffer_, count);
    secured = secured || SSL_is_init_finished(ssl_) == 1;
    ended = SSL_get_error(ssl_, count) == SSL_ERROR_ZERO_RETURN;
    const int alert = ERR_GET_REASON(ERR_peek_error()) - SSL_AD_REASON_OFFSET;
    if (alert >= 0 && alert <= 255) fatal_alert = alert;
    collect();
  }
  void write_record(ByteView plain) override {
    REQUIRE(SSL_write(ssl_, plain.data(), static_cast<int>(plain.size())) == static_cast<int>(plain.size()));
    collect();
  }
  void close_notify() override {
    REQUIRE(SSL_shutdown(ssl_) >= 0);
    collect();
  }
  void update_key(bool request_update) override {
    REQUIRE(SSL_key_update(ssl_, request_update ? SSL_KEY_UPDATE_REQUESTED : SSL_KEY_UPDATE_NOT_REQUESTED) == 1);
  }
  Bytes saved_session() override {
    auto* end = reinterpret_cast<unsigned char*>(buffer_);
    return Bytes(buffer_, i2d_SSL_SESSION(SSL_get_session(ssl_), &end));
  }
  bool resumed() override { return SSL_session_reused(ssl_) == 1; }

 private:
  void collect() {
    for (int count = 0; (count = BIO_read(SSL_get_wbio(ssl_), buffer_, sizeof buffer_)) > 0;) outgoing.append(buffer_, count);
  }

  SSL* ssl_ = nullptr;
};

class GnutlsPeer final : public ForeignTls {
 public:
  explicit GnutlsPeer(const Options& options) {
    constexpr auto kPem = GNUTLS_X509_FMT_PEM;
    REQUIRE(gnutls_certificate_allocate_credentials(&credentials_) == 0);
    REQUIRE(gnutls_certificate_set_x509_key_file(credentials_, options.chain_file.c_str(), options.key_file.c_str(), kPem) == 0);
    REQUIRE(gnutls_certificate_set_x509_trust_file(credentials_, options.root_file.c_str(), kPem) == 1);
    REQUIRE(gnutls_init(&session_, (options.client ? GNUTLS_CLIENT : GNUTLS_SERVER) | GNUTLS_NONBLOCK) == 0);
    std::string priority = options.version == TlsVersion::Tls13 ? "NORMAL" : "NORMAL:-VERS-TLS1.3";
    if (!options.cipher.empty()) priority += ":-CIPHER-ALL:+" + options.cipher;
    if (options.retry_hello) priority += ":-GROUP-ALL:+GROUP-X448:+GROUP-SECP384R1:+GROUP-SECP256R1";
    REQUIRE(gnutls_priority_set_direct(session_, priority.c_str(), nullptr) == 0);
    if (options.fragments) REQUIRE(gnutls_record_set_max_size(session_, 512) == 0);
    if (options.fragments) REQUIRE(gnutls_record_set_max_recv_size(session_, sizeof buffer_) == 0);
    const gnutls_datum_t ticket_key{ticket_key_, 64};
    if (!options.client) REQUIRE(gnutls_session_ticket_enable_server(session_, &ticket_key) == 0);
    if (!options.session.empty()) REQUIRE(gnutls_session_set_data(session_, options.session.data(), options.session.size()) == 0);
    gnutls_transport_set_pull_timeout_function(session_, [](void*, unsigned) { return 0; });
    gnutls_handshake_set_timeout(session_, 0);
    gnutls_credentials_set(session_, GNUTLS_CRD_CERTIFICATE, credentials_);
    gnutls_session_set_verify_cert(session_, options.client ? kServerName : nullptr, 0);
    if (options.client) gnutls_server_name_set(session_, GNUTLS_NAME_DNS, kServerName, ByteView(kServerName).size());
    else gnutls_certificate_server_set_request(session_, GNUTLS_CERT_REQUIRE);
    gnutls_transport_set_ptr(session_, this);
    gnutls_transport_set_push_function(session_, push);
    gnutls_transport_set_pull_function(session_, pull);
  }
  ~GnutlsPeer() override {
    gnutls_deinit(session_);
    gnutls_certificate_free_credentials(credentials_);
  }

  void feed(ByteView wire) override {
    if (ended || failed_) return;
    incoming_ = wire;
    ssize_t count = secured ? 0 : gnutls_handshake(session_);
    secured = count == 0;
    while (secured) {
      count = gnutls_record_recv(session_, buffer_, sizeof buffer_);
      if (count > 0) received.append(buffer_, count);
      else if (count != GNUTLS_E_AGAIN || incoming_.empty()) break;  // it also returns AGAIN after a handshake message
    }
    ended = count == 0;
    failed_ = gnutls_error_is_fatal(static_cast<int>(count)) != 0;
    if (count == GNUTLS_E_FATAL_ALERT_RECEIVED) fatal_alert = gnutls_alert_get(session_);
    else if (failed_) gnutls_alert_send_appropriate(session_, static_cast<int>(count));
  }
  void write_record(ByteView plain) override {
    REQUIRE(gnutls_record_send(session_, plain.data(), plain.size()) == static_cast<ssize_t>(plain.size()));
  }
  void close_notify() override { REQUIRE(gnutls_bye(session_, GNUTLS_SHUT_WR) == 0); }
  void update_key(bool request_update) override { REQUIRE(gnutls_session_key_update(session_, request_update ? GNUTLS_KU_PEER : 0) == 0); }
  Bytes saved_session() override {
    std::size_t size = sizeof buffer_;
    REQUIRE(gnutls_session_get_data(session_, buffer_, &size) == 0);
    return Bytes(buffer_, size);
  }
  bool resumed() override { return gnutls_session_is_resumed(session_) != 0; }

 private:
  static ssize_t push(void* self, const void* data, std::size_t size) {
    static_cast<GnutlsPeer*>(self)->outgoing.append(static_cast<const char*>(data), size);
    return static_cast<ssize_t>(size);
  }
  static ssize_t pull(void* self, void* room, std::size_t size) {
    ByteView& incoming = static_cast<GnutlsPeer*>(self)->incoming_;
    errno = EAGAIN;
    if (incoming.empty()) return -1;
    const std::size_t count = incoming.copy(static_cast<char*>(room), size);
    incoming.remove_prefix(count);
    return static_cast<ssize_t>(count);
  }

  gnutls_certificate_credentials_t credentials_ = nullptr;
  gnutls_session_t session_ = nullptr;
  ByteView incoming_;  // during feed()
  bool failed_ = false;
};

}  // namespace mesh::net
