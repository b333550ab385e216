// Remembers which rows the latest deltas changed in each topic and table, so that an agent with a partial
// catalog can resume. It finds an agent's position by hash, not by index. No I/O; one thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <span>

#include "model/catalog/tables.h"

namespace mesh::server {

using RowKeys = std::vector<std::pair<model::TableId, Bytes>>;

// What one agent has missed. A row is listed once for each of its changes.
struct MissedRows {
  std::vector<std::shared_ptr<const RowKeys>> changes{};
  std::size_t bytes = 0;  // of their keys and values
};

class TopicJournal {
 public:
  // A table with an empty key, or kTableTopics with the key of a topic.
  using Subject = std::pair<model::TableId, Bytes>;

  explicit TopicJournal(std::size_t memory_max) : memory_max_(memory_max) {}
  TopicJournal(const TopicJournal&) = delete;
  TopicJournal& operator=(const TopicJournal&) = delete;

  // Once a subject has a record, each of its later changes must be added too.
  void add(Subject subject, std::uint64_t hash_before, std::span<const model::RowChange> rows);
  // Appends the subject's changes since it last had `hash`. False if it had that hash in no retained version,
  // or if the total becomes too large for one message.
  [[nodiscard]] bool collect(const Subject& subject, std::uint64_t hash, MissedRows& missed) const;

 private:
  using Latest = std::map<Subject, std::uint64_t>;  // the number of each subject's newest record
  struct Record {
    Latest::iterator subject;
    std::uint64_t previous = 0;  // the number of the subject's preceding record
    std::uint64_t hash_before = 0;
    std::size_t bytes = 0;
    std::size_t memory = 0;
    std::shared_ptr<const RowKeys> keys;
  };

  std::size_t memory_max_;
  std::size_t memory_ = 0;
  std::deque<Record> records_;
  std::uint64_t first_ = 1;  // the number of the oldest record
  Latest latest_;
};

}  // namespace mesh::server
