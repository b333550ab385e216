#include "net/tls/session.h"

#include <arpa/inet.h>
#include <mbedtls/oid.h>
#include <mbedtls/platform_util.h>
#include <mbedtls/ssl.h>

#include <array>
#include <vector>

#include "base/check.h"
#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {

namespace {

constexpr std::array<int, 2> kSuites{MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, 0};
constexpr std::array<int, 2> kSignatureHashes{MBEDTLS_MD_SHA256, MBEDTLS_MD_NONE};
constexpr std::array<mbedtls_ecp_group_id, 2> kCurves{MBEDTLS_ECP_DP_SECP256R1, MBEDTLS_ECP_DP_NONE};
// With others than our own (TlsWorld::Outside). The suites differ in the certificate alone: keys and records are the same.
constexpr std::array<int, 3> kOutsideSuites{kSuites[0], MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, 0};
constexpr std::array<int, 4> kOutsideHashes{MBEDTLS_MD_SHA256, MBEDTLS_MD_SHA384, MBEDTLS_MD_SHA512, MBEDTLS_MD_NONE};
constexpr std::array<mbedtls_ecp_group_id, 4> kOutsideCurves{MBEDTLS_ECP_DP_SECP256R1, MBEDTLS_ECP_DP_SECP384R1, MBEDTLS_ECP_DP_SECP521R1, MBEDTLS_ECP_DP_NONE};
const mbedtls_x509_crt_profile kOutsideProfile{
    .allowed_mds = MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA256) | MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA384) | MBEDTLS_X509_ID_FLAG(MBEDTLS_MD_SHA512),
    .allowed_pks = 0xfffffff,
    .allowed_curves = MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP256R1) | MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP384R1) |
                      MBEDTLS_X509_ID_FLAG(MBEDTLS_ECP_DP_SECP521R1),
    .rsa_min_bitlen = 2048,
};
constexpr std::size_t kKeyBlockBytes = 2 * (kTrafficKeyBytes + kTrafficSaltBytes);

// The alert in the last of some records, sent before encryption began: its number.
std::optional<std::uint8_t> last_alert(ByteView records) {
  constexpr std::size_t kAlertRecordBytes = kRecordHeaderBytes + 2;
  std::optional<std::uint8_t> alert;
  while (records.size() >= kAlertRecordBytes) {
    const std::size_t length = read_be16(records.substr(3));
    alert.reset();
    if (static_cast<RecordType>(records[0]) == RecordType::Alert) alert = static_cast<std::uint8_t>(records[kRecordHeaderBytes + 1]);
    records.remove_prefix(std::min(records.size(), kRecordHeaderBytes + length));
  }
  return alert;
}

// mbedTLS's session, with an owner.
class SslSession {
 public:
  SslSession() { mbedtls_ssl_session_init(&raw_); }
  ~SslSession() { mbedtls_ssl_session_free(&raw_); }
  SslSession(const SslSession&) = delete;
  SslSession& operator=(const SslSession&) = delete;
  [[nodiscard]] mbedtls_ssl_session* get() { return &raw_; }

 private:
  mbedtls_ssl_session raw_;
};

ByteView ticket_of(const mbedtls_ssl_session& session) {
  return {reinterpret_cast<const char*>(session.ticket), session.ticket_len};
}

}  // namespace

TlsSession::~TlsSession() {
  wipe(write.key);
  wipe(read.key);
}

// mbedTLS's context and configuration, and what its callbacks are to know.
class HandshakeSession::Machine {
 public:
  explicit Machine(TlsClientOptions options);
  explicit Machine(TlsServerOptions options);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  Progress step(ByteView in, Bytes& out, HandshakeEffort effort);
  // mbedTLS numbers its states in the order of the messages; an abbreviated handshake (RFC 5077, figure 2) has none of these.
  [[nodiscard]] bool heavy_next() const { return ssl_.state >= MBEDTLS_SSL_SERVER_CERTIFICATE && ssl_.state <= MBEDTLS_SSL_CERTIFICATE_VERIFY; }

  TlsSession session;
  bool resumed = false;
  std::optional<Error> failure;
  [[nodiscard]] Bytes rest() const { return in_.substr(in_used_); }

 private:
  void configure(int endpoint, const std::vector<std::string>& alpn);
  void configure_client();
  void configure_server();
  void show(std::shared_ptr<const TlsIdentity> identity);
  void check(int code, const char* what);  // of the setup: keeps the first failure
  Progress run(HandshakeEffort effort);
  Progress finish();
  Progress failed(int code);
  [[nodiscard]] bool check_alpn();
  void send_alert(Alert alert);
  [[nodiscard]] Error explain(int code);
  [[nodiscard]] Error no_common_protocol() const {
    return error(Code::Unsupported, "this host rejected {}: no common application protocol (ALPN)", peer());
  }
  // The other side is none of ours.
  [[nodiscard]] bool outside() const {
    if (!is_client_) return server_.clients == TlsWorld::Outside;
    return client_.unchecked || (client_.trust != nullptr && client_.trust->world() == TlsWorld::Outside);
  }
  [[nodiscard]] std::string_view peer() const { return is_client_ ? "the server" : "the client"; }

  // What a session of before proved of the peer.
  struct Proven {
    CertificateInfo peer;
    Bytes root_key_hash;
  };
  void offer_session();
  [[nodiscard]] std::optional<Proven> revive(ByteView sealed, mbedtls_ssl_session& into) const;
  [[nodiscard]] Bytes seal(const mbedtls_ssl_session& from) const;
  [[nodiscard]] Duration time_left(WallTime now) const;
  void resume(Proven proven);
  void end_client();
  [[nodiscard]] TlsTickets& tickets() const { return *shown_->parts().tickets; }
  [[nodiscard]] std::string kept_as() const { return fmt::format("{} {}", client_.host, client_.server_name); }

  std::uint32_t judge_certificate(mbedtls_x509_crt& leaf, std::uint32_t flags);
  std::uint32_t judge_pinned(const mbedtls_x509_crt& leaf) const;

  static int on_send(void* self, const unsigned char* data, std::size_t size);
  static int on_receive(void* self, unsigned char* data, std::size_t size);
  static int on_verify(void* self, mbedtls_x509_crt* certificate, int depth, std::uint32_t* flags);
  static int on_keys(void* self, const unsigned char* master, const unsigned char* block, std::size_t mac_size,
                     std::size_t key_size, std::size_t iv_size, const unsigned char* client_random,
                     const unsigned char* server_random, mbedtls_tls_prf_types prf);
  static int on_server_name(void* self, mbedtls_ssl_context* ssl, const unsigned char* name, std::size_t size);
  static int on_write_ticket(void* self, const mbedtls_ssl_session* from, unsigned char* out, const unsigned char* end,
                             std::size_t* size, std::uint32_t* lifetime);
  static int on_read_ticket(void* self, mbedtls_ssl_session* into, unsigned char* ticket, std::size_t size);

  const bool is_client_;
  TlsClientOptions client_;
  TlsServerOptions server_;
  std::shared_ptr<const TlsIdentity> shown_;  // ours; mbedTLS points into it
  std::vector<const char*> alpn_;
  X509List no_roots_;
  mbedtls_ssl_context ssl_;
  mbedtls_ssl_config config_;
  Bytes in_;
  std::size_t in_used_ = 0;
  Bytes* out_ = nullptr;            // during a step
  std::uint32_t flags_above_ = 0;   // of the certificates above the leaf
  WallTime chain_end_ = WallTime::max();
  std::optional<Proven> offered_;   // by a client
  Bytes offered_ticket_;            // likewise
  std::optional<Error> refusal_;    // by us, told in words
  std::array<unsigned char, kKeyBlockBytes> keys_{};
  bool has_keys_ = false;
  bool has_checked_alpn_ = false;
  bool has_read_ticket_ = false;
};

// ---- setting up ----

HandshakeSession::Machine::Machine(TlsClientOptions options) : is_client_(true), client_(std::move(options)) {
  session.dialled = true;
  configure(MBEDTLS_SSL_IS_CLIENT, client_.alpn);
  configure_client();
  check(mbedtls_ssl_setup(&ssl_, &config_), "set up TLS");
  if (!failure) check(mbedtls_ssl_set_hostname(&ssl_, client_.server_name.c_str()), "set the server's name");
  mbedtls_ssl_set_bio(&ssl_, this, on_send, on_receive, nullptr);
  session.server_name = client_.server_name;
  if (!failure) offer_session();
}

HandshakeSession::Machine::Machine(TlsServerOptions options) : is_client_(false), server_(std::move(options)) {
  configure(MBEDTLS_SSL_IS_SERVER, server_.alpn);
  configure_server();
  check(mbedtls_ssl_setup(&ssl_, &config_), "set up TLS");
  mbedtls_ssl_set_bio(&ssl_, this, on_send, on_receive, nullptr);
}

HandshakeSession::Machine::~Machine() {
  mbedtls_ssl_free(&ssl_);
  mbedtls_ssl_config_free(&config_);
  mbedtls_platform_zeroize(keys_.data(), keys_.size());
}

void HandshakeSession::Machine::check(int code, const char* what) {
  if (code != 0 && !failure) failure = mbedtls_error(Code::Internal, what, code);
}

void HandshakeSession::Machine::configure(int endpoint, const std::vector<std::string>& alpn) {
  mbedtls_ssl_init(&ssl_);
  mbedtls_ssl_config_init(&config_);
  check(mbedtls_ssl_config_defaults(&config_, endpoint, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT),
        "configure TLS");
  mbedtls_ssl_conf_rng(&config_, mbedtls_random, nullptr);
  mbedtls_ssl_conf_min_version(&config_, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3);
  mbedtls_ssl_conf_max_version(&config_, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3);
  const bool ours = !outside();
  mbedtls_ssl_conf_ciphersuites(&config_, ours ? kSuites.data() : kOutsideSuites.data());
  mbedtls_ssl_conf_sig_hashes(&config_, ours ? kSignatureHashes.data() : kOutsideHashes.data());
  mbedtls_ssl_conf_curves(&config_, ours ? kCurves.data() : kOutsideCurves.data());
  mbedtls_ssl_conf_cert_profile(&config_, ours ? &kCertificateProfile : &kOutsideProfile);
  session.bare_end = !ours;
  mbedtls_ssl_conf_renegotiation(&config_, MBEDTLS_SSL_RENEGOTIATION_DISABLED);
  mbedtls_ssl_conf_verify(&config_, on_verify, this);
  mbedtls_ssl_conf_export_keys_ext_cb(&config_, on_keys, this);
  if (alpn.empty()) return;
  for (const std::string& protocol : alpn) alpn_.push_back(protocol.c_str());
  alpn_.push_back(nullptr);
  check(mbedtls_ssl_conf_alpn_protocols(&config_, alpn_.data()), "configure ALPN");
}

void HandshakeSession::Machine::configure_client() {
  mbedtls_ssl_conf_authmode(&config_, client_.unchecked ? MBEDTLS_SSL_VERIFY_NONE : MBEDTLS_SSL_VERIFY_REQUIRED);
  // Under a pinned root mbedTLS finds nothing to trust, and judge_pinned() decides.
  const X509List& roots = client_.trust != nullptr ? client_.trust->parts().roots : no_roots_;
  mbedtls_ssl_conf_ca_chain(&config_, roots.get(), nullptr);
  const bool resumes = client_.identity != nullptr && client_.trust != nullptr;
  mbedtls_ssl_conf_session_tickets(&config_, resumes ? MBEDTLS_SSL_SESSION_TICKETS_ENABLED : MBEDTLS_SSL_SESSION_TICKETS_DISABLED);
  show(client_.identity);
}

void HandshakeSession::Machine::configure_server() {
  mbedtls_ssl_conf_sni(&config_, on_server_name, this);
  if (outside()) show(server_.select({}));
  if (outside() && server_.trust == nullptr) return mbedtls_ssl_conf_authmode(&config_, MBEDTLS_SSL_VERIFY_NONE);
  const bool required = server_.client_certificate == ClientCertificate::Required;
  mbedtls_ssl_conf_authmode(&config_, required ? MBEDTLS_SSL_VERIFY_REQUIRED : MBEDTLS_SSL_VERIFY_OPTIONAL);
  mbedtls_ssl_conf_cert_req_ca_list(&config_, MBEDTLS_SSL_CERT_REQ_CA_LIST_DISABLED);
  mbedtls_ssl_conf_ca_chain(&config_, server_.trust->parts().roots.get(), nullptr);
  if (!outside()) mbedtls_ssl_conf_session_tickets_cb(&config_, on_write_ticket, on_read_ticket, this);
}

// Unless a server name decides otherwise.
void HandshakeSession::Machine::show(std::shared_ptr<const TlsIdentity> identity) {
  shown_ = std::move(identity);
  if (shown_ == nullptr) return;
  auto* key = const_cast<PkKey&>(*shown_->parts().key).get();  // only read: prepare_for_sharing()
  check(mbedtls_ssl_conf_own_cert(&config_, shown_->parts().chain.get(), key), "set the certificate");
}

// ---- running ----

HandshakeSession::Progress HandshakeSession::Machine::step(ByteView in, Bytes& out, HandshakeEffort effort) {
  if (failure) return Progress::Failed;
  in_.erase(0, std::exchange(in_used_, 0));
  in_ += in;
  out_ = &out;
  const Progress progress = run(effort);
  out_ = nullptr;
  return progress;
}

HandshakeSession::Progress HandshakeSession::Machine::run(HandshakeEffort effort) {
  while (ssl_.state != MBEDTLS_SSL_HANDSHAKE_OVER) {
    if (effort == HandshakeEffort::Light && heavy_next()) return Progress::NeedsBytes;
    const int code = mbedtls_ssl_handshake_step(&ssl_);
    if (code == MBEDTLS_ERR_SSL_WANT_READ) return Progress::NeedsBytes;
    if (code != 0) return failed(code);
    if (!check_alpn()) return failed(0);
  }
  return finish();
}

// As soon as the hellos are through: mbedTLS takes "none" for an answer.
bool HandshakeSession::Machine::check_alpn() {
  if (has_checked_alpn_ || ssl_.state <= MBEDTLS_SSL_SERVER_HELLO) return true;
  has_checked_alpn_ = true;
  if (alpn_.empty()) return true;
  const char* chosen = mbedtls_ssl_get_alpn_protocol(&ssl_);
  if (chosen != nullptr) {
    session.alpn = chosen;
    return true;
  }
  if (!is_client_ && outside()) return true;  // it has offered none: mbedTLS refuses others
  refusal_ = no_common_protocol();
  send_alert(Alert::NoApplicationProtocol);
  return false;
}

HandshakeSession::Progress HandshakeSession::Machine::finish() {
  constexpr std::array<unsigned char, 8> kOne{0, 0, 0, 0, 0, 0, 0, 1};
  // Each side has sent one record, Finished, under these keys. Were it not so, a nonce could be used twice.
  const bool counted = std::equal(kOne.begin(), kOne.end(), ssl_.cur_out_ctr) &&
                       std::equal(kOne.begin(), kOne.end(), ssl_.in_ctr);
  const int suite = ssl_.session->ciphersuite;
  if (!has_keys_ || !counted || (suite != kSuites[0] && !(outside() && suite == kOutsideSuites[1]))) {
    failure = error(Code::Internal, "mbedTLS left the handshake in an unknown state");
    return Progress::Failed;
  }
  const auto* block = reinterpret_cast<const char*>(keys_.data());
  TrafficKey client{Bytes(block, kTrafficKeyBytes), Bytes(block + 2 * kTrafficKeyBytes, kTrafficSaltBytes), 1};
  TrafficKey server{Bytes(block + kTrafficKeyBytes, kTrafficKeyBytes),
                    Bytes(block + 2 * kTrafficKeyBytes + kTrafficSaltBytes, kTrafficSaltBytes), 1};
  if (is_client_) end_client();
  session.write = is_client_ ? client : server;
  session.read = is_client_ ? server : client;
  wipe(client.key);
  wipe(server.key);
  return Progress::Done;
}

HandshakeSession::Progress HandshakeSession::Machine::failed(int code) {
  if (offered_) tickets().forget(kept_as());  // the next attempt does not depend on it
  const std::optional<std::uint8_t> sent = last_alert(*out_);
  if (refusal_) failure = std::move(*refusal_);
  else if (sent == static_cast<std::uint8_t>(Alert::NoApplicationProtocol)) failure = no_common_protocol();
  else failure = explain(code);
  if (code == MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE || sent || ssl_.transform_out != nullptr) return Progress::Failed;
  const bool unhappy = code == MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE || code == MBEDTLS_ERR_SSL_NO_CIPHER_CHOSEN;
  send_alert(unhappy ? Alert::HandshakeFailure : Alert::DecodeError);
  return Progress::Failed;
}

void HandshakeSession::Machine::send_alert(Alert alert) {
  (void)mbedtls_ssl_send_alert_message(&ssl_, MBEDTLS_SSL_ALERT_LEVEL_FATAL, static_cast<unsigned char>(alert));
}

// What the callbacks did not put into words already.
Error HandshakeSession::Machine::explain(int code) {
  switch (code) {
    case MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE: return refused_by_peer(peer(), ssl_.in_msg[1]);
    case MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY: return error(Code::Unavailable, "{} aborted the handshake", peer());
    case MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE:
      return error(Code::Unauthenticated, "this host rejected the client: it presented no certificate");
    case MBEDTLS_ERR_SSL_NO_CIPHER_CHOSEN:
    case MBEDTLS_ERR_SSL_NO_USABLE_CIPHERSUITE:
      if (!is_client_ && shown_ == nullptr)
        return error(Code::NotFound, "this host rejected the client: it sent no server name (SNI)");
      return error(Code::Unsupported, "this host rejected {}: no common cipher suite", peer());
    case MBEDTLS_ERR_SSL_BAD_HS_PROTOCOL_VERSION:
      return error(Code::Unsupported, "this host rejected {}: it does not support TLS 1.2", peer());
    case MBEDTLS_ERR_SSL_ALLOC_FAILED: return mbedtls_error(Code::Internal, "TLS handshake", code);
    default: return mbedtls_error(Code::Corrupt, fmt::format("this host rejected {}", peer()), code);
  }
}

// ---- sessions of before ----

void HandshakeSession::Machine::offer_session() {
  if (shown_ == nullptr || client_.trust == nullptr) return;
  SslSession before;
  offered_ = revive(tickets().kept(kept_as()), *before.get());
  if (!offered_) return;
  offered_ticket_ = ticket_of(*before.get());
  check(mbedtls_ssl_set_session(&ssl_, before.get()), "resume a session");
}

void HandshakeSession::Machine::end_client() {
  if (!session.peer && offered_) return resume(std::move(*offered_));  // no certificate came: the server took it up
  // mbedTLS leaves the old ticket in the new session if the server sent none.
  const ByteView ticket = ticket_of(*ssl_.session);
  if (!ticket.empty() && ticket != offered_ticket_) tickets().keep(kept_as(), seal(*ssl_.session));
}

// None: a full handshake is needed, or would fail.
std::optional<HandshakeSession::Machine::Proven> HandshakeSession::Machine::revive(ByteView sealed, mbedtls_ssl_session& into) const {
  const WallTime now = wall_now();
  std::optional<TlsTicket> ticket = tickets().open(sealed, now);
  if (!ticket) return std::nullopt;
  const int code = mbedtls_ssl_session_load(&into, mbedtls_bytes(ticket->session), ticket->session.size());
  wipe(ticket->session);
  if (code != 0 || into.peer_cert == nullptr || now > ticket->not_after) return std::nullopt;
  const auto& roots = (is_client_ ? client_.trust : server_.trust)->roots();
  const auto is_its = [&](const CertificateInfo& root) { return root.key_hash == ticket->root_key_hash; };
  if (std::none_of(roots.begin(), roots.end(), is_its)) return std::nullopt;
  Result<CertificateInfo> peer = describe_certificate(*into.peer_cert);
  const TlsVerify& verify = is_client_ ? client_.verify : server_.verify;
  if (!peer.ok() || (verify && !verify(*peer).ok())) return std::nullopt;
  return Proven{std::move(*peer), std::move(ticket->root_key_hash)};
}

Bytes HandshakeSession::Machine::seal(const mbedtls_ssl_session& from) const {
  TlsTicket ticket;
  std::size_t size = 0;
  (void)mbedtls_ssl_session_save(&from, nullptr, 0, &size);  // tells the size
  ticket.session.resize(size);
  const int code = mbedtls_ssl_session_save(&from, reinterpret_cast<unsigned char*>(ticket.session.data()), size, &size);
  CHECK(code == 0, "mbedTLS could not write a session: {}", code);
  ticket.root_key_hash = session.peer_root_key_hash;
  const WallTime now = wall_now();
  ticket.not_after = now + time_left(now);
  Bytes sealed = tickets().seal(ticket, now);
  wipe(ticket.session);
  return sealed;
}

// Until a certificate ends: the peer's, one above it, ours.
Duration HandshakeSession::Machine::time_left(WallTime now) const {
  return std::min({chain_end_, shown_->leaf().not_after, now + kTicketKeyTime}) - now;
}

void HandshakeSession::Machine::resume(Proven proven) {
  resumed = true;
  session.peer = std::move(proven.peer);
  session.peer_root_key_hash = std::move(proven.root_key_hash);
}

// ---- callbacks ----

int HandshakeSession::Machine::on_send(void* self, const unsigned char* data, std::size_t size) {
  static_cast<Machine*>(self)->out_->append(reinterpret_cast<const char*>(data), size);
  return static_cast<int>(size);
}

int HandshakeSession::Machine::on_receive(void* self, unsigned char* data, std::size_t size) {
  auto& machine = *static_cast<Machine*>(self);
  const std::size_t count = machine.in_.copy(reinterpret_cast<char*>(data), size, machine.in_used_);
  if (count == 0) return MBEDTLS_ERR_SSL_WANT_READ;
  machine.in_used_ += count;
  return static_cast<int>(count);
}

int HandshakeSession::Machine::on_keys(void* self, const unsigned char*, const unsigned char* block,
                                       std::size_t mac_size, std::size_t key_size, std::size_t iv_size,
                                       const unsigned char*, const unsigned char*, mbedtls_tls_prf_types) {
  auto& machine = *static_cast<Machine*>(self);
  if (mac_size != 0 || key_size != kTrafficKeyBytes || iv_size != kTrafficSaltBytes)
    return MBEDTLS_ERR_SSL_INTERNAL_ERROR;
  std::copy(block, block + kKeyBlockBytes, machine.keys_.begin());
  machine.has_keys_ = true;
  return 0;
}

int HandshakeSession::Machine::on_server_name(void* self, mbedtls_ssl_context* ssl, const unsigned char* name,
                                              std::size_t size) {
  auto& machine = *static_cast<Machine*>(self);
  const std::string_view text(reinterpret_cast<const char*>(name), size);
  const bool first = machine.session.server_name.empty();  // a second one could change whose ticket was read
  const bool good = first && size <= kServerNameBytesMax && is_name_text(text);
  if (good) machine.shown_ = machine.server_.select(text);
  if (!good || machine.shown_ == nullptr) {
    machine.refusal_ = error(Code::NotFound, "this host rejected the client: it requested '{}', which is not served here",
                             good ? text : "(not a name)");
    return -1;  // alert unrecognized_name
  }
  machine.session.server_name = text;
  auto* key = const_cast<PkKey&>(*machine.shown_->parts().key).get();  // only read: prepare_for_sharing()
  return mbedtls_ssl_set_hs_own_cert(ssl, machine.shown_->parts().chain.get(), key);
}

int HandshakeSession::Machine::on_write_ticket(void* self, const mbedtls_ssl_session* from, unsigned char* out,
                                               const unsigned char* end, std::size_t* size, std::uint32_t* lifetime) {
  const auto& machine = *static_cast<Machine*>(self);
  *size = 0;  // a client takes that for no ticket
  *lifetime = 0;
  if (!machine.session.peer || machine.time_left(wall_now()) <= Duration{}) return 0;
  const Bytes ticket = machine.seal(*from);
  if (ticket.size() > static_cast<std::size_t>(end - out)) return 0;
  *size = ticket.copy(reinterpret_cast<char*>(out), ticket.size());
  *lifetime = static_cast<std::uint32_t>(machine.time_left(wall_now()) / seconds(1));
  return 0;
}

int HandshakeSession::Machine::on_read_ticket(void* self, mbedtls_ssl_session* into, unsigned char* ticket, std::size_t size) {
  auto& machine = *static_cast<Machine*>(self);
  if (machine.shown_ == nullptr) return MBEDTLS_ERR_SSL_INVALID_MAC;  // no server name before it
  // Only the first is opened: a hello that is full of tickets would hold up a loop.
  if (std::exchange(machine.has_read_ticket_, true)) return MBEDTLS_ERR_SSL_INVALID_MAC;
  auto proven = machine.revive(ByteView(reinterpret_cast<const char*>(ticket), size), *into);
  if (!proven) return MBEDTLS_ERR_SSL_INVALID_MAC;
  machine.resume(std::move(*proven));
  return 0;
}

// RFC 5280 section 4.2.1.6, iPAddress, which mbedTLS 2.28 does not compare.
static bool is_for_address(const mbedtls_x509_crt& certificate, const std::string& name) {
  char address[sizeof(in6_addr)];
  const std::size_t size = inet_pton(AF_INET, name.c_str(), address) == 1 ? sizeof(in_addr) : inet_pton(AF_INET6, name.c_str(), address) == 1 ? sizeof address : 0;
  for (const mbedtls_x509_sequence* one = &certificate.subject_alt_names; one != nullptr && size != 0; one = one->next)
    if (one->buf.tag == (MBEDTLS_ASN1_CONTEXT_SPECIFIC | MBEDTLS_X509_SAN_IP_ADDRESS) && ByteView(reinterpret_cast<const char*>(one->buf.p), one->buf.len) == ByteView(address, size)) return true;
  return false;
}

// Called for each certificate of the peer's chain, the leaf last (depth 0). A flag makes mbedTLS refuse with the alert that
// belongs to it.
int HandshakeSession::Machine::on_verify(void* self, mbedtls_x509_crt* certificate, int depth, std::uint32_t* flags) {
  auto& machine = *static_cast<Machine*>(self);
  const bool pinned = machine.is_client_ && machine.client_.trust == nullptr;
  machine.chain_end_ = std::min(machine.chain_end_, to_wall_time(certificate->valid_to));
  // The first call is for the top of the chain: where all is good, one of our roots.
  Bytes& root = machine.session.peer_root_key_hash;
  if (!pinned && root.empty()) root = key_hash_of_certificate(*certificate);
  if (depth != 0) {
    machine.flags_above_ |= *flags;
    if (pinned) *flags = 0;
    return 0;
  }
  const Grace& grace = machine.is_client_ ? machine.client_.grace : machine.server_.grace;
  if (grace.covers(to_wall_time(certificate->valid_to), wall_now())) *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_EXPIRED};
  if (machine.is_client_ && is_for_address(*certificate, machine.client_.server_name)) *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_CN_MISMATCH};
  if (pinned)
    *flags = (*flags & MBEDTLS_X509_BADCERT_CN_MISMATCH) | machine.judge_pinned(*certificate);
  else
    *flags |= machine.flags_above_;
  *flags = machine.judge_certificate(*certificate, *flags);
  // Optional means that a client may show none, but mbedTLS would take a bad one too.
  const bool optional = !machine.is_client_ && machine.server_.client_certificate == ClientCertificate::Optional;
  return *flags != 0 && optional ? MBEDTLS_ERR_X509_FATAL_ERROR : 0;
}

// A root's key may stand in several certificates: as its predecessor signed it, which ends with that one, and its own.
std::uint32_t HandshakeSession::Machine::judge_pinned(const mbedtls_x509_crt& leaf) const {
  std::uint32_t verdict = MBEDTLS_X509_BADCERT_NOT_TRUSTED;
  for (const mbedtls_x509_crt* one = leaf.next; one != nullptr; one = one->next) {
    if (one->ca_istrue == 0 || key_hash_of_certificate(*one) != client_.pinned_root_key_hash) continue;
    X509List anchor;
    if (mbedtls_x509_crt_parse_der(anchor.get(), one->raw.p, one->raw.len) != 0) continue;
    const Result<std::uint32_t> flags = check_chain(leaf, anchor, wall_now());
    if (flags.ok()) verdict = *flags;
    if (verdict == 0) break;
  }
  return verdict;
}

std::uint32_t HandshakeSession::Machine::judge_certificate(mbedtls_x509_crt& leaf, std::uint32_t flags) {
  const char* use = is_client_ ? MBEDTLS_OID_SERVER_AUTH : MBEDTLS_OID_CLIENT_AUTH;
  if (mbedtls_x509_crt_check_extended_key_usage(&leaf, use, MBEDTLS_OID_SIZE(MBEDTLS_OID_SERVER_AUTH)) != 0)
    flags |= MBEDTLS_X509_BADCERT_EXT_KEY_USAGE;
  if (mbedtls_x509_crt_check_key_usage(&leaf, MBEDTLS_X509_KU_DIGITAL_SIGNATURE) != 0)
    flags |= MBEDTLS_X509_BADCERT_KEY_USAGE;
  if (flags != 0) {
    refusal_ = error(Code::Unauthenticated, "this host rejected the certificate of {}: {}", peer(),
                     describe_verdict(flags, leaf));
    return flags;
  }
  Result<CertificateInfo> info = describe_certificate(leaf, outside() ? TlsWorld::Outside : TlsWorld::Mesh);
  const TlsVerify& verify = is_client_ ? client_.verify : server_.verify;
  Status verdict = info.ok() ? Status{} : Status(info.error());
  if (info.ok() && verify) verdict = verify(*info);
  if (!verdict.ok()) {
    refusal_ = error(verdict.error().code, "this host rejected the certificate of {}: {}", peer(), verdict.error().message);
    return MBEDTLS_X509_BADCERT_OTHER;  // alert access_denied
  }
  session.peer = std::move(*info);
  return 0;
}

// ---- the wrapper ----

HandshakeSession::HandshakeSession(TlsClientOptions options) : machine_(std::make_unique<Machine>(std::move(options))) {}
HandshakeSession::HandshakeSession(TlsServerOptions options) : machine_(std::make_unique<Machine>(std::move(options))) {}
HandshakeSession::~HandshakeSession() = default;

HandshakeSession::Progress HandshakeSession::step(ByteView in, Bytes& out, HandshakeEffort effort) { return machine_->step(in, out, effort); }
bool HandshakeSession::heavy_next() const { return machine_->heavy_next(); }
TlsSession HandshakeSession::take_session() { return std::move(machine_->session); }
Bytes HandshakeSession::take_rest() { return machine_->rest(); }
bool HandshakeSession::resumed() const { return machine_->resumed; }
const Error& HandshakeSession::failure() const { return *machine_->failure; }

}  // namespace mesh::net
