// The two commands that a Nomad client runs, through the scripts of `meshctl nomad setup`.
#pragma once

#include "base/result.h"

namespace mesh::cli {

class Invocation;

[[nodiscard]] Status run_nomad_bootstrap(Invocation& run);
[[nodiscard]] Status run_nomad_cni(Invocation& run);

}  // namespace mesh::cli
