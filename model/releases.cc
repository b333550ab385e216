#include "model/releases.h"

#include "base/version.h"
#include "model/identity/authority.h"
#include "model/service/node.h"

namespace mesh::model {

bool cluster_supports(const Cluster* cluster, std::uint32_t feature) {
  return cluster != nullptr && cluster->level >= feature;
}

bool host_supports(const Node& node, std::uint32_t feature) {
  return std::ranges::none_of(kReleases, [&](const ReleaseRow& release) {
    const std::string_view series = release.version.substr(0, release.version.rfind('.') + 1);
    return release.level < feature && node.version.starts_with(series);
  });
}

std::string_view first_release_with(std::uint32_t feature) {
  for (const ReleaseRow& release : kReleases)
    if (release.level >= feature) return release.version;
  return version();
}

std::string_view last_release_without(std::uint32_t feature) {
  std::string_view last;
  for (const ReleaseRow& release : kReleases)
    if (release.level < feature) last = release.version;
  return last;
}

}  // namespace mesh::model
