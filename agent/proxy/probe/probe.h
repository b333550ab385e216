// The input and the result of a path probe. Plain values; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/transport/preface.h"
#include "base/function.h"

namespace mesh::proxy {

inline constexpr std::size_t kProbePayloadBytes = std::size_t{128} << 10;  // in each direction
inline constexpr Duration kProbeStepTimeout = seconds(3);  // connect, handshake, upload, download
inline constexpr Duration kProbeTimeout = seconds(8);      // all steps; below meshctl's default timeout
// Replaces kProbeStepTimeout for a tunnel, because the peer's gateway tries to connect to the host for 5 s.
inline constexpr Duration kProbeTunnelTimeout = seconds(7);

struct ProbeTarget {
  std::string source{};  // empty: check a local application without a caller
  std::string service{};
  std::string port{};
  std::string node{};
  MeshEndpoint endpoint{};
  bool per_request = false;  // policy lets the probe connect, but not send a request
};

// In the order in which a probe passes them.
enum class ProbeStep : std::uint8_t { Connect, Handshake, Request, Upload, Download, Done };

// The values are sent in ApplicationReport::detected.
enum class DetectedProtocol : std::uint8_t { NotChecked, Http1, Http2, Tls, Other, NoResponse };

enum class TunnelFault : std::uint8_t {
  None,
  GatewayUnreachable,  // between this host and its own gateways
  NoLink,
  HostUnreachable,  // between the peer's gateway and the destination
  Denied,           // by the peer's gateway, as is Overloaded
  Overloaded,
  Unexplained,  // the tunnel was reset, and the local gateway does not report causes
};

struct TunnelReport {
  std::vector<net::Address> gateways{};  // the local ones that should carry the tunnel
  TunnelFault fault = TunnelFault::None;
};

struct ProbeResult {
  ProbeTarget target{};
  ProbeStep step = ProbeStep::Connect;  // the step that failed, or Done
  model::ReasonCode reason = model::ReasonCode::Connected;
  std::string text{};
  bool unsupported = false;  // the destination agent predates probes
  std::optional<ApplicationReport> application{};
  std::optional<TunnelReport> tunnel{};  // set if the path leads through mesh gateways
};

// Receives one result per target, in the order of the targets.
using ProbesDone = UniqueFunction<void(std::vector<ProbeResult>)>;

}  // namespace mesh::proxy
