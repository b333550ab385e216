#include "server/traffic/flow_file.h"

#include "base/hash.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(CallCounts, MESH_CALL_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(StoredFlow, MESH_STORED_FLOW_FIELDS)
MESH_MESSAGE_TABLE(StoredDirectFlow, MESH_STORED_DIRECT_FLOW_FIELDS)
MESH_MESSAGE_TABLE(RecordLoss, MESH_RECORD_LOSS_FIELDS)
MESH_MESSAGE_TABLE(StoredRecord, MESH_STORED_RECORD_FIELDS)

namespace {

constexpr std::string_view kFlowFileMagic = "meshcall";
constexpr std::uint32_t kFlowFileVersion = 1;
constexpr std::size_t kFlowFileBodyOffset = 20;
constexpr std::size_t kFlowFileRecordOffset = 28;

}  // namespace

Bytes frame_flow_file(ByteView body) {
  Bytes file(kFlowFileMagic);
  append_be32(file, kFlowFileVersion);
  append_be64(file, xxh3_64(body));
  file += body;
  return file;
}

Bytes encode_flow_file(const StoredRecord& record, WallTime saved_at) {
  Bytes body;
  append_be64(body, static_cast<std::uint64_t>(saved_at.time_since_epoch().count()));
  encode_message(body, StoredRecord::table(), &record);
  return frame_flow_file(body);
}

Result<WallTime> flow_file_time(ByteView file) {
  if (file.size() < kFlowFileRecordOffset || !file.starts_with(kFlowFileMagic))
    return error(Code::Corrupt, "not a flow record file");
  if (const std::uint32_t version = read_be32(file.substr(8)); version != kFlowFileVersion)
    return error(Code::Unsupported, "unknown version {} of the flow record file", version);
  const ByteView body = file.substr(kFlowFileBodyOffset);
  if (read_be64(file.substr(12)) != xxh3_64(body))
    return error(Code::Corrupt, "wrong checksum in the flow record file");
  const std::uint64_t time = read_be64(body);
  if (time > static_cast<std::uint64_t>(kFlowTimeMax.time_since_epoch().count()))
    return error(Code::Corrupt, "invalid time in the flow record file");
  return WallTime(Duration(static_cast<std::int64_t>(time)));
}

Result<StoredRecord> decode_flow_file(ByteView file) {
  if (const auto time = flow_file_time(file); !time.ok()) return time.error();
  return decode<StoredRecord>(file.substr(kFlowFileRecordOffset),
                              {.size_max = kFlowFileBytesMax, .memory_max = 2 * kFlowFileBytesMax});
}

}  // namespace mesh::server
