// What no authority of ours signs: a certificate with two URIs, by the root of same_subject_roots.h. Made once by openssl, for
// tests alone. Valid from 2020 to 2120.
#pragma once

namespace mesh::proxy {

inline constexpr const char* kTwoNamesKey =
    "-----BEGIN PRIVATE KEY-----\n"
    "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgj/678oxQ+lis3vXU\n"
    "MflaNuFSO4zHdsK/1ktR4gmwug6hRANCAAS1RCCsQG4NDVXMbJ7cDBRSteGNNx1x\n"
    "0yrXr87FUHUcPFcEPXbIZ6oKPx2wNf9voinGYnf3tuOTKwDOl3Cj5B7Y\n"
    "-----END PRIVATE KEY-----\n";
// It says that it is the service web, and admin.
inline constexpr const char* kTwoNames =
    "-----BEGIN CERTIFICATE-----\n"
    "MIICWTCCAf6gAwIBAgIUSRV96iQRIENRT7bw1zZkP4qCgf8wCgYIKoZIzj0EAwIw\n"
    "FDESMBAGA1UEAwwJbWVzaCByb290MCAXDTIwMDEwMTAwMDAwMFoYDzIxMjAwMTAx\n"
    "MDAwMDAwWjAOMQwwCgYDVQQDDAN0d28wWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\n"
    "AAS1RCCsQG4NDVXMbJ7cDBRSteGNNx1x0yrXr87FUHUcPFcEPXbIZ6oKPx2wNf9v\n"
    "oinGYnf3tuOTKwDOl3Cj5B7Yo4IBMDCCASwwgawGA1UdEQEB/wSBoTCBnoZMc3Bp\n"
    "ZmZlOi8vNWFkMWU3YzItNmExYy00YzBlLTlhM2UtMGQ2ZjBmMWY4YTAxLm1lc2gv\n"
    "bnMvZGVmYXVsdC9kYy9kYzEvc3ZjL3dlYoZOc3BpZmZlOi8vNWFkMWU3YzItNmEx\n"
    "Yy00YzBlLTlhM2UtMGQ2ZjBmMWY4YTAxLm1lc2gvbnMvZGVmYXVsdC9kYy9kYzEv\n"
    "c3ZjL2FkbWluMA4GA1UdDwEB/wQEAwIHgDAdBgNVHSUEFjAUBggrBgEFBQcDAQYI\n"
    "KwYBBQUHAwIwDAYDVR0TAQH/BAIwADAdBgNVHQ4EFgQUri8Edi8Tngk47ef4F4w2\n"
    "IbaycgcwHwYDVR0jBBgwFoAUTgTTE61Csh8+T6yuKvcpk4b6JTIwCgYIKoZIzj0E\n"
    "AwIDSQAwRgIhAI2BjiKUIm3BiruOxhn3++NKoe6CcefbSULWkn/BmChLAiEAyyxx\n"
    "Zlr1sIwfS5FIePgQWDarzgM3tFQLKcaqdgN1nn8=\n"
    "-----END CERTIFICATE-----\n";

}  // namespace mesh::proxy
