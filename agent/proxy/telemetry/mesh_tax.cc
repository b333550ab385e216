#include "agent/proxy/telemetry/mesh_tax.h"

#include <fmt/compile.h>

#include <algorithm>
#include <charconv>

namespace mesh::proxy {

namespace {

// Nanoseconds, at the start of `text`, which is left behind them. None: no such number.
std::optional<Duration> take_number(std::string_view& text) {
  std::int64_t count = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (failure != std::errc() || count < 0) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return Duration(count);
}

}  // namespace

TimeShares split_time(const RequestTimes& here, const std::optional<TimeShares>& there) {
  const Duration waited = std::max(here.answered - here.sent_on, Duration{});
  TimeShares shares{.mesh = std::max(here.sent_on - here.received, Duration{}) + std::max(here.passed_on - here.answered, Duration{}), .application = waited};
  if (!there) return shares;
  shares.application = std::min(there->application, waited);
  const Duration mesh_there = std::min(there->mesh, waited - shares.application);
  shares.mesh += mesh_there;
  shares.network = waited - shares.application - mesh_there;
  return shares;
}

RecycledBytes times_text(const TimeShares& shares) {
  char text[48];
  return {text, fmt::format_to(text, FMT_COMPILE("{} {}"), shares.mesh.count(), shares.application.count())};
}

std::optional<TimeShares> parse_times(std::string_view text) {
  const auto mesh = take_number(text);
  if (!mesh || !text.starts_with(' ')) return std::nullopt;
  text.remove_prefix(1);
  const auto application = take_number(text);
  if (!application || !text.empty()) return std::nullopt;
  return TimeShares{.mesh = *mesh, .application = *application};
}

}  // namespace mesh::proxy
