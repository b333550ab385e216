// replay TARGET CORPUS: runs a fuzz target once over the files in the folder CORPUS and the inputs in
// CORPUS.pack, in builds without libFuzzer. A target without inputs tests nothing, so that is an error.
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <sstream>
#include <string>
#include <system_error>
#include <vector>

#include "base/text/base64.h"
#include "base/os/file.h"
#include "tests/fuzz/replay.h"

namespace {

using namespace mesh;

constexpr ByteCount kFileMax{16 << 20};

Result<std::vector<Bytes>> read_corpus(const std::string& folder) {
  std::vector<Bytes> inputs;
  std::error_code cause;
  for (const auto& entry : std::filesystem::directory_iterator(folder, cause)) {
    MESH_TRY(input, read_file(entry.path().string(), kFileMax));
    inputs.push_back(std::move(input));
  }
  if (cause) return io_error(folder, cause.value());
  MESH_TRY(pack, read_file(folder + ".pack", kFileMax).context("run scripts/fuzz to save a corpus"));
  std::istringstream lines(pack);
  for (std::string line; std::getline(lines, line);) {
    MESH_TRY(input, base64_decode(line).context("in {}.pack", folder));
    inputs.push_back(std::move(input));
  }
  return inputs;
}

}  // namespace

int main(int argc, char** argv) {
  const FuzzTarget target = argc == 3 ? find_fuzz_target(argv[1]) : nullptr;
  if (target == nullptr) {
    std::fprintf(stderr, "usage: replay TARGET CORPUS\n");
    return 2;
  }
  const auto inputs = read_corpus(argv[2]);
  if (!inputs.ok()) {
    std::fprintf(stderr, "%s\n", inputs.error().message.c_str());
    return 1;
  }
  for (const Bytes& input : *inputs) target(reinterpret_cast<const std::uint8_t*>(input.data()), input.size());
  std::printf("%zu inputs\n", inputs->size());
  return inputs->empty() ? 1 : 0;
}
