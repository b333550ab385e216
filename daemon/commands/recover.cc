// `meshd recover`.
#include <cstdio>
#include <utility>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "daemon/host_config.h"
#include "daemon/commands/membership.h"
#include "server/bootstrap/recover.h"

namespace mesh::daemon {

Status run_recover(const model::Config& config, const RecoverWish& wish) {
  auto opened = server::Recoverer::open(config.data_dir, wish.snapshot);
  if (!opened.ok() && opened.error().code == Code::Conflict)
    return error(Code::Conflict, "meshd server is still running on this host ({}); stop it and retry", opened.error().message);
  MESH_TRY(recoverer, std::move(opened));
  if (wish.commit) MESH_TRY_STATUS(recoverer->commit(wall_now()));
  const std::string said = to_json(recoverer->plan());
  recoverer.reset();  // its files are whole and closed
  MESH_TRY_STATUS(give_to_daemon_user(config.data_dir));
  // A recovery makes this machine the server's home, even if the data was copied here.
  if (wish.commit) MESH_TRY_STATUS(remove_tree(agent::NodeFiles(config.data_dir).binding_path()));
  std::printf("%s\n", said.c_str());
  return {};
}

}  // namespace mesh::daemon
