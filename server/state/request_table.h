// RequestTable: one version of what commands with a request id came to, so that a retried one is answered, not applied again. The
// table holds the last kRequestsKept of them. Copies are versions (O(1), see base/persistent_set.h).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/persistent_set.h"
#include "base/result.h"
#include "model/rpc/command.h"
#include "model/catalog/row_table.h"

namespace mesh::server {

// The result of a command with a request id is kept while so many further entries are applied.
inline constexpr std::size_t kRequestsKept = 32 * 1024;

// Its key is the entry's index modulo kRequestsKept, 8 bytes big-endian: a new row takes the place of the one to be forgotten.
#define MESH_REQUEST_RECORD_FIELDS(F)                                  \
  F(1, std::string, request_id, "RequestID", "of the command", kBytes) \
  F(2, model::CommandResult, result, "Result", "what it came to")
struct RequestRecord {
  MESH_MESSAGE(RequestRecord, MESH_REQUEST_RECORD_FIELDS)
};
[[nodiscard]] Bytes request_key(std::uint64_t index);

// A record as the table keeps it, in one block of memory. Immutable; any thread.
class RequestRow : public PersistentItem {
 public:
  // hash: model::row_hash of the row as it is stored.
  [[nodiscard]] static PersistentRef<RequestRow> make(const RequestRecord& record, std::uint64_t hash);
  RequestRow(const RequestRow&) = delete;

  [[nodiscard]] ByteView key() const { return {key_.data(), key_.size()}; }  // request_key
  [[nodiscard]] ByteView id() const { return {texts(), id_size_}; }
  [[nodiscard]] ByteView encoded_result() const { return {texts() + id_size_, result_size_}; }
  [[nodiscard]] std::uint64_t hash() const { return hash_; }
  [[nodiscard]] RequestRecord record() const;

 private:
  friend PersistentRef<RequestRow>;
  RequestRow(ByteView key, ByteView id, ByteView result, std::uint64_t hash);
  [[nodiscard]] const char* texts() const { return reinterpret_cast<const char*>(this + 1); }

  std::uint32_t id_size_, result_size_;
  std::array<char, 8> key_;
  std::uint64_t hash_;
  // Behind it: id and encoded result.
};

class RequestTable {
 public:
  // Errors: Corrupt (row); nothing is changed then.
  [[nodiscard]] Status change(const model::RowChange& row);

  // By request id; null: none that is remembered. Rows live until this version changes.
  [[nodiscard]] const RequestRow* find(ByteView id) const { return by_id_.find(id); }

  // As model::next_rows.
  void next_rows(model::RowCursor& cursor, std::size_t bytes_max, std::vector<model::RowChange>& out) const;
  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  [[nodiscard]] std::uint64_t hash() const { return hash_; }

 private:
  PersistentSet<RequestRow, &RequestRow::key> rows_;
  PersistentSet<RequestRow, &RequestRow::id> by_id_;  // the same ones
  std::uint64_t hash_ = 0;
};

}  // namespace mesh::server
