// Reports the result of an attempt to load balancing, adaptive limits and telemetry. It is a view that lives
// for one expression. Worker loop only.
#pragma once

#include <optional>

#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/http/stages.h"
#include "agent/proxy/telemetry/mesh_tax.h"

namespace mesh::proxy {

class AttemptFeedback {
 public:
  // `instances`, `attempt` and `stream` are the call's own or its hedge's. `stream` may be null.
  AttemptFeedback(HttpCalls& calls, HttpCall& call, Attempts& instances, HttpAttempt& attempt,
                  const net::HttpStream* stream)
      : calls_(calls), call_(call), instances_(instances), attempt_(attempt), stream_(stream) {}

  // `there` is the time that another agent has reported.
  void succeeded(const std::optional<TimeShares>& there = std::nullopt);
  void failed(const EndReport& report);
  // An error that is not the instance's fault.
  void returned_error();
  // The client stopped waiting.
  void given_up();
  // New calls go elsewhere, although this one may still succeed.
  void avoid_instance(const EndReport& why);
  // The instance gets no new calls for this long.
  void rest(Duration time);
  void heed_retry_after(const net::HttpHeaders& headers);
  // Tells the calling agent, in the response's headers, where the time was spent. The last agent counts it.
  void report_times(net::HttpHeaders& response, const std::optional<TimeShares>& there);
  // Records the attempt's own span, because another attempt follows.
  void end_span(const EndReport& why);

 private:
  [[nodiscard]] const ServiceName& service() const;
  [[nodiscard]] bool expired_in_pool(MonoTime now) const;
  void eject_outliers(MonoTime now);

  HttpCalls& calls_;
  HttpCall& call_;
  Attempts& instances_;
  HttpAttempt& attempt_;
  const net::HttpStream* stream_;
};

}  // namespace mesh::proxy
