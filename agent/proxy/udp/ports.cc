#include "agent/proxy/udp/ports.h"

#include <fcntl.h>

#include <algorithm>
#include <utility>

#include "agent/proxy/udp/flow_table.h"
#include "net/socket/flow_socket.h"
#include "net/socket/sockets.h"

namespace mesh::proxy {

// The table's lock guards all but `record` and the atomics. A socket never changes once it is set.
struct UdpPorts::Port {
  UdpPortRecord record;
  UniqueFd socket;  // none while another process holds the port
  std::atomic<std::uint32_t> overflowed = 0;
  std::atomic<std::uint64_t> reader = 0;  // the number of the lease that gets the replies; 0: any
  std::uint64_t last_lease = 0;
  std::size_t leases = 0;
  MonoTime used_at{};
  MonoTime parked_at = kNever;
  PortsByUse::iterator position{};  // while it is parked
  bool is_handed_over = false;

  bool reopen() {
    if (socket) return true;
    if (auto opened = net::reopen_datagram_socket(record.local, record.target); opened.ok())
      socket = std::move(*opened);
    return static_cast<bool>(socket);
  }
};

namespace {

constexpr Duration kUdpSweepGapMin = milliseconds(500);  // each worker has a timer
constexpr int kUdpFullSocketBatches = 32;  // of net::discard_datagrams(); more than a receive buffer holds

UniqueFd copy_udp_socket(const UniqueFd& socket) { return UniqueFd(fcntl(socket.get(), F_DUPFD_CLOEXEC, 0)); }

}  // namespace

int UdpPorts::Lease::socket() const { return copy_ ? copy_.get() : port_->socket.get(); }
const UdpPortRecord& UdpPorts::Lease::record() const { return port_->record; }
std::atomic<std::uint32_t>& UdpPorts::Lease::overflowed() const { return port_->overflowed; }
void UdpPorts::Lease::take_replies() const { port_->reader.store(number_, std::memory_order_relaxed); }

bool UdpPorts::Lease::gets_replies() const {
  const std::uint64_t reader = port_->reader.load(std::memory_order_relaxed);
  return reader == number_ || reader == 0;
}

std::shared_ptr<UdpPorts> UdpPorts::create(std::string file, std::size_t connections_max,
                                           Duration reply_wait) {
  return std::make_shared<UdpPorts>(Options{.file = std::move(file),
                                            .sockets_max = std::min(kUdpSocketsMax, connections_max / 4),
                                            .spare_max = std::min(kUdpSpareSocketsMax, connections_max / 16),
                                            .reply_wait = reply_wait});
}

// ---- flows ----

Result<UdpPorts::Lease> UdpPorts::open(UdpPortRecord record,
                                       const std::optional<net::ShownAddresses>& shown) {
  const auto is_reserved = [this](std::uint16_t number) {
    return table_.read([number](const Table& table) { return table.by_number.contains(number); });
  };
  MESH_TRY(socket, net::connect_datagram_socket(record.target, shown, is_reserved));
  record.local = net::local_endpoint(socket.get()).address();
  Lease lease;
  table_.change([this, &lease, &record, fresh = std::move(socket)](Table& table) mutable {
    if (table.by_number.size() >= options_.sockets_max + options_.spare_max) table.close_stalest();
    lease.port_ = table.add(std::move(record), std::move(fresh));
    if (lease.port_ == nullptr) return;
    lease.port_->leases = 1;
    lease.number_ = ++lease.port_->last_lease;
    table.file.write(lease.port_->record);
  });
  if (lease.port_ == nullptr) return error(Code::Conflict, "another UDP flow took the same port");
  return lease;
}

std::optional<UdpPorts::Lease> UdpPorts::resume(const UdpFlowKey& key) {
  return table_.change([&key](Table& table) -> std::optional<Lease> {
    const auto found = table.by_key.find(key);
    if (found == table.by_key.end() || !found->second->reopen()) return std::nullopt;
    Lease lease;
    lease.port_ = found->second;
    if (lease.port_->leases++ != 0) lease.copy_ = copy_udp_socket(lease.port_->socket);
    lease.number_ = ++lease.port_->last_lease;
    lease.take_replies();
    table.unpark(*lease.port_);
    return lease;
  });
}

void UdpPorts::park(const Lease& lease, Parking parking, MonoTime now) {
  table_.change([&](Table& table) {
    Port& port = *lease.port_;
    port.used_at = std::max(port.used_at, parking.used_at);
    std::uint64_t reader = lease.number_;
    port.reader.compare_exchange_strong(reader, 0);
    if (--port.leases != 0) return;
    if (port.is_handed_over || now - port.used_at >= kUdpIdleTimeout) return table.remove(lease.port_);
    table.park(lease.port_, now);
    if (parking.is_evicted && table.parked_count > options_.spare_max) table.close_stalest();
  });
}

// ---- parked ports ----

std::vector<UdpPorts::Discarded> UdpPorts::sweep(MonoTime now) { return discard(take_due(now), 1, now); }

std::vector<UdpPorts::Discarded> UdpPorts::discard_if(
    const std::function<bool(const UdpPortRecord&)>& selects, MonoTime now) {
  std::vector<PortPtr> selected = table_.read([](const Table& table) {
    std::vector<PortPtr> bound;
    for (const auto& [source, ports] : table.parked)
      for (const auto& [used_at, port] : ports)
        if (port->socket) bound.push_back(port);
    return bound;
  });
  std::erase_if(selected, [&selects](const PortPtr& port) { return !selects(port->record); });
  return discard(selected, kUdpFullSocketBatches, now);
}

// The sockets are read without the lock. A flow that resumes meanwhile may lose a reply, which is counted.
std::vector<UdpPorts::Discarded> UdpPorts::discard(const std::vector<PortPtr>& ports, int batches_max,
                                                   MonoTime now) {
  if (ports.empty()) return {};
  std::vector<int> sockets;
  sockets.reserve(ports.size());
  for (const PortPtr& port : ports) sockets.push_back(port->socket.get());
  std::vector<std::uint64_t> counts(ports.size());
  for (const std::size_t n : net::readable_sockets(sockets)) {
    for (int batch = 0; batch < batches_max; ++batch) {
      const std::uint64_t count = net::discard_datagrams(sockets[n], ports[n]->overflowed);
      if (count == 0) break;
      counts[n] += count;
    }
  }

  std::vector<Discarded> discarded;
  table_.change([&](Table& table) {
    for (std::size_t n = 0; n < ports.size(); ++n) {
      Port& port = *ports[n];
      if (counts[n] != 0) discarded.push_back({port.record.source, port.record.service, counts[n]});
      if (port.parked_at == kNever) continue;
      if (counts[n] != 0) {
        const MonoTime parked_at = port.parked_at;
        table.unpark(port);
        port.used_at = now;
        table.park(ports[n], parked_at);
      }
      if (now - port.used_at >= kUdpIdleTimeout) table.remove(ports[n]);
    }
  });
  return discarded;
}

// The parked sockets whose replies no longer wait for their flow.
std::vector<UdpPorts::PortPtr> UdpPorts::take_due(MonoTime now) {
  return table_.change([this, now](Table& table) {
    std::vector<PortPtr> due;
    if (now < table.next_sweep) return due;
    table.next_sweep = now + kUdpSweepGapMin;
    std::vector<PortPtr> unavailable;
    for (const auto& [source, ports] : table.parked) {
      for (const auto& [used_at, port] : ports) {
        if (!port->reopen())
          unavailable.push_back(port);
        else if (now - port->parked_at >= options_.reply_wait)
          due.push_back(port);
      }
    }
    for (const PortPtr& port : unavailable)
      if (now - port->used_at >= kUdpIdleTimeout) table.remove(port);
    return due;
  });
}

bool UdpPorts::has_parked() const {
  return table_.read([](const Table& table) { return table.parked_count != 0; });
}

// ---- from process to process ----

// A socket that cannot be copied reaches the next process through the file.
std::vector<UniqueFd> UdpPorts::hand_over() {
  return table_.change([](Table& table) {
    std::vector<UniqueFd> sockets;
    for (auto at = table.by_number.begin(); at != table.by_number.end();) {
      const PortPtr port = (at++)->second;
      if (std::exchange(port->is_handed_over, true)) continue;
      if (UniqueFd copy = copy_udp_socket(port->socket)) sockets.push_back(std::move(copy));
      if (port->leases == 0) table.remove(port);
    }
    return sockets;
  });
}

void UdpPorts::restore(std::vector<UniqueFd> sockets, MonoTime now) {
  table_.change([&sockets, now](Table& table) {
    for (UdpPortRecord& record : table.file.read()) table.add_parked(std::move(record), now);
    for (UniqueFd& socket : sockets) {
      const net::Endpoint local = net::local_endpoint(socket.get());
      const net::Endpoint target = net::remote_endpoint(socket.get());
      if (local.is_unix() || target.is_unix()) continue;
      table.add_parked({local.address(), target.address()}, now);  // unless it has a record
      Port& port = *table.by_number.at(local.address().port);
      if (port.socket || port.record.local != local.address() || port.record.target != target.address())
        continue;
      port.socket = std::move(socket);
      (void)net::new_overflows(port.socket.get(), port.overflowed);  // the other process has counted them
    }
    for (const auto& [number, port] : table.by_number) (void)port->reopen();
  });
}

void UdpPorts::reserve(const std::vector<UdpPortRecord>& records, MonoTime now) {
  table_.change([&records, now](Table& table) {
    for (const UdpPortRecord& record : records)
      if (table.add_parked(record, now)) table.file.write(record);
  });
}

// ---- the table ----

// Null if the port is taken.
UdpPorts::PortPtr UdpPorts::Table::add(UdpPortRecord record, UniqueFd socket) {
  PortPtr& port = by_number[record.local.port];
  if (port != nullptr) return nullptr;
  port = std::make_shared<Port>();
  port->record = std::move(record);
  port->socket = std::move(socket);
  if (port->record.key.name == 0) return port;
  // A new socket replaces a port that its flow could not resume. A restored one does not.
  PortPtr& named = by_key[port->record.key];
  if (named == nullptr || port->socket) named = port;
  return port;
}

// A port of another process, without its socket. False if the port is taken.
bool UdpPorts::Table::add_parked(UdpPortRecord record, MonoTime now) {
  const PortPtr port = add(std::move(record), {});
  if (port == nullptr) return false;
  port->used_at = now;
  park(port, now);
  return true;
}

void UdpPorts::Table::park(const PortPtr& port, MonoTime now) {
  port->position = parked[port->record.source].emplace(port->used_at, port);
  port->parked_at = now;
  ++parked_count;
}

void UdpPorts::Table::unpark(Port& port) {
  if (std::exchange(port.parked_at, kNever) == kNever) return;
  const auto source = parked.find(port.record.source);
  source->second.erase(port.position);
  if (source->second.empty()) parked.erase(source);
  --parked_count;
}

// REQUIRES a reference that is not the table's own.
void UdpPorts::Table::remove(const PortPtr& port) {
  unpark(*port);
  if (!port->is_handed_over) file.erase(port->record.local.port);
  if (const auto named = by_key.find(port->record.key); named != by_key.end() && named->second == port)
    by_key.erase(named);
  by_number.erase(port->record.local.port);
}

// It belongs to the source that has the most, so that one caller cannot free another's ports.
void UdpPorts::Table::close_stalest() {
  if (parked.empty()) return;
  const auto size_of = [](const auto& entry) { return entry.second.size(); };
  const PortPtr stalest = std::ranges::max_element(parked, {}, size_of)->second.begin()->second;
  remove(stalest);
}

}  // namespace mesh::proxy
