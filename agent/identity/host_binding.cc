#include "agent/identity/host_binding.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <tuple>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "net/crypto/crypto.h"
#include "net/host/own_address.h"
#include "net/socket/sockets.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(HostBinding, MESH_HOST_BINDING_FIELDS)
MESH_MESSAGE_TABLE(IdentityClaim, MESH_IDENTITY_CLAIM_FIELDS)

namespace {

// machine-id(5) asks applications not to expose the ID itself.
std::string hashed_machine_id() {
  constexpr std::size_t kIdDigits = 32;
  const auto text = read_file("/etc/machine-id", ByteCount{kIdentityFileBytesMax});
  if (!text.ok() || text->size() < kIdDigits) return {};
  return to_hex(net::sha256("meshd host binding " + text->substr(0, kIdDigits)));
}

bool has_bound_mac(const HostBinding& binding, const Machine& machine) {
  return binding.mac.empty() ||
         std::find(machine.macs.begin(), machine.macs.end(), binding.mac) != machine.macs.end();
}

}  // namespace

Machine this_machine(const std::string& advertised_address) {
  Machine machine{.id = hashed_machine_id(), .address = advertised_address};
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return machine;
  std::map<std::string, std::string> mac_of_interface;
  std::map<std::string, std::string> interface_of_ip;
  for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
    const int family = entry->ifa_addr == nullptr ? AF_UNSPEC : entry->ifa_addr->sa_family;
    if (family == AF_PACKET) {
      const auto* link = reinterpret_cast<const sockaddr_ll*>(entry->ifa_addr);
      const std::size_t size = std::min<std::size_t>(link->sll_halen, sizeof link->sll_addr);
      machine.macs.push_back(to_hex(Bytes(link->sll_addr, link->sll_addr + size)));
      mac_of_interface[entry->ifa_name] = machine.macs.back();
    } else if (family == AF_INET || family == AF_INET6) {
      const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
      interface_of_ip[net::from_socket_name(entry->ifa_addr, size).address().ip.to_string()] =
          entry->ifa_name;
    }
  }
  freeifaddrs(list);
  machine.mac = mac_of_interface[interface_of_ip[advertised_address]];
  if (const auto routed = net::own_address(); machine.mac.empty() && routed.ok())
    machine.mac = mac_of_interface[interface_of_ip[routed->to_string()]];
  return machine;
}

HostBinding bind_to(const Machine& machine, const std::string& node_id) {
  HostBinding binding;
  binding.node_id = node_id;
  binding.machine = machine.id;
  binding.mac = machine.mac;
  binding.address = binding.last_address = machine.address;
  binding.created_at = wall_now();
  return binding;
}

std::optional<HostBinding> read_binding(const NodeFiles& files, const std::string& node_id) {
  const auto text = read_file(files.binding_path(), ByteCount{kIdentityFileBytesMax});
  if (!text.ok()) return std::nullopt;
  const auto json = parse_json(*text);
  if (!json.ok()) return std::nullopt;
  auto binding = from_json<HostBinding>(*json);
  if (!binding.ok() || binding->node_id != node_id) return std::nullopt;
  return std::move(*binding);
}

Status write_binding(const NodeFiles& files, const HostBinding& binding) {
  const std::string path = files.binding_path();
  MESH_TRY_STATUS(write_file_atomic(path, to_json(binding) + "\n"));
  // Root may write the file for a daemon that runs as another user.
  struct stat folder{};
  if (geteuid() == 0 && stat(files.data_dir().c_str(), &folder) == 0 &&
      lchown(path.c_str(), folder.st_uid, folder.st_gid) != 0)
    return io_error(fmt::format("while changing the owner of {}", path), errno);
  return {};
}

bool is_same_machine(const HostBinding& binding, const Machine& machine) {
  return binding.machine == machine.id && has_bound_mac(binding, machine);
}

IdentityClaim claim_of(const HostBinding& binding, const Machine& machine) {
  IdentityClaim claim;
  claim.claimed = binding.claimed;
  claim.bound_at = binding.created_at;
  claim.match = (has_bound_mac(binding, machine) ? 4U : 0U) | (binding.machine == machine.id ? 2U : 0U) |
                (binding.address == machine.address ? 1U : 0U);
  return claim;
}

Bytes claim_key(const NodeIdentity& node) { return net::sha256("meshd identity claim " + node.key_pem); }

Bytes seal_claim(const IdentityClaim& claim, ByteView key, ByteView challenge) {
  const Bytes nonce = net::random_bytes(net::Aead::kNonceBytes);
  return nonce + net::Aead::make(key)->seal({nonce, challenge}, encode(claim));
}

std::optional<IdentityClaim> open_claim(ByteView sealed, ByteView key, ByteView challenge) {
  constexpr std::size_t kNonceSize = net::Aead::kNonceBytes;
  if (sealed.size() < kNonceSize) return std::nullopt;
  const auto plain =
      net::Aead::make(key)->open({sealed.substr(0, kNonceSize), challenge}, sealed.substr(kNonceSize));
  if (!plain.ok()) return std::nullopt;
  auto claim = decode<IdentityClaim>(*plain);
  if (!claim.ok()) return std::nullopt;
  return std::move(*claim);
}

bool outranks(const IdentityClaim& a, const IdentityClaim& b) {
  if (a.claimed != b.claimed) return a.claimed;
  // The operator's latest claim wins. Otherwise the later binding was made for a copy that had none.
  if (a.bound_at != b.bound_at) return a.claimed == (a.bound_at > b.bound_at);
  if (a.match != b.match) return a.match > b.match;
  return std::tie(a.started_at, a.process) < std::tie(b.started_at, b.process);
}

}  // namespace mesh::agent
