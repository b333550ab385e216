#include "cli/login/saved_login.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/client.h"
#include "cli/output.h"

namespace mesh::cli {

MESH_MESSAGE_TABLE(SavedLogin, MESH_SAVED_LOGIN_FIELDS)

namespace {

constexpr ByteCount kSavedLoginBytesMax{16384};

// Units, package scripts and cron jobs run these as root, and must not depend on root's last login.
constexpr std::string_view kHostNouns[] = {"debug", "dns",    "doctor",  "identity", "join", "leave",
                                           "nomad", "reload", "restart", "validate", "wait"};

}  // namespace

Result<std::string> saved_login_path(std::string_view agent) {
  for (const auto& [variable, below] : {std::pair{"XDG_CONFIG_HOME", ""}, {"HOME", "/.config"}}) {
    const char* folder = std::getenv(variable);
    if (folder != nullptr && folder[0] == '/')
      return fmt::format("{}{}/meshd/logins/{}", folder, below, url_escape(agent, ":"));
  }
  return error(Code::Precondition, "cannot save the login, because HOME is not set; use --token-sink-file");
}

Status save_login(std::string_view agent, const SavedLogin& login) {
  MESH_TRY(path, saved_login_path(agent));
  MESH_TRY_STATUS(make_dirs(path.substr(0, path.rfind('/')), 0700));
  return write_file_atomic(path, to_json(login) + "\n", {.mode = 0600});
}

Result<std::optional<SavedLogin>> read_saved_login(std::string_view agent) {
  const auto path = saved_login_path(agent);
  struct stat info{};
  if (!path.ok() || stat(path->c_str(), &info) != 0 || info.st_uid != geteuid())
    return std::optional<SavedLogin>();
  MESH_TRY(text, read_file(*path, kSavedLoginBytesMax));
  const auto json = parse_json(text);
  const auto login = json.ok() ? from_json<SavedLogin>(*json) : json.error();
  if (login.ok() && !login->secret.empty() && printable(login->secret) == login->secret)
    return std::optional(*login);
  return error(Code::Precondition, "the saved login {} is corrupt; run 'meshctl login' or 'meshctl logout'",
               *path);
}

Result<std::string> saved_token(std::string_view agent, std::string_view command) {
  const std::string_view noun = command.substr(0, command.find(' '));
  const bool reads_it_itself = noun == "login" || noun == "logout" || noun == "forward";
  if (reads_it_itself || (geteuid() == 0 && std::ranges::count(kHostNouns, noun) != 0)) return std::string();
  MESH_TRY(login, read_saved_login(agent));
  if (!login) return std::string();
  if (wall_now() < login->expires_at) return login->secret;
  Error expired =
      error(Code::Unauthenticated, "the login of {} expired at {}; run 'meshctl login' or 'meshctl logout'",
            printable(login->user), format_time(std::chrono::floor<seconds>(login->expires_at)));
  if (geteuid() != 0) return expired;
  print_warnings({expired.message});
  return std::string();
}

}  // namespace mesh::cli
