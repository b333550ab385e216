// The response of one HTTP request on its way to the client. It runs the response hooks of the filters, and
// remembers what the client has got so far, which decides how an error can still be reported.
// Worker loop only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/http/message_limit.h"
#include "agent/proxy/tcp/going_away.h"
#include "agent/proxy/telemetry/metrics.h"
#include "net/http/stream.h"

namespace mesh::proxy {

inline constexpr int kSwitchingStatus = 101;  // from here on, another protocol is spoken

class ResponseWriter {
 public:
  enum class Client : std::uint8_t {
    Application,
    GrpcWeb,   // an application, through a stream that translates gRPC
    Agent,     // it converts errors for its own client
    Internal,  // this proxy, which judges a response by its HTTP status
  };

  // All references must outlive the writer. `stream` is the owner's pointer, which must not be null when
  // anything is sent.
  ResponseWriter(const std::unique_ptr<net::HttpStream>& stream, Client client, const ProxiedRequest& request,
                 const FilterChain& filters, HttpHandles& metrics)
      : stream_(stream), request_(request), filters_(filters), metrics_(metrics), client_(client) {}

  void set_client(Client client) { client_ = client; }  // before the response
  [[nodiscard]] Client client() const { return client_; }
  [[nodiscard]] bool is_grpc() const { return client_ != Client::Internal && is_grpc_call(request_.head); }
  [[nodiscard]] bool takes_grpc_errors() const { return client_ != Client::Agent && is_grpc(); }

  // ---- an instance's response ----

  struct Head {
    int status = 0;  // as received, even if translate_error() has changed it
    bool ends = false;
    std::optional<int> grpc_status{};  // of a response that has only headers
    std::string_view cookie{};         // for Set-Cookie
  };
  struct Written {
    Verdict verdict;         // a filter ends the request; the data was still sent
    std::size_t consumed{};  // if it is less than was written, on_writable() returns the rest
  };

  // A 1xx response. Flow control does not apply to them, so those of a flood are dropped.
  void inform(net::HttpResponse&& response, Duration elapsed);
  // Turns another agent's error into a gRPC status, which ends the response. REQUIRES takes_grpc_errors().
  void translate_error(net::HttpResponse& response, const EndReport& report);
  void begin(net::HttpResponse&& response, const Head& head);
  void switch_protocol(net::HttpResponse&& response);
  // The stream now carries a WebSocket, whose client go_away() asks to close it.
  void follow_websocket() { going_away_ = std::make_unique<GoingAway>(); }
  void go_away();
  // REQUIRES that it has begun, and has not ended.
  [[nodiscard]] Written write(ByteView data);
  [[nodiscard]] std::size_t on_writable() { return std::exchange(owed_, 0); }
  void end(net::HttpHeaders trailers);

  // ---- an early end ----

  struct Local {
    std::string_view date;
    bool closes = false;   // the request is incomplete
    bool dialing = false;  // an attempt still waits for its connection
  };

  // Sends a response of the proxy's own. REQUIRES that none has begun.
  void respond(const EndReport& report, const Local& local);
  // These return false if the client cannot be told in that way. Its stream must then be destroyed.
  // Sends RST_STREAM.
  [[nodiscard]] bool reset(net::Http2Error code, model::ReasonCode reason);
  // Ends a gRPC response that has begun with this status.
  [[nodiscard]] bool abort(int grpc_status, const EndReport& report);
  // Likewise, with UNAVAILABLE.
  [[nodiscard]] bool abort_unavailable(const EndReport& report);

  [[nodiscard]] int status() const { return status_; }  // 0 until it has begun
  [[nodiscard]] bool has_begun() const { return status_ != 0; }
  [[nodiscard]] bool has_ended() const { return ended_; }
  [[nodiscard]] bool is_blocked() const { return owed_ != 0; }  // by a client that reads slowly
  [[nodiscard]] std::uint64_t body_bytes() const { return body_bytes_; }
  // Not that of a translated error, which telemetry judges by its HTTP status.
  [[nodiscard]] std::optional<int> grpc_status() const { return grpc_status_; }

 private:
  void filter_headers(net::HttpResponse& response, const EndReport* local) const;
  [[nodiscard]] Verdict filter_body(ByteView& data) const;
  void send_trailers(net::HttpHeaders&& trailers);
  void end_with_grpc_status(int grpc_status, const EndReport& report);
  void count_grpc(int status);

  const std::unique_ptr<net::HttpStream>& stream_;
  const ProxiedRequest& request_;
  const FilterChain& filters_;
  HttpHandles& metrics_;
  std::unique_ptr<GoingAway> going_away_;
  std::uint64_t body_bytes_ = 0;
  std::size_t owed_ = 0;
  std::optional<MessageLimit> messages_;  // finds the boundaries of gRPC messages
  std::optional<int> grpc_status_;
  int status_ = 0;
  std::uint32_t informed_ = 0;
  Client client_;
  bool ended_ = false;
};

}  // namespace mesh::proxy
