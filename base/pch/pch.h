// Precompiled header: what most files include. No header may rely on it: tests/lint/headers.py knows what each line is needed for.
#ifndef MESH_BASE_PCH_PCH_H
#define MESH_BASE_PCH_PCH_H

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"
#include "base/function.h"
#include "base/telemetry/log.h"
#include "base/schema/message.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/time.h"

#endif
