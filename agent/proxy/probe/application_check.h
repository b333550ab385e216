// Connects to a local instance the way the proxy does and verifies its declared protocol.
//
// A `tcp` port receives no data except its PROXY protocol header. An HTTP port receives `OPTIONS *` or the
// HTTP/2 connection preface, and the other of the two if the response does not match the declaration.
// Neither the caller's data nor the application's response passes through.
//
// Worker loop only. on_done is called once, never from the constructor. Destroying the object cancels it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/probe/probe.h"
#include "agent/proxy/transport/program_dial.h"

namespace mesh::proxy {

class WorkerContext;

inline constexpr Duration kProtocolCheckTimeout = milliseconds(1500);  // per attempt

// Classifies the start of a response. Returns nothing if more bytes are needed.
[[nodiscard]] std::optional<DetectedProtocol> detect_protocol(ByteView response);

// How far policy lets a probe from `source` go.
struct ProbePermission {
  model::Decision decision;
  bool connect = false;
  bool send_request = false;  // false if policy decides per request: a probe must not bypass that
};
[[nodiscard]] ProbePermission authorize_probe(const ProxySnapshot& snapshot, const std::string& source,
                                              const std::string& service, model::Protocol protocol);

class ApplicationCheck final : net::StreamObserver {
 public:
  struct Options {
    std::string source;
    std::string service;
    std::string instance;
    std::string port;
  };
  // The status is a denial, or has an ApplicationReport.
  using OnDone = UniqueFunction<void(PrefaceStatus)>;

  ApplicationCheck(WorkerContext& worker, Options options, OnDone on_done);

 private:
  void start();
  void connect();
  void on_connected(Result<std::unique_ptr<net::ByteStream>> result);
  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& /*error*/) override { on_end(); }
  void on_detected(DetectedProtocol detected);
  void fail(model::ReasonCode reason, std::string text);
  void finish();

  WorkerContext& worker_;
  Options options_;
  OnDone on_done_;
  LocalInstance instance_;
  ApplicationReport report_;
  DetectedProtocol expected_ = DetectedProtocol::NotChecked;  // in the current attempt
  std::optional<DetectedProtocol> first_attempt_;
  std::unique_ptr<ProgramDial> dial_;
  std::unique_ptr<net::ByteStream> stream_;
  Bytes response_;
  net::Timer start_timer_;
  net::Timer response_timer_;
};

}  // namespace mesh::proxy
