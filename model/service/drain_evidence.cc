#include "model/service/drain_evidence.h"

namespace mesh::model {

MESH_ENUM_TABLE(CallKind, MESH_CALL_KIND_VALUES)
MESH_MESSAGE_TABLE(CallerActivity, MESH_CALLER_ACTIVITY_FIELDS)
MESH_MESSAGE_TABLE(CallActivity, MESH_CALL_ACTIVITY_FIELDS)
MESH_MESSAGE_TABLE(CallActivities, MESH_CALL_ACTIVITIES_FIELDS)
MESH_MESSAGE_TABLE(DrainCaller, MESH_DRAIN_CALLER_FIELDS)
MESH_MESSAGE_TABLE(DrainBlindSpot, MESH_DRAIN_BLIND_SPOT_FIELDS)
MESH_MESSAGE_TABLE(DrainEvidence, MESH_DRAIN_EVIDENCE_FIELDS)

void judge_drain(DrainEvidence& evidence, std::optional<Duration> period) {
  evidence.quiet_period = period.value_or(evidence.quiet_period);
  evidence.finished = evidence.quiet_for >= evidence.quiet_period;
  for (DrainCaller& caller : evidence.callers)
    caller.active =
        caller.idle < period.value_or(caller.direct ? kLongDrainQuietPeriod : evidence.quiet_period);
}

}  // namespace mesh::model
