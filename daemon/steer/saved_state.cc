#include "daemon/steer/saved_state.h"

#include <sstream>

#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh::steer {

namespace {

constexpr std::string_view kSavedList = "capture";
constexpr std::string_view kSavedUsers = "users";

template <class T>
std::optional<T> read_parsed(const std::string& folder, std::string_view name,
                             Result<T> (*parse)(std::string_view)) {
  if (folder.empty()) return std::nullopt;
  const std::string path = fmt::format("{}/{}", folder, name);
  const auto text = read_file(path, agent::kRegisteredBytesMax);
  if (!text.ok() && text.error().code == Code::NotFound) return std::nullopt;
  Result<T> parsed = text.ok() ? parse(*text) : Result<T>(text.error());
  if (parsed.ok()) return std::move(*parsed);
  LOG_ERROR("ignoring an unreadable file", {"file", path}, {"cause", parsed.error()});
  return std::nullopt;
}

Result<UserIds> parse_user_ids(std::string_view text) {
  UserIds users;
  std::istringstream words{std::string(text)};
  for (std::string name; words >> name;)
    if (!(words >> users[name])) return error(Code::Corrupt, "expected a user name and an ID on each line");
  return users;
}

}  // namespace

std::optional<agent::Registered> SavedState::registered(const std::string& run_folder) const {
  auto current = read_parsed(run_folder, agent::kRegisteredFile, agent::parse_registered);
  if (current && current->addresses_known) return current;
  auto saved = read_parsed(folder_, agent::kRegisteredFile, agent::parse_registered);
  if (!current) return saved;
  if (saved) {
    current->addresses = std::move(saved->addresses);
    current->ranges = std::move(saved->ranges);
    current->addresses_known = saved->addresses_known;
    current->mesh_destinations_only = current->mesh_destinations_only || saved->mesh_destinations_only;
  }
  return current;
}

std::optional<CaptureList> SavedState::list() const {
  return read_parsed(folder_, kSavedList, CaptureList::parse);
}

UserIds SavedState::users() const {
  return read_parsed(folder_, kSavedUsers, parse_user_ids).value_or(UserIds());
}

Status SavedState::save(agent::Registered registered) const {
  // This group is exempt from every policy, and after a boot its name could belong to another process.
  registered.agent_cgroup.clear();
  // After a boot, the service itself may listen on an address that another application had.
  std::erase_if(registered.guards, [](const agent::GuardedPort& guard) { return guard.address.has_value(); });
  return write(agent::kRegisteredFile, agent::to_text(registered));
}

Status SavedState::save(const CaptureList& list, const UserIds& users) const {
  std::string text;
  for (const auto& [name, id] : users) text += fmt::format("{} {}\n", name, id);
  MESH_TRY_STATUS(write(kSavedUsers, text));
  return write(kSavedList, list.empty() ? "" : list.to_text());
}

Status SavedState::remove() const {
  for (const std::string_view name : {agent::kRegisteredFile, kSavedList, kSavedUsers})
    MESH_TRY_STATUS(write(name, ""));
  return {};
}

Status SavedState::write(std::string_view name, const std::string& text) const {
  if (folder_.empty()) return {};
  const std::string path = fmt::format("{}/{}", folder_, name);
  if (text.empty()) return remove_tree(path);
  if (const auto old = read_file(path, agent::kRegisteredBytesMax); old.ok() && *old == text) return {};
  MESH_TRY_STATUS(make_dirs(folder_, 0700));
  return write_file_atomic(path, text, {.mode = 0600});
}

}  // namespace mesh::steer
