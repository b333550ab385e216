// Enforces the limits of model/problems/resources.h on one host's reports. Pure; any thread.
#pragma once

#include "model/problems/resources.h"

namespace mesh::model {

// Keeps the host's own report first, then lasting shifts, then ended ones. A resource whose shift is dropped
// no longer counts as measured. Ages are limited to `uptime`.
void limit_resource_reports(ListOf<ResourceReport>& reports, Duration uptime);

}  // namespace mesh::model
