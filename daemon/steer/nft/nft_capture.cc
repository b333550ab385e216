#include "daemon/steer/nft/nft_capture.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include <fmt/core.h>

#include "base/os/fd.h"
#include "daemon/steer/nft/nftables.h"

namespace mesh::steer {

namespace {

// Keeps the counter and the addresses, if they exist, and leaves the chain `callers` empty. The priority is ahead of the usual
// destination NAT, so that a container engine's published port is captured too.
constexpr std::string_view kSkeleton = R"(add counter {0} captured
add set {0} addresses4 {{ type ipv4_addr . inet_service; }}
add set {0} addresses6 {{ type ipv6_addr . inet_service; }}
add chain {0} callers
add chain {0} dialled {{ type nat hook output priority -101; }}
flush chain {0} callers
flush chain {0} dialled
add rule {0} dialled ip daddr . tcp dport @addresses4 goto callers
add rule {0} dialled ip6 daddr . tcp dport @addresses6 goto callers
)";

// Captured connections pass this chain on their way to the agent. The sets keep their elements.
constexpr std::string_view kRefusals = R"(add counter {0} refused
add set {0} refusing4 {{ type ipv4_addr . inet_service; }}
add set {0} refusing6 {{ type ipv6_addr . inet_service; }}
add chain {0} refusals
flush chain {0} refusals
add rule {0} refusals ip daddr . tcp dport @refusing4 counter name refused reject with tcp reset
add rule {0} refusals ip6 daddr . tcp dport @refusing6 counter name refused reject with tcp reset
add rule {0} refusals goto to_agent
)";

constexpr std::string_view kRemoval = R"(flush chain {0} dialled
flush chain {0} callers
delete chain {0} dialled
delete chain {0} callers
flush chain {0} refusals
delete chain {0} refusals
delete set {0} refusing4
delete set {0} refusing6
delete set {0} addresses4
delete set {0} addresses6
delete counter {0} captured
delete counter {0} refused
)";

std::string caller_command(const std::string& match, const CallerRule& rule) {
  if (rule.capture == CaptureRule::Silent) return {};
  const char* const verdict = rule.capture == CaptureRule::Never ? "accept" : "counter name captured goto refusals";
  return fmt::format("add rule {} callers {} {}\n", kNftCaptureTable, match, verdict);
}

std::optional<std::uint64_t> capture_counter(std::string_view name) {
  constexpr std::string_view kPackets = "packets ";  // a NAT chain sees one per connection
  const auto listing = nft_run(fmt::format("list counter {} {}\n", kNftCaptureTable, name));
  const std::size_t at = listing.ok() ? listing->find(kPackets) : std::string::npos;
  if (at == std::string::npos) return std::nullopt;
  return std::strtoull(listing->c_str() + at + kPackets.size(), nullptr, 10);
}

std::uint64_t count_addresses(int version) {
  const auto listing = nft_run(fmt::format("list set {} addresses{}\n", kNftCaptureTable, version));
  if (!listing.ok()) return 0;
  std::uint64_t count = 0;
  for (std::size_t at = listing->find("elements"); (at = listing->find(" . ", at)) != std::string::npos; ++at) ++count;
  return count;
}

}  // namespace

std::string nft_address_commands(std::string_view table, const std::vector<net::Address>& addresses, std::string_view set) {
  std::string out;
  for (const int version : {4, 6}) {
    std::string elements;
    for (const net::Address& one : addresses)
      if (one.ip.is_v4() == (version == 4)) elements += fmt::format("{} . {},\n", one.ip.to_string(), one.port);
    out += fmt::format("flush set {} {}{}\n", table, set, version);
    if (!elements.empty()) out += fmt::format("add element {} {}{} {{\n{}}}\n", table, set, version, elements);
  }
  return out;
}

// nft takes a group only as a path below /sys/fs/cgroup. It is given one that leads to a descriptor which it inherits: that
// works wherever the tree is mounted, needs no quoting of names, and does not fail if the group is removed meanwhile.
Result<std::string> nft_caller_commands(const Callers& callers, const net::CgroupTree& tree, CallerCommand command, std::vector<UniqueFd>& inherited) {
  std::vector<const net::Cgroup*> groups;
  for (const auto& entry : callers.groups) groups.push_back(tree.find(entry.first));
  // Children before parents: the deepest group decides.
  std::sort(groups.begin(), groups.end(), [](const net::Cgroup* a, const net::Cgroup* b) { return a->path > b->path; });
  std::string out;
  for (const net::Cgroup* group : groups) {
    const std::string path = tree.root() + "/" + group->path;
    UniqueFd folder(::open(path.c_str(), O_PATH | O_DIRECTORY));
    if (!folder && errno == ENOENT) continue;
    if (!folder) return io_error(path, errno);
    const auto level = 1 + std::count(group->path.begin(), group->path.end(), '/');
    out += command(fmt::format("socket cgroupv2 level {} \"../../../proc/self/fd/{}\"", level, folder.get()),
                   callers.groups.at(group->id));
    inherited.push_back(std::move(folder));
  }
  for (const auto& [user, rule] : callers.users) out += command(fmt::format("meta skuid {}", user), rule);
  return out;
}

Status nft_capture(const Callers& callers, const net::CgroupTree& tree,
                   const std::optional<std::vector<net::Address>>& addresses, const agent::RangesByHost& ranges) {
  std::vector<UniqueFd> inherited;
  MESH_TRY(rules, nft_caller_commands(callers, tree, caller_command, inherited));
  std::string commands = fmt::format(kSkeleton, kNftCaptureTable) + fmt::format(kRefusals, kNftCaptureTable) + rules;
  if (addresses) commands += nft_address_commands(kNftCaptureTable, *addresses);
  for (const auto& [ip, host] : ranges)
    commands += fmt::format("add rule {} dialled {} goto callers\n", kNftCaptureTable, agent::nft_range_match(ip, host.ports));
  const auto applied = nft_run(commands).context("while capturing with nftables, which needs Linux 5.13 and nft 0.9.9");
  return applied.ok() ? Status() : Status(applied.error());
}

Status nft_capture_remove() {
  if (!capture_counter("captured")) return {};
  // The rules of an older release lack some of the objects.
  const auto removed = nft_run(fmt::format(kRefusals, kNftCaptureTable) + fmt::format(kRemoval, kNftCaptureTable));
  return removed.ok() ? Status() : Status(removed.error());
}

Status nft_refuse(const std::vector<net::Address>& addresses) {
  const auto applied = nft_run(nft_address_commands(kNftCaptureTable, addresses, "refusing"));
  return applied.ok() ? Status() : Status(applied.error());
}

std::optional<CaptureCounts> nft_capture_counts() {
  const auto total = capture_counter("captured");
  if (!total) return std::nullopt;
  return CaptureCounts{.addresses = count_addresses(4) + count_addresses(6), .captured_total = *total,
                       .refused_total = capture_counter("refused").value_or(0)};
}

}  // namespace mesh::steer
