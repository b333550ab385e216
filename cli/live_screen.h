// A full-screen display that is redrawn in place. Main thread only.
#pragma once

#include <string_view>

#include "base/result.h"

namespace mesh::cli {

// Uses the terminal's alternate screen. The previous content and the cursor return when the object is
// destroyed, and when a signal terminates or suspends the process. REQUIRES terminal().escapes, and one
// object at a time.
class LiveScreen {
 public:
  LiveScreen();
  ~LiveScreen();
  LiveScreen(const LiveScreen&) = delete;
  LiveScreen& operator=(const LiveScreen&) = delete;

  // Replaces the display. Lines that do not fit the window's height are counted in its last line. Errors: Io.
  [[nodiscard]] Status draw(std::string_view frame);
};

}  // namespace mesh::cli
