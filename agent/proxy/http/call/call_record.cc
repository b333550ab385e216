#include "agent/proxy/http/call/call_record.h"

#include <algorithm>

#include "agent/proxy/http/call/attempt_outcome.h"

namespace mesh::proxy {
namespace {

// A client that half-closes and still wants the response does so right after its request.
constexpr Duration kHalfCloseDelayMax = milliseconds(100);

}  // namespace

// Closing and half-closing look the same, so the request continues. Only its result changes.
void CallRecord::on_client_closed(MonoTime now) {
  if (now - received_at_ >= kHalfCloseDelayMax)
    abandoned_ms_ =
        static_cast<std::uint32_t>(std::min<std::int64_t>(to_millis(now - arrived_at_), UINT32_MAX));
}

Duration CallRecord::tally_until(Duration age) {
  const Duration before = tallied();
  tallied_ms_ = static_cast<std::uint32_t>(to_millis(std::max(age, before)));
  return tallied() - before;
}

model::CallEnd CallRecord::conclude(model::CallEnd end) const {
  if (abandoned_ms_ != 0) [[unlikely]] {
    if (!broke_off(end.reason) && !refusal_ && end.status < 500 &&
        !model::is_grpc_server_error(end.grpc_status))
      return {.reason = model::ReasonCode::ResetBySource,
              .http = true,
              .public_client = end.public_client,
              .took = milliseconds(abandoned_ms_)};
  }
  // Without a response or after an upgrade, the refusal belongs to an earlier attempt.
  if (refusal_ && !broke_off(end.reason) && end.responded && !end.established) end.reason = *refusal_;
  return end;
}

}  // namespace mesh::proxy
