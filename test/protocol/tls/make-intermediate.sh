#!/bin/sh
# Generates a root CA, several intermediate CAs, and leaves for localhost. The keys are not secret.
set -eu
cd "$(dirname "$0")/intermediate"
# The certificates must also be valid on a host whose clock is behind.
openssl() { faketime 2020-01-01 openssl "$@"; }
key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1"; }
# Arguments: name, key, issuer, days, extensions.
sign() {
  printf '%b\n' "$5" > extensions
  openssl req -new -key "$2" -subj "/CN=${1#forged-}" |
    openssl x509 -req -CA "$3.pem" -CAkey "$3.key" -CAcreateserial -days "$4" -extfile extensions -out "$1.pem"
}
NAMES=subjectAltName=DNS:localhost,IP:127.0.0.1
# Creates NAME.pem and NAME-leaf.pem. Arguments: name, issuer, days, extensions.
authority() {
  key "$1.key"
  sign "$1" "$1.key" "$2" "$3" "$4"
  sign "$1-leaf" leaf.key.pem "$1" 73000 "$NAMES"
}
CA=basicConstraints=critical,CA:TRUE
key root.key
key leaf.key.pem
openssl req -x509 -new -key root.key -subj /CN=root -days 73000 -out root.pem
authority issuing root 36500 "$CA,pathlen:0"
authority sibling root 73000 "$CA"
authority forged-issuing root 36500 "$CA"
authority too-deep issuing 36500 "$CA"
authority expired root -1 "$CA"
authority servers-only root 36500 "$CA\nextendedKeyUsage=serverAuth"
authority constrained root 36500 "$CA\nnameConstraints=critical,permitted;DNS:example.com"
authority not-a-ca root 36500 basicConstraints=critical,CA:FALSE
sign issuing-expired-leaf leaf.key.pem issuing -1 "$NAMES"
sign issuing-server-leaf leaf.key.pem issuing 36500 "$NAMES\nextendedKeyUsage=serverAuth"
rm -f ./*.key ./*.srl extensions
