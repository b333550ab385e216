// How programs of this host come to ask the agent for the mesh's names: who rules the host's resolver, and what is written
// where. Text only: pure, any thread. 'meshctl dns' (commands/dns.cc) carries it out.
//
// To add a ruler: its sign in ruler_of(), its place in the list of places(), its lines in plan().
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace mesh::cli {

// Stands above whatever 'meshctl dns enable' writes.
inline constexpr std::string_view kDnsMark = "# Names of the mesh, by 'meshctl dns enable'; 'meshctl dns disable' takes this out.";

enum class Ruler { File, Resolvconf, Openresolv, NetworkManager, Resolved };

[[nodiscard]] std::string_view ruler_name(Ruler ruler);

struct ResolverFacts {
  std::string text{};            // of /etc/resolv.conf
  std::string target{};          // where it leads; empty: it is no link
  bool past_the_file = false;    // programs ask systemd-resolved before that file is looked at
  bool global_servers = false;   // systemd-resolved has servers for all links, ours not counted
  bool network_manager = false;  // it runs
  bool network_manager_owns = false;  // it would maintain the file
  bool dhclient = false;         // its hooks are here: it may write the file
};

// How much of a place is ours: lines in a file of others, a file, or a file and its folder, which often exists for its sake alone.
// A script is an executable file, which takes effect by running.
enum class Extent { Lines, File, Folder, Script };

// Where something is written.
struct Place {
  std::string path;
  Extent extent = Extent::Lines;
  std::vector<std::string> command = {};  // has the change take effect: program and arguments
};

struct Change {
  const Place* place;
  std::string lines;  // to stand below the mark
};

// All that 'enable' may touch, in the order in which it does; 'disable' goes backwards.
[[nodiscard]] std::span<const Place> places();

// Error: Precondition, no change of ours would do, with what to change first.
[[nodiscard]] Result<Ruler> ruler_of(const ResolverFacts& facts);

// `server` answers for `domains`, which are separated by spaces: IP or IP:PORT. REQUIRES net::kMeshDnsAddress unless systemd-resolved rules, since others know port 53 only.
[[nodiscard]] std::vector<Change> plan(Ruler ruler, const ResolverFacts& facts, std::string_view server, std::string_view domains);

// The content of a place that is entirely ours.
[[nodiscard]] std::string own_file_text(const Place& place, std::string_view lines);
// The text with mark and lines above its first nameserver, or else at its end.
[[nodiscard]] std::string with_lines(std::string_view text, std::string_view lines);
// Without what names the agent, in whatever order it stands there now.
[[nodiscard]] std::string without_lines(std::string_view text);

}  // namespace mesh::cli
