#include "server/state/request_table.h"

#include <algorithm>

#include "base/check.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(RequestRecord, MESH_REQUEST_RECORD_FIELDS)

Bytes request_key(std::uint64_t index) {
  Bytes key;
  append_be64(key, index % kRequestsKept);
  return key;
}

PersistentRef<RequestRow> RequestRow::make(const RequestRecord& record, std::uint64_t hash) {
  const Bytes result = encode(record.result);
  return PersistentRef<RequestRow>::make(record.request_id.size() + result.size(), request_key(record.result.index), record.request_id, result, hash);
}

RequestRow::RequestRow(ByteView key, ByteView id, ByteView result, std::uint64_t hash)
    : id_size_(static_cast<std::uint32_t>(id.size())), result_size_(static_cast<std::uint32_t>(result.size())), hash_(hash) {
  std::copy_n(key.begin(), key_.size(), key_.begin());
  char* texts = reinterpret_cast<char*>(this + 1);
  std::copy(result.begin(), result.end(), std::copy(id.begin(), id.end(), texts));
}

RequestRecord RequestRow::record() const {
  Result<model::CommandResult> result = decode<model::CommandResult>(encoded_result());
  CHECK(result.ok(), "{}", result.error().message);
  return {.request_id = std::string(id()), .result = std::move(*result)};
}

Status RequestTable::change(const model::RowChange& row) {
  PersistentRef<RequestRow> next;
  if (row.value) {
    MESH_TRY(record, decode<RequestRecord>(*row.value).context("while reading the result of a command"));
    if (request_key(record.result.index) != row.key) return error(Code::Corrupt, "the result of a command does not belong to its key");
    next = RequestRow::make(record, model::row_hash(row.table_id, row.key, *row.value));
  }
  if (const RequestRow* before = rows_.find(row.key)) {
    hash_ -= before->hash();
    if (by_id_.find(before->id()) == before) by_id_.erase(before->id());
  }
  if (next) {
    hash_ += next->hash();
    by_id_.set(next);
    rows_.set(std::move(next));
  } else {
    rows_.erase(row.key);
  }
  return {};
}

void RequestTable::next_rows(model::RowCursor& cursor, std::size_t bytes_max, std::vector<model::RowChange>& out) const {
  model::next_rows(rows_, model::kTableRequests, cursor, bytes_max, out,
                   [](const RequestRow& row) { return model::RowChange{model::kTableRequests, Bytes(row.key()), encode(row.record())}; });
}

}  // namespace mesh::server
