// Limits the share of the agent loop that the xDS streams of one service use. No I/O.
#pragma once

#include "base/token_bucket.h"

namespace mesh::agent::xds {

inline constexpr int kCpuShareDivisor = 10;  // a tenth of the loop
inline constexpr Duration kCpuBurst = milliseconds(250);
inline constexpr Duration kCpuBatch = milliseconds(20);
inline constexpr Duration kCpuDebtMax = seconds(1);

class CpuBudget {
 public:
  void charge(Duration used, MonoTime now) { bucket_.charge(now, used * kCpuShareDivisor); }
  // Updates wait until this time.
  [[nodiscard]] MonoTime available_at() const { return bucket_.ready_at(); }
  // When a waiting stream tries again. Otherwise thousands would wake for a budget that serves only one.
  [[nodiscard]] MonoTime resume_at() const { return bucket_.ready_at(kCpuBatch * kCpuShareDivisor); }
  // Requests are parsed even while updates wait. If they alone exceed the share, they must be rejected.
  [[nodiscard]] bool is_exhausted(MonoTime now) const {
    return bucket_.used(now) > kCpuDebtMax * kCpuShareDivisor;
  }

 private:
  TokenBucket bucket_{kCpuBurst * kCpuShareDivisor};
};

}  // namespace mesh::agent::xds
