// The cgroups of `meshctl run`: scopes in one slice, each marked with an extended attribute that names its
// service. Only root can create or mark one, and the mark ends with the cgroup. Blocks briefly; any thread.
#pragma once

#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::net {

inline constexpr const char* kRunSlice = "meshctl.slice";
inline constexpr std::size_t kRunScopesMax = 256;  // concurrent commands on a host
inline constexpr std::size_t kRunMarkBytesMax = 16 * 1024;

struct RunScope {
  std::string path;  // below the cgroup root
  Bytes mark;        // an encoded model::RunOrigin; empty: it has none
};

// Omits a scope that another user than root can change. Costs one system call if the slice does not exist.
[[nodiscard]] std::vector<RunScope> read_run_scopes(const std::string& cgroup_root);
// Errors: Io.
[[nodiscard]] Status mark_run_scope(const std::string& folder, ByteView mark);

}  // namespace mesh::net
