// A UDP server socket on 0.0.0.0 or :: whose replies leave from the address that the request was sent to.
// The kernel would otherwise choose the source by its route, and the client would discard the reply. libuv
// cannot report that address, so this does not build on UdpSocket. Loop thread only.
#pragma once

#include <cstdint>
#include <memory>

#include "base/bytes.h"
#include "base/function.h"
#include "base/os/fd.h"
#include "base/result.h"
#include "base/telemetry/metrics.h"
#include "net/address.h"
#include "net/loop/readable.h"
#include "net/socket/udp.h"

namespace mesh::net {

struct ReturnPath {
  Address client{};
  IpAddress source{};           // unspecified: the kernel chooses
  std::uint32_t interface = 0;  // only for link-local IPv6
};

class WildcardUdpSocket {
 public:
  // `data` ends with the call, which must not destroy the socket.
  using OnDatagram = UniqueFunction<void(const ReturnPath& path, ByteView data)>;

  // REQUIRES where.ip.is_any(). Errors as UdpSocket::bind.
  [[nodiscard]] static Result<std::unique_ptr<WildcardUdpSocket>> bind(Loop& loop, const Address& where,
                                                                       const UdpOptions& options,
                                                                       OnDatagram on_datagram);

  // Never waits. A reply that the kernel does not accept is counted as dropped.
  void reply(const ReturnPath& path, ByteView data);
  [[nodiscard]] const Address& local() const { return local_; }

 private:
  WildcardUdpSocket(UniqueFd socket, Counter dropped, OnDatagram on_datagram);
  void receive();

  UniqueFd socket_;
  Address local_;
  Counter dropped_;
  OnDatagram on_datagram_;
  std::unique_ptr<char[]> buffer_;
  std::unique_ptr<Readable> readable_;
};

}  // namespace mesh::net
