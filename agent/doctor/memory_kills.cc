#include "agent/doctor/memory_kills.h"

namespace mesh::agent::doctor {
namespace {

std::uint64_t limit_mebibytes(const MemoryKillFact& fact) { return ((fact.limit_bytes - 1) >> 20) + 1; }

std::string memory_kill_fix(const MemoryKillFact& fact) {
  if (fact.host_was_short) return "add memory to this host, or limit the application that uses too much";
  if (fact.limit_bytes == 0) return "run 'journalctl -k -g oom-kill' to see which limit was reached";
  const std::string& cgroup = fact.limited_cgroup;
  const std::string name = cgroup.substr(cgroup.rfind('/') + 1);
  const bool is_system_unit =
      (name.ends_with(".service") || name.ends_with(".slice")) && !cgroup.starts_with("user.slice/");
  const std::string raise =
      is_system_unit ? fmt::format("raise the limit with 'systemctl set-property {} MemoryMax={}M'",
                                   shell_word(name), 2 * limit_mebibytes(fact))
                     : "raise the memory limit of the cgroup " + cgroup;
  return raise + "; if the kills continue, look for a memory leak";
}

}  // namespace

Findings memory_kill_findings(const std::vector<MemoryKillFact>& instances) {
  Findings findings;
  for (const MemoryKillFact& fact : instances) {
    std::string what =
        fact.kills == 1
            ? fmt::format("the kernel killed one of its processes for lack of memory {} ago",
                          rounded(fact.ago))
            : fmt::format("the kernel killed {} of its processes for lack of memory, the last one {} ago",
                          fact.kills, rounded(fact.ago));
    if (fact.host_was_short)
      what += "; the host had run out of memory";
    else if (fact.limit_bytes != 0)
      what += fmt::format("; its limit is {} MiB", limit_mebibytes(fact));
    findings.push_back(
        warning({"memory", fact.id, {{}, fact.id, {}, {}}}, std::move(what), memory_kill_fix(fact)));
  }
  return findings;
}

}  // namespace mesh::agent::doctor
