// The sending end of `?node=`: runs a diagnostic route on another node (model/rpc/relay.h). API loop only.
#pragma once

#include "agent/http_api/line_stream.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {

inline constexpr std::string_view kTapRoute = "/v1/mesh/tap";

[[nodiscard]] bool is_relayable(const Route& route);
[[nodiscard]] bool targets_other_node(const Route& route, const Call& call);
// Ends the call with the other node's response.
void relay_to_node(const Route& route, std::unique_ptr<Call> call);

// Opens the local tap that the call describes, or ends the call with an error.
using TapOpened = UniqueFunction<void(std::unique_ptr<Call>, LineStream::Options, LineStream::Next)>;
void open_tap(std::unique_ptr<Call> call, TapOpened opened);

}  // namespace mesh::agent
