// Sends the quota ledger's counts to the leader and fetches the totals, while this host runs a gateway whose
// routes require API keys. Agent loop. The constructor's arguments must outlive the object.
#pragma once

#include "agent/proxy/usage/api_meter.h"
#include "agent/service.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

inline constexpr Duration kQuotaReportInterval = seconds(2);
inline constexpr Duration kQuotaReportGapMin = milliseconds(20);
inline constexpr Duration kQuotaFlushTimeMax = seconds(1);

class QuotaReports final : public AgentService {
 public:
  QuotaReports(net::Loop& loop, net::RpcChannel& servers, proxy::ApiMeter& meter, MetricRegistry& metrics);
  ~QuotaReports() override { meter_.set_on_urgent(nullptr); }

  void on_view(const AgentViewPtr& view) override;
  void add_facts(DoctorFacts& facts) const override;
  // Reports now, because the process is about to end. `done` runs once the leader has everything, after a
  // failure, or after kQuotaFlushTimeMax.
  void flush(UniqueFunction<void()> done);

 private:
  void hurry();
  void update_shares();
  void send();
  void on_reply(const model::QuotaReport& report, const Result<Bytes>& reply);
  void end_flush();

  net::Loop& loop_;
  net::RpcChannel& servers_;
  proxy::ApiMeter& meter_;
  Counter failures_;
  std::optional<std::pair<std::uint64_t, std::uint64_t>> seen_;  // config index and local revision
  std::set<std::string> gateways_;                               // local services with an ingress
  AgentViewPtr view_;                                            // only while there are gateways
  bool active_ = false;
  std::string failure_;  // of the last report
  MonoTime sent_at_{};
  std::unique_ptr<net::RpcCall> call_;
  bool in_flight_ = false;
  UniqueFunction<void()> on_flushed_;
  net::CallbackScope callbacks_;
  net::Timer timer_;
  net::Timer flush_timer_;
};

}  // namespace mesh::agent
