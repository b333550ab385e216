#include "daemon/process/build_id.h"

#include <link.h>

#include <algorithm>
#include <cstring>
#include <span>

namespace mesh::daemon {
namespace {

ByteView find_build_id_note(ByteView notes) {
  const auto aligned = [](std::size_t size) { return (size + 3) / 4 * 4; };
  constexpr ByteView kOwner(ELF_NOTE_GNU, sizeof ELF_NOTE_GNU);
  ElfW(Nhdr) header{};
  while (notes.size() >= sizeof header) {
    std::memcpy(&header, notes.data(), sizeof header);
    const std::size_t value = aligned(sizeof header + header.n_namesz);
    if (value > notes.size()) break;
    if (header.n_type == NT_GNU_BUILD_ID && notes.substr(sizeof header, header.n_namesz) == kOwner)
      return notes.substr(value, header.n_descsz);
    notes.remove_prefix(std::min(notes.size(), aligned(value + header.n_descsz)));
  }
  return {};
}

int read_build_id(dl_phdr_info* object, std::size_t /*size*/, void* result) {
  ByteView& id = *static_cast<ByteView*>(result);
  for (const ElfW(Phdr) & segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
    if (segment.p_type != PT_NOTE || !id.empty()) continue;
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader reports addresses as numbers
    const auto* notes = reinterpret_cast<const char*>(object->dlpi_addr + segment.p_vaddr);
    id = find_build_id_note({notes, segment.p_memsz});
  }
  return 1;  // the first object is the program
}

}  // namespace

ByteView build_id() {
  ByteView id;
  dl_iterate_phdr(read_build_id, &id);
  return id;
}

}  // namespace mesh::daemon
