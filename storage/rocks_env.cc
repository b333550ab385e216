#include "storage/rocks_env.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>

#include <memory>
#include <string>
#include <vector>

#include "base/os/resources.h"
#include "base/os/thread.h"
#include "base/text/message_decoder.h"

namespace mesh::storage {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

template <class Open>
IOStatus open_when_possible(Open open) {
  IOStatus status;
  retry_until_descriptor_free([&] {
    status = open();
    return status.IsIOError() && message_reports(status.ToString(), ErrorCause::ResourceShortage);
  });
  return status;
}

class WaitingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  WaitingFileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}

  [[nodiscard]] const char* Name() const override { return "WaitingFileSystem"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext* debug) override {
    return open_when_possible([&] { return target()->NewSequentialFile(path, options, file, debug); });
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    return open_when_possible([&] { return target()->NewRandomAccessFile(path, options, file, debug); });
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) override {
    return open_when_possible([&] { return target()->NewWritableFile(path, options, file, debug); });
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, IODebugContext* debug) override {
    return open_when_possible([&] { return target()->NewDirectory(path, options, directory, debug); });
  }
  IOStatus GetChildren(const std::string& path, const IOOptions& options, std::vector<std::string>* names,
                       IODebugContext* debug) override {
    return open_when_possible([&] { return target()->GetChildren(path, options, names, debug); });
  }
};

class RecoveryGuard final : public rocksdb::EventListener {
 public:
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*cause*/,
                            bool* automatic) override {
    if (!check_room_for_rocks_threads().ok()) *automatic = false;
  }
};

}  // namespace

rocksdb::Env* descriptor_waiting_env() {
  // Never destroyed: RocksDB's background threads outlive static destructors.
  static rocksdb::Env* const env = rocksdb::NewCompositeEnv(std::make_shared<WaitingFileSystem>()).release();
  return env;
}

std::shared_ptr<rocksdb::EventListener> make_recovery_guard() { return std::make_shared<RecoveryGuard>(); }

Status check_room_for_rocks_threads() {
  constexpr int kThreads = 4;  // flushes, compactions, timers, and one to spare
  return check_room_for_threads("rocksdb", kThreads);
}

}  // namespace mesh::storage
