#include "model/telemetry/traffic_report_reader.h"

#include "base/schema/wire.h"

namespace mesh::model {
namespace {

// Keeps the capacity.
template <class Container>
Container emptied(Container& container) {
  container.clear();
  return std::move(container);
}

// Overwrites the elements of `list` with those of the field `row`. `decode_element` returns whether it could.
template <class Element, class Decode>
bool overwrite_list(ByteView in, const FieldRow& row, ListOf<Element>& list, std::size_t& elements_left,
                    const Decode& decode_element) {
  WireReader wire(in);
  std::size_t count = 0;
  std::uint32_t number = 0;
  WireType type{};
  while (wire.next(number, type)) {
    if (number != row.number) {
      wire.skip(type);
      continue;
    }
    if (type != WireType::Length || elements_left == 0) return false;
    --elements_left;
    if (count == list.size()) list.emplace_back();
    if (!decode_element(wire.bytes(), list[count++])) return false;
  }
  list.resize(count);
  return wire.ok();
}

bool overwrite_slice(ByteView in, TrafficSlice& slice) {
  slice = {
      .value = emptied(slice.value), .latencies = emptied(slice.latencies), .extras = emptied(slice.extras)};
  return decode_message(in, TrafficSlice::table(), &slice, {}).ok();
}

// Decodes the fields other than `skipped`.
template <Message M>
class PartialDecoder {
 public:
  explicit PartialDecoder(std::string_view skipped) {
    for (const FieldRow& row : M::table().rows)
      if (row.name == skipped)
        skipped_ = &row;
      else
        rows_.push_back(row);
  }
  [[nodiscard]] bool decode(ByteView in, M& message) const {
    return decode_message(in, {M::table().name, rows_}, &message, {}).ok();
  }
  [[nodiscard]] const FieldRow& skipped() const { return *skipped_; }

 private:
  std::vector<FieldRow> rows_;
  const FieldRow* skipped_ = nullptr;
};

bool overwrite_pair(ByteView in, PairCounts& pair, std::size_t& elements_left) {
  static const PartialDecoder<PairCounts> decoder("slices");
  pair = {emptied(pair.source), emptied(pair.destination), emptied(pair.counts), std::move(pair.slices)};
  return decoder.decode(in, pair) &&
         overwrite_list(in, decoder.skipped(), pair.slices, elements_left, overwrite_slice);
}

}  // namespace

TrafficReport* TrafficReportReader::read(ByteView in) {
  static const PartialDecoder<TrafficReport> decoder("pairs");
  if (in.size() > kReusedReportBytesMax) return nullptr;
  if (++reuses_ % kReportReusesMax == 0) report_ = {};
  report_ = {.pairs = std::move(report_.pairs)};
  std::size_t elements_left = kReusedReportElementsMax;
  const auto overwrite = [&elements_left](ByteView body, PairCounts& pair) {
    return overwrite_pair(body, pair, elements_left);
  };
  const bool whole = decoder.decode(in, report_) &&
                     overwrite_list(in, decoder.skipped(), report_.pairs, elements_left, overwrite);
  return whole ? &report_ : nullptr;
}

}  // namespace mesh::model
