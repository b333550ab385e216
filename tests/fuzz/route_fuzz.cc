// Routes: the input is pieces, each with a byte of length in front: a request's target, then configuration entries in the wire format.
// What the servers would store compiles on an agent, and gives each request a way with a target and a normal path.
#include <cstdint>

#include "base/check.h"
#include "model/routing/entry_json.h"
#include "model/routing/gateway.h"

using namespace mesh;
using namespace mesh::model;

namespace {

std::string_view next_piece(std::string_view& input) {
  if (input.empty()) return {};
  const std::string_view piece = input.substr(1, static_cast<std::uint8_t>(input[0]));
  input.remove_prefix(1 + piece.size());
  return piece;
}

void ask(const RouteChain& chain, std::string_view target) {
  const auto path = normal_path(target_path(target));
  if (!path.ok()) return;
  const std::string_view query = target_query(target);
  for (const std::uint32_t draw : {0u, RouteChain::kDraws - 1}) {
    std::vector<std::pair<std::string, std::string>> headers = {{"X", std::string(query)}, {"Host", std::string(query)}};
    const HttpFacts request{"GET", *path, headers, query};
    const auto way = chain.site_for(request).way(request, draw);
    CHECK(!way->targets.empty() && (way->mirror == nullptr || !way->mirror->targets.empty()));
    if (const auto sent = way->rewritten(*path); sent.ok()) CHECK(*normal_path(*sent) == *sent, "{}", *sent);
    const HeaderVariables variables{"fd00::1", 1};
    change(headers, way->request_headers, way->has_templates ? &variables : nullptr);
    for (const auto& [name, value] : headers) CHECK(is_header_name(name) && !is_framing_header(name), "{}", name);
  }
}

void check_shares(const RouteChain& chain) {
  for (const RouteChain::Site& site : chain.sites()) check_shares(*site.chain);
  for (const RouteChain::Rule& rule : chain.rules()) {
    std::uint32_t before = 0;
    for (const RouteChain::Share& share : rule.shares) CHECK(share.draws_end >= std::exchange(before, share.draws_end), "shares overlap");
    CHECK(before == RouteChain::kDraws, "draws from {} on have no way", before);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string_view input(reinterpret_cast<const char*>(data), size);
  const std::string_view target = next_piece(input);
  if (target.starts_with('/')) {
    const std::string once = normalize_segments(unescape_slashes(target), {.merge_slashes = true});
    CHECK(once.starts_with('/') && once == normalize_segments(unescape_slashes(once), {.merge_slashes = true}));
  }
  Catalog catalog;
  while (!input.empty()) {
    const std::string_view row = next_piece(input);
    const auto entry = decode<ConfigEntry>(row);
    if (entry.ok()) (void)consul_entry_json(*entry);  // a sibling's entries are not validated
    if (!entry.ok() || !config_entry_faults(*entry).empty()) return 0;
    CHECK(catalog.change({config_table(entry->kind), config_key(entry->kind, entry->name), Bytes(row)}, 1).ok());
  }
  if (!check_chains(catalog).ok()) return 0;
  const auto chain = RouteChain::compile(catalog, "a");
  CHECK(chain.ok(), "{}", chain.error().message);
  std::vector<GatewayPort> ports = gateway_ports(catalog, "a");
  ports.push_back({.chain = *chain});
  for (const GatewayPort& port : ports) {
    if (port.chain == nullptr) continue;
    check_shares(*port.chain);
    ask(*port.chain, target);
  }
  return 0;
}
