#include "agent/capture/refusing_writer.h"

#include <utility>
#include <vector>

#include "agent/capture/refusing.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh::agent {
namespace {

void write_refusing(net::WorkQueue& disk, const std::string& path, const RefusingList& list) {
  auto job = [path, text = to_text(list)] { return write_file_atomic(path, text, {.mode = 0644}); };
  disk.run_latest(path, std::move(job), [](const Status& written) {
    if (!written.ok())
      LOG_WARN("cannot update meshd-steer; captured callers may not fail over", {"cause", written.error()});
  });
}

}  // namespace

RefusingWriter::RefusingWriter(net::Loop& loop, proxy::Proxy& proxy, const std::string& run_folder)
    : disk_(std::make_shared<net::WorkQueue>(loop.ref(), net::WorkerPool::blocking())) {
  auto write = [weak = std::weak_ptr(disk_), path = fmt::format("{}/{}", run_folder, kRefusingFile)](
                   std::vector<proxy::PinnedDial> dials) {
    if (const auto disk = weak.lock()) write_refusing(*disk, path, {mono_now(), std::move(dials)});
  };
  proxy.track_refusals(read_refusing(run_folder), loop.ref(), std::move(write));
}

}  // namespace mesh::agent
