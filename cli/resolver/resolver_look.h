// Asks this host how it resolves names. Blocking, a few seconds at most for each server that is silent; main thread.
#pragma once

#include <string>

#include "cli/resolver/resolver_plan.h"
#include "net/address.h"

namespace mesh::cli {

inline constexpr int kAskSeconds = 2;  // for one server

[[nodiscard]] ResolverFacts look_at_resolver();

// By the way of every program here. Empty: the name does not resolve. Of several addresses, `expected` if it is one.
[[nodiscard]] std::string resolve(const std::string& name, const std::string& expected);

// Whether this server, whoever the host asks, knows the domain.
[[nodiscard]] bool answers(const net::Address& server, const std::string& domain);

}  // namespace mesh::cli
