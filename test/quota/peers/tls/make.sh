#!/bin/sh
# Generates a self-signed test certificate, valid for 100 years, with the right names but no trusted CA.
# The key protects nothing. The other test certificates are in test/protocol/tls.
set -eu
cd "$(dirname "$0")"
openssl ecparam -name prime256v1 -genkey -noout -out foreign.key.pem
openssl req -new -x509 -key foreign.key.pem -subj /CN=foreign -days 36500 \
  -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -out foreign.pem
