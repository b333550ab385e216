// The sockets and the BPF link that connect one network namespace to the mesh. Closing the last copy of each
// descriptor undoes everything. Loop thread; requires CAP_SYS_ADMIN.
#pragma once

#include <sys/types.h>

#include <map>
#include <memory>

#include "agent/containers/state.h"
#include "base/os/fd.h"
#include "net/address.h"
#include "net/loop/readable.h"

namespace mesh::netns {

inline constexpr int kQueuedSocketsMax = 32;

struct Namespace {
  UniqueFd fd;
  ino_t inode = 0;

  // Fails unless the path is a network namespace.
  [[nodiscard]] static Result<Namespace> open(const std::string& path);
};

class Attachment {
 public:
  struct Context {
    net::Loop& loop;
    Namespace host;
    std::uint64_t last_id = 0;  // of descriptors
  };

  Attachment(Context& context, Namespace target, agent::containers::Container container);
  [[nodiscard]] Status open();

  [[nodiscard]] bool matches(const agent::containers::Container& other) const { return other == requested_; }
  // True once the agent has shut down the socket queue. The attachment must then be replaced.
  [[nodiscard]] bool broken() const { return queue_ && refill_requests_ == nullptr; }
  [[nodiscard]] const agent::containers::Container& attached() const { return attached_; }
  [[nodiscard]] const std::map<std::uint64_t, UniqueFd>& descriptors() const { return descriptors_; }

 private:
  [[nodiscard]] Result<UniqueFd> create_socket(int family, int type) const;
  Status listen(const net::Address& address, int type, std::uint64_t& id);
  Status open_listeners();
  Status open_queue();
  void refill_queue();
  std::uint64_t add(UniqueFd descriptor);

  Context& context_;
  Namespace target_;
  agent::containers::Container requested_;
  agent::containers::Container attached_;
  std::map<std::uint64_t, UniqueFd> descriptors_;
  UniqueFd queue_;  // the sending end
  std::unique_ptr<net::Readable> refill_requests_;
};

}  // namespace mesh::netns
