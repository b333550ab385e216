#include "daemon/netns/image_records.h"

#include <filesystem>

#include "agent/containers/labels.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/url.h"

namespace mesh::netns {
namespace {

constexpr ByteCount kImageRecordBytesMax{std::size_t{1} << 20};

Status write_record(const std::string& folder, const std::string& id, ByteView summary) {
  MESH_TRY_STATUS(make_dirs(folder, 0700));
  return write_file_atomic(folder + "/" + id, summary, {.mode = 0600});
}

}  // namespace

bool is_container_id(std::string_view text) {
  return text.size() == kContainerIdLength && text.find_first_not_of("0123456789abcdef") == text.npos;
}

ImageRecords::ImageRecords(std::string state_dir, const std::string& socket_path)
    : state_dir_(std::move(state_dir)),
      folder_(state_dir_ + "/" + net::percent_encode(socket_path, net::Slash::Escape)) {
  std::error_code failure;
  known_empty_ = std::filesystem::is_empty(folder_, failure);
  (void)make_dirs(folder_, 0700);  // put() reports a failure
}

void ImageRecords::put(const std::string& id, const JsonValue& image) {
  if (!is_container_id(id) || seen_.contains(id)) return;
  const std::string summary = json_text(seen_[id] = agent::containers::image_summary(image));
  const auto stored = read_file(folder_ + "/" + id, kImageRecordBytesMax);
  if (stored.ok() && *stored == summary) return;
  if (const Status written = write_record(folder_, id, summary); !written.ok())
    LOG_WARN("cannot record a container's image", {"container", id}, {"error", written.error()});
}

std::optional<JsonValue> ImageRecords::find(const std::string& id) const {
  if (!is_container_id(id)) return std::nullopt;
  if (const auto found = seen_.find(id); found != seen_.end()) return found->second;
  const std::string path = folder_ + "/" + id;
  std::error_code failure;
  if (!std::filesystem::exists(path, failure) && !failure)
    std::filesystem::rename(state_dir_ + "/" + id, path, failure);  // takes over what admit() left
  const auto stored = read_file(path, kImageRecordBytesMax);
  if (!stored.ok()) return std::nullopt;
  auto image = parse_json(*stored);
  if (!image.ok()) return std::nullopt;
  return std::move(*image);
}

void ImageRecords::keep_only(const std::set<std::string>& ids) {
  std::erase_if(seen_, [&](const auto& entry) { return !ids.contains(entry.first); });
  std::error_code failure;
  for (std::filesystem::directory_iterator file(folder_, failure), end; !failure && file != end;
       file.increment(failure))
    if (!ids.contains(file->path().filename())) (void)remove_tree(file->path());
}

Status ImageRecords::admit(const std::string& state_dir, const std::string& id) {
  if (!is_container_id(id))
    return error(Code::Invalid, "{:?} is not a full container ID; 'meshctl doctor' shows the command to run",
                 id);
  return write_record(state_dir, id, json_text(agent::containers::image_summary({})));
}

}  // namespace mesh::netns
