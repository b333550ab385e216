#include "server/rpc/topic_journal.h"

namespace mesh::server {
namespace {

// An agent that has missed more gets a snapshot, which is sent in pieces.
constexpr std::size_t kMissedBytesMax = std::size_t{1} << 20;
constexpr std::size_t kMissedChangesMax = 4096;
constexpr std::size_t kJournalRecordOverhead = 160;  // allocations, and the entry of a new subject

}  // namespace

void TopicJournal::add(Subject subject, std::uint64_t hash_before, std::span<const model::RowChange> rows) {
  if (rows.empty()) return;
  auto keys = std::make_shared<RowKeys>();
  keys->reserve(rows.size());
  std::size_t bytes = 0;
  std::size_t memory = sizeof(Record) + kJournalRecordOverhead + subject.second.size();
  for (const model::RowChange& row : rows) {
    keys->emplace_back(row.table_id, row.key);
    bytes += row.key.size() + (row.value ? row.value->size() : 0);
    memory += sizeof(RowKeys::value_type) + row.key.size();
  }
  const auto latest = latest_.try_emplace(std::move(subject), 0).first;
  const std::uint64_t previous = std::exchange(latest->second, first_ + records_.size());
  records_.push_back({latest, previous, hash_before, bytes, memory, std::move(keys)});
  for (memory_ += memory; memory_ > memory_max_; ++first_) {
    const Record& oldest = records_.front();
    if (oldest.subject->second == first_) latest_.erase(oldest.subject);
    memory_ -= oldest.memory;
    records_.pop_front();
  }
}

bool TopicJournal::collect(const Subject& subject, std::uint64_t hash, MissedRows& missed) const {
  const auto latest = latest_.find(subject);
  for (std::uint64_t number = latest == latest_.end() ? 0 : latest->second; number >= first_;) {
    const Record& record = records_[number - first_];
    missed.changes.push_back(record.keys);
    missed.bytes += record.bytes;
    if (missed.bytes > kMissedBytesMax || missed.changes.size() > kMissedChangesMax) return false;
    if (record.hash_before == hash) return true;
    number = record.previous;
  }
  return false;
}

}  // namespace mesh::server
