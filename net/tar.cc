#include "net/tar.h"

#include <fmt/core.h>

#include <numeric>

namespace mesh::net {
namespace {

constexpr std::size_t kTarModeAt = 100;
constexpr std::size_t kTarSumAt = 148;
constexpr std::size_t kTarTypeAt = 156;
constexpr std::size_t kTarMagicAt = 257;

}  // namespace

std::size_t tar_padding(std::uint64_t size) { return (kTarBlock - size % kTarBlock) % kTarBlock; }

Bytes tar_member(std::string_view name, ByteView content, WallTime modified) {
  Bytes header(kTarBlock, '\0');
  const auto put = [&header](std::size_t at, std::string_view text) {
    header.replace(at, text.size(), text);
  };
  put(0, name);
  put(kTarModeAt, "0000600");
  put(kTarSizeAt, fmt::format("{:011o}", content.size()));
  put(kTarSumAt, "        ");
  put(kTarTimeAt, fmt::format("{:011o}", to_millis(modified.time_since_epoch()) / 1000));
  put(kTarTypeAt, "0");
  put(kTarMagicAt, {"ustar\0"
                    "00",
                    8});
  put(kTarSumAt, fmt::format("{:06o}{}", std::accumulate(header.begin(), header.end(), 0), '\0'));
  return header.append(content).append(tar_padding(content.size()), '\0');
}

}  // namespace mesh::net
