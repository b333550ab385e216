#include "server/traffic/traffic_file.h"

#include <algorithm>
#include <bit>
#include <numeric>
#include <unordered_map>

#include "base/hash.h"
#include "base/schema/wire.h"

namespace mesh::server {
namespace {

constexpr std::string_view kTrafficMagic = "meshtraf";
constexpr std::uint32_t kTrafficFileVersion = 1;
constexpr std::size_t kTrafficHeaderBytes = 20;
constexpr std::size_t kTrafficBodyBytesMax = kTrafficFileBytesMax - kTrafficHeaderBytes;
constexpr std::size_t kTrafficNameBytesMax = 1024;
constexpr std::size_t kLatencyBuckets = model::kTrafficLatencyBounds.size() + 1;
// A slice's extras follow its latencies in one list, where releases up to 0.3.0 skip them.
constexpr std::size_t kSliceListMax = kLatencyBuckets + static_cast<std::size_t>(model::SliceCount::End);
static_assert(kSliceListMax <= 64 && model::TrafficColumn::End <= 64, "each count has a bit in a mask");

// Borrows the names that it writes.
class StepWriter {
 public:
  void name(std::string_view text) {
    const auto [known, is_new] = names_.try_emplace(text, names_.size() + 1);
    wire.varint(is_new ? 0 : known->second);
    if (is_new) wire.bytes(text);
  }
  void counts(const std::vector<std::uint64_t>& values, const std::vector<std::uint64_t>& extras = {}) {
    std::uint64_t mask = 0;
    for (std::size_t i = 0; i < values.size(); ++i)
      if (values[i] != 0) mask |= std::uint64_t{1} << i;
    for (std::size_t i = 0; i < extras.size(); ++i)
      if (extras[i] != 0) mask |= std::uint64_t{1} << (kLatencyBuckets + i);
    wire.varint(mask);
    for (const auto* list : {&values, &extras})
      for (const std::uint64_t value : *list)
        if (value != 0) wire.varint(value);
  }

  Bytes body;
  WireWriter wire{body};

 private:
  std::unordered_map<std::string_view, std::size_t> names_;
};

class StepReader {
 public:
  explicit StepReader(ByteView body) : wire(body) {}

  std::string_view name() {
    const std::uint64_t number = wire.varint();
    if (number == 0) names_.push_back(wire.bytes());
    valid_ = valid_ && number <= names_.size() && names_.back().size() <= kTrafficNameBytesMax;
    if (!valid_) return {};
    return number == 0 ? names_.back() : names_[number - 1];
  }
  // Skips the values from position `size_max` on, which a newer version may add.
  void counts(std::vector<std::uint64_t>& values, std::size_t size_max) {
    std::uint64_t mask = wire.varint();
    values.resize(std::max(values.size(), std::min<std::size_t>(std::bit_width(mask), size_max)));
    for (; mask != 0; mask &= mask - 1) {
      const auto position = static_cast<std::size_t>(std::countr_zero(mask));
      const std::uint64_t value = wire.varint();
      if (position < size_max) values[position] = value;
    }
  }
  std::size_t below(std::uint64_t limit) {
    const std::uint64_t value = wire.varint();
    valid_ = valid_ && value < limit;
    return valid_ ? value : 0;
  }
  [[nodiscard]] bool ok() const { return valid_ && wire.ok(); }

  WireReader wire;

 private:
  std::vector<std::string_view> names_;
  bool valid_ = true;
};

void write_slices(StepWriter& out, const std::vector<const model::PairCounts*>& pairs) {
  std::vector<std::size_t> order(pairs.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::ranges::stable_sort(order, std::greater(), [&pairs](std::size_t i) {
    return std::pair(
        pairs[i]->counts[model::TrafficColumn::Errors],
        pairs[i]->counts[model::TrafficColumn::Calls] + pairs[i]->counts[model::TrafficColumn::Turns]);
  });
  for (const std::size_t i : order) {
    if (pairs[i]->slices.empty()) continue;
    const std::size_t size = out.body.size();
    out.wire.varint(i);
    out.wire.varint(pairs[i]->slices.size());
    for (const model::TrafficSlice& slice : pairs[i]->slices) {
      out.wire.varint(slice.dimension);
      out.name(slice.value);
      for (const std::uint64_t count : {slice.calls, slice.errors, slice.retried}) out.wire.varint(count);
      out.counts(slice.latencies, slice.extras);
    }
    if (out.body.size() > kTrafficBodyBytesMax) return out.body.resize(size);
  }
}

void read_slices(StepReader& in, std::vector<model::PairCounts>& pairs, const TakeSlices& take) {
  std::vector<std::uint64_t> list;
  while (in.ok() && !in.wire.done()) {
    const std::size_t index = in.below(pairs.size());
    for (std::uint64_t left = in.wire.varint(); left != 0 && in.ok(); --left) {
      model::TrafficSlice& slice = pairs[index].slices.emplace_back();
      slice.dimension = static_cast<std::uint32_t>(in.below(256));
      slice.value = in.name();
      for (std::uint64_t* count : {&slice.calls, &slice.errors, &slice.retried}) *count = in.wire.varint();
      list.clear();
      in.counts(list, kSliceListMax);
      if (list.size() > kLatencyBuckets) {
        slice.extras.assign(list.begin() + kLatencyBuckets, list.end());
        list.resize(kLatencyBuckets);
        while (!list.empty() && list.back() == 0) list.pop_back();
      }
      slice.latencies = list;
    }
    if (take && in.ok()) take(pairs[index], std::exchange(pairs[index].slices, {}));
  }
}

}  // namespace

Bytes frame_traffic_file(ByteView body) {
  Bytes file(kTrafficMagic);
  append_be32(file, kTrafficFileVersion);
  append_be64(file, xxh3_64(body));
  file += body;
  return file;
}

Bytes encode_traffic_file(const model::TrafficStep& step) {
  for (std::size_t names_max = kTrafficNameBytesMax;; names_max = names_max * 3 / 4) {
    std::vector<const model::PairCounts*> pairs;
    for (const model::PairCounts& pair : step.pairs)
      if (pair.source.size() + pair.destination.size() < names_max) pairs.push_back(&pair);
    StepWriter out;
    out.wire.varint(static_cast<std::uint64_t>(step.start.time_since_epoch().count()));
    out.wire.varint(step.recorded);
    // Releases up to 0.4.0 read any value but zero as `truncated`.
    const bool truncated = step.truncated || pairs.size() < step.pairs.size();
    out.wire.varint(std::uint64_t{step.missing_reports} << 1 | (truncated ? 1U : 0U));
    out.wire.varint(pairs.size());
    for (const model::PairCounts* pair : pairs) {
      out.name(pair->source);
      out.name(pair->destination);
      out.counts(pair->counts);
    }
    if (out.body.size() > kTrafficBodyBytesMax) continue;
    write_slices(out, pairs);
    return frame_traffic_file(out.body);
  }
}

Result<model::TrafficStep> decode_traffic_file(ByteView file, TrafficDetail detail, const TakeSlices& take) {
  if (file.size() < kTrafficHeaderBytes || file.size() > kTrafficFileBytesMax ||
      !file.starts_with(kTrafficMagic))
    return error(Code::Corrupt, "not a traffic history file");
  if (const std::uint32_t version = read_be32(file.substr(8)); version != kTrafficFileVersion)
    return error(Code::Unsupported, "unknown version {} of a traffic history file", version);
  const ByteView body = file.substr(kTrafficHeaderBytes);
  if (read_be64(file.substr(12)) != xxh3_64(body))
    return error(Code::Corrupt, "wrong checksum in a traffic history file");
  StepReader in(body);
  model::TrafficStep step;
  step.start = WallTime(Duration(static_cast<std::int64_t>(in.wire.varint())));
  step.recorded = in.wire.varint();
  const std::uint64_t losses = in.wire.varint();
  step.truncated = (losses & 1) != 0;
  step.missing_reports = static_cast<std::uint32_t>(losses >> 1);
  step.pairs.resize(in.below(model::kTrafficPairsMax + 1));
  for (model::PairCounts& pair : step.pairs) {
    pair.source = in.name();
    pair.destination = in.name();
    pair.counts.resize(model::TrafficColumn::End);
    in.counts(pair.counts, model::TrafficColumn::End);
  }
  if (detail == TrafficDetail::Slices) read_slices(in, step.pairs, take);
  if (!in.ok()) return error(Code::Corrupt, "malformed traffic history file");
  return step;
}

}  // namespace mesh::server
