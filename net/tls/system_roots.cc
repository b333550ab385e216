#include "net/tls/system_roots.h"

#include "base/os/file.h"

namespace mesh::net {

Result<Bytes> read_system_roots() {
  // Debian, SUSE, Red Hat, Fedora.
  for (const char* path : {"/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/ca-bundle.pem", "/etc/pki/tls/certs/ca-bundle.crt",
                           "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"})
    if (auto text = read_file(path, ByteCount{kOutsidePemBytesMax}); text.ok()) return text;
  return error(Code::NotFound, "this host has no system CA bundle (install ca-certificates)");
}

Result<std::shared_ptr<const TrustBundle>> load_system_roots() {
  MESH_TRY(text, read_system_roots());
  return TrustBundle::from_pem({text}, TlsWorld::Outside);
}

}  // namespace mesh::net
