// Outliers: which instances of a service do clearly worse than the others with the same requests. They are compared by median and median
// absolute deviation, which a few bad ones do not move (Rousseeuw and Croux, JASA 88(424), 1993). Pure; any thread.
//
// - failures: the share of requests that fail is above the median by more than a tenth, than four standard errors of so many requests, and
//   than three deviations.
// - slowness: the geometric mean of the times to answer, which a few long requests do not move either, is above the median by a factor of
//   three, by 5 ms, and by three deviations.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/time.h"

namespace mesh::proxy {

inline constexpr std::size_t kComparedMin = 3;         // instances
inline constexpr std::uint32_t kComparedRequestsMin = 50;  // of each

// The requests of one instance since the last comparison.
class RequestSample {
 public:
  void failed() { ++requests_, ++failures_; }
  void answered(Duration took);
  [[nodiscard]] std::uint32_t requests() const { return requests_; }
  [[nodiscard]] double failures() const { return static_cast<double>(failures_) / requests_; }
  // Of those that were answered: the mean of the logarithms of nanoseconds. REQUIRES one.
  [[nodiscard]] double log_time() const { return log_times_ / (requests_ - failures_); }
  [[nodiscard]] bool has_times() const { return timed_ && requests_ - failures_ >= kComparedRequestsMin / 2; }
  // Only its failures are compared.
  void forget_times() { timed_ = false; }

 private:
  std::uint32_t requests_ = 0;
  std::uint32_t failures_ = 0;
  double log_times_ = 0;
  bool timed_ = true;
};

struct Outlier {
  std::size_t at = 0;          // in the samples
  Duration slower_than{};      // what a good instance takes at most; 0: it fails too often
  std::string why;             // for people
};

// Samples of fewer than kComparedRequestsMin requests are left out. Fewer than kComparedMin others: nobody is an outlier.
[[nodiscard]] std::vector<Outlier> find_outliers(std::span<const RequestSample> samples);

}  // namespace mesh::proxy
