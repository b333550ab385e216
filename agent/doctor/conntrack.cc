#include "agent/doctor/conntrack.h"

#include "base/os/file.h"
#include "base/text/integer.h"

namespace mesh::agent::doctor {
namespace {

Result<std::uint64_t> read_conntrack_number(const std::string& path) {
  MESH_TRY(text, read_file(path, ByteCount{64}));
  const auto number = parse_integer<std::uint32_t>(std::string_view(text).substr(0, text.find('\n')));
  if (!number) return error(Code::Corrupt, "{} does not contain a number", path);
  return std::uint64_t{*number};
}

}  // namespace

Findings conntrack_findings(const std::string& folder) {
  Place place{"conntrack", "this host"};
  const auto count = read_conntrack_number(folder + "/nf_conntrack_count");
  if (count.ok() ? *count == 0 : count.error().code == Code::NotFound) return {};
  const auto limit = count.ok() ? read_conntrack_number(folder + "/nf_conntrack_max") : count;
  if (!limit.ok()) return {model::not_checked(place.check, place.where, limit.error())};
  if (*limit == 0 || *count * 100 < *limit * kConntrackWarningPercent) return {};
  return {
      warning(std::move(place),
              fmt::format("the connection tracking table has {} of {} entries; when it is full, the kernel "
                          "drops new connections of every application",
                          *count, *limit),
              fmt::format("run 'sysctl -w net.netfilter.nf_conntrack_max={}', and add that setting to "
                          "/etc/sysctl.d",
                          2 * *limit))};
}

}  // namespace mesh::agent::doctor
