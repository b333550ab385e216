// The sockets from which this host's applications receive UDP flows. An application knows a client only by
// its port, so a port stays with its flow until the application has been silent on it for kUdpIdleTimeout.
//
// A port that no tunnel uses is parked. Its flow can resume on any worker, or in the next process, and finds
// the replies that have arrived meanwhile. Any thread.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "agent/proxy/udp/port_file.h"
#include "base/monitor.h"
#include "net/socket/client_address.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpSocketsMax = 16'384;      // that tunnels use; fewer than the ephemeral ports
inline constexpr std::size_t kUdpSpareSocketsMax = 4'096;  // more, for flows that newer ones have replaced

class UdpPorts {
  struct Port;

 public:
  struct Options {
    std::string file{};  // see UdpPortFile
    std::size_t sockets_max = kUdpSocketsMax;
    std::size_t spare_max = kUdpSpareSocketsMax;
    Duration reply_wait{};  // for which a parked port retains replies
  };

  // One tunnel's use of a port. While a flow changes tunnels, both have a lease. End it with park().
  class Lease {
   public:
    [[nodiscard]] int socket() const;
    [[nodiscard]] const UdpPortRecord& record() const;
    [[nodiscard]] std::atomic<std::uint32_t>& overflowed() const;  // see net::FlowSocket::open()
    // Replies belong to the tunnel that last resumed the flow or delivered to it, because the other tunnel
    // may lead to an address that the caller's host has lost.
    void take_replies() const;
    [[nodiscard]] bool gets_replies() const;

   private:
    friend class UdpPorts;
    std::shared_ptr<Port> port_;
    std::uint64_t number_ = 0;  // among the port's leases, from 1
    UniqueFd copy_;             // a loop cannot watch one descriptor twice
  };

  // Datagrams that an application sent to a parked port.
  struct Discarded {
    std::string source;
    std::string service;
    std::uint64_t count;
  };

  explicit UdpPorts(Options options) : options_(std::move(options)), table_(options_.file) {}

  [[nodiscard]] static std::shared_ptr<UdpPorts> create(std::string file, std::size_t connections_max,
                                                        Duration reply_wait);
  [[nodiscard]] std::size_t sockets_max() const { return options_.sockets_max; }

  // A new port, which fills in record.local.
  [[nodiscard]] Result<Lease> open(UdpPortRecord record, const std::optional<net::ShownAddresses>& shown);
  [[nodiscard]] std::optional<Lease> resume(const UdpFlowKey& key);
  struct Parking {
    MonoTime used_at;         // zero if this lease carried no datagram
    bool is_evicted = false;  // a newer flow has replaced this one, so the port counts against spare_max
  };
  void park(const Lease& lease, Parking parking, MonoTime now);

  // Discards late datagrams, which renew their port, and closes silent ports. Call it about once a second
  // while has_parked().
  [[nodiscard]] std::vector<Discarded> sweep(MonoTime now);
  // Empties the parked ports that it selects, so that their flows resume without those datagrams.
  [[nodiscard]] std::vector<Discarded> discard_if(const std::function<bool(const UdpPortRecord&)>& selects,
                                                  MonoTime now);
  [[nodiscard]] bool has_parked() const;

  // Flows must wait while the ports of the previous process are on their way.
  void set_awaited(bool awaited) { is_awaited_ = awaited; }
  [[nodiscard]] bool is_awaited() const { return is_awaited_; }
  // The sockets that no earlier call has returned. Tunnels continue to use theirs.
  [[nodiscard]] std::vector<UniqueFd> hand_over();
  // Parks these sockets of another process, and the other ports in the file.
  void restore(std::vector<UniqueFd> sockets, MonoTime now);
  // Parks the ports of a process that neither records nor passes them, as soon as it closes them.
  // Call it before restore(), because that process may have given a recorded port to another flow.
  void reserve(const std::vector<UdpPortRecord>& records, MonoTime now);

 private:
  using PortPtr = std::shared_ptr<Port>;
  using PortsByUse = std::multimap<MonoTime, PortPtr>;  // the longest silent first
  struct Table {
    explicit Table(const std::string& path) : file(path) {}

    PortPtr add(UdpPortRecord record, UniqueFd socket);
    bool add_parked(UdpPortRecord record, MonoTime now);
    void park(const PortPtr& port, MonoTime now);
    void unpark(Port& port);
    void remove(const PortPtr& port);
    void close_stalest();

    UdpPortFile file;
    std::unordered_map<std::uint16_t, PortPtr> by_number;
    std::map<UdpFlowKey, PortPtr> by_key;
    std::map<std::string, PortsByUse> parked;  // by source
    std::size_t parked_count = 0;
    MonoTime next_sweep{};
  };

  [[nodiscard]] std::vector<PortPtr> take_due(MonoTime now);
  [[nodiscard]] std::vector<Discarded> discard(const std::vector<PortPtr>& ports, int batches_max,
                                               MonoTime now);

  const Options options_;
  Monitor<Table> table_;
  std::atomic<bool> is_awaited_ = false;
};

}  // namespace mesh::proxy
