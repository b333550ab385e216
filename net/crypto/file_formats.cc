#include "net/crypto/file_formats.h"

#include <fmt/core.h>

#include <cstdint>

#include "base/text/encoding.h"
#include "net/crypto/crypto.h"

namespace mesh::net {
namespace {

enum class FileFormat : std::uint8_t {
  Other,
  Certificate,
  TrustedCertificate,
  Request,
  Key,
  EncryptedKey,
  PublicKey,
  SshKey,
  Pkcs7Pem,
  Pkcs7Der,
  Pkcs12,
  JavaKeyStore,
};

// The first OID decides. It is searched for because exporters also write BER, with indefinite lengths.
FileFormat binary_format(ByteView file) {
  constexpr std::size_t kPrefixBytes = 24;
  constexpr ByteView kPkcsOid = "\x2a\x86\x48\x86\xf7\x0d\x01";  // 1.2.840.113549.1
  constexpr ByteView kVersion3 = "\x02\x01\x03";
  constexpr char kSequence = 0x30;
  if (file.starts_with("\xfe\xed\xfe\xed") || file.starts_with("\xce\xce\xce\xce"))
    return FileFormat::JavaKeyStore;
  const ByteView prefix = file.substr(0, kPrefixBytes);
  const std::size_t oid = prefix.find(kPkcsOid);
  if (!file.starts_with(kSequence) || oid == ByteView::npos) return FileFormat::Other;
  const ByteView standard = prefix.substr(oid + kPkcsOid.size(), 1);
  if (standard == "\x05" || standard == "\x0c") return FileFormat::EncryptedKey;  // PKCS #5 or #12 encryption
  if (standard != "\x07") return FileFormat::Other;
  return prefix.substr(0, oid).find(kVersion3) == ByteView::npos ? FileFormat::Pkcs7Der : FileFormat::Pkcs12;
}

FileFormat text_format(std::string_view text, FileFormat wanted) {
  const auto contains = [text](std::string_view part) { return text.find(part) != std::string_view::npos; };
  const auto has = [&](std::string_view label) { return contains(fmt::format("-----BEGIN {}-----", label)); };
  const bool legacy_key = has("RSA PRIVATE KEY") || has("EC PRIVATE KEY");
  const bool legacy_encrypted = legacy_key && contains("Proc-Type: 4,ENCRYPTED");
  const bool plain_key = has("PRIVATE KEY") || (legacy_key && !legacy_encrypted);
  if (wanted == FileFormat::Key ? plain_key : has("CERTIFICATE")) return wanted;
  const bool encrypted = legacy_encrypted || has("ENCRYPTED PRIVATE KEY");
  if (encrypted && wanted == FileFormat::Key) return FileFormat::EncryptedKey;
  if (has("TRUSTED CERTIFICATE")) return FileFormat::TrustedCertificate;
  if (has("PKCS7") || has("CMS") || has("PKCS #7 SIGNED DATA")) return FileFormat::Pkcs7Pem;
  if (has("CERTIFICATE REQUEST") || has("NEW CERTIFICATE REQUEST")) return FileFormat::Request;
  if (has("OPENSSH PRIVATE KEY") || text.starts_with("PuTTY-User-Key-File")) return FileFormat::SshKey;
  if (has("CERTIFICATE")) return FileFormat::Certificate;
  if (plain_key || encrypted) return FileFormat::Key;
  return has("PUBLIC KEY") || has("RSA PUBLIC KEY") ? FileFormat::PublicKey : FileFormat::Other;
}

// A PEM file can hold several things. If one of them is `wanted`, that is its format.
FileFormat file_format(ByteView file, FileFormat wanted) {
  if (const FileFormat binary = binary_format(file); binary != FileFormat::Other) return binary;
  Bytes text = decode_text(file);
  const FileFormat format = text_format(text, wanted);
  wipe(text);
  return format;
}

constexpr std::string_view kKeyStoreError =
    "the file is a Java keystore; convert it with 'keytool -importkeystore -srckeystore FILE -destkeystore "
    "store.p12 -deststoretype PKCS12', then with 'openssl pkcs12 -in store.p12 -noenc -out store.pem'";

}  // namespace

std::string_view key_format_error(ByteView file) {
  switch (file_format(file, FileFormat::Key)) {
    case FileFormat::EncryptedKey:
      return "the private key is encrypted with a passphrase; decrypt it with 'openssl pkey -in FILE -out "
             "key.pem', and protect the result with file permissions";
    case FileFormat::Pkcs12:
      return "the key file is a PKCS#12 archive (.p12, .pfx); extract the key with 'openssl pkcs12 -in FILE "
             "-nocerts -noenc -out key.pem'";
    case FileFormat::JavaKeyStore:
      return kKeyStoreError;
    case FileFormat::SshKey:
      return "the key file holds an SSH key; use the PEM key for which the certificate was issued";
    case FileFormat::Pkcs7Pem:
    case FileFormat::Pkcs7Der:
      return "the key file is a PKCS#7 bundle (.p7b), which holds only certificates; use the private key "
             "for which the certificate was issued";
    case FileFormat::Certificate:
    case FileFormat::TrustedCertificate:
      return "the key file holds a certificate but no private key; check whether the two files are swapped";
    case FileFormat::Request:
      return "the key file holds a certificate request; use the private key that was generated with it";
    case FileFormat::PublicKey:
      return "the key file holds a public key; use the private key";
    case FileFormat::Key:
    case FileFormat::Other:
      break;
  }
  return {};
}

std::string_view certificate_format_error(ByteView file) {
  switch (file_format(file, FileFormat::Certificate)) {
    case FileFormat::TrustedCertificate:
      return "the certificate is in OpenSSL's TRUSTED CERTIFICATE format; convert each one with 'openssl "
             "x509 -in FILE -clrtrust -clrreject -out certificate.pem'";
    case FileFormat::Pkcs12:
      return "the certificate file is a PKCS#12 archive (.p12, .pfx); extract the certificates with "
             "'openssl pkcs12 -in FILE -nokeys -out certificate.pem'";
    case FileFormat::Pkcs7Pem:
      return "the certificate file is a PKCS#7 bundle (.p7b); convert it with 'openssl pkcs7 -in FILE "
             "-print_certs -out certificate.pem'";
    case FileFormat::Pkcs7Der:
      return "the certificate file is a PKCS#7 bundle (.p7b); convert it with 'openssl pkcs7 -inform DER "
             "-in FILE -print_certs -out certificate.pem'";
    case FileFormat::JavaKeyStore:
      return kKeyStoreError;
    case FileFormat::Request:
      return "the certificate file holds a certificate request; use the certificate that the CA issued";
    case FileFormat::Key:
    case FileFormat::EncryptedKey:
    case FileFormat::PublicKey:
    case FileFormat::SshKey:
      return "the certificate file holds a key but no certificate; check whether the two files are swapped";
    case FileFormat::Certificate:
    case FileFormat::Other:
      break;
  }
  return {};
}

}  // namespace mesh::net
