#include "agent/proxy/udp/meter.h"

#include "base/telemetry/log.h"

namespace mesh::proxy {
namespace {

constexpr Duration kUdpCallTime = seconds(1);
constexpr Duration kUdpLogInterval = seconds(30);

}  // namespace

UdpMeter::UdpMeter(WorkerContext& worker, UdpPair pair)
    : worker_(worker), pair_(std::move(pair)), used_at_(worker.loop().now()) {
  if (pair_.instance == nullptr) return;  // it counts only drops
  const std::string_view direction = direction_name(pair_.direction);
  const std::string& source = pair_.source.text();
  const std::string& destination = pair_.destination.text();
  const CounterFamily& datagrams = worker.metrics().families().udp_datagrams;
  bytes_ = worker.metrics().pair(pair_.direction, source, destination);
  sent_ = datagrams.with({direction, source, destination, "sent"});
  replies_ = datagrams.with({direction, source, destination, "reply"});
}

void UdpMeter::sent(std::size_t bytes) const {
  sent_.add();
  bytes_.sent_bytes.add(bytes);
}

void UdpMeter::replied(std::size_t bytes) const {
  replies_.add();
  bytes_.received_bytes.add(bytes);
}

void UdpMeter::dropped(const EndReport& report, std::uint64_t count) {
  if (!failure_) failure_ = report;
  if (count != 0) count_drops(report.reason, count);
}

void UdpMeter::count_drops(model::ReasonCode reason, std::uint64_t count) {
  const auto [at, fresh] = drops_.try_emplace(reason);
  if (fresh)
    at->second = worker_.metrics().families().udp_dropped.with(
        {direction_name(pair_.direction), pair_.source.text(), pair_.destination.text(), enum_text(reason)});
  at->second.add(count);
}

void UdpMeter::count_call() {
  if (!std::exchange(has_success_, false) && !failure_) return;
  used_at_ = worker_.loop().now();
  const bool failed = failure_.has_value();
  const EndReport report = std::exchange(failure_, std::nullopt).value_or(EndReport{});
  const auto& [direction, source, destination, instance] = pair_;
  const bool inbound = direction == Direction::Inbound;
  const std::string& target = destination.empty() ? report.endpoint : destination.text();
  if (failed) worker_.failures().record({inbound, source.text(), target, report.reason, true}, used_at_);
  if (failed && used_at_ >= next_log_) {
    next_log_ = used_at_ + kUdpLogInterval;
    LOG_INFO("datagrams dropped or delayed", {"side", enum_text(side_of(direction))},
             {"source", source.text()}, {"destination", target}, {"reason", enum_text(report.reason)},
             {"rule", report.rule}, {"text", report.text});
  }
  if (destination.empty()) return;
  const model::CallEnd end{.reason = report.reason};
  model::CallResult result = model::classify_call(end);
  if (failed && result == model::CallResult::Succeeded) result = model::CallResult::Failed;
  worker_.metrics().tcp_call(direction, source.text(), destination, result);
  if (!worker_.call_tally().enabled() || (inbound && !source.is_remote())) return;
  worker_.call_tally().count({.source = source,
                              .destination = destination,
                              .end = end,
                              .result = result,
                              .instance = {destination, instance.get()}});
}

std::shared_ptr<UdpMeter> UdpMeters::of(UdpPair pair) {
  std::string key = fmt::format("{} {} {}", direction_name(pair.direction), pair.source, pair.destination);
  if (pair.instance != nullptr) {
    key += fmt::format(" {} {}", pair.instance->node_id.text(), pair.instance->instance_id);
    pair.instance = std::make_shared<const MeshEndpoint>(*pair.instance);  // the original retains its list
  }
  if (meters_.empty()) timer_.start_after(kUdpCallTime);
  std::shared_ptr<UdpMeter>& meter = meters_[key];
  if (meter == nullptr) meter = std::make_shared<UdpMeter>(worker_, std::move(pair));
  return meter;
}

void UdpMeters::count_calls() {
  for (const auto& [key, meter] : meters_) meter->count_call();
  std::erase_if(meters_, [now = worker_.loop().now()](const auto& entry) {
    return entry.second.use_count() == 1 && now - entry.second->used_at_ >= kUdpLogInterval;
  });
  if (!meters_.empty()) timer_.start_after(kUdpCallTime);
}

}  // namespace mesh::proxy
