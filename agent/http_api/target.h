// What a request asks for, taken apart: the arguments in its path and the parameters in its query. Values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "model/rpc/protocol.h"
#include "net/address.h"
#include "net/http1/message.h"
#include "net/url.h"

namespace mesh::agent {

inline constexpr Duration kWaitDefault = minutes(5);
inline constexpr Duration kWaitMax = minutes(10);

// Whose rights a request has.
struct Bearer {
  std::string accessor{};  // of its token; empty: the anonymous one
  bool may_do_all = false;
  net::Endpoint from{};
  std::string origin{};  // the node that forwarded the read; empty for a local client
};

struct Target {
  std::vector<std::string> arguments;  // decoded, in the order of the route's pattern
  net::QueryParameters query;
  Bearer bearer{};
  // Set by resolve_site(); both are empty for a local request.
  std::string peer{};     // the read uses this peer's import
  std::string sibling{};  // the request is forwarded to this peer

  [[nodiscard]] std::string_view sameness_group() const;
  // Whether a switch is on: present without a value, or with any other than 0 and false.
  [[nodiscard]] bool flag(std::string_view name) const;
  // A number; none if absent. Invalid names the parameter.
  [[nodiscard]] Result<std::optional<std::uint64_t>> number(std::string_view name) const;
};

// How a read of replicated data wants to be answered. Invalid: two modes at once, or a parameter that does not parse.
struct ReadOptions {
  model::ReadMode mode = model::ReadMode::Default;
  std::uint64_t min_index = 0;    // above zero: block until something newer than this
  Duration wait = kWaitDefault;   // at most kWaitMax
  bool cached = false;            // of data that agents hold: as Stale, and the answer tells its age
};
[[nodiscard]] Result<ReadOptions> read_options(const Target& target);

// Invalid if a namespace or partition is asked for: there is but the default one.
[[nodiscard]] Status check_place(const net::QueryParameters& query, const net::HttpHeaders& headers);

// Precondition with Consul's words if `dc` names another datacenter than `own`.
[[nodiscard]] Status check_datacenter(std::string_view dc, std::string_view own);
[[nodiscard]] Error no_path_to(std::string_view dc, std::string_view reason);

}  // namespace mesh::agent
