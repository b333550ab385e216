// Applies Consul's defaults and merge rules to translated services and checks, where they differ from
// meshd's. Internal to consul_config.cc. Pure; any thread.
#pragma once

#include <vector>

#include "model/config/consul_config.h"

namespace mesh::model {

void apply_consul_service_rules(std::vector<TranslatedFile>& files);

}  // namespace mesh::model
