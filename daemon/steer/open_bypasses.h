// The open connections that bypass the mesh, for the commands of meshd-steer. Blocks.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/capture/registered.h"
#include "daemon/steer/bpf/exposure_guard.h"
#include "daemon/steer/capture.h"

namespace mesh::steer {

// Sets Outsider::open, and adds the clients whose connections are older than the guard.
[[nodiscard]] Status add_open_outsiders(const std::vector<agent::GuardedPort>& guards,
                                        std::vector<Outsider>& outsiders);

// The addresses to which each captured unit holds direct connections. Empty if that is unknown.
using HeldAddresses = std::map<std::string, std::set<std::string>>;
[[nodiscard]] HeldAddresses held_addresses(const Capture& capture, const CaptureStatus& status);

// What to tell the user who has just captured the target. Empty if it holds no direct connection.
[[nodiscard]] std::string restart_advice(const Capture& capture, const CaptureTarget& target);

}  // namespace mesh::steer
