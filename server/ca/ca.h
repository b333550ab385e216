// Ca: the certificate authority as the leader uses it: reads certificate requests and signs leaves on the CPU pool,
// since either costs milliseconds of arithmetic and the raft loop has heartbeats to send. The
// root's key is opened from its sealed form at its first use, and stays in memory.
//
// It signs what it is told: who may have what is decided before (server/state/members.h) and recorded before (LeafIssued).
//
// Thread: the raft loop. Completions fire once, later; destroying the Ca waits for the job in progress and drops the
// others. With too many jobs waiting, the completion fires at once with Overloaded.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/function.h"
#include "base/result.h"
#include "model/rpc/command.h"
#include "net/loop/work_queue.h"
#include "net/tls/certificate.h"
#include "server/ca/ca_key.h"
#include "server/ca/leaf_plan.h"

namespace mesh::server {

inline constexpr std::size_t kCaJobsMax = 1024;

class Ca {
 public:
  template <class T>
  using Done = UniqueFunction<void(Result<T>)>;

  // key: what opens the roots' keys; none: this server cannot sign.
  Ca(net::LoopRef loop, std::optional<CaKey> key);
  ~Ca();
  Ca(const Ca&) = delete;
  Ca& operator=(const Ca&) = delete;

  [[nodiscard]] bool has_key() const { return key_.has_value(); }
  // The line of ca.key, for a server that joins. REQUIRES has_key().
  [[nodiscard]] std::string key_text() const { return key_->text(); }
  // Of a row of SealedKeys. Errors: of CaKey::open. REQUIRES has_key().
  [[nodiscard]] Result<std::string> open(const model::SealedKey& sealed) const { return key_->open(sealed); }
  // What open() opens. REQUIRES has_key().
  [[nodiscard]] model::SealedKey seal(std::string_view id, std::string_view secret) const { return key_->seal(std::string(id), secret); }

  // Errors: Invalid (no PKCS#10 request, its signature does not verify, another kind of key).
  void read_csr(Bytes der, Done<net::CsrInfo> done);

  struct Order {
    model::CaRoot root;
    model::SealedKey sealed_key;
    net::CsrInfo request;
    LeafPlan plan;
    std::string above;  // PEM, behind the leaf (chain_above)
  };
  // The chain as PEM. Errors: of CaKey::open and of the signer. REQUIRES has_key().
  void sign(Order order, Done<std::string> done);

  struct Replacement {
    model::CaRoot root;  // that signs now
    model::SealedKey sealed_key;
    std::string trust_domain;
    std::optional<net::Signer::Root> given{};  // by an operator, the key in PEM or sealed; none: one is made
  };
  // A new root with its key, also signed by the one that it replaces. Errors of sign() and adopt_root. REQUIRES has_key().
  void make_root(Replacement wanted, Done<model::RootReplaceCommand> done);
  // Does that, signs with it, and has both roots judge the certificate; nothing of it is kept. Gives the new root's name.
  void rehearse(Replacement wanted, Done<std::string> done);

  struct Request {
    std::string csr;         // PEM
    std::string sealed_key;  // CaKey::seal_for_request
  };
  // A new key, for an outside CA to certify; nothing of it is kept. REQUIRES has_key().
  void make_request(Done<Request> done);

 private:
  class Workshop;

  template <class T, class Job>
  void submit(const char* client, Job job, Done<T> done);

  std::optional<CaKey> key_;
  std::unique_ptr<Workshop> workshop_;  // used only by jobs
  net::WorkQueue queue_;                // destroyed before the workshop
};

}  // namespace mesh::server
