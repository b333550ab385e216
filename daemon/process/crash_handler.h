// Writes the cause and a backtrace when the process receives a fatal signal, then lets the signal take
// effect. The report goes to standard error and to the file given here. Main thread.
#pragma once

namespace mesh::daemon {

// Call it once, at the start of main().
void install_crash_handler();
// The descriptor must stay open until it is replaced; -1 means no file.
void set_crash_file(int descriptor);

}  // namespace mesh::daemon
