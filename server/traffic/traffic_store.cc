#include "server/traffic/traffic_store.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>

#include "base/os/file.h"
#include "base/os/open_file.h"
#include "base/telemetry/log.h"
#include "base/text/integer.h"
#include "server/traffic/traffic_merge.h"
#include "storage/posix_disk.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(TrafficPull, MESH_TRAFFIC_PULL_FIELDS)
MESH_MESSAGE_TABLE(TrafficPullResponse, MESH_TRAFFIC_PULL_RESPONSE_FIELDS)

namespace {

constexpr std::int64_t kTrafficSecondsMax = 9'000'000'000;  // WallTime overflows a few years later

std::int64_t traffic_seconds(WallTime time) { return time.time_since_epoch() / seconds(1); }

WallTime traffic_time(std::int64_t unix_seconds) {
  return WallTime(seconds(std::clamp<std::int64_t>(unix_seconds, 0, kTrafficSecondsMax)));
}

// Chooses the finest tier that suits the period's length and still covers its start.
std::pair<std::size_t, model::TrafficWindow> plan_traffic_query(const model::TrafficQuery& query,
                                                                WallTime until) {
  const WallTime to = query.to == WallTime() ? until : std::min(std::max(query.to, WallTime()), until);
  const Duration since = std::clamp(query.since, model::kTrafficStep, model::kTrafficPeriodMax);
  const WallTime from =
      query.from == WallTime() ? to - since : std::clamp(query.from, to - model::kTrafficPeriodMax, to);
  std::size_t tier = 0;
  for (; tier + 1 < kTrafficTiers.size(); ++tier) {
    const TrafficTier& limits = kTrafficTiers[tier];
    const Duration retained = limits.step * static_cast<std::int64_t>(limits.files_max - 1);
    if (to - from <= limits.query_max && from >= until - retained) break;
  }
  const Duration step = kTrafficTiers[tier].step;
  const WallTime end = std::min(model::traffic_step_start(to + step - Duration(1), step), until);
  return {tier, {model::traffic_step_start(from, step), end, step}};
}

}  // namespace

std::string TrafficStore::path(std::size_t tier, WallTime start) const {
  return fmt::format("{}/{}-{}", folder_, kTrafficTiers[tier].step / seconds(1), traffic_seconds(start));
}

void TrafficStore::open() {
  storage::PosixDisk disk;
  const auto names = disk.list(folder_);
  if (!names.ok()) return;  // write() creates the folder, or reports why it cannot
  for (const std::string& name : *names) {
    const auto number = parse_integer<std::int64_t>(std::string_view(name).substr(name.find('-') + 1));
    const WallTime start = traffic_time(number.value_or(0));
    for (std::size_t tier = 0; tier < tiers_.size(); ++tier)
      if (path(tier, start) == folder_ + "/" + name) tiers_[tier].try_emplace(start);
  }
}

Result<Bytes> TrafficStore::read(std::size_t tier, WallTime start) const {
  const auto file = tiers_[tier].find(start);
  if (file == tiers_[tier].end()) return error(Code::NotFound, "the step was not recorded");
  if (!file->second.empty()) return Bytes(file->second);
  return read_file(path(tier, start), ByteCount(kTrafficFileBytesMax));
}

Result<model::TrafficStep> TrafficStore::load(std::size_t tier, WallTime start, TrafficDetail detail,
                                              const TakeSlices& take) const {
  MESH_TRY(content, read(tier, start));
  MESH_TRY(step, decode_traffic_file(content, detail, take));
  if (step.start != start || (step.recorded >> (kTrafficTiers[tier].step / model::kTrafficStep)) != 0)
    return error(Code::Corrupt, "{} contains another period", path(tier, start));
  return step;
}

Status TrafficStore::write(const std::string& file, ByteView content) const {
  MESH_TRY_STATUS(make_dirs(folder_));
  struct statvfs disk{};
  if (statvfs(folder_.c_str(), &disk) != 0) return io_error(folder_, errno);
  if (std::uint64_t{disk.f_bavail} * disk.f_frsize < disk_reserve_)
    return error(Code::Io, "less than {} MiB are free in {}", disk_reserve_ >> 20, folder_);
  MESH_TRY(out, OpenFile::open(file, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, 0640));
  return out.write(content);
}

void TrafficStore::erase(std::size_t tier, WallTime start) {
  if (tiers_[tier].erase(start) != 0) (void)remove_tree(path(tier, start));
}

void TrafficStore::put(std::size_t tier, WallTime start, Bytes content, WallTime now) {
  Files& files = tiers_[tier];
  erase(tier, start);
  while (files.size() >= kTrafficTiers[tier].files_max) {
    const WallTime first = files.begin()->first;
    const WallTime last = files.rbegin()->first;
    erase(tier, last - now > now - first ? last : first);
  }
  const Status written = write(path(tier, start), content);
  if (!written.ok() && !failing_) LOG_WARN("cannot save the traffic history", {"why", written.error()});
  failing_ = !written.ok();
  if (written.ok()) {
    files.try_emplace(start);
    return;
  }
  (void)remove_tree(path(tier, start));
  const auto is_unsaved = [](const auto& file) { return !file.second.empty(); };
  if (static_cast<std::size_t>(std::ranges::count_if(files, is_unsaved)) >= kTrafficTiers[tier].unsaved_max)
    files.erase(std::ranges::find_if(files, is_unsaved));
  files.emplace(start, std::move(content));
}

// Merges the steps of the latest period that has data and has ended, unless that is already done.
void TrafficStore::roll_up(std::size_t tier, WallTime now) {
  const Duration length = kTrafficTiers[tier].step;
  const Files& parts = tiers_[tier - 1];
  const auto end = parts.lower_bound(model::traffic_step_start(now, length));
  if (end == parts.begin()) return;
  const WallTime start = model::traffic_step_start(std::prev(end)->first, length);
  if (tiers_[tier].contains(start)) return;
  TrafficMerger merger;
  std::uint64_t recorded = 0;
  bool truncated = false;
  std::uint32_t missing_reports = 0;
  for (auto part = parts.lower_bound(start); part != end; ++part) {
    const auto step = load(tier - 1, part->first, TrafficDetail::Pairs);
    if (!step.ok()) continue;
    for (const model::PairCounts& pair : step->pairs) merger.add(pair);
    // All of a step's slices at once would take as much memory as the total.
    const auto sliced = load(tier - 1, part->first, TrafficDetail::Slices,
                             [&merger](const model::PairCounts& pair, ListOf<model::TrafficSlice> slices) {
                               merger.add({pair.source, pair.destination, {}, std::move(slices)});
                             });
    recorded |= step->recorded << ((step->start - start) / model::kTrafficStep);
    truncated = truncated || step->truncated || !sliced.ok();
    missing_reports += step->missing_reports;
  }
  model::TrafficStep total = merger.take();
  total.start = start;
  total.recorded = recorded;
  total.missing_reports = missing_reports;
  total.truncated = total.truncated || truncated;
  put(tier, start, encode_traffic_file(total), now);
}

void TrafficStore::record(const model::TrafficStep& step) {
  for (std::size_t tier = 1; tier < tiers_.size(); ++tier) {
    roll_up(tier, step.start);  // a period that ended during a gap
    erase(tier, model::traffic_step_start(step.start, kTrafficTiers[tier].step));  // if the clock went back
  }
  put(0, step.start, encode_traffic_file(step), step.start);
  for (std::size_t tier = 1; tier < tiers_.size(); ++tier) roll_up(tier, step.start + model::kTrafficStep);
}

// Falls back to the next finer tier for a step that is unfinished, missing or unreadable.
void TrafficStore::collect(std::size_t tier, WallTime start, WallTime to, TrafficDetail detail,
                           model::TrafficAggregator& out) const {
  const WallTime end = start + kTrafficTiers[tier].step;
  if (end <= to && tiers_[tier].contains(start)) {
    const auto step = load(tier, start, detail);
    if (step.ok() && step->recorded != 0) return out.add(*step);
  }
  if (tier == 0) return;
  for (WallTime part = start; part < std::min(end, to); part += kTrafficTiers[tier - 1].step)
    collect(tier - 1, part, to, detail, out);
}

model::TrafficHistory TrafficStore::query(const model::TrafficQuery& query, model::Rights rights,
                                          WallTime until) const {
  const auto [tier, window] = plan_traffic_query(query, until);
  model::TrafficAggregator aggregator(query, std::move(rights), window);
  const TrafficDetail detail = query.by.empty() ? TrafficDetail::Pairs : TrafficDetail::Slices;
  for (WallTime start = window.from; start < window.to; start += window.step)
    collect(tier, start, window.to, detail, aggregator);
  return aggregator.finish();
}

model::TrafficStepPtr TrafficStore::first_step(WallTime from, WallTime to) const {
  for (auto file = tiers_[0].lower_bound(from); file != tiers_[0].end() && file->first < to; ++file)
    if (auto step = load(0, file->first, TrafficDetail::Slices); step.ok())
      return std::make_shared<const model::TrafficStep>(std::move(*step));
  return nullptr;
}

TrafficPull TrafficStore::position(WallTime until) const {
  TrafficPull pull;
  for (std::size_t tier = 0; tier < tiers_.size(); ++tier) {
    const auto later = tiers_[tier].upper_bound(until - kTrafficTiers[tier].step);
    pull.after.push_back(later == tiers_[tier].begin() ? 0 : traffic_seconds(std::prev(later)->first));
  }
  return pull;
}

std::optional<TrafficPullResponse> TrafficStore::next(const TrafficPull& pull, WallTime until) const {
  for (std::size_t tier = 0; tier < std::min(tiers_.size(), pull.after.size()); ++tier) {
    const WallTime after = traffic_time(pull.after[tier]);
    const WallTime last = until - kTrafficTiers[tier].step;
    if (after > std::max(last, WallTime())) return TrafficPullResponse{.until = until};
    const Files& files = tiers_[tier];
    for (auto file = files.upper_bound(after); file != files.end() && file->first <= last; ++file)
      if (auto content = read(tier, file->first); content.ok() && !content->empty())
        return TrafficPullResponse{until, static_cast<std::uint32_t>(tier), traffic_seconds(file->first),
                                   std::move(*content)};
  }
  return std::nullopt;
}

model::TrafficStepPtr TrafficStore::accept(TrafficPullResponse response) {
  auto step = decode_traffic_file(response.file, TrafficDetail::Slices);
  if (!step.ok() || response.tier >= tiers_.size() || step->start != traffic_time(response.start))
    return nullptr;
  put(response.tier, step->start, std::move(response.file), traffic_time(traffic_seconds(response.until)));
  return response.tier == 0 ? std::make_shared<const model::TrafficStep>(std::move(*step)) : nullptr;
}

}  // namespace mesh::server
