// The headers of every answer about replicated data. Consul's Go client stops at the first that is missing.
#pragma once

#include <cstdint>
#include <optional>

#include "agent/http_api/target.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/rpc/protocol.h"
#include "net/http1/message.h"

namespace mesh::agent {

struct ReadHeaders {
  std::uint64_t index = 0;      // written as at least 1: a client that sends 0 back would not block
  bool known_leader = false;
  Duration last_contact{0};     // age of the answer; 0 unless stale
  std::optional<model::ReadMode> mode{};  // how fresh it is; none: not said
};

void add_read_headers(net::HttpResponse& response, const ReadHeaders& headers);

// What no rule decides; in every answer, as Consul has it.
void add_policy_header(net::HttpResponse& response, const model::Catalog& catalog);

// That rows were left out; never told to the anonymous, who would learn what exists.
void add_filtered_header(net::HttpResponse& response, bool filtered, const Bearer& bearer);

}  // namespace mesh::agent
