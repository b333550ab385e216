#include "agent/callers/datagram_queue.h"

#include <netinet/in.h>
#include <netinet/udp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "base/telemetry/log.h"
#include "net/socket/sockets.h"

namespace mesh::agent {
namespace {

// An entry of a BPF ring buffer begins with its length and these flags, in a header of 8 bytes.
constexpr std::uint32_t kRingEntryBusy = 1U << 31;
constexpr std::uint32_t kRingLengthMask = (1U << 30) - 1;
constexpr std::size_t kRingHeaderBytes = 8;

// As in senders.bpf.c. The payload follows.
struct QueuedDatagram {
  std::uint64_t cookie;
  std::uint64_t cgroup;
  std::int64_t sent;  // monotonic nanoseconds
  in_addr source;
  in_addr destination;
  std::uint64_t uid;
  std::uint64_t size;  // from here on
  udphdr header;
};
static_assert(sizeof(QueuedDatagram) == 56);

}  // namespace

void DatagramQueue::attach(std::shared_ptr<const DatagramSockets> sockets) {
  shared_.change([&sockets](Shared& shared) { shared.sockets.swap(sockets); });
  add_lost(0);
}

void DatagramQueue::add_lost(std::uint64_t count) {
  lost_ += count;
  shared_.read([](const Shared& shared) { return shared.loop; }).post([this] { refresh(); });
}

void DatagramQueue::start(net::Loop& loop, proxy::DatagramReceiver& receiver) {
  loop_ = &loop;
  receiver_ = &receiver;
  next_turn_ = std::make_unique<net::Timer>(loop, [this] { read(); });
  shared_.change([&loop](Shared& shared) { shared.loop = loop.ref(); });
  add_lost(0);
}

void DatagramQueue::stop() {
  receiver_ = nullptr;
  watch_.reset();
  next_turn_.reset();
}

void DatagramQueue::refresh() {
  if (receiver_ == nullptr) return;
  watch_.reset();
  auto sockets = shared_.read([](const Shared& shared) { return shared.sockets; });
  if (sockets != sockets_) {
    producer_.reset();
    consumer_.reset();
    sockets_ = std::move(sockets);
  }
  if (sockets_ == nullptr) return;
  receiver_->on_ready();
  auto watch = net::Readable::watch(*loop_, sockets_->sink.get(), [this] { read(); });
  if (watch.ok())
    watch_ = std::move(*watch);
  else
    LOG_ERROR("cannot receive UDP for mesh addresses", {"cause", watch.error()});
  pollfd backlog{.fd = sockets_->queue.get(), .events = POLLIN, .revents = 0};
  if (lost_ != 0 || ::poll(&backlog, 1, 0) == 1) read();
}

// The sink comes first: an entry that is added after this turn then has its own notification.
void DatagramQueue::read() {
  if (sockets_ == nullptr) return;
  drain_sink();
  if (const Status mapped = producer_ ? Status() : map_queue(); !mapped.ok()) {
    LOG_ERROR("cannot receive UDP for mesh addresses", {"cause", mapped.error()});
    return;
  }
  std::size_t taken = 0;
  while (taken < kDatagramsPerTurn && take_entry()) ++taken;
  if (taken == kDatagramsPerTurn) next_turn_->start_after(Duration::zero());
  receiver_->on_batch_end(lost_.exchange(0));
}

// A socket in a sockmap dequeues nothing for a read of zero bytes.
void DatagramQueue::drain_sink() const {
  char unused = 0;
  iovec piece{&unused, sizeof unused};
  std::array<mmsghdr, 32> messages{};
  for (mmsghdr& message : messages) {
    message.msg_hdr.msg_iov = &piece;
    message.msg_hdr.msg_iovlen = 1;
  }
  const int size = static_cast<int>(messages.size());
  for (std::size_t count = 0; count < kDatagramsPerTurn; count += messages.size())
    if (recvmmsg(sockets_->sink.get(), messages.data(), size, MSG_DONTWAIT, nullptr) < size) return;
}

Status DatagramQueue::map_queue() {
  page_bytes_ = static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
  const int queue = sockets_->queue.get();
  MESH_TRY(consumer, net::map_shared(queue, {.bytes = page_bytes_, .writable = true}));
  MESH_TRY(producer,
           net::map_shared(queue, {.bytes = page_bytes_ + 2 * kDatagramQueueBytes, .offset = page_bytes_}));
  consumer_ = std::move(consumer);
  producer_ = std::move(producer);
  return {};
}

// During a restart, two agents may read. The one that advances the position owns the entry that it has
// copied.
bool DatagramQueue::take_entry() {
  auto& consumed = *static_cast<std::atomic<unsigned long>*>(consumer_.get());
  unsigned long position = consumed;
  if (position == *static_cast<const std::atomic<unsigned long>*>(producer_.get())) return false;
  const char* const header =
      static_cast<const char*>(producer_.get()) + page_bytes_ + position % kDatagramQueueBytes;
  const std::uint32_t word = *reinterpret_cast<const std::atomic<std::uint32_t>*>(header);
  if ((word & kRingEntryBusy) != 0) return false;
  const std::size_t length = word & kRingLengthMask;
  QueuedDatagram datagram{};
  std::memcpy(&datagram, header + kRingHeaderBytes, sizeof datagram);
  entry_.assign(header + kRingHeaderBytes, offsetof(QueuedDatagram, header) + (datagram.size & 0xffff));
  if (consumed.compare_exchange_strong(position, position + (kRingHeaderBytes + length + 7) / 8 * 8))
    deliver(entry_);
  return true;
}

void DatagramQueue::deliver(ByteView entry) {
  QueuedDatagram datagram{};
  std::memcpy(&datagram, entry.data(), sizeof datagram);
  if (loop_->now() - MonoTime(nanoseconds(datagram.sent)) > kDatagramAgeMax) {
    ++lost_;
    return;
  }
  const proxy::SenderFlow flow{
      .socket = datagram.cookie,
      .uid = static_cast<std::uint32_t>(datagram.uid),
      .sender = {net::IpAddress::v4(ntohl(datagram.source.s_addr)), ntohs(datagram.header.source)},
      .mesh = {net::IpAddress::v4(ntohl(datagram.destination.s_addr)), ntohs(datagram.header.dest)}};
  receiver_->on_datagram(flow, {.uid = flow.uid, .cgroup = datagram.cgroup}, entry.substr(sizeof datagram));
}

// Only a raw socket can send from any port. IPv4 needs no checksum.
bool DatagramQueue::reply(const proxy::SenderFlow& flow, ByteView payload) {
  udphdr header{};
  if (sockets_ == nullptr || sizeof header + payload.size() > UINT16_MAX) return false;
  header.source = htons(flow.mesh.port);
  header.dest = htons(flow.sender.port);
  header.len = htons(static_cast<std::uint16_t>(sizeof header + payload.size()));
  std::array<iovec, 2> pieces{
      {{&header, sizeof header}, {const_cast<char*>(payload.data()), payload.size()}}};
  net::SocketName to = net::to_socket_name(net::Address{flow.sender.ip, 0});
  in_pktinfo source{};
  source.ipi_spec_dst.s_addr = htonl(flow.mesh.ip.v4_value());
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof source)> control{};
  msghdr message{};
  message.msg_name = &to.storage;
  message.msg_namelen = to.size;
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  message.msg_control = control.data();
  message.msg_controllen = control.size();
  auto* const option = reinterpret_cast<cmsghdr*>(control.data());
  option->cmsg_level = IPPROTO_IP;
  option->cmsg_type = IP_PKTINFO;
  option->cmsg_len = CMSG_LEN(sizeof source);
  std::memcpy(CMSG_DATA(option), &source, sizeof source);
  return ::sendmsg(sockets_->replies.get(), &message, MSG_DONTWAIT) >= 0;
}

}  // namespace mesh::agent
