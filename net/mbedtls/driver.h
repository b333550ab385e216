// Entry points of the transparent PSA driver in net/crypto/psa_driver.cc. prepare.py adds calls to them to
// mbedTLS's dispatch functions. PSA_ERROR_NOT_SUPPORTED makes mbedTLS use its own code. Thread-safe.
#pragma once

#include <nettle/sha2.h>
#include <psa/crypto.h>

#ifdef __cplusplus
extern "C" {
#endif

enum { kMeshPsaDriverId = 100 };

psa_status_t mesh_psa_sign_hash(const psa_key_attributes_t* attributes, const uint8_t* key, size_t key_size,
                                psa_algorithm_t algorithm, const uint8_t* hash, size_t hash_size,
                                uint8_t* out, size_t capacity, size_t* size);
psa_status_t mesh_psa_verify_hash(const psa_key_attributes_t* attributes, const uint8_t* key, size_t key_size,
                                  psa_algorithm_t algorithm, const uint8_t* hash, size_t hash_size,
                                  const uint8_t* signature, size_t signature_size);
psa_status_t mesh_psa_export_public_key(const psa_key_attributes_t* attributes, const uint8_t* key,
                                        size_t key_size, uint8_t* out, size_t capacity, size_t* size);
psa_status_t mesh_psa_key_agreement(const psa_key_attributes_t* attributes, const uint8_t* key,
                                    size_t key_size, psa_algorithm_t algorithm, const uint8_t* peer,
                                    size_t peer_size, uint8_t* out, size_t capacity, size_t* size);

psa_status_t mesh_psa_hash_compute(psa_algorithm_t algorithm, const uint8_t* input, size_t input_size,
                                   uint8_t* out, size_t capacity, size_t* size);
psa_status_t mesh_psa_hash_setup(struct sha256_ctx* state, psa_algorithm_t algorithm);
psa_status_t mesh_psa_hash_update(struct sha256_ctx* state, const uint8_t* input, size_t input_size);
psa_status_t mesh_psa_hash_finish(struct sha256_ctx* state, uint8_t* out, size_t capacity, size_t* size);
psa_status_t mesh_psa_hash_abort(struct sha256_ctx* state);

#ifdef __cplusplus
}
#endif
