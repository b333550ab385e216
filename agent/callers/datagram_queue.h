// Reads the kernel's queue of datagrams for mesh addresses (daemon/steer/bpf/senders.bpf.c), and sends
// replies. attach() and add_lost() may be called from any thread. It must outlive the loop of start().
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "agent/proxy/udp/source.h"
#include "base/monitor.h"
#include "base/os/fd.h"
#include "base/time.h"
#include "net/host/sender_records.h"
#include "net/loop/loop.h"
#include "net/loop/readable.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr std::size_t kDatagramQueueBytes = 4 << 20;  // as in senders.bpf.c
inline constexpr std::size_t kDatagramsPerTurn = 256;
inline constexpr Duration kDatagramAgeMax = seconds(60);

struct DatagramSockets {
  UniqueFd queue;    // the BPF ring buffer
  UniqueFd sink;     // receives an empty datagram for each entry
  UniqueFd replies;  // raw
};

class DatagramQueue final : public proxy::DatagramSource {
 public:
  // Replaces the previous ones. Null: this host cannot carry datagrams.
  void attach(std::shared_ptr<const DatagramSockets> sockets);
  // The kernel has dropped so many more.
  void add_lost(std::uint64_t count);

  void start(net::Loop& loop, proxy::DatagramReceiver& receiver) override;
  void stop() override;
  bool reply(const proxy::SenderFlow& flow, ByteView payload) override;

 private:
  struct Shared {
    std::shared_ptr<const DatagramSockets> sockets;
    net::LoopRef loop;
  };

  void refresh();
  void read();
  void drain_sink() const;
  [[nodiscard]] Status map_queue();
  [[nodiscard]] bool take_entry();
  void deliver(ByteView entry);

  Monitor<Shared> shared_;
  std::atomic<std::uint64_t> lost_{0};
  net::Loop* loop_ = nullptr;
  proxy::DatagramReceiver* receiver_ = nullptr;  // null unless started
  std::shared_ptr<const DatagramSockets> sockets_;
  net::SharedMemory consumer_;  // both are mapped at the first datagram, which most hosts never see
  net::SharedMemory producer_;  // a page, and then the data twice
  std::size_t page_bytes_ = 0;
  Bytes entry_;
  std::unique_ptr<net::Readable> watch_;
  std::unique_ptr<net::Timer> next_turn_;
};

}  // namespace mesh::agent
