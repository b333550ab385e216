#include "daemon/steer/client/counts_query.h"

#include <poll.h>

#include <array>
#include <cerrno>
#include <vector>

#include "base/os/descriptor_channel.h"
#include "daemon/process/memory_file.h"
#include "daemon/steer/client/steer_client.h"
#include "daemon/steer/protocol.h"

namespace mesh::daemon {

Result<agent::DirectCounts> query_direct_counts(const std::string& socket_path,
                                                const agent::CountsRequest& request) {
  MESH_TRY(socket, connect_to_helper(socket_path));
  MESH_TRY(file, write_memory_file(encode(request)));
  MESH_TRY_STATUS(send_frame(socket.get(), steer::counts_frame(), std::array{file.get()}));
  pollfd wanted{socket.get(), POLLIN, 0};
  const auto timeout = static_cast<int>(kCountsQueryTimeout / milliseconds(1));
  int ready = 0;
  do {
    ready = ::poll(&wanted, 1, timeout);
  } while (ready < 0 && errno == EINTR);
  if (ready <= 0) return error(Code::Timeout, "meshd-steer does not respond");
  Bytes input;
  std::vector<UniqueFd> received;
  MESH_TRY(arrived, receive_some(socket.get(), input, received, 1));
  if (arrived != Received::Some || input != steer::counts_frame() || received.empty())
    return error(Code::Unsupported,
                 "the running meshd-steer does not report direct connections; restart it after an upgrade");
  return decode_memory_file<agent::DirectCounts>(received.front().get());
}

}  // namespace mesh::daemon
