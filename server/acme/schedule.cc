#include "server/acme/schedule.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/hash.h"

namespace mesh::server {
namespace {

constexpr Duration kAcmeTransientBackoff = seconds(2);
constexpr Duration kAcmeRejectedBackoff = minutes(1);  // CAs limit failed validations per hour
constexpr Duration kAcmeBackoffMax = hours(1);
// Let's Encrypt suspends a host name after about 1,150 failed validations, and forgives one a day.
constexpr std::uint32_t kAcmeHourlyAttempts = 72;
constexpr Duration kAcmeLateBackoffMax = hours(24);
constexpr std::uint32_t kAcmeResumptionsMax = 16;

WallTime bounded_renewal(const model::AcmeIssued& issued, WallTime wanted) {
  const Duration life = issued.not_after - issued.obtained_at;
  const WallTime earliest = issued.obtained_at + std::clamp<Duration>(life / 3, seconds(5), hours(1));
  return std::max(earliest, std::min(wanted, issued.not_after - life / 6));
}

// The text comes from the CA or a hook, and ends up in logs and terminals.
std::string printable_acme_error(std::string_view text) {
  std::string out = printable_text(text.substr(0, model::kAcmeTextBytesMax), ' ');
  out.erase(out.find_last_not_of(' ') + 1);
  return out;
}

}  // namespace

WallTime acme_due_time(const model::AcmeState& state, const model::AcmeIssuer& issuer) {
  if (state.failures != 0) return state.retry_at;
  if (state.order || !state.issued || state.issued->directory != issuer.directory) return {};
  return state.issued->renew_at;
}

model::AcmeIssued acme_issued(std::string directory, const net::OutsideLeaf& leaf, WallTime now) {
  model::AcmeIssued issued{std::move(directory), leaf.renewal_id, now, leaf.info.not_after};
  const Duration lifetime = leaf.info.not_after - std::max(leaf.info.not_before, WallTime());
  issued.renew_at = bounded_renewal(issued, leaf.info.not_after - lifetime / 3);
  return issued;
}

WallTime advised_renewal(const model::AcmeIssued& issued, AcmeClient::Window window) {
  const WallTime start = bounded_renewal(issued, window.start), end = bounded_renewal(issued, window.end);
  constexpr std::int64_t kPoints = 1024;
  return start + (end - start) / kPoints * static_cast<std::int64_t>(xxh3_64(issued.id) % kPoints);
}

Duration advice_interval(Duration retry_after) {
  return retry_after == Duration{} ? hours(6) : std::max<Duration>(retry_after, minutes(1));
}

void record_acme_failure(model::AcmeState& state, const AcmeClient::Failed& failure, WallTime now) {
  const Duration first = failure.transient ? kAcmeTransientBackoff : kAcmeRejectedBackoff;
  const bool late = !failure.transient && state.failures >= kAcmeHourlyAttempts;
  Duration longest = late ? kAcmeLateBackoffMax : kAcmeBackoffMax;
  // A short-lived certificate needs several attempts before it expires.
  if (state.issued && now < state.issued->not_after)
    longest = std::clamp((state.issued->not_after - state.issued->obtained_at) / 24, kAcmeTransientBackoff,
                         longest);
  const Duration backoff = std::min(first * (1 << std::min<std::uint32_t>(state.failures, 16)), longest);
  ++state.failures;
  state.retry_at = now + std::max(backoff, failure.retry_after);
  state.error = printable_acme_error(failure.message);
  if (!failure.transient || state.failures % kAcmeResumptionsMax == 0) state.order.reset();
}

}  // namespace mesh::server
