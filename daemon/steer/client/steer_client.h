// The agent's side of meshd-steer: hands listening sockets to the helper and keeps them handed over. Loop thread only.
//
// It connects, hands over and stays connected. When the helper goes, steering goes on in the kernel; the client tries
// again (kSteerRetryMin, doubled up to kSteerRetryMax) and hands over to the new helper. While the helper cannot steer
// by sk_lookup it is asked again every kSteerAgainAfter: an administrator may have mended the cause. What changes is
// told once, by the observer and as one line in the log.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "base/os/fd.h"
#include "base/function.h"
#include "base/time.h"
#include "daemon/steer/client/steering.h"
#include "net/loop/loop.h"

namespace mesh::net {
class Readable;
class Timer;
}

namespace mesh::daemon {

inline constexpr Duration kSteerRetryMin = milliseconds(200);
inline constexpr Duration kSteerRetryMax = seconds(10);
inline constexpr Duration kSteerAnswerMax = seconds(10);  // the helper's time for an answer
inline constexpr Duration kSteerAgainAfter = seconds(60);

// Descriptors stay their owners' and must be open from hand_over() until the next hand_over() or the client's end: the
// client keeps no copies, so that a closed listener is refused at once.
struct SteerSockets {
  std::vector<int> listeners{};  // one per worker, IPv4, listening; at most steer::kListenersMax
  std::optional<int> dns_udp{};
  std::optional<int> dns_tcp{};
  std::uint16_t ipv6_port = 0;  // on ::1, for capture by nftables; 0: none
};

// A non-blocking connection. Errors: Unavailable if no helper listens; Denied if another user does; Invalid; Io.
[[nodiscard]] Result<UniqueFd> connect_to_helper(const std::string& path);

class SteerClient {
 public:
  // The state changed; not called from inside hand_over(). Must not destroy the client.
  using OnChange = UniqueFunction<void(const SteerState& state)>;
  // Answers to DNS questions over UDP must leave by this socket (net/socket/udp.h: answer_through); a newer one replaces it.
  using OnDnsAnswers = UniqueFunction<void(UniqueFd raw)>;
  // What egress policies of this host did.
  using OnEgress = UniqueFunction<void(const steer::EgressReport& report)>;
  // By steer::SenderDescriptor, after each response; empty if the helper sent none.
  using OnSenders = UniqueFunction<void(std::vector<UniqueFd> descriptors)>;

  struct Options {
    std::string socket_path;  // RUN_DIR/steer.sock
    OnChange on_change{};
    OnDnsAnswers on_dns_answers{};
    OnEgress on_egress{};
    OnSenders on_senders{};  // without it, they are not requested
  };

  SteerClient(net::Loop& loop, Options options);
  ~SteerClient();  // hangs up; steering stays as it is
  SteerClient(const SteerClient&) = delete;
  SteerClient& operator=(const SteerClient&) = delete;

  // Replaces what was handed over before. REQUIRES at most steer::kListenersMax listeners.
  void hand_over(SteerSockets sockets);
  // From now on, also requests the table of net/socket/client_address.h, and installs it for this process.
  void request_client_table(const std::string& node_address);
  [[nodiscard]] bool requests_client_table() const { return requests_client_table_; }
  // From now on, also requests the routes of that file's placeholders.
  void request_client_routes();
  // Hands nothing over any more: the sockets are about to close here, and live on elsewhere.
  void forget() { sockets_.reset(); }

  [[nodiscard]] const SteerState& state() const { return state_; }

 private:
  [[nodiscard]] Status connect();
  [[nodiscard]] Status send();
  void on_readable();
  [[nodiscard]] Status read_some();
  void on_answer(steer::Answer answer);
  void lost(SteerState::Link link, const Error& cause);
  void on_timer();
  void report_change();

  net::Loop& loop_;
  Options options_;
  std::optional<SteerSockets> sockets_;
  bool requests_client_table_ = false;
  bool requests_client_routes_ = false;
  std::string node_address_;
  SteerState state_;
  std::optional<SteerState> told_;  // the state as the observer knows it
  std::string logged_;              // the last line in the log
  UniqueFd connection_;
  std::unique_ptr<net::Readable> readable_;
  std::unique_ptr<net::Timer> timer_;  // the next attempt, or the end of the wait for an answer
  Bytes input_;
  std::vector<UniqueFd> received_;
  Backoff retry_{kSteerRetryMin, kSteerRetryMax};
};

}  // namespace mesh::daemon
