// The agent's gRPC server for local applications: the Workload API and xDS. It exists only while
// `library_mode.enabled` is set.
//
// The kernel identifies each connection's process. A call reaches its method only if the process rules map
// that process to a service with `library_mode`, and it ends with PERMISSION_DENIED once they no longer do.
// Every call is a pair of message streams, so a unary method sends one message and finishes.
//
// Thread: the agent loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/service.h"
#include "base/bytes.h"
#include "base/result.h"
#include "base/telemetry/metrics.h"

namespace mesh::net {
class Loop;
}

namespace mesh::agent {

// gRPC opens an xDS stream for each target of each process, and some libraries a connection for each stream.
// The connection limit is a quarter of the descriptor limit, within these bounds. A service may use half.
inline constexpr std::size_t kGrpcConnectionsMin = 2048;
inline constexpr std::size_t kGrpcConnectionsMax = 16384;
inline constexpr std::size_t kGrpcAnonymousDivisor = 8;  // share without an identity; a user may use half
inline constexpr std::size_t kGrpcCallsPerService = 8192;
inline constexpr std::size_t kGrpcReserveDivisor = 8;  // share of connections and calls that xDS leaves free
inline constexpr std::uint32_t kGrpcCallsPerAnonymousConnection = 32;
inline constexpr std::size_t kGrpcRequestBytesMax = std::size_t{256} * 1024;
inline constexpr std::size_t kGrpcQueuedBytesPerService = std::size_t{16} * 1024 * 1024;
inline constexpr std::size_t kGrpcRequestsPerSecond = 500;    // of one caller, for each of these bursts
inline constexpr std::size_t kGrpcRequestBurst = 2000;        // Workload API calls and messages
inline constexpr std::size_t kGrpcOpenBurst = 10'000;         // connections; xDS streams
inline constexpr Duration kGrpcLimitReportTime = minutes(5);  // clients retry at least every 2 minutes

enum class GrpcApi : std::uint8_t {
  Workload,
  Xds,  // its handlers limit the cost of their messages
};

enum class GrpcStatus : std::uint8_t {
  Ok = 0,
  InvalidArgument = 3,
  NotFound = 5,
  PermissionDenied = 7,
  ResourceExhausted = 8,
  FailedPrecondition = 9,
  Unimplemented = 12,
  Internal = 13,
  Unavailable = 14,
};

// One call. It outlives its handler.
class GrpcCall {
 public:
  virtual ~GrpcCall() = default;
  // The caller's service, folded. It never changes.
  [[nodiscard]] virtual const std::string& service() const = 0;
  // Request metadata. The name is in lower case.
  [[nodiscard]] virtual std::optional<std::string_view> header(std::string_view name) const = 0;
  // The latest of each.
  [[nodiscard]] virtual const proxy::ProxySnapshot& snapshot() const = 0;
  [[nodiscard]] virtual const AgentView& view() const = 0;

  // Queues an encoded message. Beyond kGrpcQueuedBytesPerService, the call is reset instead.
  virtual void send(Bytes message) = 0;
  // False while the client is not reading. Handlers that send complete state wait for on_update().
  [[nodiscard]] virtual bool writable() const = 0;
  // Later sends are ignored. The handler gets no more events, and is destroyed on a later turn of the loop.
  // The message of ResourceExhausted is also logged and reported to `doctor`, so it must name the limit.
  virtual void finish(GrpcStatus status, std::string_view message) = 0;
};

// The server's side of one call. It is destroyed when the call ends for any reason, but never during one of
// its own methods. Its destructor must not use the call.
class GrpcHandler {
 public:
  virtual ~GrpcHandler() = default;
  // The view ends with the call.
  virtual void on_message(ByteView message) = 0;
  // The client sends no more messages. If it has sent none, the server fails the call instead.
  virtual void on_end() {}
  // There is a new snapshot, or the call is writable again.
  virtual void on_update() {}
};

// May finish the call and return null.
using GrpcMethod = std::function<std::unique_ptr<GrpcHandler>(GrpcCall&)>;

struct GrpcMetrics {
  explicit GrpcMetrics(MetricRegistry& registry);
  Gauge connections;
  CounterFamily calls;
  Counter rejected_connections;
};

class GrpcServer : public AgentService {
 public:
  // Listens on the configured socket and port. Errors: those of StreamListener::listen and SocketOwner::open.
  static Result<std::unique_ptr<GrpcServer>> open(net::Loop& loop, const model::Config& config,
                                                  const GrpcMetrics& metrics);

  // `path` is "/package.Service/Method". Other paths get UNIMPLEMENTED. The method outlives its handlers,
  // so it can own the state that they share.
  virtual void add_method(GrpcApi api, std::string path, GrpcMethod method) = 0;
  // Connections wait in the kernel's queue until the first snapshot. Handlers run on a later turn.
  virtual void publish(proxy::ProxySnapshotPtr snapshot) = 0;
};

}  // namespace mesh::agent
