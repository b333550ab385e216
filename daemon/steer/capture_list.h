// Which programs of this host are captured, and which may not leave the mesh: the file /etc/meshd/capture, a line each
// (docs/internals/formats/steer.md). Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/strong.h"
#include "daemon/steer/protocol.h"
#include "net/ip_network.h"

namespace mesh::steer {

inline constexpr const char* kDefaultListPath = "/etc/meshd/capture";
inline constexpr std::size_t kCapturesMax = 64;
inline constexpr std::size_t kExceptionsMax = 64;
inline constexpr std::size_t kEgressPoliciesMax = 64;
inline constexpr std::size_t kEgressNetworksMax = 64;  // of one policy
inline constexpr ByteCount kCaptureFileBytesMax{64 * 1024};

struct CaptureTarget {
  enum class Kind : std::uint8_t { Unit, Cgroup, User };
  Kind kind = Kind::Unit;
  std::string name{};  // legacy.service; system.slice/legacy; a user's name or number

  // "legacy" or "legacy.service", "worker@.service" or "worker@*.service", "/system.slice/legacy", "user:shop".
  // Error Invalid says what a target is.
  static Result<CaptureTarget> parse(std::string_view text);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool is_template() const;  // it covers all instances

  friend bool operator==(const CaptureTarget&, const CaptureTarget&) = default;
};

// Where a program's connections may go besides the mesh.
struct EgressPolicy {
  CaptureTarget target;
  Egress egress = Egress::Mesh;
  std::vector<net::IpNetwork> networks{};

  friend bool operator==(const EgressPolicy&, const EgressPolicy&) = default;
};

struct CaptureList {
  std::vector<CaptureTarget> targets{};
  std::vector<net::IpNetwork> exceptions{};
  std::vector<EgressPolicy> egress{};

  // Nothing is asked of the kernel.
  [[nodiscard]] bool empty() const { return targets.empty() && egress.empty(); }
  // The targets of captures and of egress policies.
  [[nodiscard]] std::vector<CaptureTarget> all_targets() const;

  // Errors: Invalid, with the line's number.
  static Result<CaptureList> parse(std::string_view text);
  [[nodiscard]] std::string to_text() const;
};

}  // namespace mesh::steer
