// Owners for nettle's and GMP's C objects. Private to net/crypto.
#pragma once

#include <gmp.h>

#include <cstdint>
#include <span>
#include <type_traits>

namespace mesh::net {

using Octets = std::span<const std::uint8_t>;

template <class T, auto Init, auto Clear>
class NettleObject {
 public:
  template <class... Args>
  explicit NettleObject(Args... args) {
    Init(&raw_, args...);
  }
  ~NettleObject() { Clear(&raw_); }
  NettleObject(const NettleObject&) = delete;
  NettleObject& operator=(const NettleObject&) = delete;

  [[nodiscard]] T* get() { return &raw_; }

 private:
  T raw_{};
};

using GmpInteger = NettleObject<std::remove_pointer_t<mpz_ptr>, mpz_init, mpz_clear>;

inline void import_integer(mpz_ptr to, Octets big_endian) {
  mpz_import(to, big_endian.size(), 1, 1, 1, 0, big_endian.data());
}

// Not mpz_export, whose running time reveals the length of a secret.
inline void export_integer(mpz_srcptr from, std::span<std::uint8_t> big_endian) {
  for (std::size_t n = 0; n < big_endian.size(); ++n) {
    const mp_limb_t limb = mpz_getlimbn(from, static_cast<mp_size_t>(n / sizeof(mp_limb_t)));
    big_endian[big_endian.size() - 1 - n] = static_cast<std::uint8_t>(limb >> (8 * (n % sizeof(mp_limb_t))));
  }
}

}  // namespace mesh::net
