// What a command must look like before a leader proposes it: names, sizes and counts. Rules may change
// between releases, because only the leader asks them; the state machine decides by state alone. Pure; any
// thread.
#pragma once

#include "base/result.h"
#include "model/service/check.h"
#include "model/rpc/command.h"
#include "model/service/service.h"

namespace mesh::server {

// The agent refuses the same ids and addresses, because one faulty row would hold up all rows of its node.
inline constexpr std::size_t kIdBytesMax = model::kCheckIdMax;  // of a service or check id
inline constexpr std::size_t kAddressBytesMax = model::kServiceAddressMax;
inline constexpr std::size_t kRegisterServicesMax = 4096;     // in one command
inline constexpr std::size_t kRegisterChecksMax = 16 * 1024;  // in one command
inline constexpr std::size_t kHashBytes = 32;                 // SHA-256
inline constexpr std::size_t kDescriptionBytesMax = 256;      // of a token, and of who changes a policy
inline constexpr std::size_t kVerdictsMax = 512;              // on nodes' health, in one command
inline constexpr std::size_t kVerdictOutputMax = 256;         // bytes
inline constexpr std::size_t kSessionEndsMax = 64;            // in one command
inline constexpr std::size_t kDelayEndsMax = 1024;            // in one command
inline constexpr std::size_t kDelayEndBytesMax = std::size_t{512} << 10;  // of their keys, so that it fits a log entry

// Code::Invalid, naming the field and what is wrong with it. Precondition for a session's TTL out of range: Consul's clients look
// for the words of that one, with status 500.
[[nodiscard]] Status validate(const model::Command& command);

}  // namespace mesh::server
