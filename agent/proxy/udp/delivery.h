// The destination's end of a UDP tunnel: sends each flow's datagrams to a local instance from a separate
// socket, and returns its replies and reports as frames. Worker loop only.
#pragma once

#include <map>
#include <memory>
#include <unordered_map>

#include "agent/proxy/transport/shown_addresses.h"
#include "agent/proxy/udp/context.h"
#include "agent/proxy/udp/frames.h"
#include "agent/proxy/udp/pacer.h"
#include "agent/proxy/udp/ports.h"

namespace mesh::proxy {

inline constexpr Duration kUdpClosingTimeMax = seconds(2);  // of a tunnel
// For replies, if the other agent is of a release that gives up kUdpClosingTimeMax after it began to close.
inline constexpr Duration kUdpOlderPeerReplyWait = milliseconds(1500);

// Why the instance, which may be null, cannot receive datagrams at this port.
[[nodiscard]] std::optional<EndReport> check_udp_port(const LocalInstance* instance, const std::string& port);

class UdpDelivery {
 public:
  // Never called from inside a method of the delivery. Only on_closed() may destroy it.
  class Observer {
   public:
    virtual ~Observer() = default;
    virtual void on_frames(ByteView frames) = 0;  // complete frames
    [[nodiscard]] virtual bool is_congested() const = 0;
    virtual void on_caught_up() = 0;  // after write() returned false
    virtual void on_closed() = 0;
  };
  struct Options {
    std::string port;
    std::string caller;  // whose limit the flows count against
    ClientIp client;
    std::shared_ptr<UdpMeter> meter;  // null if the source is this agent, which counts for itself
    std::string source{};             // the caller's name, and the ID of its node unless that is this one
    std::string source_node_id{};
  };

  // REQUIRES check_udp_port().
  UdpDelivery(UdpContext& context, const LocalInstance& instance, Options options, Observer& observer);
  ~UdpDelivery();

  // Takes any part of the tunnel's bytes. False: wait for on_caught_up() before writing more.
  [[nodiscard]] bool write(ByteView data);
  // Asks the source to end the tunnel. It may wait for replies until then.
  void go_away(MonoTime latest);
  // on_closed() follows once the backlog is delivered and the last replies have had time to arrive.
  void close();
  // Counts the backlog as dropped, before the delivery is destroyed.
  void abandon(const EndReport& report);

 private:
  class Flow;
  [[nodiscard]] std::optional<net::Address> find_target() const;
  [[nodiscard]] std::optional<net::Address> host_target(const std::optional<net::SocketFacts>& own) const;
  void update_target();
  void check_instance();
  [[nodiscard]] bool deliver();
  [[nodiscard]] bool deliver_run(std::uint32_t id, std::span<const ByteView>& datagrams);
  void take_name(const UdpFrame& frame);
  [[nodiscard]] Flow* flow_for(std::uint32_t id, std::uint32_t datagrams);
  [[nodiscard]] std::optional<net::ShownAddresses> shown() const;
  [[nodiscard]] UdpFlowKey key_of(std::uint32_t id) const;
  [[nodiscard]] Result<Flow*> add_flow(std::uint32_t id, UdpPorts::Lease lease);
  [[nodiscard]] Flow* resume_flow(std::uint32_t id);
  void listen_again();
  void note_traffic();
  void count_taken(std::span<const ByteView> datagrams);
  void send_replies(std::uint32_t id, std::span<const ByteView> datagrams);
  void drop(model::ReasonCode reason, std::uint32_t count);
  void resume();
  void report_within(Duration time);
  void report();
  void finish();

  UdpContext& context_;
  net::Loop& loop_;
  LocalInstance instance_;
  const Options options_;
  Observer& observer_;
  std::shared_ptr<const LocalInstances> checked_;  // the table in which instance_ was last looked up
  net::Address target_;
  MonoTime target_expires_{};
  std::unordered_map<std::uint32_t, std::unique_ptr<Flow>> flows_;
  std::pair<std::uint32_t, std::uint64_t> named_{};  // the flow and name of the last Name frame
  MonoTime delivered_at_{};
  MonoTime stays_until_ = kNever;
  UdpPacer pacer_;
  Bytes input_;
  std::uint32_t taken_ = 0;                           // since the last report
  std::map<model::ReasonCode, std::uint32_t> drops_;  // likewise
  bool is_stale_ = false;                             // the port may belong to another service by now
  bool has_replies_ = false;
  bool goes_away_ = false;
  bool closing_ = false;
  net::Timer resume_timer_{loop_, [this] { resume(); }};
  net::Timer listen_timer_{loop_, [this] { listen_again(); }};
  net::Timer report_timer_{loop_, [this] { report(); }};
  net::Timer close_timer_{loop_, [this] { finish(); }};
};

// For logs, if a destination reports a drop for this reason.
[[nodiscard]] EndReport udp_drop_report(model::ReasonCode reason);

}  // namespace mesh::proxy
