// From a connected stream to a TlsStream: TLS 1.3, or TLS 1.2 if the peer has nothing newer. algorithms.h lists
// what is offered. With peers outside the mesh (TlsWorld::Outside), EOF without close_notify is a normal end.
//
// A TLS 1.3 client finishes before the server has checked its certificate. In the mesh, the client waits for the
// result. An outside server's rejection arrives later, as a failure of the stream.
//
// A handshake costs 0.6 ms of CPU, so its arithmetic runs on the threads of a HandshakePool, in steps: the loop brings the bytes
// that have arrived, a thread works on them and gives back bytes to send. No thread waits for a peer. Taking up a session of before
// costs a quarter, and the loop does it itself while the pool has time (handshake_pool.h). When more handshakes come than the threads
// can do, most of those that can be done in time are, and the others fail without having cost anything: handshake_schedule.h has
// the rules.
// Whoever asks for many delays itself: at a server the clients of one address (IPv6: a network of 64 bits) that want the same
// server name, at a client whoever TlsClientOptions::party names.
// Thread: a TlsHandshake belongs to the loop of its stream. `verify` and `select` run on any thread that uses the pool: pure
// functions of their arguments and of immutable values.
//
// Glossary: our side = this process; SNI = the server name that the client asks for; pinned = trusted by the hash of the
// root's key alone.
//
// Errors of a handshake, each naming the side that refused and why; the peer gets the matching alert first:
//   Unauthenticated  the peer's certificate is missing, from an untrusted issuer, expired, not yet valid, for another
//                    name or purpose; or the peer says so of ours
//   NotFound         no such server name, told by or to the peer
//   what `verify` said, with its code
//   Corrupt          bytes that are not TLS or not allowed here     Unsupported  no common version, suite or ALPN
//   Timeout          not done by the deadline                       Unavailable  the peer closed or reset
//   Overloaded       it never began, or waited too long for a thread (begun() tells which); or the peer says so of itself
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "net/socket/tcp.h"
#include "net/tls/certificate.h"
#include "net/tls/grace.h"
#include "net/tls/identity.h"
#include "net/tls/tls_stream.h"

namespace mesh::net {

inline constexpr Duration kHandshakeTimeMax = seconds(10);             // unless a deadline is given
inline constexpr Duration kHandshakeAlertTimeMax = milliseconds(500);  // for the peer to take our alert
inline constexpr std::size_t kHandshakeBytesMax = 64 * 1024;           // from the peer, in one handshake
inline constexpr std::size_t kServerNameBytesMax = 255;

struct HandshakePoolOptions {
  std::size_t threads = 2;
  std::size_t begun_max = 64;       // each way (client, server); more only while a thread has nothing else to do
  std::size_t sessions_max = 512;   // each way: begun ones in all (45 KB each); beyond: a silent one has to go, or new ones wait
  std::size_t waiting_max = 1'024;  // each way: not begun (under 1 KB each); beyond: the oldest is refused (Overloaded)
  std::string thread_name = "mesh-tls";
};

class HandshakePool {
 public:
  explicit HandshakePool(const HandshakePoolOptions& options = {});
  // Waits for the steps on its threads. Handshakes still open on some loop end with Cancelled.
  ~HandshakePool();
  HandshakePool(const HandshakePool&) = delete;
  HandshakePool& operator=(const HandshakePool&) = delete;

  // Any thread.
  [[nodiscard]] std::size_t waiting() const;            // not begun
  [[nodiscard]] std::size_t sessions() const;           // begun and not ended
  [[nodiscard]] std::size_t queued() const;             // steps of begun ones that wait for a thread
  [[nodiscard]] std::uint64_t refused_total() const;    // had to go, to make room for others
  [[nodiscard]] std::uint64_t dropped_total() const;    // could not be done by their deadline; no CPU spent on them from then on
  [[nodiscard]] std::uint64_t full_total() const;       // done, with signatures
  [[nodiscard]] std::uint64_t resumed_total() const;    // done, by a session of before

  class Core;  // for net/tls: handshake_pool.h
  [[nodiscard]] const std::shared_ptr<Core>& core() const { return core_; }

 private:
  std::shared_ptr<Core> core_;
};

// Called during the handshake, after chain, validity and (by a client) server name have been found good.
using TlsVerify = std::function<Status(const CertificateInfo& peer)>;
// Called for an expired leaf, on the same threads. True accepts it whatever its issuer, whose root may have been retired
// since. The function must therefore match both the key and the identity.
using TlsKeyPin = std::function<bool(const CertificateInfo& leaf)>;

struct TlsClientOptions {
  std::shared_ptr<const TlsIdentity> identity{};  // null: no certificate is shown
  std::shared_ptr<const TrustBundle> trust{};     // whom to believe, or null and
  Bytes pinned_root_key_hash{};                   // the key hash of the root, which the server then has to send
  bool unchecked = false;                         // instead of these: a server from outside, whatever it shows; for health checks
  std::string server_name{};                      // REQUIRES 1 to kServerNameBytesMax: sent as SNI unless an IP address, must be in the certificate
  std::string host{};                             // a session with this one may be taken up again; empty: where the stream leads
  std::vector<std::string> alpn{};                // if any, the server must choose one
  TlsVerify verify{};                             // none: chain and name suffice
  MonoTime deadline = kNever;                     // kNever: kHandshakeTimeMax from now
  Duration time_begun = Duration::max();          // for the peer and the arithmetic, once it has begun; the deadline holds too
  std::string party{};                            // on whose behalf: handshakes of one party do not hold up those of another
  Grace grace{};                                  // for the server's leaf; not under a pinned root
  TlsVersion min_version = TlsVersion::Tls12;  // minimum_tls_version() applies too
  TlsVersion max_version = TlsVersion::Tls13;
  bool verify_checks_name = false;  // `verify` identifies the server, so its certificate may lack server_name
  bool accepts_premature = false;   // the server's leaf may be dated in the future; `verify` must pin its key
  bool may_reconnect = true;        // false if the stream's remote address is a relay, not the server
  TlsKeyPin accepts_expired{};
  bool accepts_expired_ca = false;  // certificates above the leaf may have expired
};

// How the clients of one trust domain are verified.
struct ClientTrust {
  std::shared_ptr<const TrustBundle> trust{};
  TlsVerify verify{};
};

enum class ClientCertificate : std::uint8_t {
  Required,
  Optional,  // a client may show none; one that it shows must be good all the same
};

struct TlsServerOptions {
  // Outside: they need not name a server, and are asked for a certificate only if there is `trust`.
  TlsWorld clients = TlsWorld::Mesh;
  // What to show for a server name, of the same world; null: refused (alert unrecognized_name). Empty: the client names none, which
  // only clients from outside may.
  std::function<std::shared_ptr<const TlsIdentity>(std::string_view server_name)> select{};
  std::shared_ptr<const TrustBundle> trust{};  // for client certificates; REQUIRED of those of the mesh
  ClientCertificate client_certificate = ClientCertificate::Required;
  std::vector<std::string> alpn{};  // in order of preference; if any, the client must offer one of them, or from outside none at all
  TlsVerify verify{};               // none: the chain suffices
  MonoTime deadline = kNever;       // kNever: kHandshakeTimeMax from now
  Grace grace{};                    // for the client's leaf
  TlsVersion min_version = TlsVersion::Tls12;  // minimum_tls_version() applies too
  TlsVersion max_version = TlsVersion::Tls13;
  std::vector<std::string> cipher_suites{};  // IANA names of the TLS 1.2 suites that outside clients may use; empty: all
  // If this returns a bundle for the server name, the result replaces `trust` and `verify`, also for a resumed
  // session, and `grace` does not apply.
  std::function<ClientTrust(std::string_view server_name)> select_trust{};
  // Runs once on the loop, before any cryptography. It returns a label that distinguishes clients behind one
  // address for fair scheduling, or an error that ends the handshake.
  std::function<Result<std::string>(std::string_view server_name)> on_hello{};
  bool verify_checks_start = false;  // `verify` decides about a leaf that is not valid yet
  // Clients have mesh certificates, but are not agents. Their server name is ignored (`select` gets an empty one), they
  // may offer no ALPN and close without close_notify, and they get no session tickets.
  bool third_party_clients = false;
  // If set, it replaces `select` for a CA that validates a TLS-ALPN-01 challenge. The stream's ALPN is then kAcmeAlpn.
  decltype(select) select_challenge{};
  TlsKeyPin accepts_expired{};
};

// One handshake. on_done is called once, with a TlsStream that does not read yet, or with an error after which the stream
// below is gone. It may destroy the handshake. Destroying it earlier cancels and closes the stream.
class TlsHandshake {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<TlsStream>>)>;

  // stream: connected, nothing read from it yet. A server takes a place in the pool only once the client speaks.
  TlsHandshake(HandshakePool& pool, std::unique_ptr<Stream> stream, TlsClientOptions options, OnDone on_done);
  TlsHandshake(HandshakePool& pool, std::unique_ptr<Stream> stream, TlsServerOptions options, OnDone on_done);
  ~TlsHandshake();
  TlsHandshake(const TlsHandshake&) = delete;
  TlsHandshake& operator=(const TlsHandshake&) = delete;

  // Its first step is over and it goes on. False with Overloaded means that our own side could never begin it.
  [[nodiscard]] bool begun() const;
  // Only from inside TlsServerOptions::on_hello: the handshake then waits for resume() or its deadline.
  void hold();
  // Continues with a new `select`. REQUIRES that the handshake is held, and that on_done has not been called.
  void resume(decltype(TlsServerOptions::select) select);

 private:
  class Operation;
  std::unique_ptr<Operation> operation_;
};

}  // namespace mesh::net
