// Records which machine a node identity belongs to, and ranks two hosts that use the same identity.
// docs/internals/formats/agent-files.md, "host.json". Blocking; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "agent/identity/node_files.h"
#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::agent {

#define MESH_HOST_BINDING_FIELDS(F)                                                      \
  F(1, std::string, node_id, "node_id", "")                                              \
  F(2, std::string, machine, "machine", "hash of /etc/machine-id; empty if it has none") \
  F(3, std::string, mac, "mac", "of the interface that had the address, in hex")         \
  F(4, std::string, address, "address", "advertised when the binding was created")       \
  F(5, std::string, last_address, "last_address", "advertised at the last start")        \
  F(6, WallTime, created_at, "created_at", "")                                           \
  F(7, bool, claimed, "claimed", "created by 'meshctl identity claim'")
struct HostBinding {
  MESH_MESSAGE(HostBinding, MESH_HOST_BINDING_FIELDS)
};

struct Machine {
  std::string id{};  // as HostBinding::machine
  std::string address{};
  std::string mac{};                // of the interface with that address, or else of the default route
  std::vector<std::string> macs{};  // of all interfaces
};

[[nodiscard]] Machine this_machine(const std::string& advertised_address);
[[nodiscard]] HostBinding bind_to(const Machine& machine, const std::string& node_id);

// Returns nothing if the file is missing, corrupt or another node's.
[[nodiscard]] std::optional<HostBinding> read_binding(const NodeFiles& files, const std::string& node_id);
[[nodiscard]] Status write_binding(const NodeFiles& files, const HostBinding& binding);

// Whether the MAC address and the machine ID are both unchanged.
[[nodiscard]] bool is_same_machine(const HostBinding& binding, const Machine& machine);

// What a process presents to another process that uses its node ID.
#define MESH_IDENTITY_CLAIM_FIELDS(F)                                                \
  F(1, bool, claimed, "Claimed", "from the binding")                                 \
  F(2, WallTime, bound_at, "BoundAt", "when the binding was created")                \
  F(3, std::uint32_t, match, "Match", "4: same MAC, 2: same machine ID, 1: same IP") \
  F(4, WallTime, started_at, "StartedAt", "of the process")                          \
  F(5, Bytes, process, "Process", "random", kBytes)
struct IdentityClaim {
  MESH_MESSAGE(IdentityClaim, MESH_IDENTITY_CLAIM_FIELDS)
};

// Fills in everything except started_at and process.
[[nodiscard]] IdentityClaim claim_of(const HostBinding& binding, const Machine& machine);

// Claims are sealed with a key derived from the node's private key, which a clone has and other members do
// not. Otherwise any member could fence any host. The challenge prevents replay.
[[nodiscard]] Bytes claim_key(const NodeIdentity& node);
[[nodiscard]] Bytes seal_claim(const IdentityClaim& claim, ByteView key, ByteView challenge);
[[nodiscard]] std::optional<IdentityClaim> open_claim(ByteView sealed, ByteView key, ByteView challenge);

// A strict total order, so that exactly one of two processes yields.
[[nodiscard]] bool outranks(const IdentityClaim& a, const IdentityClaim& b);

}  // namespace mesh::agent
