// The only place that infers a cause from the text of one of meshd's messages. Any thread.
//
// It serves text that comes without a cause: errors and findings of releases up to 0.3.0, and stored text,
// such as a command's result or a peering's last error. Code that has the Error reads its fields instead.
#pragma once

#include <optional>
#include <string_view>

#include "base/result.h"

namespace mesh {

inline constexpr std::string_view kCauseTrailer = "mesh-cause";
inline constexpr std::string_view kCauseHeader = "X-Mesh-Cause";

[[nodiscard]] std::string_view cause_name(ErrorCause cause);

// The cause of an error from another process. The message counts only if the sender gave no `name`, because
// a message can quote user input. An unknown name is None.
[[nodiscard]] ErrorCause received_cause(std::optional<std::string_view> name, Code code,
                                        std::string_view message);

// For stored text, which has no code and can report several causes.
[[nodiscard]] bool message_reports(std::string_view message, ErrorCause cause);

}  // namespace mesh
