// Internal to the log: formats an event without allocating memory. Any thread.
#pragma once

#include <initializer_list>

#include "base/telemetry/log.h"

namespace mesh::log_detail {

void write_json(LogSink& sink, const LogLine& line, std::initializer_list<LogField> fields);

}  // namespace mesh::log_detail
