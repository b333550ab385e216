// Bounds and expires one worker's UDP flows. UDP has no close, so a new flow is never rejected: it replaces
// the least recently used one of its caller, or of the caller that has the most. Worker loop only.
#pragma once

#include <array>
#include <atomic>
#include <list>
#include <map>
#include <string>

#include "base/telemetry/metrics.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr Duration kUdpIdleTimeout = minutes(2);  // RFC 4787, REQ-5
// A flow whose last datagram has no reply counts as this much younger.
inline constexpr Duration kUdpReplyAllowance = seconds(5);

class UdpFlowTable {
  struct Caller;

 public:
  struct Limits {
    std::size_t per_caller;
    std::size_t total;           // of all tables that share a counter
    std::size_t guaranteed = 1;  // for this table, however many the others have
  };

  class Flow {
   public:
    // May expire another flow. The table must outlive this one.
    Flow(UdpFlowTable& table, const std::string& caller);
    virtual ~Flow();
    Flow(const Flow&) = delete;
    Flow& operator=(const Flow&) = delete;

    void touch(bool is_reply);
    [[nodiscard]] MonoTime used_at() const { return used_at_; }

   private:
    friend class UdpFlowTable;
    virtual void expire() = 0;  // must destroy the flow

    UdpFlowTable& table_;
    Caller* caller_ = nullptr;
    std::list<Flow*>::iterator position_;
    MonoTime used_at_;
    bool replied_ = false;
  };

  UdpFlowTable(net::Loop& loop, Limits limits, std::atomic<std::size_t>& total, Gauge gauge)
      : loop_(loop), limits_(limits), total_(total), gauge_(std::move(gauge)) {}

 private:
  struct Caller {
    std::string name;
    std::array<std::list<Flow*>, 2> flows{};  // by Flow::replied_, the least recently used first

    [[nodiscard]] std::size_t size() const { return flows[0].size() + flows[1].size(); }
    [[nodiscard]] Flow& oldest() const;
  };
  void make_room(const std::string& caller);
  void expire_idle();

  net::Loop& loop_;
  const Limits limits_;
  std::atomic<std::size_t>& total_;
  Gauge gauge_;
  std::map<std::string, Caller> callers_;  // those that have flows
  std::size_t size_ = 0;
  net::Timer timer_{loop_, [this] { expire_idle(); }};
};

}  // namespace mesh::proxy
