#include "model/routing/rate_share.h"

#include <algorithm>

namespace mesh::model {

MESH_MESSAGE_TABLE(RateNeed, MESH_RATE_NEED_FIELDS)
MESH_MESSAGE_TABLE(RateReport, MESH_RATE_REPORT_FIELDS)
MESH_MESSAGE_TABLE(RateGrants, MESH_RATE_GRANTS_FIELDS)

double part_in_force(double given, double equal, Duration age) {
  const double gone = static_cast<double>((age - kRatePartFresh).count()) / static_cast<double>((kRatePartEnds - kRatePartFresh).count());
  return given + (equal - given) * std::clamp(gone, 0.0, 1.0);
}

}  // namespace mesh::model
