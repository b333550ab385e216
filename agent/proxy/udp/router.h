// Takes the datagrams of this host's applications, identifies each flow's caller, selects its instance and
// passes them to a tunnel. A flow stays with its instance until that fails or becomes unhealthy.
// It outlives its tunnel: the router opens another one, so that the instance can still send to it.
// Worker loop only.
#pragma once

#include <map>
#include <memory>
#include <unordered_map>
#include <variant>
#include <vector>

#include "agent/proxy/udp/handed_udp.h"
#include "agent/proxy/udp/source.h"
#include "agent/proxy/udp/tunnel.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpFlowsMax = 65'536;
inline constexpr std::size_t kUdpFlowsPerCallerMax = 16'384;
// Between two dials of the same tunnel. Datagrams wait for the next dial; none is dropped because of an
// earlier failure.
inline constexpr Duration kUdpRetryInterval = seconds(1);
// Attempts, one each kUdpRetryInterval, to replace a tunnel whose flows send nothing.
inline constexpr int kUdpResumeRoundsMax = 30;

class UdpRouter final : DatagramReceiver {
 public:
  // The table's connections must be closed before the router is destroyed.
  UdpRouter(ConnectionTable& table, DatagramSource& source);
  ~UdpRouter() override;

  void on_snapshot() { ++generation_; }
  // Starts the source, once. REQUIRES a snapshot.
  void start();
  // Leaves new datagrams to the next process. Replies are still returned.
  void stop();
  // For the next process, which resumes them with adopt(). That REQUIRES a snapshot.
  [[nodiscard]] std::vector<HandedUdpFlow> routed_flows() const;
  void adopt(const std::vector<HandedUdpFlow>& handed);

  // The remaining methods are for tunnels.

  // Both return false if the datagram is dropped.
  [[nodiscard]] bool reply(std::uint32_t id, ByteView payload, std::uint64_t lineage);
  // A datagram of a tunnel that never opened. flush() must follow.
  [[nodiscard]] bool resend(std::uint32_t id, ByteView payload, std::uint64_t tunnel);
  void flush();
  // The tunnel gets no more datagrams.
  void detach(UdpTunnel& tunnel);
  // The next tunnel with this key waits until kUdpRetryInterval after `since`.
  void delay(const std::string& key, MonoTime since);
  // The flows of the tunnel with this key move to another instance, if there is one.
  void avoid(const std::string& key);
  // An open tunnel ends although its flows do not. They resume on a new one, unless the destination rejects
  // it.
  void on_interrupted(const UdpTunnel& tunnel);
  void on_opened(const UdpTunnel& tunnel);
  void forget_interruption(const UdpTunnel& tunnel) { interrupted_.erase(tunnel.lineage()); }
  [[nodiscard]] Places& chunks() { return chunks_; }

 private:
  class Flow;
  struct History {
    MonoTime next_dial{};
    MonoTime failed_at{};
    std::uint64_t lineage = 0;
  };
  enum class Pick : std::uint8_t {
    Any,
    NotFailed,  // instances that have just failed are no option
    Same,       // prefers the flow's instance even if it has failed
  };
  using Choice = std::variant<UdpTarget, EndReport>;

  void on_ready() override;
  void on_datagram(const SenderFlow& key, const CallerFacts& caller, ByteView payload) override;
  void on_batch_end(std::uint64_t lost) override;
  [[nodiscard]] Flow& flow_of(const SenderFlow& key, const CallerFacts& caller);
  void forward(Flow& flow, ByteView payload);
  void route(Flow& flow, Pick pick = Pick::Any);
  // Fills in `asked`.
  [[nodiscard]] Choice identify_and_choose(const Flow& flow, UdpTarget& asked, Pick pick);
  [[nodiscard]] Choice choose(const Flow& flow, const UdpTarget& asked, Pick pick);
  void resume_flows();
  [[nodiscard]] UdpTunnel* tunnel_to_resume(const Flow& flow);
  [[nodiscard]] UdpTunnel& tunnel_to(UdpTarget target);
  [[nodiscard]] History& history_of(const std::string& key);
  void forget_history();

  ConnectionTable& table_;
  WorkerContext& worker_;
  DatagramSource& source_;
  enum class State : std::uint8_t { New, Started, Stopped } state_ = State::New;
  bool can_reply_ = false;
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
  std::map<std::uint64_t, int> interrupted_;  // the rounds that are left, by lineage
  std::uint64_t last_serial_ = 0;
  net::Timer resume_timer_{worker_.loop(), [this] { resume_flows(); }};
  net::Timer history_timer_{worker_.loop(), [this] { forget_history(); }};
};

}  // namespace mesh::proxy
