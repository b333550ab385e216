// The fuzz targets of the replay program. combine.py generates the definition.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

using FuzzTarget = int (*)(const std::uint8_t* data, std::size_t size);

// Null if no target has this name.
FuzzTarget find_fuzz_target(std::string_view name);
