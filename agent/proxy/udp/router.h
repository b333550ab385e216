// Takes the datagrams of this host's applications, identifies each flow's caller, selects its instance and
// passes them to a tunnel. A flow stays with its instance until that fails or becomes unhealthy.
// Worker loop only.
#pragma once

#include <map>
#include <memory>
#include <unordered_map>
#include <variant>
#include <vector>

#include "agent/proxy/udp/source.h"
#include "agent/proxy/udp/tunnel.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpFlowsMax = 65'536;
inline constexpr std::size_t kUdpFlowsPerCallerMax = 16'384;
// Between two dials of the same tunnel. Datagrams wait for the next dial; none is dropped because of an
// earlier failure.
inline constexpr Duration kUdpRetryInterval = seconds(1);

class UdpRouter final : DatagramReceiver {
 public:
  // The table's connections must be closed before the router is destroyed.
  UdpRouter(ConnectionTable& table, DatagramSource& source);
  ~UdpRouter() override;

  // The first call starts the source.
  void on_snapshot();
  // Leaves new datagrams to the next process. Replies are still returned.
  void stop();

  // The remaining methods are for tunnels.

  // Both return false if the datagram is dropped.
  [[nodiscard]] bool reply(std::uint32_t id, ByteView payload, std::uint64_t tunnel);
  // A datagram of a tunnel that never opened. flush() must follow.
  [[nodiscard]] bool resend(std::uint32_t id, ByteView payload, std::uint64_t tunnel);
  void flush();
  // The tunnel gets no more datagrams.
  void detach(UdpTunnel& tunnel);
  // The next tunnel with this key waits until kUdpRetryInterval after `since`.
  void delay(const std::string& key, MonoTime since);
  // The flows of the tunnel with this key move to another instance, if there is one.
  void avoid(const std::string& key);
  [[nodiscard]] Places& chunks() { return chunks_; }

 private:
  class Flow;
  struct History {
    MonoTime next_dial{};
    MonoTime failed_at{};
  };
  using Choice = std::variant<UdpTarget, EndReport>;

  void on_datagram(const SenderFlow& key, const CallerFacts& caller, ByteView payload) override;
  void on_batch_end(std::uint64_t lost) override;
  void forward(Flow& flow, ByteView payload);
  void route(Flow& flow, bool may_retry = true);
  [[nodiscard]] Choice choose(const Flow& flow, const UdpTarget& asked, bool may_retry);
  [[nodiscard]] UdpTunnel& tunnel_to(UdpTarget target);
  [[nodiscard]] History& history_of(const std::string& key);
  void forget_history();

  ConnectionTable& table_;
  WorkerContext& worker_;
  DatagramSource& source_;
  enum class State : std::uint8_t { New, Started, Stopped } state_ = State::New;
  std::atomic<std::size_t> flow_count_ = 0;
  UdpFlowTable limits_;
  std::unordered_map<std::uint32_t, Flow*> by_id_;
  std::unordered_map<SenderFlow, std::unique_ptr<Flow>, SenderFlow::Hash> flows_;
  std::unordered_map<std::string, UdpTunnel*> tunnels_;  // by key
  std::unordered_map<std::string, History> history_;     // likewise
  std::vector<UdpTunnel*> unflushed_;
  Places chunks_;  // by caller
  // A flow's route, including its pointer to a tunnel, is valid only in the generation that it was chosen in.
  std::uint64_t generation_ = 1;
  std::uint32_t last_id_ = 0;
  std::uint64_t last_serial_ = 0;
  net::Timer history_timer_{worker_.loop(), [this] { forget_history(); }};
};

}  // namespace mesh::proxy
