// The programs of capture.bpf.c in the kernel: libbpf stays behind capture_programs.cc. As with SkLookup nothing is held between
// calls; what is in force is what is pinned in FOLDER/capture. Blocks; one thread at a time over all processes (see Capture).
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "daemon/steer/bpf/capture_hosts.h"
#include "daemon/steer/capture_list.h"
#include "daemon/steer/trouble.h"
#include "net/address.h"

namespace mesh::steer {

// Keys and values as capture.bpf.c has them.
struct DialledAddress {
  static constexpr std::uint32_t kCaptureOnly = 1U << 16;  // in `port`: egress policies do not allow the address
  static constexpr std::uint32_t kUdp = 1U << 17;          // likewise: it is a UDP port

  std::array<std::uint32_t, 4> ip{};
  std::uint32_t port = 0;
  static DialledAddress of(const net::Address& address);
  [[nodiscard]] net::Address address() const;
  friend auto operator<=>(const DialledAddress&, const DialledAddress&) = default;
};
struct MeshTarget {
  std::uint32_t ip = 0;
  std::uint32_t port = 0;
  static MeshTarget of(const net::Address& mesh);
  // Port 0 of loopback. No socket can listen there, so the kernel refuses the connection.
  static MeshTarget refusing() { return of({net::IpAddress::loopback(), 0}); }
  friend bool operator==(const MeshTarget&, const MeshTarget&) = default;
};
enum class CaptureRule : std::uint32_t { Silent, Never, Always };
inline constexpr std::uint32_t kFreeEgress = 1;  // the number of no policy
struct CallerRule {
  CaptureRule capture = CaptureRule::Silent;
  std::uint32_t egress = 0;  // number of a policy (egress_guard.h); 0: silent
};

// Where nobody is led from an address its target is empty: it counts as one of the mesh for egress.
using KnownAddresses = std::map<DialledAddress, MeshTarget>;
struct Callers {
  std::map<std::uint64_t, CallerRule> groups{};  // by id of the control group
  std::map<std::uint32_t, CallerRule> users{};
};

struct CaptureCounts {
  std::uint64_t addresses = 0;  // that captured programs are led from
  std::uint64_t captured_total = 0;
  std::uint64_t refused_total = 0;  // of those, because their pinned instance was down
};

class CapturePrograms {
 public:
  explicit CapturePrograms(const std::string& bpf_folder) : bpf_folder_(bpf_folder), folder_(bpf_folder + "/capture") {}

  struct Rules {
    Callers callers{};
    std::vector<EgressPolicy> egress{};
    KnownAddresses addresses{};
    bool all_addresses = false;  // else those in the kernel stay, too
    CapturedHosts hosts{};       // with all_addresses
  };
  // Fills the maps, then attaches the programs to the folder at the root of the control groups, or replaces those there.
  // REQUIRES that the folder above bpf_folder exists.
  [[nodiscard]] Trouble put(const Rules& rules, const std::string& cgroup_root);
  // Changes the callers alone. REQUIRES that programs are in force.
  [[nodiscard]] Trouble put_callers(const Callers& callers);
  // Changes these addresses alone. REQUIRES that programs are in force.
  [[nodiscard]] Trouble put_addresses(const KnownAddresses& addresses);
  // Detaches at once and leaves nothing. Fine if there is nothing.
  [[nodiscard]] Status remove();
  [[nodiscard]] bool refuses(const DialledAddress& address) const;
  // Nothing: not in force. Denied: this user may not read it.
  [[nodiscard]] Result<std::optional<CaptureCounts>> counts() const;

 private:
  [[nodiscard]] std::string pin(std::string_view name) const { return folder_ + "/" + std::string(name); }

  std::string bpf_folder_;
  std::string folder_;
};

}  // namespace mesh::steer
