#include "model/catalog/snapshot_file.h"

#include "tests/test.h"

namespace mesh::model::snapshot_file_test {

std::vector<RowChange> some_rows(int from, int count) {
  std::vector<RowChange> rows;
  for (int i = from; i < from + count; ++i) rows.push_back({kTableKv, fmt::format("key-{:04}", i), fmt::format("value {}", i)});
  return rows;
}

Bytes some_file() {
  SnapshotHead head;
  head.cluster_id = "c";
  head.index = 17;
  SnapshotWriter writer;
  Bytes file = writer.begin(head);
  file += writer.rows(some_rows(0, 3));
  file += writer.rows(some_rows(3, 40));
  return file + writer.end();
}

struct ReadBack {
  Status status;
  std::vector<RowChange> rows;
  SnapshotReader reader;
};

ReadBack read_back(ByteView file, std::size_t piece = 7) {
  ReadBack out;
  while (!file.empty()) {
    out.reader.feed(file.substr(0, piece));
    file.remove_prefix(std::min(piece, file.size()));
    while (true) {
      auto record = out.reader.next();
      if (!record.ok()) {
        out.status = record.error();
        return out;
      }
      if (!*record) break;
      out.rows.insert(out.rows.end(), (*record)->rows.begin(), (*record)->rows.end());
    }
  }
  out.status = out.reader.finish();
  return out;
}

TEST_CASE("a saved state reads back in pieces of any size") {
  const Bytes file = some_file();
  for (const std::size_t piece : {std::size_t{1}, std::size_t{13}, file.size()}) {
    const ReadBack back = read_back(file, piece);
    REQUIRE(back.status.ok());
    EXPECT(back.rows == some_rows(0, 43));
    EXPECT_EQ(back.reader.head().index, 17);
    REQUIRE_EQ(back.reader.end().tables.size(), 1);
    EXPECT_EQ(back.reader.end().tables[0].rows, 43);
  }
}

TEST_CASE("a flipped bit anywhere is found, and the message says where") {
  const Bytes file = some_file();
  for (std::size_t at = 0; at < file.size(); ++at) {
    Bytes flipped = file;
    flipped[at] = static_cast<char>(flipped[at] ^ 0x10);
    const ReadBack back = read_back(flipped, 512);
    REQUIRE_FALSE(back.status.ok());
    if (at > kSnapshotMagic.size()) EXPECT(back.status.error().message.find(" byte ") != std::string::npos);
  }
}

TEST_CASE("a file that is cut anywhere is refused, and so is one with something behind it") {
  const Bytes file = some_file();
  for (std::size_t size = 0; size < file.size(); ++size) REQUIRE_FALSE(read_back(ByteView(file).substr(0, size), 512).status.ok());
  EXPECT(read_back(ByteView(file).substr(0, file.size() - 1)).status.error().message.find("truncated") != std::string::npos);
  EXPECT(read_back(file + "x").status.error().code == Code::Corrupt);
}

TEST_CASE("records that were exchanged are found though each is whole") {
  SnapshotWriter writer;
  const Bytes head = writer.begin({});
  const Bytes first = writer.rows(some_rows(0, 1));
  const Bytes second = writer.rows(some_rows(1, 1));
  const Bytes end = writer.end();
  EXPECT(read_back(head + first + second + end).status.ok());
  EXPECT_FALSE(read_back(head + second + first + end).status.ok());
  EXPECT_FALSE(read_back(head + first + end).status.ok());
}

TEST_CASE("a later release's layout, record or table is named as such; unknown fields are skipped") {
  Bytes later = some_file();
  later[kSnapshotMagic.size()] = 2;
  EXPECT(read_back(later).status.error().code == Code::Unsupported);
  SnapshotWriter writer;
  const Bytes head = writer.begin({});
  EXPECT(read_back(head + writer.rows({{kTableLast + 1, "k", "v"}})).status.error().code == Code::Unsupported);
  const Bytes field_of_later = encode(SnapshotHead{}) + "\xf2\x06\x01x";  // field 110, one byte of text
  EXPECT(decode<SnapshotHead>(field_of_later).ok());
}

}  // namespace mesh::model::snapshot_file_test
