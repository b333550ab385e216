// What the clients and applications have seen. The checker judges the proxy by this alone.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/proxy/scenario.h"

namespace mesh::proxy_sim {

// One direction of an exchange, at its sender.
struct Transfer {
  const Exchange* exchange = nullptr;
  std::size_t offered = 0;
  bool has_end = false;     // the end of the message has been offered too
  Time ended_at = kNoTime;  // it was on its way

  [[nodiscard]] std::size_t sent() const {
    return exchange == nullptr ? 0 : offered - exchange->unsent.size();
  }
};

// One copy of a request at an application.
struct Arrival {
  std::size_t instance = 0;
  Reply reply;
  Time at{};
  bool on_reused_connection = false;
  std::optional<Duration> time_left{};  // according to its header
  std::size_t received = 0;
  Time request_ended_at = kNoTime;
  Time continued_at = kNoTime;  // 100 Continue
  Time half_closed_at = kNoTime;
  Time responded_at = kNoTime;
  Transfer response{};
  Time broken_at = kNoTime;  // by the application, as the reply says
  Time lost_at = kNoTime;    // by the agent, or together with the connection

  [[nodiscard]] bool was_refused() const {
    return reply.ending == Reply::Ending::Refuse || reply.ending == Reply::Ending::GoAway;
  }
  [[nodiscard]] Time over_at() const {
    return std::min({broken_at, lost_at, std::max(request_ended_at, response.ended_at)});
  }
};

// One request at its client, and its copies.
struct Call {
  enum class End : std::uint8_t { None, Complete, Broken, Aborted };

  std::size_t id = 0;
  const Request* request = nullptr;
  Transfer upload{};
  Time continued_at = kNoTime;
  Time responded_at = kNoTime;
  int status = 0;
  std::optional<std::size_t> served_by{};  // the arrival; none if an agent generated the response
  std::string reason{};                    // the code of an agent's response or gRPC status
  std::optional<int> grpc_status{};        // from an agent
  std::size_t received = 0;
  End end = End::None;  // of the response
  Time ended_at = kNoTime;
  std::optional<ResetCode> reset_code{};
  bool upload_broken = false;     // by the agent, after a complete response
  bool upload_abandoned = false;  // by the client, also after a complete response
  Time left_at = kNoTime;         // the client has nothing more to do

  // When an agent ended the call, at the latest.
  [[nodiscard]] Time decided_at() const { return served_by ? ended_at : std::min(responded_at, ended_at); }

  std::vector<Time> client_activity{};  // data sent or received
  std::vector<Time> application_activity{};
  std::deque<Arrival> arrivals{};
  std::deque<Arrival> mirrored{};
  std::deque<Arrival> queries{};  // at the authorizer
};

// An application ended a connection that other requests may have been using.
struct Closing {
  std::size_t instance = 0;
  Time at{};
  const Call* culprit = nullptr;
};

// From the source agent's metrics.
struct SourceCounts {
  std::size_t requests = 0;
  std::size_t retries = 0;
  std::size_t failed_attempts = 0;
};

struct History {
  std::deque<Call> calls;  // like Scenario::requests
  std::vector<Closing> closings;
};

// What the parts of a run share.
struct World {
  const Scenario& scenario;
  Clock& clock;
  Network& network;
  History& history;
};

}  // namespace mesh::proxy_sim
