#include "net/socket/client_address.h"

#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <algorithm>
#include <atomic>
#include <cerrno>

#include "base/clock.h"
#include "base/hash.h"
#include "base/monitor.h"
#include "net/socket/namespace_sockets.h"
#include "net/socket/sockets.h"

namespace mesh::net {

// The layout, the size and the hash are those of client.bpf.c. During a restart, two agents share the table.
struct ClientSlot::Entry {
  std::atomic<std::uint64_t> cookie;     // of the socket
  std::atomic<std::int64_t> held_until;  // monotonic seconds; the entry is free afterwards
  std::array<std::uint8_t, 16> client;   // IPv4 as ::ffff:a.b.c.d
  std::array<std::uint8_t, 16> server;   // likewise; all zero: unchanged
  std::uint32_t client_v4;               // for an IPv4 socket; network order
  std::array<std::uint32_t, 3> padding;
};
static_assert(sizeof(ClientSlot::Entry) == 64);

namespace {

constexpr unsigned kClientSlotBits = 14;
constexpr std::size_t kClientSlots = std::size_t{1} << kClientSlotBits;
constexpr std::size_t kClientSlotProbes = 4;
constexpr std::size_t kClientTableBytes = kClientSlots * sizeof(ClientSlot::Entry);
// A port may be reserved, and the hook rejects one that a flow of the other family has.
constexpr int kDatagramPortAttempts = 64;
constexpr std::uint32_t kSyntheticNetwork = 0xf7000000;  // 247.0.0.0/8

using ClientTable = std::shared_ptr<ClientSlot::Entry>;  // its first entry

std::atomic<bool> client_table_awaited{false};
std::atomic<bool> person_route_optional{false};

Monitor<ClientTable>& shared_client_table() {
  static Monitor<ClientTable> table;
  return table;
}

ClientTable current_client_table() {
  return shared_client_table().change([](const ClientTable& table) { return table; });
}

std::array<std::uint8_t, 16> as_ipv6_bytes(const IpAddress& ip) {
  if (ip.is_v6() || ip.is_any()) return ip.bytes();
  std::array<std::uint8_t, 16> mapped{};
  mapped[10] = mapped[11] = 0xff;
  std::copy_n(ip.bytes().begin(), 4, mapped.begin() + 12);
  return mapped;
}

// IPv6 needs IP_FREEBIND for an address that has only a route.
int bind_client_source(int socket, const IpAddress& source, std::uint16_t port = 0) {
  const int on = 1;
  const SocketName name = to_socket_name(Address{source, port});
  if ((source.is_v6() && setsockopt(socket, IPPROTO_IP, IP_FREEBIND, &on, sizeof on) != 0) ||
      ::bind(socket, name.get(), name.size) != 0)
    return errno;
  return 0;
}

Result<UniqueFd> new_datagram_socket(const Address& to) {
  UniqueFd socket(::socket(to.ip.is_v4() ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!socket) return socket_error("socket", errno);
  return socket;
}

// Returns 0 or an errno.
int connect_to_address(int socket, const Address& to) {
  const SocketName name = to_socket_name(to);
  return ::connect(socket, name.get(), name.size) == 0 ? 0 : errno;
}

// A reply to an IPv4 address cannot be redirected to an IPv6 socket.
ShownAddresses shown_to_datagram_socket(const Address& to, const ShownAddresses& shown) {
  return to.ip.is_v6() && shown.client.is_v4() ? ShownAddresses{.client = unknown_client_v6()} : shown;
}

std::int64_t whole_seconds(MonoTime time) {
  return std::chrono::duration_cast<std::chrono::seconds>(time.time_since_epoch()).count();
}

}  // namespace

IpAddress unknown_client_v6() { return IpAddress::v6({1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1}); }

IpAddress pseudo_address(std::string_view name) {
  return IpAddress::v4(kSyntheticNetwork | 0x10000 | static_cast<std::uint32_t>(xxh3_64(name) & 0xffff));
}

IpAddress pseudo_ipv4(const IpAddress& ipv6) {
  const std::uint64_t hash = xxh3_64({reinterpret_cast<const char*>(ipv6.bytes().data()), 16});
  return IpAddress::v4(kSyntheticNetwork | 0x800000 | static_cast<std::uint32_t>(hash & 0x7fffff));
}

bool is_synthetic_client(const IpAddress& ip) {
  return ip.is_v4() ? (ip.v4_value() & 0xff000000) == kSyntheticNetwork : ip == unknown_client_v6();
}

Status set_client_table(int descriptor) {
  ClientTable table;
  Status status;
  if (descriptor >= 0) {
    void* const memory = mmap(nullptr, kClientTableBytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    if (memory == MAP_FAILED)
      status = io_error("mapping the table of client addresses", errno);
    else
      table = ClientTable(static_cast<ClientSlot::Entry*>(memory),
                          [](ClientSlot::Entry* first) { munmap(first, kClientTableBytes); });
  }
  shared_client_table().change([&table](ClientTable& current) { current.swap(table); });
  client_table_awaited = false;
  return status;
}

void await_client_table(bool awaited) { client_table_awaited = awaited; }
bool is_client_table_awaited() { return client_table_awaited; }
bool has_client_table() { return current_client_table() != nullptr; }

// bind() accepts any address with net.ipv4.ip_nonlocal_bind, but connect() still requires a local source.
bool has_client_route() {
  const UniqueFd probe(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const SocketName to = to_socket_name(Address{kUnknownClientV4, 9});
  return bind_client_source(probe.get(), kUnknownClientV4) == 0 &&
         ::connect(probe.get(), to.get(), to.size) == 0;
}

void set_person_route_optional(bool optional) { person_route_optional = optional; }

bool is_placeholder_filtered(const Address& to) {
  const UniqueFd client(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const UniqueFd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  SocketName name = to_socket_name(to);
  if (to.port == 0) {
    if (::bind(listener.get(), name.get(), name.size) != 0 || ::listen(listener.get(), 1) != 0) return false;
    name = to_socket_name(local_endpoint(listener.get()));
  }
  const timeval wait{.tv_sec = 0, .tv_usec = 250'000};
  return bind_client_source(client.get(), kUnknownClientV4) == 0 &&
         setsockopt(client.get(), SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) == 0 &&
         ::connect(client.get(), name.get(), name.size) != 0 && errno != EINTR;
}

// A socket with a placeholder must not connect from a reserved port, because that replaces the port's client.
// Any other connects first, so that it is never open to other senders.
Result<UniqueFd> connect_datagram_socket(const Address& to, const std::optional<ShownAddresses>& shown,
                                         const std::function<bool(std::uint16_t)>& is_reserved) {
  if (is_namespace_alias(to.ip)) return error(Code::Unsupported, "UDP cannot enter this network namespace");
  const IpAddress placeholder = to.ip.is_v4() ? kUnknownClientV4 : unknown_client_v6();
  int failure = 0;
  for (int attempt = 0; attempt < kDatagramPortAttempts; ++attempt) {
    MESH_TRY(socket, new_datagram_socket(to));
    ClientSlot slot;
    failure = shown ? slot.claim(socket.get(), placeholder, shown_to_datagram_socket(to, *shown), mono_now())
                    : connect_to_address(socket.get(), to);
    if (failure != 0) break;
    if (is_reserved(local_endpoint(socket.get()).address().port))
      failure = EADDRINUSE;
    else if (shown)
      failure = connect_to_address(socket.get(), to);
    if (failure == 0) return socket;
    if (failure != EPERM && failure != EADDRINUSE) break;
  }
  return socket_error("connecting UDP to " + to.to_string(), failure);
}

Result<UniqueFd> reopen_datagram_socket(const Address& local, const Address& to) {
  MESH_TRY(socket, new_datagram_socket(to));
  int failure = bind_client_source(socket.get(), local.ip, local.port);
  if (failure == 0) failure = connect_to_address(socket.get(), to);
  if (failure != 0) return socket_error("reopening a UDP flow", failure);
  return socket;
}

void show_datagram_client(int socket, const Address& to, const ShownAddresses& shown) {
  ClientSlot slot;
  if (slot.enter(socket, shown_to_datagram_socket(to, shown), mono_now()) == 0)
    (void)connect_to_address(socket, to);
}

int ClientSlot::claim(int socket, const IpAddress& placeholder, const ShownAddresses& shown,
                      MonoTime deadline) {
  release();
  if (shown.is_person || !has_client_table()) {
    if (placeholder == kUnknownClientInNamespace || has_client_route())
      return bind_client_source(socket, placeholder);
    if (shown.is_person) return person_route_optional ? 0 : EADDRNOTAVAIL;
    const bool can_bind = shown.client_is_own && shown.client.is_v4() == placeholder.is_v4();
    return can_bind ? bind_client_source(socket, shown.client) : EADDRNOTAVAIL;
  }
  if (const int failure = bind_client_source(socket, placeholder); failure != 0) return failure;
  return enter(socket, shown, deadline);
}

int ClientSlot::enter(int socket, const ShownAddresses& shown, MonoTime deadline) {
  release();
  const ClientTable table = current_client_table();
  if (table == nullptr) return 0;
  std::uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  if (getsockopt(socket, SOL_SOCKET, SO_COOKIE, &cookie, &size) != 0) return errno;
  const std::int64_t now = whole_seconds(mono_now());
  held_until_ = whole_seconds(deadline) + 2;
  const std::uint64_t first = cookie * 0x9e3779b97f4a7c15 >> (64 - kClientSlotBits);
  for (std::size_t probe = 0; probe < kClientSlotProbes; ++probe) {
    Entry& entry = table.get()[(first + probe) % kClientSlots];
    std::int64_t before = entry.held_until.load();
    if (before >= now || !entry.held_until.compare_exchange_strong(before, held_until_)) continue;
    entry.cookie = 0;
    entry.client = as_ipv6_bytes(shown.client);
    entry.server = as_ipv6_bytes(shown.server);
    entry.client_v4 = htonl((shown.client.is_v4() ? shown.client : pseudo_ipv4(shown.client)).v4_value());
    entry.cookie = cookie;
    entry_ = std::shared_ptr<Entry>(table, &entry);
    return 0;
  }
  return ENOBUFS;
}

// An entry that has expired may belong to another socket.
void ClientSlot::release() {
  if (entry_ != nullptr) entry_->held_until.compare_exchange_strong(held_until_, 0);
  entry_.reset();
}

}  // namespace mesh::net
