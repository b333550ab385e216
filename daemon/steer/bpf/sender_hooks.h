// Loads senders.bpf.c, which records who sends to mesh addresses and queues their datagrams.
// Blocks; one thread.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "daemon/steer/cgroup_recorder.h"
#include "daemon/steer/protocol.h"

namespace mesh::steer {

// The programs stay pinned. Datagrams are queued for as long as this object or an agent holds the sink.
class SenderHooks {
 public:
  // Attaches the programs, or replaces pinned ones. REQUIRES that bpf_folder exists.
  [[nodiscard]] static Result<SenderHooks> attach(const std::string& bpf_folder,
                                                  const std::string& cgroup_root);
  // Succeeds if there are none.
  [[nodiscard]] static Status remove(const std::string& bpf_folder);
  [[nodiscard]] static bool are_pinned(const std::string& bpf_folder);
  // Without `refused`, which steering counts.
  [[nodiscard]] static UdpDrops drops(const std::string& bpf_folder);

  // False after remove().
  [[nodiscard]] bool attached() const;
  [[nodiscard]] int descriptor(SenderDescriptor which) const { return descriptors_.at(which).get(); }
  [[nodiscard]] const CgroupRecorder* recorder() const { return recorder_.get(); }  // null if it failed

 private:
  std::string folder_;
  std::array<UniqueFd, kSenderDescriptors> descriptors_;
  std::unique_ptr<CgroupRecorder> recorder_;
};

}  // namespace mesh::steer
