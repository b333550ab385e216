#include "model/telemetry/tap.h"

#include <algorithm>

#include "base/ascii.h"

namespace mesh::model {

MESH_ENUM_TABLE(TapEvent, MESH_TAP_EVENT_VALUES)
MESH_MESSAGE_TABLE(Tapped, MESH_TAPPED_FIELDS)

void Tapped::set_origin(std::string_view node_name) {
  node = node_name;
  // An endpoint is "ID" or "ID at ADDRESS". Without a destination, it is the address that the client dialed.
  if (instance.empty() && !destination.empty()) instance = endpoint.substr(0, endpoint.rfind(" at "));
}

bool TapFilter::matches(const TapFacts& one) const {
  const auto is = [](const std::string& wanted, std::string_view got) { return wanted.empty() || wanted == got; };
  if (!is(source, one.source) || !(is(destination, one.destination) || destination == one.listener)) return false;
  if (!wants_requests_only()) return true;
  return one.event == TapEvent::Request && is(method, one.method) && one.path.starts_with(path) && one.status >= status_min && one.status <= status_max;
}

Status TapFilter::take_status(std::string_view text) {
  const bool one = text.size() == 3 && std::all_of(text.begin(), text.end(), is_digit);
  const bool all = text.size() == 3 && is_digit(text[0]) && text.substr(1) == "xx";
  if (!one && !all) return error(Code::Invalid, "status: \"{}\" is neither a number such as 503 nor a class such as 5xx", text);
  const int first = 100 * (text[0] - '0');
  status_min = one ? first + 10 * (text[1] - '0') + (text[2] - '0') : first;
  status_max = one ? status_min : first + 99;
  return {};
}

}  // namespace mesh::model
