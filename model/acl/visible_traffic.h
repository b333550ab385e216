// What a caller may see of flows and tap events. Pure.
//
// `broad` means that the caller has the permission for all traffic: operator:read for flows, and agent:write
// for a tap. One end of a call must then be readable; otherwise the caller must own one.
#pragma once

#include "model/acl/rights.h"
#include "model/telemetry/connection.h"
#include "model/telemetry/flow.h"
#include "model/telemetry/tap.h"

namespace mesh::model {

inline constexpr Need kOwnsSomeService =
    by_rule({AclResource::Service, AclAccess::Write, {}, Need::Of::Some});

// Whether the name is that of a local service, for which a rule gives the caller write access.
[[nodiscard]] bool owns_service(const Rights& rights, std::string_view name);

// These replace the people whom shown_source() hides with person/*, whatever else the caller may read. They
// then apply the request's filter again.
void hide_people(const Rights& rights, std::string_view service, std::vector<Flow>& flows);
void hide_people(const Rights& rights, std::string_view source, LiveConnections& found);

// These hide unreadable names and their details, and then apply the request's filter again, so that it
// cannot reveal a name.
[[nodiscard]] std::vector<Flow> visible_flows(const Rights& rights, bool broad, std::string_view service,
                                              std::vector<Flow> flows);
// The same for all parts of a response. If that hides a caller, the coverage gets a gap. Returns whether
// anything was hidden.
bool restrict_record(const Rights& rights, bool broad, std::string_view service, FlowsResponse& record);
// Adds the gap for callers that ACLs hide, unless the record has it.
void note_hidden_callers(FlowsResponse& record);
// Removes the rows with a hidden name, for which no intention can be tested or written.
void drop_hidden_rows(FlowsResponse& record);
// False: omit the event.
[[nodiscard]] bool redact_event(const Rights& rights, bool broad, const TapFilter& filter, Tapped& event);

}  // namespace mesh::model
