// IdentityService: Join, Sign, TokenCheck, JoinTokenCreate, JoinTokenList (model/rpc/protocol.h): who is let in and gets which
// certificate. Only a leader answers them; other servers pass them on (LeaderCalls).
//
//   request -> may this caller? -> read the CSR (worker) -> may this key? -> propose Admit or LeafIssued -> committed and
//   not refused -> sign (worker) -> answer
//
// Recording precedes handing out: what was signed is known to every server, and a certificate that was recorded and got lost
// on its way harms nobody.
//
// Thread: the raft loop. Limits: kIssuingMax requests for certificates under way,
// kCsrBytesMax; refusals of guesses are delayed (LateRefusals).
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "model/identity/join_ticket.h"
#include "model/rpc/protocol.h"
#include "server/auth/jwt_verifier.h"
#include "server/auth/late_refusals.h"
#include "server/auth/rejected_joins.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class IdentityService final : public Service {
 public:
  static constexpr std::size_t kIssuingMax = 256;
  static constexpr std::size_t kCsrBytesMax = 4096;
  static constexpr std::size_t kJoinRequestBytesMax = 16 * 1024;

  // refusal_delay: of LateRefusals.
  IdentityService(ServiceParts parts, Duration refusal_delay);
  ~IdentityService() override;

  void serve(RpcService& rpc) override;
  [[nodiscard]] const RejectedJoins& rejected_joins() const { return rejected_joins_; }

 private:
  class Issue;
  struct Wanted;

  void join(const Request<model::JoinRequest>& request, net::RpcReply reply);
  void sign(const Request<model::SignRequest>& request, net::RpcReply reply);
  void token_check(const Request<model::TokenCheckRequest>& request, net::RpcReply reply);
  void join_token_create(const Request<model::JoinTokenCreateRequest>& request, net::RpcReply reply);
  void join_token_list(const Request<model::JoinTokenListRequest>& request, net::RpcReply reply);

  [[nodiscard]] const State& state() const { return parts_.state(); }
  [[nodiscard]] Status check_serving() const;
  [[nodiscard]] Status check_can_sign() const;
  [[nodiscard]] Status check_join(const model::JoinRequest& request) const;
  [[nodiscard]] bool may_know(const model::JoinRequest& request) const;
  [[nodiscard]] Result<model::JoinTicket> new_ticket(model::JoinKind kind) const;

  void join_with_jwt(Wanted wanted, const std::string& method, const model::JoinRequest& request, net::RpcReply reply);
  void issue(Wanted wanted, Bytes csr, net::RpcReply reply);
  void remove(Issue& issue);
  void answer(net::RpcReply reply, bool join, Result<Bytes> result);
  void refuse_late(net::RpcReply reply, std::string_view call, Error why);

  ServiceParts parts_;
  CounterFamily requests_;
  Gauge under_way_;
  LateRefusals refusals_;
  RejectedJoins rejected_joins_;
  std::list<std::unique_ptr<Issue>> issuing_;
  JwtVerifier verifier_{parts_};
};

}  // namespace mesh::server
