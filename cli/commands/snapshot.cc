// The whole state of the mesh out into a file, and back (docs/internals/formats/snapshot.md).
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "base/os/fd.h"
#include "base/os/file.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/catalog/snapshot_file.h"

namespace mesh::cli {
namespace {

constexpr Duration kSnapshotPatience = minutes(10);  // whatever size the state has
constexpr std::size_t kPieceBytes = 256 * 1024;

// The file under another name until it is whole: an earlier one stays as it was when this one fails.
class PartialFile {
 public:
  static Result<std::unique_ptr<PartialFile>> make(const std::string& path) {
    std::unique_ptr<PartialFile> file(new PartialFile(path));
    file->fd_ = UniqueFd(open(file->partial_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (!file->fd_) return io_error(file->partial_, errno);
    return file;
  }
  ~PartialFile() {
    if (fd_) unlink(partial_.c_str());
  }
  PartialFile(const PartialFile&) = delete;
  PartialFile& operator=(const PartialFile&) = delete;

  Status write(ByteView bytes) {
    while (!bytes.empty()) {
      const ssize_t written = ::write(fd_.get(), bytes.data(), bytes.size());
      if (written < 0 && errno != EINTR) return io_error(partial_, errno);
      if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
    }
    return {};
  }

  Status finish() {
    if (fsync(fd_.get()) != 0) return io_error(partial_, errno);
    if (rename(partial_.c_str(), path_.c_str()) != 0) return io_error(path_, errno);
    fd_.reset();
    const auto slash = path_.rfind('/');
    return sync_dir(slash == std::string::npos ? "." : path_.substr(0, slash + 1));
  }

 private:
  explicit PartialFile(const std::string& path) : path_(path), partial_(path + ".partial") {}
  std::string path_;
  std::string partial_;
  UniqueFd fd_;
};

// Reads on as far as `bytes` reach; everything is checked on the way.
Status check_piece(model::SnapshotReader& reader, ByteView bytes) {
  reader.feed(bytes);
  while (true) {
    MESH_TRY(record, reader.next());
    if (!record) return {};
  }
}

JsonValue describe(const model::SnapshotReader& reader, const std::string& file, std::uint64_t bytes) {
  JsonList tables;
  for (const model::SnapshotTable& table : reader.end().tables) {
    tables.push_back(JsonValue(JsonMembers{{"Table", JsonValue(std::string(model::table_name(table.table_id)))},
                                           {"Rows", JsonValue(table.rows)},
                                           {"Hash", JsonValue(fmt::format("{:016x}", table.hash))}}));
  }
  const model::SnapshotHead& head = reader.head();
  return JsonValue(JsonMembers{{"File", JsonValue(file)},
                               {"Bytes", JsonValue(bytes)},
                               {"ClusterID", JsonValue(head.cluster_id)},
                               {"Datacenter", JsonValue(head.datacenter)},
                               {"Generation", JsonValue(head.generation)},
                               {"Index", JsonValue(head.index)},
                               {"Time", JsonValue(format_time(head.time))},
                               {"Release", JsonValue(head.release)},
                               {"Tables", JsonValue(std::move(tables))}});
}

Status save(Invocation& run) {
  const std::string& path = run.argument(0);
  MESH_TRY(client, run.client(kSnapshotPatience));
  MESH_TRY(file, PartialFile::make(path));
  model::SnapshotReader reader;
  std::uint64_t bytes = 0;
  const auto take = [&](ByteView piece) -> Status {
    bytes += piece.size();
    MESH_TRY_STATUS(file->write(piece));
    return check_piece(reader, piece);
  };
  MESH_TRY_STATUS(client->fetch(run.has("stale") ? "/v1/snapshot?raw&stale" : "/v1/snapshot?raw", take));
  MESH_TRY_STATUS(reader.finish());
  MESH_TRY_STATUS(file->finish());
  run.show(describe(reader, path, bytes), fmt::format("{}: snapshot at index {}, {} bytes, verified\n", path, reader.head().index, bytes));
  return {};
}

// Reads and checks the whole file.
Result<Bytes> read_whole(const std::string& path, model::SnapshotReader& reader) {
  MESH_TRY(content, read_input_file(path, ByteCount(model::kSnapshotBytesMax)));
  for (std::size_t at = 0; at < content.size(); at += kPieceBytes)
    MESH_TRY_STATUS(check_piece(reader, ByteView(content).substr(at, kPieceBytes)).context("in {}", path));
  MESH_TRY_STATUS(reader.finish().context("in {}", path));
  return content;
}

Status inspect(Invocation& run) {
  const std::string& path = run.argument(0);
  model::SnapshotReader reader;
  MESH_TRY(content, read_whole(path, reader));
  const JsonValue said = describe(reader, path, content.size());
  Table table({"TABLE", "ROWS", "HASH"});
  for (const model::SnapshotTable& each : reader.end().tables)
    table.add({std::string(model::table_name(each.table_id)), std::to_string(each.rows), fmt::format("{:016x}", each.hash)});
  run.show(said, fmt::format("cluster      {}\ndatacenter   {}\ngeneration   {}\nindex        {}\ntime"
                             "         {}\nrelease      {}\nbytes        {}, verified\n\n{}",
                             cell(said, "ClusterID"), cell(said, "Datacenter"), reader.head().generation, reader.head().index, cell(said, "Time"),
                             cell(said, "Release"), content.size(), table.text()));
  return {};
}

Status restore_snapshot(Invocation& run) {
  if (run.has("as-new-cluster"))
    return error(Code::Unsupported, "a snapshot can only be restored into its own cluster; to create a copy, use "
                                    "'meshctl backup save' and 'meshctl backup restore --as-new-cluster'");
  const std::string& path = run.argument(0);
  model::SnapshotReader reader;
  MESH_TRY(content, read_whole(path, reader));
  const std::size_t bytes = content.size();
  MESH_TRY(client, run.client(kSnapshotPatience));
  MESH_TRY_STATUS(confirm_on_terminal(run, fmt::format("Replace the catalog, intentions, KV store and tokens with the snapshot from {} (index {})? "
                                                       "All later writes will be lost.", format_time(reader.head().time), reader.head().index)));
  MESH_TRY_STATUS(client->call(net::HttpMethod::Put, "/v1/snapshot", std::move(content)));
  if (run.json()) run.print_json(describe(reader, path, bytes));
  else run.print(fmt::format("restored the snapshot from {} (index {}); agents will re-register their services\n",
                             format_time(reader.head().time), reader.head().index));
  if (!run.json()) run.print("ACL tokens and API keys that were deleted since then are valid again; delete any that were compromised\n");
  return {};
}

}  // namespace

std::vector<Command> snapshot_commands() {
  return {{.path = "snapshot save",
           .summary = "Save a snapshot of the cluster state",
           .details = "Saves a consistent copy of the catalog, intentions, KV store, tokens and members\n"
                      "without blocking writes. Requires acl:write. The file contains no\n"
                      "plaintext private keys, but KV values are unencrypted, so only its owner can\n"
                      "read it.\n\n"
                      "A snapshot cannot replace lost servers; use 'meshctl backup save' for that. See\n"
                      "docs/backup.md.",
           .arguments = {{.name = "FILE", .help = "destination, replaced atomically"}},
           .flags = {{.name = "stale", .help = "use any server's state, even without a leader"}},
           .examples = {{"meshctl snapshot save mesh.snapshot", "before an upgrade"}},
           .run = save},
          {.path = "snapshot inspect",
           .summary = "Verify a snapshot and summarize its contents",
           .arguments = {{.name = "FILE", .help = "file from 'snapshot save', an automatic snapshot or GET /v1/snapshot?raw"}},
           .examples = {{"meshctl snapshot inspect mesh.snapshot", "works offline"}},
           .run = inspect},
          {.path = "snapshot restore",
           .summary = "Restore a snapshot into its original cluster",
           .details = "Atomically restores the catalog, intentions, KV store and tokens; later writes\n"
                      "are lost. The cluster keeps its identity, servers and members. A corrupt or\n"
                      "truncated file is rejected.",
           .arguments = {{.name = "FILE", .help = "file from 'snapshot save', an automatic snapshot or GET /v1/snapshot?raw"}},
           .flags = {{.name = "as-new-cluster", .help = "not supported for snapshots; see 'backup restore'"}},
           .examples = {{"meshctl snapshot restore mesh.snapshot", "on any host of the mesh"}},
           .run = restore_snapshot}};
}

}  // namespace mesh::cli
