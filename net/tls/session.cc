#include "net/tls/session.h"

#include <mbedtls/oid.h>
#include <mbedtls/ssl.h>

#include <array>
#include <vector>

#include "base/ascii.h"
#include "base/check.h"
#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "net/crypto/mbedtls_compat.h"
#include "net/tls/algorithms.h"
#include "net/tls/client_hello.h"
#include "net/tls/name_constraints.h"
#include "net/tls/tls_objects.h"

namespace mesh::net {

namespace {

constexpr std::size_t kAlertRecordBytes = kRecordHeaderBytes + 2;
// For a server with many names or client CAs. mbedTLS cannot reassemble a message of 64 KiB.
constexpr std::size_t kOutsideMessageExtraBytes = 47 * 1024;

// The alert in the last of some records, sent before encryption began: its number.
std::optional<std::uint8_t> last_alert(ByteView records) {
  std::optional<std::uint8_t> alert;
  while (records.size() >= kAlertRecordBytes) {
    const std::size_t length = read_be16(records.substr(3));
    alert.reset();
    if (static_cast<RecordType>(records[0]) == RecordType::Alert) alert = static_cast<std::uint8_t>(records[kRecordHeaderBytes + 1]);
    records.remove_prefix(std::min(records.size(), kRecordHeaderBytes + length));
  }
  return alert;
}

using SslSession = MbedtlsObject<mbedtls_ssl_session, mbedtls_ssl_session_init, mbedtls_ssl_session_free>;

Alert alert_for_certificate(std::uint32_t flags) {
  if ((flags & MBEDTLS_X509_BADCERT_OTHER) != 0) return Alert::AccessDenied;
  if ((flags & (MBEDTLS_X509_BADCERT_KEY_USAGE | MBEDTLS_X509_BADCERT_EXT_KEY_USAGE)) != 0) return Alert::UnsupportedCertificate;
  if ((flags & MBEDTLS_X509_BADCERT_EXPIRED) != 0) return Alert::CertificateExpired;
  return (flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0 ? Alert::UnknownCa : Alert::CertificateUnknown;
}

}  // namespace

TlsSession::~TlsSession() {
  wipe(write);
  wipe(read);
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
  [[nodiscard]] std::optional<TlsClientOptions> take_retry();

  TlsSession session;
  bool resumed = false;
  bool heavy_next = false;
  std::optional<Error> failure;
  [[nodiscard]] Bytes rest() const { return in_.substr(in_used_); }

 private:
  void configure(int endpoint, const std::vector<std::string>& alpn);
  void configure_client();
  void configure_server();
  void show(std::shared_ptr<const TlsIdentity> identity);
  void select_trust(std::string_view server_name);
  void check(int code, const char* what);  // of the setup: keeps the first failure
  Progress run(HandshakeEffort effort);
  [[nodiscard]] bool enter_state();
  [[nodiscard]] bool is_heavy() const;
  [[nodiscard]] bool derive_keys();
  Progress finish();
  Progress await_acceptance();
  Progress failed(int code);
  [[nodiscard]] bool check_alpn();
  void send_alert(Alert alert);
  void seal_alert(Alert alert);
  [[nodiscard]] Alert alert_for(int code) const;
  [[nodiscard]] std::optional<std::uint8_t> peer_alert(int code) const;
  [[nodiscard]] Error explain(int code) const;
  [[nodiscard]] Error explain_alert(std::uint8_t alert) const;
  [[nodiscard]] int state() const { return compat::handshake_state(ssl_); }
  [[nodiscard]] TlsVersion version() const { return static_cast<TlsVersion>(mbedtls_ssl_get_version_number(&ssl_)); }
  [[nodiscard]] TlsVersion oldest() const { return std::max(minimum_tls_version(), is_client_ ? client_.min_version : server_.min_version); }
  [[nodiscard]] bool tls13() const { return version() == TlsVersion::Tls13; }
  [[nodiscard]] bool caches_sessions() const { return is_client_ && !outside() && shown_ != nullptr && client_.trust != nullptr; }
  [[nodiscard]] Error no_common_protocol() const {
    return error(Code::Unsupported, "this host rejected {}: no common application protocol (ALPN)", peer());
  }
  // The other side is none of ours.
  [[nodiscard]] bool outside() const {
    if (!is_client_) return server_.clients == TlsWorld::Outside;
    return client_.unchecked || (client_.trust != nullptr && client_.trust->world() == TlsWorld::Outside);
  }
  [[nodiscard]] bool third_party() const { return outside() || server_.third_party_clients; }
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
  void read_ticket(std::size_t record_size);
  void cache_session();
  [[nodiscard]] bool read_name_ahead();
  [[nodiscard]] TlsTickets& tickets() const { return *shown_->parts().tickets; }
  [[nodiscard]] std::string kept_as() const { return fmt::format("{} {}", client_.host, client_.server_name); }

  std::uint32_t judge_certificate(mbedtls_x509_crt& leaf, std::uint32_t flags);
  std::uint32_t judge_pinned(const mbedtls_x509_crt& leaf) const;
  std::uint32_t reject_certificate(std::uint32_t flags, const Error& why);

  static int on_send(void* self, const unsigned char* data, std::size_t size);
  static int on_receive(void* self, unsigned char* data, std::size_t size);
  static int on_verify(void* self, mbedtls_x509_crt* certificate, int depth, std::uint32_t* flags);
  static int on_client_hello(mbedtls_ssl_context* ssl);
  static int on_server_name(void* self, mbedtls_ssl_context* ssl, const unsigned char* name, std::size_t size);
  static int on_write_ticket(void* self, const mbedtls_ssl_session* from, unsigned char* out, const unsigned char* end,
                             std::size_t* size, std::uint32_t* lifetime);
  static int on_read_ticket(void* self, mbedtls_ssl_session* into, unsigned char* ticket, std::size_t size);

  const bool is_client_;
  TlsClientOptions client_;
  TlsServerOptions server_;
  std::shared_ptr<const TlsIdentity> shown_;  // ours; mbedTLS points into it
  std::vector<const char*> alpn_;
  std::vector<int> suites_;  // mbedTLS borrows the list
  X509List no_roots_;
  mbedtls_ssl_context ssl_;
  mbedtls_ssl_config config_;
  Bytes in_;
  std::size_t in_used_ = 0;
  Bytes* out_ = nullptr;            // during a step
  std::uint32_t flags_above_ = 0;   // of the certificates above the leaf
  WallTime chain_end_ = WallTime::max();
  std::vector<const mbedtls_x509_crt*> chain_;  // root first; valid while it is being verified
  std::uint32_t rejected_flags_ = 0;
  // The session that the client offers. mbedTLS may still decline it, so it proves nothing until finish().
  std::optional<Proven> offered_;
  std::optional<Error> refusal_;    // by us, told in words
  ExportedSecrets secrets_;
  Bytes last_input_;                // the last kAlertRecordBytes that mbedTLS has read
  std::uint64_t tickets_sent_ = 0;
  bool by_address_ = false;         // the client's server name is an IP address
  bool negotiated_ = false;         // the peer's hello was accepted
  bool full_ = false;               // the handshake has reached the server's certificate
  bool awaits_acceptance_ = false;
  bool wants_ticket_ = false;
  bool may_retry_ = false;
  bool has_read_name_ = false;      // in this ClientHello, as below
  bool has_read_ticket_ = false;
};

// ---- setting up ----

HandshakeSession::Machine::Machine(TlsClientOptions options) : is_client_(true), client_(std::move(options)) {
  session.dialled = true;
  configure(MBEDTLS_SSL_IS_CLIENT, client_.alpn);
  configure_client();
  check(mbedtls_ssl_setup(&ssl_, &config_), "set up TLS");
  // RFC 6066 forbids an address in SNI. mbedTLS then checks no name, so on_verify() does.
  by_address_ = !address_bytes(client_.server_name).empty();
  if (!failure) check(mbedtls_ssl_set_hostname(&ssl_, by_address_ ? nullptr : client_.server_name.c_str()), "set the server's name");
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
}

void HandshakeSession::Machine::check(int code, const char* what) {
  if (code != 0 && !failure) failure = mbedtls_error(Code::Internal, what, code);
}

void HandshakeSession::Machine::configure(int endpoint, const std::vector<std::string>& alpn) {
  mbedtls_ssl_init(&ssl_);
  mbedtls_ssl_config_init(&config_);
  check(mbedtls_ssl_config_defaults(&config_, endpoint, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT),
        "configure TLS");
  compat::configure(config_);
  const TlsVersion newest = is_client_ ? client_.max_version : server_.max_version;
  mbedtls_ssl_conf_min_tls_version(&config_, static_cast<mbedtls_ssl_protocol_version>(oldest()));
  mbedtls_ssl_conf_max_tls_version(&config_, static_cast<mbedtls_ssl_protocol_version>(newest));
  offer_algorithms(config_, outside() ? TlsWorld::Outside : TlsWorld::Mesh);
  session.bare_end = third_party();
  mbedtls_ssl_conf_verify(&config_, on_verify, this);
  mbedtls_ssl_set_user_data_p(&ssl_, this);
  secrets_.collect_from(ssl_);
  if (alpn.empty()) return;
  for (const std::string& protocol : alpn) alpn_.push_back(protocol.c_str());
  alpn_.push_back(nullptr);
  check(mbedtls_ssl_conf_alpn_protocols(&config_, alpn_.data()), "configure ALPN");
}

void HandshakeSession::Machine::configure_client() {
  if (outside()) compat::enlarge_input_buffer(config_, kOutsideMessageExtraBytes);
  mbedtls_ssl_conf_authmode(&config_, client_.unchecked ? MBEDTLS_SSL_VERIFY_NONE : MBEDTLS_SSL_VERIFY_REQUIRED);
  // Under a pinned root mbedTLS finds nothing to trust, and judge_pinned() decides.
  const X509List& roots = client_.trust != nullptr ? client_.trust->parts().roots : no_roots_;
  mbedtls_ssl_conf_ca_chain(&config_, roots.get(), nullptr);
  show(client_.identity);
  mbedtls_ssl_conf_session_tickets(&config_, caches_sessions() ? MBEDTLS_SSL_SESSION_TICKETS_ENABLED : MBEDTLS_SSL_SESSION_TICKETS_DISABLED);
}

void HandshakeSession::Machine::configure_server() {
  if (!server_.third_party_clients) mbedtls_ssl_conf_sni(&config_, on_server_name, this);
  mbedtls_ssl_conf_cert_cb(&config_, on_client_hello);
  if (third_party()) show(server_.select({}));
  if (outside() && !server_.cipher_suites.empty()) {
    suites_ = outside_suites_among(server_.cipher_suites);
    mbedtls_ssl_conf_ciphersuites(&config_, suites_.data());
  }
  if (outside() && server_.trust == nullptr) return mbedtls_ssl_conf_authmode(&config_, MBEDTLS_SSL_VERIFY_NONE);
  const bool required = server_.client_certificate == ClientCertificate::Required;
  mbedtls_ssl_conf_authmode(&config_, required ? MBEDTLS_SSL_VERIFY_REQUIRED : MBEDTLS_SSL_VERIFY_OPTIONAL);
  mbedtls_ssl_conf_cert_req_ca_list(&config_, MBEDTLS_SSL_CERT_REQ_CA_LIST_DISABLED);
  mbedtls_ssl_conf_ca_chain(&config_, server_.trust->parts().roots.get(), nullptr);
  if (!third_party()) mbedtls_ssl_conf_session_tickets_cb(&config_, on_write_ticket, on_read_ticket, this);
}

// Unless a server name decides otherwise.
void HandshakeSession::Machine::show(std::shared_ptr<const TlsIdentity> identity) {
  shown_ = std::move(identity);
  if (shown_ == nullptr) return;
  auto* key = const_cast<PkKey&>(*shown_->parts().key).get();  // only read
  check(mbedtls_ssl_conf_own_cert(&config_, shown_->parts().chain.get(), key), "set the certificate");
}

// The configuration belongs to this handshake alone.
void HandshakeSession::Machine::select_trust(std::string_view server_name) {
  if (!server_.select_trust) return;
  ClientTrust selected = server_.select_trust(server_name);
  if (selected.trust == nullptr) return;
  server_.trust = std::move(selected.trust);
  server_.verify = std::move(selected.verify);
  server_.grace = {};
  mbedtls_ssl_conf_ca_chain(&config_, server_.trust->parts().roots.get(), nullptr);
}

// ---- running ----

HandshakeSession::Progress HandshakeSession::Machine::step(ByteView in, Bytes& out, HandshakeEffort effort) {
  if (failure) return Progress::Failed;
  in_.erase(0, std::exchange(in_used_, 0));
  in_ += in;
  out_ = &out;
  const Progress progress = awaits_acceptance_ ? await_acceptance() : run(effort);
  out_ = nullptr;
  return progress;
}

HandshakeSession::Progress HandshakeSession::Machine::run(HandshakeEffort effort) {
  // Not mbedtls_ssl_is_handshake_over(), which is true before a TLS 1.3 server has sent its ticket.
  while (state() != MBEDTLS_SSL_HANDSHAKE_OVER) {
    heavy_next = effort == HandshakeEffort::Light && is_heavy();
    if (heavy_next) return Progress::NeedsBytes;
    const int code = mbedtls_ssl_handshake_step(&ssl_);
    if (code == MBEDTLS_ERR_SSL_WANT_READ) return Progress::NeedsBytes;
    if (code != 0 || !enter_state()) return failed(code);
  }
  return finish();
}

// Called before mbedTLS handles a state. False rejects the peer.
bool HandshakeSession::Machine::enter_state() {
  switch (state()) {
    case MBEDTLS_SSL_HELLO_RETRY_REQUEST:  // a second ClientHello follows
      has_read_name_ = has_read_ticket_ = false;
      offered_.reset();
      return true;
    case MBEDTLS_SSL_SERVER_HELLO: return is_client_ || check_alpn();
    case MBEDTLS_SSL_SERVER_CERTIFICATE: full_ = true; return check_alpn();
    case MBEDTLS_SSL_SERVER_CHANGE_CIPHER_SPEC:
    case MBEDTLS_SSL_SERVER_FINISHED: return check_alpn();
    case MBEDTLS_SSL_TLS1_3_NEW_SESSION_TICKET:
      // A resumed session keeps its ticket, so it cannot outlive the certificates that were verified for it.
      if (!full_) mbedtls_ssl_conf_new_session_tickets(&config_, 0);
      return true;
    default: return true;
  }
}

bool HandshakeSession::Machine::is_heavy() const {
  switch (state()) {
    // TLS 1.3 exchanges keys here.
    case MBEDTLS_SSL_SERVER_HELLO: return !offered_ && (!is_client_ || in_used_ < in_.size());
    case MBEDTLS_SSL_SERVER_CERTIFICATE:
    case MBEDTLS_SSL_SERVER_KEY_EXCHANGE:
    case MBEDTLS_SSL_CLIENT_CERTIFICATE:
    case MBEDTLS_SSL_CLIENT_KEY_EXCHANGE:
    case MBEDTLS_SSL_CERTIFICATE_VERIFY:
    case MBEDTLS_SSL_CLIENT_CERTIFICATE_VERIFY: return full_;
    default: return false;
  }
}

// As soon as the hellos are through: mbedTLS takes "none" for an answer.
bool HandshakeSession::Machine::check_alpn() {
  if (std::exchange(negotiated_, true)) return true;
  if (alpn_.empty()) return true;
  const char* chosen = mbedtls_ssl_get_alpn_protocol(&ssl_);
  if (chosen != nullptr) {
    session.alpn = chosen;
    return true;
  }
  if (!is_client_ && third_party()) return true;  // it has offered none: mbedTLS refuses others
  refusal_ = no_common_protocol();
  send_alert(Alert::NoApplicationProtocol);
  return false;
}

bool HandshakeSession::Machine::derive_keys() {
  if (!secrets_.derive(compat::cipher_suite(ssl_), is_client_ ? session.write : session.read, is_client_ ? session.read : session.write))
    return false;
  if (tls13()) session.write.sequence = tickets_sent_;  // they were sealed with the application key
  return true;
}

HandshakeSession::Progress HandshakeSession::Machine::finish() {
  // If mbedTLS had sent a record that we have not counted, a nonce would be used twice.
  if (!derive_keys() || session.write.sequence != compat::write_sequence(ssl_) || !negotiated_ || (!full_ && !offered_)) {
    failure = error(Code::Internal, "mbedTLS left the handshake in an unknown state");
    return Progress::Failed;
  }
  if (!full_) resume(std::move(*offered_));
  if (!is_client_ || resumed || outside()) return Progress::Done;
  if (offered_) tickets().forget(kept_as());
  awaits_acceptance_ = tls13();
  wants_ticket_ = caches_sessions();
  if (awaits_acceptance_) return await_acceptance();
  // Offering a TLS 1.2 session ruled out TLS 1.3. The server may have declined it because it was upgraded, so let
  // the next connection negotiate the version again.
  if (!offered_) cache_session();
  return Progress::Done;
}

// After a full TLS 1.3 handshake, a mesh server sends a ticket if it accepts the client and an alert if it does not.
HandshakeSession::Progress HandshakeSession::Machine::await_acceptance() {
  RecordReader reader(session.read);
  const auto plain = std::make_unique_for_overwrite<char[]>(kRecordOpenBytes);
  do {
    const RecordReader::Step record = reader.next(ByteView(in_).substr(in_used_), plain.get());
    if (record.what == RecordReader::What::More) return Progress::NeedsBytes;
    if (record.what == RecordReader::What::Failed) {
      failure = reader.failure();
      if (reader.alert()) seal_alert(*reader.alert());
      return Progress::Failed;
    }
    if (record.what != RecordReader::What::Nothing) break;  // left for the stream
    if (wants_ticket_) read_ticket(record.used);
    in_used_ += record.used;
    wipe(session.read);
    session.read = reader.key();
    session.write.update_requested = record.update_requested;
  } while (reader.within_message());
  return Progress::Done;
}

HandshakeSession::Progress HandshakeSession::Machine::failed(int code) {
  if (is_client_ && offered_) tickets().forget(kept_as());  // the next attempt does not depend on it
  if (const std::optional<std::uint8_t> received = peer_alert(code)) {
    const auto alert = static_cast<Alert>(*received);
    may_retry_ = is_client_ && client_.may_reconnect && offered_ && !negotiated_ && (alert == Alert::HandshakeFailure || alert == Alert::ProtocolVersion);
    failure = explain_alert(*received);
    return Progress::Failed;
  }
  failure = refusal_ ? std::move(*refusal_) : explain(code);
  if (!is_client_ && tls13() && tickets_sent_ == 0 && derive_keys()) {
    // mbedTLS seals its alert with the handshake key, but after our Finished the client expects the application key.
    out_->clear();
    seal_alert(alert_for(code));
  } else if (!last_alert(*out_) && !compat::encrypts_output(ssl_)) {
    send_alert(alert_for(code));
  }
  return Progress::Failed;
}

std::optional<TlsClientOptions> HandshakeSession::Machine::take_retry() {
  return std::exchange(may_retry_, false) ? std::optional(client_) : std::nullopt;
}

std::optional<std::uint8_t> HandshakeSession::Machine::peer_alert(int code) const {
  if (code == MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE) return compat::received_alert(ssl_);
  // A TLS 1.3 client may reject a certificate before it starts encrypting, which mbedTLS takes for a corrupt record.
  if (refusal_ || last_input_.empty() || last_input_ != plain_alert(static_cast<Alert>(last_input_.back()))) return std::nullopt;
  return static_cast<std::uint8_t>(last_input_.back());
}

Alert HandshakeSession::Machine::alert_for(int code) const {
  if (rejected_flags_ != 0) return alert_for_certificate(rejected_flags_);
  switch (code) {
    case MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE: return tls13() ? Alert::CertificateRequired : Alert::HandshakeFailure;
    case MBEDTLS_ERR_SSL_HANDSHAKE_FAILURE: return negotiated_ ? Alert::DecryptError : Alert::HandshakeFailure;
    case MBEDTLS_ERR_SSL_BAD_PROTOCOL_VERSION: return Alert::ProtocolVersion;
    case MBEDTLS_ERR_SSL_INVALID_MAC: return Alert::BadRecordMac;
    default: return mbedtls_limitation(code).empty() ? Alert::DecodeError : Alert::UnsupportedCertificate;
  }
}

void HandshakeSession::Machine::seal_alert(Alert alert) {
  char record[kRecordOverheadBytes + 2];
  out_->append(record, RecordWriter(session.write).write_alert(kAlertFatal, alert, record));
}

void HandshakeSession::Machine::send_alert(Alert alert) {
  (void)mbedtls_ssl_send_alert_message(&ssl_, MBEDTLS_SSL_ALERT_LEVEL_FATAL, static_cast<unsigned char>(alert));
}

Error HandshakeSession::Machine::explain_alert(std::uint8_t alert) const {
  const bool mismatch = static_cast<Alert>(alert) == Alert::HandshakeFailure;
  if (!is_client_ || negotiated_ || (!mismatch && static_cast<Alert>(alert) != Alert::ProtocolVersion)) return refused_by_peer(peer(), alert);
  return error(Code::Unsupported, "the server supports none of our TLS versions or cipher suites{}{}: {}",
               oldest() == TlsVersion::Tls13 ? " (the configured minimum is TLS 1.3)" : "",
               mismatch && outside() ? ", or has a type of certificate that mbedTLS does not support, such as Ed25519" : "", alert_text(alert));
}

// What the callbacks did not put into words already.
Error HandshakeSession::Machine::explain(int code) const {
  const std::string rejected = fmt::format("this host rejected {}", peer());
  switch (code) {
    case MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY: return error(Code::Unavailable, "{} aborted the handshake", peer());
    case MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE: return error(Code::Unauthenticated, "{}: it presented no certificate", rejected);
    case MBEDTLS_ERR_SSL_NO_APPLICATION_PROTOCOL: return no_common_protocol();
    case MBEDTLS_ERR_SSL_HANDSHAKE_FAILURE:
      if (negotiated_ && state() != MBEDTLS_SSL_SERVER_CERTIFICATE) break;
      return error(Code::Unsupported, "{}: no common cipher suite, curve or signature algorithm", rejected);
    case MBEDTLS_ERR_SSL_BAD_PROTOCOL_VERSION:
      return error(Code::Unsupported, "{}: it does not support TLS {}", rejected,
                   oldest() == TlsVersion::Tls13 ? "1.3, the configured minimum" : "1.2 or 1.3");
    case MBEDTLS_ERR_SSL_BAD_INPUT_DATA:
      if (compat::incoming_message_bytes(ssl_) <= kRecordPlainBytesMax) break;
      return error(Code::Unsupported, "{}: its handshake message of {} bytes is too large; it needs a certificate with fewer names, a shorter chain "
                   "or a shorter list of CAs", rejected, compat::incoming_message_bytes(ssl_));
    case MBEDTLS_ERR_SSL_BUFFER_TOO_SMALL:
      if (state() != (is_client_ ? MBEDTLS_SSL_CLIENT_CERTIFICATE : MBEDTLS_SSL_SERVER_CERTIFICATE)) break;
      return error(Code::Unsupported, "this host's certificate chain exceeds 16 KiB; use fewer names or a shorter chain");
    case MBEDTLS_ERR_SSL_ALLOC_FAILED: return mbedtls_error(Code::Internal, "TLS handshake", code);
    default: break;
  }
  return mbedtls_error(mbedtls_limitation(code).empty() ? Code::Corrupt : Code::Unsupported, rejected, code);
}

// ---- sessions of before ----

void HandshakeSession::Machine::offer_session() {
  if (!caches_sessions()) return;
  SslSession before;
  offered_ = revive(tickets().kept(kept_as()), *before.get());
  if (!offered_) return;
  check(mbedtls_ssl_set_session(&ssl_, before.get()), "resume a session");
}

// Gives mbedTLS a copy of the next record. Its output is discarded, because the write key is ours by now.
void HandshakeSession::Machine::read_ticket(std::size_t record_size) {
  Bytes discarded;
  Bytes* const output = std::exchange(out_, &discarded);
  Bytes input = std::exchange(in_, in_.substr(in_used_, record_size));
  const std::size_t used = std::exchange(in_used_, 0);
  unsigned char unused = 0;
  int code = mbedtls_ssl_read(&ssl_, &unused, 1);  // only recognizes a ticket; the next call parses it
  if (code == MBEDTLS_ERR_SSL_WANT_READ) code = mbedtls_ssl_read(&ssl_, &unused, 1);
  if (code == MBEDTLS_ERR_SSL_RECEIVED_NEW_SESSION_TICKET) cache_session();
  wants_ticket_ = code == MBEDTLS_ERR_SSL_WANT_READ;  // a context that has failed must not be used again
  out_ = output;
  in_ = std::move(input);
  in_used_ = used;
}

void HandshakeSession::Machine::cache_session() {
  SslSession current;
  if (caches_sessions() && session.peer && mbedtls_ssl_get_session(&ssl_, current.get()) == 0 && !compat::ticket_of(*current.get()).empty())
    tickets().keep(kept_as(), seal(*current.get()));
}

// The server name selects the ticket key, but a TLS 1.2 client may send its ticket first, as GnuTLS does.
bool HandshakeSession::Machine::read_name_ahead() {
  const Result<ClientHello> hello = read_client_hello(in_);
  if (!hello.ok() || hello->server_name.empty()) return false;
  const bool served = on_server_name(this, &ssl_, mbedtls_bytes(hello->server_name), hello->server_name.size()) == 0;
  has_read_name_ = false;
  return served;
}

// None: a full handshake is needed, or would fail.
std::optional<HandshakeSession::Machine::Proven> HandshakeSession::Machine::revive(ByteView sealed, mbedtls_ssl_session& into) const {
  const WallTime now = wall_now();
  std::optional<TlsTicket> ticket = tickets().open(sealed, now);
  if (!ticket) return std::nullopt;
  const int code = mbedtls_ssl_session_load(&into, mbedtls_bytes(ticket->session), ticket->session.size());
  wipe(ticket->session);
  if (code != 0 || now > ticket->not_after) return std::nullopt;
  // A session has no secret for the other version: resuming a TLS 1.3 session in TLS 1.2 would use zeros.
  const auto made_with = static_cast<TlsVersion>(ticket->version);
  if (is_client_ ? made_with < oldest() || made_with > client_.max_version : made_with != version()) return std::nullopt;
  const auto& roots = (is_client_ ? client_.trust : server_.trust)->roots();
  const auto is_its = [&](const CertificateInfo& root) { return root.key_hash == ticket->root_key_hash; };
  if (std::none_of(roots.begin(), roots.end(), is_its)) return std::nullopt;
  CertificateInfo peer = take_ticket_peer(*ticket);
  const TlsVerify& verify = is_client_ ? client_.verify : server_.verify;
  if (verify && !verify(peer).ok()) return std::nullopt;
  return Proven{std::move(peer), std::move(ticket->root_key_hash)};
}

Bytes HandshakeSession::Machine::seal(const mbedtls_ssl_session& from) const {
  TlsTicket ticket;
  std::size_t size = 0;
  (void)mbedtls_ssl_session_save(&from, nullptr, 0, &size);  // tells the size
  ticket.session.resize(size);
  const int code = mbedtls_ssl_session_save(&from, reinterpret_cast<unsigned char*>(ticket.session.data()), size, &size);
  CHECK(code == 0, "mbedTLS could not write a session: {}", code);
  ticket.version = static_cast<std::uint32_t>(version());
  set_ticket_peer(ticket, *session.peer);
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
  const std::size_t recent = std::min(count, kAlertRecordBytes);
  Bytes& last = machine.last_input_.append(machine.in_, machine.in_used_ - recent, recent);
  last.erase(0, last.size() - std::min(last.size(), kAlertRecordBytes));
  return static_cast<int>(count);
}

int HandshakeSession::Machine::on_client_hello(mbedtls_ssl_context* ssl) {
  auto& machine = *static_cast<Machine*>(mbedtls_ssl_get_user_data_p(ssl));
  if (machine.shown_ != nullptr) return 0;
  machine.refusal_ = error(Code::NotFound, "this host rejected the client: it sent no server name (SNI)");
  return MBEDTLS_ERR_SSL_HANDSHAKE_FAILURE;
}

int HandshakeSession::Machine::on_server_name(void* self, mbedtls_ssl_context* ssl, const unsigned char* name,
                                              std::size_t size) {
  auto& machine = *static_cast<Machine*>(self);
  const std::string_view text(reinterpret_cast<const char*>(name), size);
  const std::string& earlier = machine.session.server_name;  // from read_name_ahead(), or before a HelloRetryRequest
  if (!std::exchange(machine.has_read_name_, true) && !earlier.empty() && text == earlier) return 0;
  const bool first = earlier.empty();  // a second one could change whose ticket was read
  const bool good = first && size <= kServerNameBytesMax && is_printable_word(text);
  if (good) machine.shown_ = machine.server_.select(text);
  if (!good || machine.shown_ == nullptr) {
    machine.refusal_ = error(Code::NotFound, "this host rejected the client: it requested '{}', which is not served here",
                             good ? text : "(not a name)");
    return -1;  // alert unrecognized_name
  }
  machine.session.server_name = text;
  machine.select_trust(text);
  auto* key = const_cast<PkKey&>(*machine.shown_->parts().key).get();  // only read
  return mbedtls_ssl_set_hs_own_cert(ssl, machine.shown_->parts().chain.get(), key);
}

int HandshakeSession::Machine::on_write_ticket(void* self, const mbedtls_ssl_session* from, unsigned char* out,
                                               const unsigned char* end, std::size_t* size, std::uint32_t* lifetime) {
  auto& machine = *static_cast<Machine*>(self);
  if (out == end) return MBEDTLS_ERR_SSL_BUFFER_TOO_SMALL;
  ++machine.tickets_sent_;
  // "No ticket" is an empty one in TLS 1.2. TLS 1.3 forbids that, but a client discards one whose lifetime is 0.
  *out = 0;
  *size = machine.tls13() ? 1 : 0;
  *lifetime = 0;
  if (!machine.session.peer || machine.time_left(wall_now()) <= Duration{}) return 0;
  const Bytes ticket = machine.seal(*from);
  if (ticket.size() + 2 > static_cast<std::size_t>(end - out)) return 0;  // an empty list of extensions follows
  *size = ticket.copy(reinterpret_cast<char*>(out), ticket.size());
  *lifetime = static_cast<std::uint32_t>(machine.time_left(wall_now()) / seconds(1));
  return 0;
}

int HandshakeSession::Machine::on_read_ticket(void* self, mbedtls_ssl_session* into, unsigned char* ticket, std::size_t size) {
  auto& machine = *static_cast<Machine*>(self);
  // Only the first is opened: a hello that is full of tickets would hold up a loop.
  if (std::exchange(machine.has_read_ticket_, true)) return MBEDTLS_ERR_SSL_INVALID_MAC;
  if (machine.shown_ == nullptr && !machine.read_name_ahead()) return MBEDTLS_ERR_SSL_INVALID_MAC;
  machine.offered_ = machine.revive(ByteView(reinterpret_cast<const char*>(ticket), size), *into);
  return machine.offered_ ? 0 : MBEDTLS_ERR_SSL_INVALID_MAC;
}

// Called for each certificate of the peer's chain, the leaf last (depth 0). A flag makes mbedTLS refuse with the alert that
// belongs to it.
int HandshakeSession::Machine::on_verify(void* self, mbedtls_x509_crt* certificate, int depth, std::uint32_t* flags) {
  auto& machine = *static_cast<Machine*>(self);
  const bool pinned = machine.is_client_ && machine.client_.trust == nullptr;
  machine.chain_end_ = std::min(machine.chain_end_, to_wall_time(certificate->valid_to));
  machine.chain_.push_back(certificate);
  // The first call is for the top of the chain: where all is good, one of our roots.
  Bytes& root = machine.session.peer_root_key_hash;
  if (!pinned && root.empty()) root = key_hash_of_certificate(*certificate);
  const TlsKeyPin& accepts_expired = machine.is_client_ ? machine.client_.accepts_expired : machine.server_.accepts_expired;
  if (depth != 0) {
    if (machine.client_.accepts_expired_ca) *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_EXPIRED};
    machine.flags_above_ |= *flags;
    if (pinned || accepts_expired) *flags = 0;  // judged with the leaf
    return 0;
  }
  const bool leaf_expired = (*flags & MBEDTLS_X509_BADCERT_EXPIRED) != 0;
  const Grace& grace = machine.is_client_ ? machine.client_.grace : machine.server_.grace;
  if (grace.covers(to_wall_time(certificate->valid_to), wall_now())) *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_EXPIRED};
  if (machine.is_client_ ? machine.client_.accepts_premature : machine.server_.verify_checks_start)
    *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_FUTURE};
  if (machine.by_address_ && !is_for_address(*certificate, machine.client_.server_name)) *flags |= MBEDTLS_X509_BADCERT_CN_MISMATCH;
  if (machine.client_.verify_checks_name && machine.client_.verify) *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_CN_MISMATCH};
  if (pinned)
    *flags = (*flags & MBEDTLS_X509_BADCERT_CN_MISMATCH) | machine.judge_pinned(*certificate);
  else
    *flags |= machine.flags_above_;
  if (leaf_expired && accepts_expired) {
    const Result<CertificateInfo> leaf = describe_certificate(*certificate);
    if (leaf.ok() && accepts_expired(*leaf)) {
      if ((*flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0) root.clear();  // the connection depends on the key alone
      *flags &= ~std::uint32_t{MBEDTLS_X509_BADCERT_EXPIRED | MBEDTLS_X509_BADCERT_NOT_TRUSTED};
    }
  }
  *flags = machine.judge_certificate(*certificate, *flags);
  // Optional means that a client may show none, but mbedTLS would take a bad one too.
  const bool optional = !machine.is_client_ && machine.server_.client_certificate == ClientCertificate::Optional;
  return *flags != 0 && optional ? MBEDTLS_ERR_X509_FATAL_ERROR : 0;
}

// A root's key may stand in several certificates: as its predecessor signed it, which may have ended with that one, and its own.
std::uint32_t HandshakeSession::Machine::judge_pinned(const mbedtls_x509_crt& leaf) const {
  std::uint32_t verdict = MBEDTLS_X509_BADCERT_NOT_TRUSTED;
  for (const mbedtls_x509_crt* one = leaf.next; one != nullptr; one = one->next) {
    if (!is_ca(*one) || key_hash_of_certificate(*one) != client_.pinned_root_key_hash) continue;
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
    std::string verdict = describe_verdict(flags, leaf);
    const TrustBundle* trust = (is_client_ ? client_.trust : server_.trust).get();
    if ((flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0 && trust != nullptr && !trust->parts().skipped.empty())
      verdict += fmt::format("; in the trusted CAs, {}", trust->parts().skipped);
    return reject_certificate(flags, Error(Code::Unauthenticated, std::move(verdict)).because(verdict_cause(flags)));
  }
  if (!outside() && is_signing_certificate(leaf))
    return reject_certificate(MBEDTLS_X509_BADCERT_KEY_USAGE, error(Code::Unauthenticated, "it is a CA certificate, not a leaf"));
  if (const Status allowed = check_name_constraints(chain_, is_client_); !allowed.ok())
    return reject_certificate(MBEDTLS_X509_BADCERT_CN_MISMATCH, allowed.error());
  Result<CertificateInfo> info = describe_certificate(leaf, outside() ? TlsWorld::Outside : TlsWorld::Mesh);
  const TlsVerify& verify = is_client_ ? client_.verify : server_.verify;
  Status verdict = info.ok() ? Status{} : Status(info.error());
  if (info.ok() && verify) verdict = verify(*info);
  if (!verdict.ok()) return reject_certificate(MBEDTLS_X509_BADCERT_OTHER, verdict.error());  // alert access_denied
  session.peer = std::move(*info);
  return 0;
}

std::uint32_t HandshakeSession::Machine::reject_certificate(std::uint32_t flags, const Error& why) {
  refusal_ = why.reworded("this host rejected the certificate of {}: {}", peer(), why.message);
  if (refusal_->cause == ErrorCause::None) refusal_->cause = ErrorCause::CertificateRejected;
  rejected_flags_ = flags;
  return flags;
}

// ---- the wrapper ----

HandshakeSession::HandshakeSession(TlsClientOptions options) : machine_(std::make_unique<Machine>(std::move(options))) {}
HandshakeSession::HandshakeSession(TlsServerOptions options) : machine_(std::make_unique<Machine>(std::move(options))) {}
HandshakeSession::~HandshakeSession() = default;

HandshakeSession::Progress HandshakeSession::step(ByteView in, Bytes& out, HandshakeEffort effort) { return machine_->step(in, out, effort); }
bool HandshakeSession::heavy_next() const { return machine_->heavy_next; }
TlsSession HandshakeSession::take_session() { return std::move(machine_->session); }
Bytes HandshakeSession::take_rest() { return machine_->rest(); }
bool HandshakeSession::resumed() const { return machine_->resumed; }
const Error& HandshakeSession::failure() const { return *machine_->failure; }
std::optional<TlsClientOptions> HandshakeSession::take_retry() { return machine_->take_retry(); }

}  // namespace mesh::net
