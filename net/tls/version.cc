#include "net/tls/version.h"

#include <fmt/format.h>
#include <mbedtls/version.h>

#include <atomic>

namespace mesh::net {
namespace {

std::atomic<TlsVersion> process_minimum_version{TlsVersion::Tls12};

}  // namespace

void set_minimum_tls_version(TlsVersion version) { process_minimum_version = version; }
TlsVersion minimum_tls_version() { return process_minimum_version; }

std::string tls_library_version() {
  const unsigned number = mbedtls_version_get_number();
  return fmt::format("mbedTLS {}.{}.{}", number >> 24, (number >> 16) & 0xff, (number >> 8) & 0xff);
}

}  // namespace mesh::net
