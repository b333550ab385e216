// Records the ports that UDP flows hold, so that the next process can bind them again after a crash or a stop
// (docs/internals/formats/udp.md). During a restart two processes share the file, and each writes only the
// records of its own ports. Blocks; one thread at a time.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/os/fd.h"
#include "net/address.h"

namespace mesh::proxy {

struct UdpFlowKey {
  std::uint64_t owner = 0;  // a hash of the proven caller, its node and the application
  std::uint64_t name = 0;   // chosen by the source; 0: the flow cannot be resumed

  friend auto operator<=>(const UdpFlowKey&, const UdpFlowKey&) = default;  // NOLINT(modernize-use-nullptr)
};

struct UdpPortRecord {
  net::Address local{};
  net::Address target{};
  UdpFlowKey key{};
  std::string source{};  // for metrics; both are empty if they are unknown or too long for a record
  std::string service{};
};

class UdpPortFile {
 public:
  // An empty path records nothing. The first write creates the file.
  explicit UdpPortFile(std::string path) : path_(std::move(path)) {}

  // Skips invalid records.
  [[nodiscard]] std::vector<UdpPortRecord> read();
  // The first failure is logged. A port without a record is free after a crash.
  void write(const UdpPortRecord& record);
  void erase(std::uint16_t port);

 private:
  [[nodiscard]] bool open(bool create);
  void write_slot(std::uint16_t port, std::string slot);
  void warn(std::string_view cause);

  std::string path_;
  UniqueFd file_;
  bool has_warned_ = false;
};

}  // namespace mesh::proxy
