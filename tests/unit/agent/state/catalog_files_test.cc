#include "agent/state/catalog_files.h"

#include <fcntl.h>

#include "base/os/file.h"
#include "tests/unit/agent/state/catalog_rows.h"

namespace mesh::agent::catalog_files_test {

CachedCatalog version(std::size_t instances, std::uint64_t index) {
  return {.catalog = catalog_of(instances, index), .fresh_at = WallTime(hours(index))};
}

bool same(const CachedCatalog& a, const CachedCatalog& b) {
  return a.catalog.hash() == b.catalog.hash() && a.catalog.index() == b.catalog.index() &&
         a.fresh_at == b.fresh_at;
}

Bytes content(const std::string& path) {
  const auto file = read_file(path, ByteCount{kCatalogCacheBytesMax});
  return file.ok() ? *file : Bytes();
}

struct Directory {
  TempDir folder = std::move(TempDir::make()).value();
  std::string base = folder.file("cache/catalog");
  std::string journal = base + ".journal";

  [[nodiscard]] CatalogFiles open() const { return {folder.path(), "c"}; }
  [[nodiscard]] bool holds(const CachedCatalog& expected) const {
    const auto loaded = open().load();
    return loaded.ok() && same(*loaded, expected);
  }
  [[nodiscard]] bool saves(CatalogFiles& files, const CachedCatalog& cached) const {
    return files.save(cached).ok() && holds(cached);
  }
};

TEST_CASE(
    "catalog journal: additions and deletions are appended, also after a restart or at the same index") {
  const Directory directory;
  auto files = directory.open();
  REQUIRE(directory.saves(files, version(25, 5)));
  const Bytes base = content(directory.base);
  EXPECT(directory.saves(files, version(26, 6)));
  EXPECT(directory.saves(files, version(24, 6)));
  auto restarted = directory.open();
  EXPECT_EQ(restarted.load().value().catalog.nodes_index(), 6);
  EXPECT(directory.saves(restarted, version(25, 9)));
  EXPECT(content(directory.base) == base);
  EXPECT(content(directory.journal).size() < 1500);
  EXPECT(directory.saves(restarted, version(3, 2)));
  EXPECT(content(directory.journal).empty());
}

TEST_CASE("catalog journal: truncation or corruption at any byte keeps exactly the earlier entries") {
  const std::vector versions{version(2, 5), version(1, 6), version(2, 7)};
  const Bytes first = encode_journal_entry(versions[0], versions[1], 0).value();
  const Bytes journal = first + encode_journal_entry(versions[1], versions[2], 1).value();
  for (std::size_t at = 0; at < journal.size(); ++at) {
    Bytes flipped = journal;
    flipped[at] = static_cast<char>(flipped[at] ^ 1);
    for (const Bytes& file : {journal.substr(0, at), flipped}) {
      CachedCatalog cached = versions[0];
      const std::size_t intact = at < first.size() ? 0 : 1;
      EXPECT_EQ(replay_journal(memory_source(file), cached).entries, intact);
      EXPECT(same(cached, versions[intact]));
    }
  }
}

TEST_CASE("catalog journal: a torn tail or the journal of an older base does not hide later saves") {
  const Directory directory;
  auto files = directory.open();
  REQUIRE(directory.saves(files, version(1, 5)));
  REQUIRE(directory.saves(files, version(2, 6)));
  const Bytes journal = content(directory.journal);
  std::uint64_t index = 6;
  for (const Bytes& leftover : {journal + Bytes(100, '\0'), journal, Bytes(), journal.substr(0, 9)}) {
    REQUIRE(write_file_atomic(directory.journal, leftover).ok());
    EXPECT_EQ(files.load().value().catalog.index(), index);
    ++index;
    EXPECT(directory.saves(files, version(index, index)));
  }
}

TEST_CASE("catalog cache: loading shares equal rows with an older or newer catalog of the server") {
  const Directory directory;
  REQUIRE(directory.open().save(version(5, 5)).ok());
  for (const CachedCatalog& held : {version(3, 3), version(15, 9)}) {
    const CachedCatalog loaded = directory.open().load(held.catalog).value();
    EXPECT(same(loaded, version(5, 5)));
    EXPECT(loaded.catalog.checks_in(std::nullopt).at(0) == held.catalog.checks_in(std::nullopt).at(0));
  }
}

TEST_CASE("catalog journal: the last of several writers wins") {
  const Directory directory;
  auto old_process = directory.open();
  auto new_process = directory.open();
  REQUIRE(directory.saves(old_process, version(1, 1)));
  REQUIRE(new_process.load().ok());
  for (std::uint64_t index = 2; index < 9; ++index)
    EXPECT(directory.saves(index % 3 == 0 ? old_process : new_process, version(index, index)));
  // Release 0.1.0 replaces the base and leaves the journal.
  REQUIRE(write_file_atomic(directory.base, encode_catalog_cache(version(1, 9), "c")).ok());
  EXPECT(directory.holds(version(1, 9)));
  EXPECT(directory.saves(new_process, version(2, 10)));
  auto lock = OpenFile::open(directory.folder.file("cache"), O_RDONLY);
  REQUIRE(lock->try_lock().ok());
  EXPECT_EQ(new_process.save(version(3, 11)).error().code, Code::Conflict);
  EXPECT(directory.holds(version(2, 10)));
}

TEST_CASE("catalog journal: it is compacted at its limit and on request") {
  const Directory directory;
  auto files = directory.open();
  CachedCatalog cached = version(1, 1);
  model::Check check = *cached.catalog.checks_in(std::nullopt).at(0);
  std::string compactions;
  for (char letter = 'a'; letter < 'g'; ++letter) {
    check.output.assign(kCatalogJournalBytesMin / 4, letter);
    const Bytes key = model::key_on_node(check.node_id, check.check_id);
    REQUIRE(cached.catalog.change(catalog_row(model::kTableChecks, key, check), 1).ok());
    REQUIRE(directory.saves(files, cached));
    if (content(directory.journal).empty()) compactions += letter;
  }
  EXPECT_EQ(compactions, "ae");
  REQUIRE(files.save(cached, CatalogFiles::Compact::Always).ok());
  EXPECT(same(parse_catalog_cache(content(directory.base), "c").value(), cached));
}

}  // namespace mesh::agent::catalog_files_test
