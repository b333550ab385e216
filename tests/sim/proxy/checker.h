// Judges a finished run by the documented behavior of the proxy. The clients and applications have already
// checked the content of the messages.
#pragma once

#include "tests/sim/proxy/evidence.h"

namespace mesh::proxy_sim {

void check_history(const Record& record);

// Its parts, each in a file of that name.
void check_failures(const Evidence& evidence);
void check_attempts(const Evidence& evidence);
void check_timing(const Evidence& evidence);
void check_metrics(const Record& record);

}  // namespace mesh::proxy_sim
