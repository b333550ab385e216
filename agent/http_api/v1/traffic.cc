// Handlers for /v1/mesh/traffic and /v1/mesh/tax, which summarize how the proxy's metrics change over a
// period.
#include "model/telemetry/traffic.h"
#include "agent/http_api/mesh/current_rights.h"

#include "agent/http_api/call.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "base/text/time_text.h"
#include "model/telemetry/tax.h"
#include "net/loop/timer.h"

namespace mesh::agent {
namespace {

constexpr Duration kSamplePeriodMin = milliseconds(100);
constexpr Duration kSamplePeriodMax = hours(1);
constexpr Duration kRelayedSamplePeriodMax = seconds(20);

using Summarize = void (*)(Call& call, std::string_view before, Duration elapsed);

std::string current_metrics(const Call& call) {
  return call.parts().metrics == nullptr ? std::string() : call.parts().metrics->prometheus_text();
}

class MetricsSample final : public Transfer {
 public:
  MetricsSample(std::unique_ptr<Call> call, FairQuota::Slot slot, Duration period, Summarize summarize)
      : call_(std::move(call)),
        rights_(*call_),
        slot_(std::move(slot)),
        before_(current_metrics(*call_)),
        started_(call_->parts().loop.now()),
        timer_(call_->parts().loop, [this, summarize] {
          call_->rights() = rights_.get();
          if (call_->permits(*need_of(Access::AgentRead, call_->view().local.node().name)))
            summarize(*call_, before_, call_->parts().loop.now() - started_);
          finish();
        }) {
    call_->set_on_closed([this] { finish(); });
    timer_.start_after(period);
  }

 private:
  void finish() {
    timer_.stop();
    call_->parts().samples.remove(*this);
  }

  std::unique_ptr<Call> call_;
  CurrentRights rights_;
  FairQuota::Slot slot_;
  std::string before_;
  MonoTime started_;
  net::Timer timer_;
};

void sample_metrics(std::unique_ptr<Call> call, Summarize summarize) {
  const std::string_view text = call->target().query.get("for").value_or("2s");
  const auto period = parse_duration(text);
  const Duration longest = call->caller().origin_node.empty() ? kSamplePeriodMax : kRelayedSamplePeriodMax;
  if (!period || *period < kSamplePeriodMin || *period > longest) {
    return call->fail(error(Code::Invalid, "for: \"{}\" is not a duration from {} to {}", text,
                            format_duration(kSamplePeriodMin), format_duration(longest))
                          .because(ErrorCause::InvalidDuration));
  }
  Transfers& samples = call->parts().samples;
  const std::string& client = call->caller().client;
  FairQuota::Slot slot = call->parts().mesh->sample_quota.acquire(client);
  if (slot == nullptr)
    return call->fail(error(Code::Overloaded, "too many traffic samples from {}; retry later", client));
  samples.add(std::make_unique<MetricsSample>(std::move(call), std::move(slot), *period, summarize));
}

void reply_with_traffic(Call& call, std::string_view before, Duration elapsed) {
  call.reply_message(model::traffic_between(before, current_metrics(call), elapsed));
}

void reply_with_tax(Call& call, std::string_view before, Duration) {
  const std::string_view service = call.target().query.get("service").value_or("");
  call.reply_message(model::tax_between(before, current_metrics(call), service));
}

}  // namespace

void handlers::mesh_traffic(std::unique_ptr<Call> call) {
  sample_metrics(std::move(call), reply_with_traffic);
}

void handlers::mesh_tax(std::unique_ptr<Call> call) {
  if (call->target().query.get("for")) return sample_metrics(std::move(call), reply_with_tax);
  reply_with_tax(*call, {}, {});
}

}  // namespace mesh::agent
