#include "agent/proxy/udp/port_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {
namespace {

constexpr std::size_t kUdpSlotBytes = 128;
constexpr std::size_t kUdpSlotHeadBytes = 53;
constexpr std::size_t kUdpSlotsPerRead = 512;

net::IpAddress udp_slot_address(ByteView bytes, bool is_v4) {
  if (is_v4) return net::IpAddress::v4(read_be32(bytes));
  std::array<std::uint8_t, 16> address{};
  std::memcpy(address.data(), bytes.data(), address.size());
  return net::IpAddress::v6(address);
}

Bytes encode_udp_slot(const UdpPortRecord& record) {
  Bytes slot(1, record.target.ip.is_v4() ? '4' : '6');
  for (const net::IpAddress& ip : {record.local.ip, record.target.ip})
    slot.append(reinterpret_cast<const char*>(ip.bytes().data()), ip.bytes().size());
  append_be16(slot, record.target.port);
  append_be64(slot, record.key.owner);
  append_be64(slot, record.key.name);
  if (kUdpSlotHeadBytes + record.source.size() + record.service.size() > kUdpSlotBytes) return slot;
  slot += static_cast<char>(record.source.size());
  slot += static_cast<char>(record.service.size());
  return slot + record.source + record.service;
}

std::optional<UdpPortRecord> decode_udp_slot(ByteView slot, std::uint16_t port) {
  const bool is_v4 = slot[0] == '4';
  const std::size_t source_bytes = static_cast<std::uint8_t>(slot[51]);
  const std::size_t service_bytes = static_cast<std::uint8_t>(slot[52]);
  if ((!is_v4 && slot[0] != '6') || port == 0) return std::nullopt;
  if (kUdpSlotHeadBytes + source_bytes + service_bytes > kUdpSlotBytes) return std::nullopt;
  UdpPortRecord record{{udp_slot_address(slot.substr(1), is_v4), port},
                       {udp_slot_address(slot.substr(17), is_v4), read_be16(slot.substr(33))},
                       {read_be64(slot.substr(35)), read_be64(slot.substr(43))},
                       std::string(slot.substr(kUdpSlotHeadBytes, source_bytes)),
                       std::string(slot.substr(kUdpSlotHeadBytes + source_bytes, service_bytes))};
  // An IPv4-mapped address is read as IPv4, and no socket has addresses of two families.
  if (record.local.ip.is_v4() != record.target.ip.is_v4()) return std::nullopt;
  return record;
}

}  // namespace

std::vector<UdpPortRecord> UdpPortFile::read() {
  std::vector<UdpPortRecord> records;
  if (!open(false)) return records;
  Bytes slots(kUdpSlotsPerRead * kUdpSlotBytes, '\0');
  for (std::size_t first = 0; first <= UINT16_MAX; first += kUdpSlotsPerRead) {
    const ssize_t size =
        ::pread(file_.get(), slots.data(), slots.size(), static_cast<off_t>(first * kUdpSlotBytes));
    if (size <= 0) break;
    for (std::size_t n = 0; n < static_cast<std::size_t>(size) / kUdpSlotBytes; ++n) {
      const ByteView slot = ByteView(slots).substr(n * kUdpSlotBytes, kUdpSlotBytes);
      if (auto record = decode_udp_slot(slot, static_cast<std::uint16_t>(first + n)))
        records.push_back(std::move(*record));
    }
  }
  return records;
}

void UdpPortFile::write(const UdpPortRecord& record) {
  write_slot(record.local.port, encode_udp_slot(record));
}

void UdpPortFile::erase(std::uint16_t port) { write_slot(port, {}); }

void UdpPortFile::write_slot(std::uint16_t port, std::string slot) {
  if (!open(true)) return;
  slot.resize(kUdpSlotBytes);
  if (::pwrite(file_.get(), slot.data(), slot.size(), static_cast<off_t>(port * kUdpSlotBytes)) < 0)
    warn(std::strerror(errno));
}

// Other users may write the directory, and must not choose where the agent's sockets connect.
bool UdpPortFile::open(bool create) {
  if (file_ || path_.empty()) return static_cast<bool>(file_);
  UniqueFd file(::open(path_.c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW | (create ? O_CREAT : 0), 0600));
  struct stat facts{};
  if (!file || fstat(file.get(), &facts) != 0) {
    if (create || errno != ENOENT) warn(std::strerror(errno));
    return false;
  }
  if (!S_ISREG(facts.st_mode) || facts.st_uid != geteuid() || (facts.st_mode & 077) != 0 ||
      facts.st_nlink != 1) {
    warn("it is not a private file of the agent's user; delete it");
    return false;
  }
  file_ = std::move(file);
  return true;
}

void UdpPortFile::warn(std::string_view cause) {
  if (std::exchange(has_warned_, true)) return;
  LOG_WARN("cannot record the ports of UDP flows, so a crash would free them for other callers",
           {"path", path_}, {"cause", cause});
}

}  // namespace mesh::proxy
